//! `/api/v1/whoami`: what the caller may do, so that the console can hide the rest.

use serde::Serialize;

use super::callers::{Callers, Tenants};
use super::proof::{Admission, Source};
use super::routes::Needs;

/// A caller, as it sees itself.
#[derive(Serialize)]
pub(super) struct Whoami {
    authentication: bool,
    caller: Option<String>,
    /// Whether a cookie admits the caller.
    session: bool,
    /// The tenants that the caller may read, or else its other tenants.
    tenants: TenantNames,
    /// The tenants for which the permission `alerts` holds.
    alerts_tenants: TenantNames,
    permissions: Vec<&'static str>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum TenantNames {
    Word(&'static str),
    These(Vec<String>),
}

const ALL: TenantNames = TenantNames::Word("all");

impl From<&Tenants> for TenantNames {
    fn from(tenants: &Tenants) -> Self {
        match tenants {
            Tenants::All => ALL,
            Tenants::These(tenants) => {
                TenantNames::These(tenants.iter().map(ToString::to_string).collect())
            }
        }
    }
}

impl Whoami {
    /// Describes any caller of a server without authentication.
    pub fn anybody() -> Self {
        Whoami {
            authentication: false,
            caller: None,
            session: false,
            tenants: ALL,
            alerts_tenants: ALL,
            permissions: vec!["read", "write", "alerts", "admin"],
        }
    }

    pub fn of(admission: &Admission, callers: &Callers) -> Self {
        let caller = &admission.caller;
        let tenants_with = |needs| {
            let found = callers.find(&admission.proof, needs)?;
            let is_permitted = found.lacks(needs).is_none();
            is_permitted.then(|| TenantNames::from(&found.tenants))
        };
        let permissions = [
            ("read", caller.rights.read),
            ("write", caller.rights.write),
            ("alerts", caller.rights.alerts),
            ("admin", caller.rights.admin),
        ];
        let granted = permissions
            .into_iter()
            .filter(|(_, is_granted)| *is_granted);
        Whoami {
            authentication: true,
            caller: Some(caller.name.clone()),
            session: matches!(admission.source, Source::Session(_)),
            tenants: tenants_with(Needs::Read).unwrap_or_else(|| (&caller.tenants).into()),
            alerts_tenants: tenants_with(Needs::Manage).unwrap_or(TenantNames::These(Vec::new())),
            permissions: granted.map(|(name, _)| name).collect(),
        }
    }
}
