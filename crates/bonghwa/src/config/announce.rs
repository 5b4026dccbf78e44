//! What a server says about its configuration when it starts: the memory budget, the retention,
//! and warnings about settings that are valid but probably not meant.

use std::net::SocketAddr;
use std::time::Duration;

use super::Config;
use crate::roles::{Need, Roles};
use crate::units::{Size, Time};

const DAY: Duration = Duration::from_secs(24 * 3600);

impl Config {
    /// Logs the start-up messages.
    pub fn announce(&self) -> anyhow::Result<()> {
        let roles = self.roles()?;
        tracing::info!("{}", self.budget_in_words(&roles));
        if roles.has("compactor") {
            tracing::info!("{}", self.retention_in_words());
        }
        for warning in self.warnings() {
            tracing::warn!("{warning}");
        }
        Ok(())
    }

    /// Returns the warnings that a start and `config check` print.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.access_warning());
        for (key, time) in self.retention.times() {
            if !time.0.is_zero() && time.0 < DAY {
                warnings.push(short_retention(&key, time));
            }
        }
        warnings
    }

    fn access_warning(&self) -> Option<String> {
        let is_public = |address: &str| {
            let address = address.parse::<SocketAddr>();
            !address.is_ok_and(|address| address.ip().is_loopback())
        };
        if self.auth.enabled {
            return (self.tls_files().is_none() && is_public(&self.grpc_listen)).then(|| {
                format!(
                    "auth is on, but anybody who reaches grpc_listen, {}, is taken for a node of the \
                     cluster: set tls.cert, tls.key and tls.ca, or let only nodes reach it",
                    self.grpc_listen
                )
            });
        }
        if !self.auth.file.as_os_str().is_empty() {
            return Some(format!(
                "auth.file is {}, but auth.enabled is false, so anybody may read, write and delete: \
                 set auth.enabled to true",
                self.auth.file.display()
            ));
        }
        let receives = self.roles().is_ok_and(|roles| roles.has("distributor"));
        let listeners = [
            ("http_listen", &self.http_listen, true),
            ("otlp_grpc_listen", &self.otlp_grpc_listen, receives),
            ("otlp_http_listen", &self.otlp_http_listen, receives),
        ];
        let (key, address, _) = listeners
            .into_iter()
            .find(|(_, address, is_open)| *is_open && is_public(address))?;
        Some(format!(
            "{key} is {address}, and anybody who reaches it needs no credentials: set auth.enabled, \
             or listen on 127.0.0.1"
        ))
    }

    fn budget_in_words(&self, roles: &Roles) -> String {
        let budget = self.budget();
        let reads = roles.need(Need::ReadPath);
        let caches = [
            budget.footer_cache,
            budget.series_cache,
            budget.results_cache,
            budget.block_cache,
        ];
        let jobs = budget
            .compaction_job
            .saturating_mul(self.compactor.concurrency.max(1));
        let shares = [
            ("heads", budget.heads, roles.has("ingester")),
            ("requests", budget.requests, roles.has("distributor")),
            ("queries", budget.queries, reads),
            (
                "caches",
                caches.into_iter().fold(0, usize::saturating_add),
                reads,
            ),
            ("compaction", jobs, roles.has("compactor")),
            ("scrapes", budget.scrapes, roles.has("scraper")),
        ];
        let mut words = format!(
            "memory budget: {} MiB from {}",
            budget.limit >> 20,
            budget.source
        );
        for (name, bytes, _) in shares.into_iter().filter(|(_, _, is_used)| *is_used) {
            words += &format!(", {name} {} MiB", bytes >> 20);
        }
        words
    }

    fn retention_in_words(&self) -> String {
        let keep = &self.retention;
        let of = |time: Time| match time.0 {
            Duration::ZERO => "forever".to_owned(),
            _ => format!("for {time}"),
        };
        let mut words = format!(
            "retention: logs are kept {}, metrics {}, traces {}",
            of(keep.default.logs),
            of(keep.default.metrics),
            of(keep.default.traces)
        );
        let exceptions = keep.tenants.len() + keep.streams.len();
        if exceptions > 0 {
            words += &format!("; exceptions for tenants and streams: {exceptions}");
        }
        let limit = match (keep.max_bytes, keep.min_free_bytes) {
            (Size(0), Size(0)) => return words + "; there is no limit on size",
            (most, Size(0)) => format!("above {most}"),
            (Size(0), free) => format!("to keep {free} free"),
            (most, free) => format!("above {most}, and to keep {free} free"),
        };
        format!("{words}; the oldest blocks are removed {limit}")
    }
}

fn short_retention(key: &str, time: Time) -> String {
    let shown = time.to_string();
    let number = shown.trim_end_matches(char::is_alphabetic);
    let unit = match &shown[number.len()..] {
        "h" => "hours",
        "m" => "minutes",
        "s" => "seconds",
        _ => "milliseconds",
    };
    // `60m` is shown as `1h`, so the hint does not depend on the unit.
    let months = if unit == "minutes" { number } else { "6" };
    format!(
        "{key} is {shown}, so data is deleted after {number} {unit}: for {months} months, write {months}mo"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(yaml: &str) -> Config {
        serde_yaml_ng::from_str(yaml).unwrap()
    }

    #[test]
    fn risky_settings_get_one_warning_each() {
        let local = "target: querier\nhttp_listen: 127.0.0.1:1\n";
        for (yaml, expected) in [
            ("{}".to_owned(), Some("http_listen is 0.0.0.0:7800, and")),
            ("http_listen: '[::1]:1'".into(), Some("otlp_grpc_listen is")),
            ("auth: {file: a}".into(), Some("auth.enabled is false")),
            ("auth: {enabled: true}".into(), Some("reaches grpc_listen")),
            (format!("{local}retention: {{default: {{logs: 1d}}}}"), None),
            (
                format!("{local}retention: {{tenants: {{a: {{logs: 13m}}}}}}"),
                Some(
                    "tenants.a.logs is 13m, so data is deleted after 13 minutes: for 13 months, write 13mo",
                ),
            ),
            (
                format!("{local}retention: {{streams: [{{keep: 2h}}]}}"),
                Some("streams[0].keep is 2h, so data is deleted after 2 hours"),
            ),
        ] {
            match (&config(&yaml).warnings()[..], expected) {
                ([], None) => {}
                ([warning], Some(words)) => assert!(warning.contains(words), "{warning}"),
                (warnings, _) => panic!("{yaml}: {warnings:?}"),
            }
        }
    }

    #[test]
    fn the_start_says_what_is_kept() {
        assert_eq!(
            config("retention: {default: {logs: 2w}, max_bytes: 20GiB}").retention_in_words(),
            "retention: logs are kept for 14d, metrics forever, traces forever; the oldest blocks are \
             removed above 20GiB"
        );
    }
}
