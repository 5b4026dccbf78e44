//! Reads the parts that Prometheus and Alertmanager configuration files share: YAML, value types
//! such as durations, and `http_config` with its HTTP client. The parsers of scrape jobs, rules and
//! receivers use this crate.

pub mod client;
pub mod file;
pub mod http;
pub mod read;
mod shown_url;
pub mod tls;
pub mod values;
mod yaml;

pub use http::{HttpOptions, Secret, TlsOptions, TlsVersion};
pub use shown_url::shown_url;
pub use values::{Span, Text};
pub use yaml::yaml;
