//! Scraping of Prometheus targets.

use std::path::PathBuf;
use std::time::Duration;

use bonghwa_model::TenantId;
use bonghwa_scraper::ScraperOptions;
use serde::{Deserialize, Serialize};

use super::Budget;
use crate::units::{AutoSize, Size};

/// What is scraped, and how much memory that may take.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Scrape {
    /// Prometheus configuration file (YAML). Only `global`, `scrape_configs` and
    /// `scrape_config_files` are used. It is reloaded when it changes. Nodes with the role
    /// `scraper` share the targets, so give them all the same jobs. Empty: this node does not
    /// scrape.
    pub config: PathBuf,
    /// The tenant that owns the scraped series.
    pub tenant: String,
    /// Maximum uncompressed size of a scrape response, for jobs without `body_size_limit`. A target
    /// that sends more counts as down.
    pub max_body_bytes: Size,
    /// Memory limit for all scrape responses and the write requests built from them. A scrape waits
    /// for memory until its timeout. `auto`: at most 256MiB.
    pub max_inflight_bytes: AutoSize,
}

impl Default for Scrape {
    fn default() -> Self {
        Scrape {
            config: PathBuf::new(),
            tenant: TenantId::default_tenant().as_str().into(),
            max_body_bytes: Size(64 << 20),
            max_inflight_bytes: AutoSize(None),
        }
    }
}

impl Scrape {
    /// Returns whether there is anything to scrape.
    pub fn is_on(&self) -> bool {
        !self.config.as_os_str().is_empty()
    }

    /// Returns the scraper's options; `patience` is how long meta may be silent.
    pub(super) fn options(
        &self,
        patience: Duration,
        budget: &Budget,
    ) -> Result<ScraperOptions, String> {
        Ok(ScraperOptions {
            config: self.config.clone(),
            tenant: TenantId::new(&self.tenant).map_err(|error| error.to_string())?,
            max_body_bytes: self.max_body_bytes.0,
            max_inflight_bytes: budget.scrapes,
            patience,
        })
    }
}
