//! Reads blocks and tails, for every language. A query takes one consistent [`view`]. A
//! [`mod@plan`] prunes it by a [`predicate`], and a [`scan`] reads the rest.

pub(crate) mod arrivals;
pub(crate) mod deleted;
pub(crate) mod dynamic_filter;
pub(crate) mod found;
pub(crate) mod leaderless;
pub(crate) mod plan;
pub(crate) mod predicate;
pub(crate) mod scan;
pub(crate) mod view;
pub(crate) mod words;
