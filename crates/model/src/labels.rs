//! Limits the tenant labels of metrics, so that invented tenant names cannot leak memory.

use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};

use crate::TenantId;

/// The maximum number of tenant labels. Any client can invent tenant names, and a label's memory is
/// never freed.
const MAX_TENANTS: usize = 1_000;

/// The tenants that have a label of their own.
#[derive(Debug, Default)]
pub struct TenantLabels {
    known: Mutex<HashSet<TenantId>>,
}

impl TenantLabels {
    /// Returns the tenant's label: its name, or `other` for those that came after the first
    /// thousand.
    pub fn of(&self, tenant: &TenantId) -> String {
        // The set is always consistent, so a poisoned lock is safe to use.
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let room = known.len() < MAX_TENANTS;
        if known.contains(tenant) || (room && known.insert(tenant.clone())) {
            return tenant.to_string();
        }
        "other".to_owned()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_first_thousand_have_names() {
        let labels = TenantLabels::default();
        let of = |n: usize| labels.of(&TenantId::new(&format!("t{n}")).unwrap());
        for n in 0..MAX_TENANTS {
            assert_eq!(of(n), format!("t{n}"));
        }
        assert_eq!(
            (of(MAX_TENANTS), of(0)),
            ("other".to_owned(), "t0".to_owned())
        );
    }
}
