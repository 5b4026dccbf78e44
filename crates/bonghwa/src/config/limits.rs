//! The section of tenants' limits.

use std::collections::BTreeMap;

use bonghwa_distributor::{NAMED_TENANT, TenantLimits};
use bonghwa_model::TenantId;
use bonghwa_protocol::v1::TenantRates;
use serde::{Deserialize, Serialize};

/// Ingest limits per tenant, and the number of partitions that each tenant writes to.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Limits {
    /// Limits for requests without `X-Scope-OrgID`. There are none by default, because backpressure
    /// protects the node.
    pub unnamed: TenantRates,
    /// Limits for named tenants that have no entry in `limits.overrides`.
    pub named: TenantRates,
    /// Limits for individual tenants, by tenant name.
    pub overrides: BTreeMap<String, TenantRates>,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            unnamed: TenantRates::default(),
            named: NAMED_TENANT,
            overrides: BTreeMap::new(),
        }
    }
}

impl Limits {
    /// Converts the limits to the distributor's options.
    pub fn options(&self) -> TenantLimits {
        TenantLimits {
            unnamed: self.unnamed,
            named: self.named,
            overrides: self
                .overrides
                .iter()
                .map(|(name, rates)| (name.clone(), *rates))
                .collect(),
        }
    }

    /// Returns the limits of a tenant, and the configuration key that sets them.
    pub fn of(&self, tenant: &TenantId) -> (&'static str, TenantRates) {
        match self.overrides.get(tenant.as_str()) {
            Some(rates) => ("limits.overrides", *rates),
            None if *tenant == TenantId::default_tenant() => ("limits.unnamed", self.unnamed),
            None => ("limits.named", self.named),
        }
    }
}
