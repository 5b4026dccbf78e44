//! From alerts to notifications, with Alertmanager's semantics and its configuration file.
//!
//! [`Routing`] puts an [`Alert`] into groups, and [`Muting`] says whether it is silenced or
//! inhibited. Each group has one [`Log`] for each [`Integration`] of its receiver. The log decides
//! when a [`Notification`] is due.
//!
//! This crate stores nothing and runs no task. The ruler keeps the logs in meta, and does the
//! sending.

mod alert;
mod config;
mod error;
mod intervals;
mod locale;
mod log;
mod matchers;
mod message;
mod muting;
mod notification;
mod receivers;
mod routing;
mod secrets;

pub use alert::{Alert, Labels, annotation, parse_time, random_id, rfc3339};
pub use config::{Config, Origin};
pub use error::AlertingError;
pub use locale::{HumanLanguage, Locale};
pub use log::{Log, Member};
pub use matchers::Matchers;
pub use message::{clip, printable};
pub use muting::{Muting, Silence, SilenceMatcher};
pub use notification::{Notification, Site};
pub use receivers::{Failure, Integration, Pace, Posted, Receipt};
pub use routing::{Route, Routing};
pub use secrets::{is_secret_name, without_secret_parameters};
