//! Metrics as Prometheus' [`series`]: PromQL as a [`language`], and the other endpoints of
//! Prometheus' [`api`].

pub(crate) mod api;
pub(crate) mod delete;
pub(crate) mod exemplars;
pub(crate) mod language;
pub(crate) mod samples;
pub(crate) mod series;
