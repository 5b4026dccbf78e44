//! The telemetry that the benchmarks send. Each of the three data sets is generated once from a
//! seed. They have the same shape as the data that was used to set the performance budgets.

pub mod sets;
