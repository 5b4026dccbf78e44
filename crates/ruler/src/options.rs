//! The configuration of a ruler.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::{Config, Site};

use crate::error::Result;
use crate::{Pack, RuleFile, rule_files};

/// The configuration of a ruler. All rulers of a cluster need the same one, because any of them may
/// lead.
#[derive(Clone, Debug)]
pub struct RulerOptions {
    /// The directory of the rule files.
    pub rules: Option<PathBuf>,
    /// The built-in rules.
    pub pack: Option<Pack>,
    /// The source of the receivers' configuration.
    pub receivers: Option<Receivers>,
    /// External Alertmanagers that get all alerts.
    pub alertmanager_urls: Vec<String>,
    /// Whether tenants may set receivers of their own.
    pub tenant_receivers: bool,
    /// The ruler calls this URL regularly while it can send alarms. An external monitor can then
    /// detect when the calls stop.
    pub heartbeat_url: Option<String>,
    /// The URLs to probe. The results are stored as metrics.
    pub probes: Vec<String>,
    /// The evaluation interval of rule groups that do not set their own.
    pub interval: Duration,
    /// The language and the link URLs for messages and pages.
    pub site: Arc<Site>,
    /// How long meta may be unreachable before this ruler must assume that others have taken over
    /// its work.
    pub patience: Duration,
}

impl RulerOptions {
    /// Returns whether the options give the ruler anything to do.
    pub fn has_work(&self) -> bool {
        let calls_out = self.heartbeat_url.is_some()
            || !self.probes.is_empty()
            || !self.alertmanager_urls.is_empty();
        self.rules.is_some()
            || self.pack.is_some()
            || self.receivers.is_some()
            || self.tenant_receivers
            || calls_out
    }

    /// Checks the files, and returns a message for each problem. `Err` means that a ruler would not
    /// start.
    pub fn problems(&self) -> Result<Vec<String>> {
        let mut problems = self
            .receivers
            .as_ref()
            .map(Receivers::load)
            .transpose()?
            .map(|config| config.problems)
            .unwrap_or_default();
        for path in self
            .rules
            .as_deref()
            .map(rule_files)
            .transpose()?
            .unwrap_or_default()
        {
            problems.extend(
                RuleFile::load(&path)
                    .problems
                    .iter()
                    .map(|problem| format!("{}: {problem}", path.display())),
            );
        }
        Ok(problems)
    }
}

/// Where the receivers are configured.
#[derive(Clone, Debug)]
pub enum Receivers {
    /// An Alertmanager file configures the receivers.
    File(PathBuf),
    /// One Telegram chat receives all alerts.
    Telegram {
        /// The file with the bot's token.
        token_file: PathBuf,
        /// The id of the Telegram chat.
        chat_id: String,
        /// The base URL of the Telegram Bot API.
        api_url: String,
    },
}

impl Receivers {
    /// Loads the receivers' configuration from its files.
    pub fn load(&self) -> Result<Config> {
        Ok(match self {
            Receivers::File(path) => Config::load(path),
            Receivers::Telegram {
                token_file,
                chat_id,
                api_url,
            } => Config::telegram(token_file, chat_id, api_url),
        }?)
    }
}
