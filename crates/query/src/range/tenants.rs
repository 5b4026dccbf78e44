//! The label that tells tenants apart when a query reads several.

use std::sync::Arc;

use bonghwa_model::TenantId;
use bonghwa_timeseries::{Labels, Matcher};

pub(crate) const TENANT_LABEL: &str = "__tenant_id__";

/// Adds the tenant label, for queries that read several tenants.
pub(crate) fn with_tenant(labels: &Labels, tenant: &TenantId) -> Labels {
    labels.builder().set(TENANT_LABEL, tenant.as_str()).build()
}

/// Returns the matchers for one of `count` tenants. With several tenants, matchers on the tenant
/// label are resolved here, because that label is not stored. Returns `None` if they exclude the
/// tenant.
pub fn of_tenant(matchers: &[Matcher], tenant: &TenantId, count: usize) -> Option<Arc<[Matcher]>> {
    if count == 1 {
        return Some(matchers.into());
    }
    let (of_label, others): (Vec<_>, Vec<_>) = matchers
        .iter()
        .cloned()
        .partition(|m| m.name == TENANT_LABEL);
    of_label
        .iter()
        .all(|matcher| matcher.matches(tenant.as_str()))
        .then(|| others.into())
}
