//! Chooses between single-tenant and multi-tenant operation.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{StoredTenants, seam};
use bonghwa_model::Signal;
use serde::{Deserialize, Serialize};

/// What `X-Scope-OrgID` means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tenancy {
    /// The header `X-Scope-OrgID` names the tenant.
    Multi,
    /// The header `X-Scope-OrgID` is ignored. Writes go to the tenant `default`, and queries read
    /// all tenants.
    Single,
}

/// Warns once if logs and traces go to different tenants, as when only a Collector's `loki`
/// exporter sets the header.
pub async fn warn_of_split_signals(tenants: Arc<StoredTenants>) {
    loop {
        seam::sleep(Duration::from_secs(5)).await;
        let (logs, traces) = (
            tenants.with(&[Signal::Logs]),
            tenants.with(&[Signal::Traces]),
        );
        if let Some((logs, traces)) = logs
            .difference(&traces)
            .next()
            .zip(traces.difference(&logs).next())
        {
            return tracing::warn!(
                "tenant {logs} has logs but no traces, and tenant {traces} has traces but no logs, so a log line's \
                 trace is not found: if they are one team, set `tenancy: single` (--tenancy single)"
            );
        }
    }
}
