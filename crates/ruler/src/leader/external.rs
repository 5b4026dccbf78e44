//! Calls external monitoring systems: the heartbeat URL and external Alertmanagers.

use std::collections::HashMap;
use std::sync::Arc;

use bonghwa_alerting::{Alert, rfc3339};
use bonghwa_cluster::seam;
use bonghwa_model::TenantId;
use bonghwa_promconfig::HttpOptions;
use bonghwa_promconfig::client::{Client, describe};
use http::Method;
use serde_json::json;

use super::{Complaints, LEASE, Leader, SECOND};
use crate::error::{Result, RulerError};
use crate::store::{self, HISTORY, tenant_of};
use crate::{MINUTE, now};

/// As in Prometheus, a firing alert is sent again each minute, and is valid for four times as long.
const RESEND: i64 = MINUTE;

pub(super) fn start(leader: &Arc<Leader>) -> Vec<seam::Task> {
    let options = &leader.shared.options;
    let forwards = options
        .alertmanager_urls
        .iter()
        .enumerate()
        .map(|(at, url)| seam::spawn(forward(leader.clone(), at, url.clone())));
    forwards
        .chain(
            options
                .heartbeat_url
                .clone()
                .map(|url| seam::spawn(heartbeat(leader.clone(), url))),
        )
        .collect()
}

/// Calls the heartbeat URL twice a minute. The calls stop while meta accepts no writes, because no
/// alarm can be sent then.
async fn heartbeat(leader: Arc<Leader>, url: String) {
    let (client, mut complaints) = (Client::new(HttpOptions::default()), Complaints::default());
    loop {
        let beat = async {
            leader.shared.store.confirm(LEASE).await?;
            call(
                client
                    .request(Method::GET, &url)
                    .await
                    .map_err(RulerError::Call)?,
            )
            .await
        };
        complaints.note("the heartbeat failed", beat.await);
        seam::sleep(30 * SECOND).await;
    }
}

/// Sends firing and resolved alerts to an external Alertmanager, and repeats them periodically.
async fn forward(leader: Arc<Leader>, at: usize, url: String) {
    let (client, mut complaints) = (Client::new(HttpOptions::default()), Complaints::default());
    let (url, name) = (
        format!("{}/api/v2/alerts", url.trim_end_matches('/')),
        format!("ruler.alertmanager_urls[{at}]"),
    );
    // The time when each alert was last sent. The key is the alert's id and whether it was
    // resolved.
    let mut sent: HashMap<(String, bool), i64> = HashMap::new();
    loop {
        let (catalog, now) = (leader.shared.store.view.current(), now());
        sent.retain(|_, time| now - *time < 5 * RESEND);
        let mut alerts: Vec<_> = HISTORY
            .under(&catalog, "")
            .chain(store::alerts(&catalog, ""))
            .collect();
        let state = |alert: &Alert| (alert.id.clone(), alert.is_resolved(now));
        alerts.retain(|(_, alert)| match sent.get(&state(alert)) {
            Some(sent) => alert.is_firing(now) && now - sent >= RESEND,
            None => alert.fired_at.is_some() && !alert.is_resolved(now - 4 * RESEND),
        });
        for batch in alerts
            .chunk_by(|(a, _), (b, _)| tenant_of(a) == tenant_of(b))
            .flat_map(|of_tenant| of_tenant.chunks(256))
        {
            let body: Vec<_> = batch
                .iter()
                .map(|(_, alert)| postable(&leader, alert, now))
                .collect();
            let tenant = tenant_of(batch[0].0);
            let post = async {
                call(
                    client
                        .request(Method::POST, &url)
                        .await
                        .map_err(RulerError::Call)?
                        .header("x-scope-orgid", tenant.as_str())
                        .json(&body),
                )
                .await
            };
            let result = post.await;
            leader.report(
                TenantId::default_tenant(),
                &name,
                result.as_ref().err().map(ToString::to_string),
            );
            if complaints.note(&name, result) {
                sent.extend(batch.iter().map(|(_, alert)| (state(alert), now)));
            }
        }
        seam::sleep(SECOND).await;
    }
}

fn postable(leader: &Leader, alert: &Alert, now: i64) -> serde_json::Value {
    let options = &leader.shared.options;
    json!({
        "labels": options.site.labels(alert),
        "annotations": alert.annotations,
        "startsAt": rfc3339(alert.starts_at()),
        "endsAt": rfc3339(alert.ends_at.unwrap_or(now + 4 * RESEND)),
        "generatorURL": options.site.source(alert),
    })
}

async fn call(request: reqwest::RequestBuilder) -> Result<()> {
    let answer = request
        .timeout(10 * SECOND)
        .send()
        .await
        .and_then(reqwest::Response::error_for_status);
    answer
        .map(drop)
        .map_err(|error| RulerError::Call(describe(&error.without_url())))
}
