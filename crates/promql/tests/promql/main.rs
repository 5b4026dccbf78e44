//! Tests of the parser, and of PromQL on the evaluator.
#![allow(clippy::expect_used, clippy::unwrap_used)]

mod corpus;
mod encoding;
mod evaluation;
mod parser;
mod parts;
mod properties;
mod script;
mod sent;
