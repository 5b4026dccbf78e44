//! Evaluates a query of any [`language`] at the steps of a time range. An instant query has one
//! step. [`evaluate`] takes what the [`results_cache`] has, and [`fold`]s the rest, alone or by
//! [`sharing`] it with other queriers.

pub(crate) mod evaluate;
pub(crate) mod fold;
pub(crate) mod language;
pub(crate) mod results_cache;
pub(crate) mod sharing;
pub(crate) mod slice;
pub(crate) mod tenants;
