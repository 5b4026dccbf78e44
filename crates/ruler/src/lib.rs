//! The ruler: evaluates rules, and sends notifications for alerts.
//!
//! All state is stored in meta's records (`store`), and every node has a copy of them. The
//! following parts communicate only through these records:
//!
//! - The `leader` is one ruler. It publishes the rule files, finds causes, and sends the
//!   notifications.
//! - Each ruler's `scheduler` evaluates the published groups of its shards, and writes their
//!   alerts. Some built-in rules `watch` the telemetry, and one keeps the groups of `errors`.
//! - Every node serves the `api` and the `pages`.

mod active;
mod alert_key;
mod api;
mod cause;
mod data;
mod error;
mod errors;
mod leader;
mod metrics;
mod options;
mod pages;
mod room;
mod rows;
mod ruler;
mod rules;
mod scheduler;
mod series;
mod service;
mod store;
mod time;
mod watch;

pub use api::{Api, router};
pub use data::Data;
pub use error::RulerError;
pub use options::{Receivers, RulerOptions};
pub use pages::linked_pages;
pub use ruler::Ruler;
pub use rules::{Override, Pack, RuleFile, rule_files, unit_test};
pub use series::Sink;
pub use store::Store;

use time::{DAY, HOUR, MINUTE, TimeRange, now};
