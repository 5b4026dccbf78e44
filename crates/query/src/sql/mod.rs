//! SQL, through DataFusion. [`execute`] takes a parsed [`statement`], finds the attributes that it
//! [`mentions`], and gives it a [`table`] for each signal.

pub(crate) mod bounded_functions;
pub(crate) mod execute;
pub(crate) mod function_memory;
pub(crate) mod functions;
pub(crate) mod mentions;
pub(crate) mod names;
pub(crate) mod planner;
pub(crate) mod select_star;
pub(crate) mod session;
pub(crate) mod statement;
pub(crate) mod suggestions;
pub(crate) mod table;
pub(crate) mod types;
pub(crate) mod workarounds;
