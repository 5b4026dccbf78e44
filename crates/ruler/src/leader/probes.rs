//! Probes URLs, and stores the results with the same metric names as blackbox_exporter.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::without_secret_parameters;
use bonghwa_cluster::seam;
use bonghwa_model::TenantId;
use bonghwa_timeseries::{Labels, METRIC_NAME, Point, Sample};
use reqwest::tls::TlsInfo;
use x509_cert::Certificate;
use x509_cert::der::Decode;

use super::Complaints;
use crate::ruler::Shared;
use crate::{now, series};

const INTERVAL: Duration = Duration::from_secs(15);
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run(shared: Arc<Shared>) {
    if shared.options.probes.is_empty() {
        return;
    }
    // Turn off connection reuse, so that each probe sees what a new visitor would see.
    let client = reqwest::Client::builder()
        .user_agent("Bonghwa")
        .tls_info(true)
        .pool_max_idle_per_host(0);
    let client = match client.no_proxy().timeout(TIMEOUT).build() {
        Ok(client) => client,
        Err(error) => return tracing::error!(%error, "probes cannot run"),
    };
    let (tenant, mut complaints) = (TenantId::default_tenant(), Complaints::default());
    loop {
        let (started, time) = (seam::now(), now());
        let samples =
            futures::future::join_all(shared.options.probes.iter().map(|url| probe(&client, url)))
                .await;
        complaints.note(
            "probes are not stored",
            series::write(&*shared.sink, &tenant, &samples.concat(), time).await,
        );
        seam::sleep(INTERVAL.saturating_sub(started.elapsed())).await;
    }
}

async fn probe(client: &reqwest::Client, url: &str) -> Vec<Sample> {
    let started = seam::now();
    let answer = client.get(url).send().await.ok();
    let status = answer.as_ref().map_or(0, |answer| answer.status().as_u16());
    let certificate = answer.and_then(|answer| {
        Certificate::from_der(answer.extensions().get::<TlsInfo>()?.peer_certificate()?).ok()
    });
    let values = [
        ("probe_success", Some((200..300).contains(&status).into())),
        ("probe_http_status_code", Some(status.into())),
        (
            "probe_duration_seconds",
            Some(started.elapsed().as_secs_f64()),
        ),
        (
            "probe_ssl_earliest_cert_expiry",
            certificate.map(|c| {
                c.tbs_certificate
                    .validity
                    .not_after
                    .to_unix_duration()
                    .as_secs_f64()
            }),
        ),
    ];
    let url = &*without_secret_parameters(url);
    let labels = |name| Labels::new([(METRIC_NAME, name), ("job", "probe"), ("instance", url)]);
    values
        .into_iter()
        .filter_map(|(name, value)| {
            Some(Sample {
                labels: labels(name),
                point: Point::Float(value?),
            })
        })
        .collect()
}
