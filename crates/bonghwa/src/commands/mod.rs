//! The commands other than `serve`.

pub mod alert;
pub mod block;
pub mod check;
mod client;
pub mod errors;
pub mod import;
pub mod logql;
pub mod meta;
mod promql;
pub mod query;
pub mod ring;
pub mod rules;
mod table;
pub mod trace;
mod traceql;
