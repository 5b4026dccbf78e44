//! Sends requests, retries them while the server is busy or away, and counts the stored samples.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bonghwa_cluster::seam;
use reqwest::{RequestBuilder, StatusCode};
use sha2::{Digest, Sha256};

use super::journal::Journal;
use super::request::Request;
use crate::commands::client::Address;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// The import stops if one request fails for this long.
const RETRY_FOR: Duration = Duration::from_secs(600);
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// The most messages of one kind that are printed.
const MAX_MESSAGES: usize = 20;

pub struct Sender {
    /// The number of samples that the server has confirmed.
    pub stored: u64,
    pub rejected: u64,
    /// The number of samples that an earlier run has stored.
    pub skipped: u64,
    journal: Journal,
    /// The URL and the tenant. They are part of each request's hash, so that a journal skips
    /// nothing elsewhere.
    destination: Sha256,
    template: RequestBuilder,
    /// Until the server has answered once, a network error probably means a wrong address. It is
    /// not retried.
    answered: bool,
    retries: Messages,
    rejections: Messages,
}

struct Answer {
    status: StatusCode,
    retry_after: Duration,
    written: Option<u64>,
    text: String,
}

impl Sender {
    pub fn new(address: &Address, journal: Journal) -> Result<Self> {
        let template = address
            .identify(address.post("/api/v1/write"))
            .header(
                "content-type",
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
            )
            .header("content-encoding", "snappy")
            .header("x-prometheus-remote-write-version", "2.0.0")
            .timeout(REQUEST_TIMEOUT);
        let request = copy(&template)?.build()?;
        let tenant = request
            .headers()
            .get("x-scope-orgid")
            .map(|tenant| tenant.as_bytes());
        let destination = Sha256::new()
            .chain_update(request.url().as_str())
            .chain_update(tenant.unwrap_or_default());
        let (retries, rejections) = Default::default();
        Ok(Sender {
            stored: 0,
            rejected: 0,
            skipped: 0,
            journal,
            destination,
            template,
            answered: false,
            retries,
            rejections,
        })
    }

    /// Delivers a request. Rejected samples are only counted. An error means that the import cannot
    /// continue.
    pub async fn send(&mut self, request: Request) -> Result<()> {
        let body = snap::raw::Encoder::new().compress_vec(&request.message)?;
        let hash = hex::encode(&self.destination.clone().chain_update(&body).finalize()[..16]);
        if self.journal.is_stored(&hash) {
            self.skipped += request.samples;
            return Ok(());
        }
        let post = copy(&self.template)?
            .header("idempotency-key", self.journal.idempotency_key(&hash))
            .body(body);
        let Answer {
            status,
            written,
            text,
            ..
        } = self.retry(&post).await?;
        ensure!(
            status != StatusCode::ACCEPTED,
            "the server dropped the samples: {text}. Do not pass the replica label to --label"
        );
        // Status 400 can also refuse the whole request, for example because the tenant's name is
        // invalid.
        let partial = status == StatusCode::BAD_REQUEST && text.contains("were rejected");
        ensure!(status.is_success() || partial, "{status}: {text}");
        let written =
            written.context("the answer does not confirm any samples. Check --address")?;
        self.stored += written;
        if written < request.samples {
            self.rejected += request.samples - written;
            self.rejections.print(&format!(
                "after {}: {text}",
                super::show_time(request.window_start)
            ));
            return self.journal.change_keys();
        }
        self.journal.mark_stored(&hash)
    }

    async fn retry(&mut self, post: &RequestBuilder) -> Result<Answer> {
        let (deadline, mut pause) = (seam::now() + RETRY_FOR, FIRST_PAUSE);
        loop {
            let attempt = Self::attempt(copy(post)?).await;
            self.answered |= attempt.is_ok();
            let (reason, wait) = match attempt {
                Ok(answer)
                    if answer.status.is_server_error()
                        || matches!(answer.status.as_u16(), 408 | 429) =>
                {
                    (
                        format!("{}: {}", answer.status, answer.text),
                        answer.retry_after.clamp(pause, RETRY_FOR),
                    )
                }
                Err(error) if self.answered => (format!("{error:#}"), pause),
                other => return other.context("no server answers at --address"),
            };
            if seam::now() >= deadline {
                bail!(
                    "a request has failed for {} minutes: {reason}",
                    RETRY_FOR.as_secs() / 60
                );
            }
            self.retries.print(&format!("waiting to retry: {reason}"));
            seam::sleep(wait).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    async fn attempt(post: RequestBuilder) -> Result<Answer> {
        let response = post.send().await?;
        let number = |name: &str| {
            response
                .headers()
                .get(name)?
                .to_str()
                .ok()?
                .parse::<u64>()
                .ok()
        };
        let written = |kind| number(&format!("x-prometheus-remote-write-{kind}-written"));
        Ok(Answer {
            status: response.status(),
            retry_after: Duration::from_secs(number("retry-after").unwrap_or(0)),
            written: written("samples")
                .zip(written("histograms"))
                .map(|(floats, histograms)| floats + histograms),
            text: response.text().await?.trim_end().into(),
        })
    }
}

fn copy(request: &RequestBuilder) -> Result<RequestBuilder> {
    request
        .try_clone()
        .context("--address, --tenant or --token is invalid")
}

/// Prints each message once. Messages that differ only in their numbers count as the same.
#[derive(Default)]
struct Messages(BTreeSet<String>);

impl Messages {
    fn print(&mut self, message: &str) {
        if self.0.len() < MAX_MESSAGES
            && self
                .0
                .insert(message.replace(|c: char| !c.is_alphabetic(), ""))
        {
            eprintln!("{message}");
            if self.0.len() == MAX_MESSAGES {
                eprintln!("further messages of this kind are not printed");
            }
        }
    }
}
