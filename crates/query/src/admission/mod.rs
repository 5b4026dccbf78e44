//! Decides when a query runs, and when it must end. [`run`] takes one of the [`permits`] and gives
//! the query a [`lifetime`]. All queries share one [`memory_pool`]. [`held`] counts the series and
//! samples that a query has read. [`delivery`] counts an answer until its caller has it.

pub(crate) mod answer;
pub(crate) mod charge;
pub(crate) mod delivery;
pub(crate) mod held;
pub(crate) mod lifetime;
pub(crate) mod memory_pool;
pub(crate) mod permits;
pub(crate) mod run;
