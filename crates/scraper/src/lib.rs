//! The scraper: finds targets as Prometheus does, scrapes them, and writes what they expose.
//!
//! The path of a sample: [`config`] defines the jobs. `discovery` finds targets, and `target`
//! relabels them. `pool` starts one task (`runner`) for each target in this node's shards. `fetch`
//! gets the body, and [`parse`] reads it. `ingest` relabels the series and builds remote write
//! messages. These go to a [`Sink`], which is the distributor.

mod api;
pub mod config;
mod discovery;
mod fetch;
mod ingest;
pub mod labels;
mod memory;
mod metrics;
pub mod parse;
mod pool;
pub mod relabel;
mod runner;
mod scraper;
mod sink;
mod target;

pub use api::{elsewhere, router};
pub use config::{ConfigError, ScrapeConfig};
pub use discovery::Group;
pub use scraper::{Scraper, ScraperOptions};
pub use sink::{Rejected, Sink, SinkError};
