//! Limits the live tails of a querier, so that one tenant cannot use them all.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bonghwa_model::TenantId;
use http::StatusCode;

use crate::error::ApiError;

/// The number of tails that any tenants may open.
const SHARED: usize = 32;
/// The number of further tails, reserved for tenants that have fewer than [`FEW`].
const SPARE: usize = 32;
const FEW: usize = 2;

/// The number of open tails, by tenant.
pub(super) struct TailPermits(Mutex<BTreeMap<TenantId, usize>>);

/// Allows one tail, until it is dropped.
pub(super) struct TailPermit<'a> {
    permits: &'a TailPermits,
    tenant: TenantId,
}

impl TailPermits {
    pub const fn new() -> Self {
        TailPermits(Mutex::new(BTreeMap::new()))
    }

    pub fn take(&self, tenant: &TenantId) -> Result<TailPermit<'_>, ApiError> {
        let mut open = self.open();
        let all: usize = open.values().sum();
        let own = open.get(tenant).copied().unwrap_or(0);
        let limit = if own < FEW { SHARED + SPARE } else { SHARED };
        if all >= limit {
            let message = format!(
                "this querier serves {all} tails already, {own} of them for tenant {tenant}: close one"
            );
            let status = StatusCode::TOO_MANY_REQUESTS;
            return Err(ApiError::new(status, "busy", message));
        }
        open.insert(tenant.clone(), own + 1);
        Ok(TailPermit {
            permits: self,
            tenant: tenant.clone(),
        })
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<TenantId, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for TailPermit<'_> {
    fn drop(&mut self) {
        let mut open = self.permits.open();
        if let Some(own @ 2..) = open.remove(&self.tenant) {
            open.insert(self.tenant.clone(), own - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tenant_leaves_tails_for_the_others() {
        let permits = TailPermits::new();
        let take_all = |name: &str| {
            let tenant = TenantId::new(name).unwrap();
            Vec::from_iter(std::iter::from_fn(|| permits.take(&tenant).ok()))
        };
        let greedy = take_all("greedy");
        assert_eq!(greedy.len(), 32);
        let others = Vec::from_iter((0..20).flat_map(|n| take_all(&format!("t{n}"))));
        assert_eq!((others.len(), others[1].tenant.as_str()), (32, "t0"));
        assert_eq!(others[2].tenant.as_str(), "t1");
        drop((greedy, others));
        assert_eq!(take_all("t0").len(), 32);
    }
}
