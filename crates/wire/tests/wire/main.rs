//! Tests of the decoders with valid, random and bad requests.
#![allow(clippy::panic, clippy::unwrap_used)]

mod against_prost;
mod bad_input;
mod field_order;
mod remote_write;
mod support;
