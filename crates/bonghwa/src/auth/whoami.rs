//! `/api/v1/whoami`: what the caller may do, so that the console can hide the rest.

use serde::Serialize;

use super::callers::{Caller, Tenants};

/// The route's path.
pub(super) const PATH: &str = "/api/v1/whoami";

/// A caller, as it sees itself.
#[derive(Serialize)]
pub(super) struct Whoami {
    authentication: bool,
    caller: Option<String>,
    tenants: TenantNames,
    permissions: Vec<&'static str>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum TenantNames {
    Word(&'static str),
    These(Vec<String>),
}

const ALL: TenantNames = TenantNames::Word("all");

impl Whoami {
    /// Describes any caller of a server without authentication.
    pub fn anybody() -> Self {
        Whoami {
            authentication: false,
            caller: None,
            tenants: ALL,
            permissions: vec!["read", "write", "alerts", "admin"],
        }
    }

    pub fn of(caller: &Caller) -> Self {
        let rights = caller.rights;
        let permissions = [
            ("read", rights.read),
            ("write", rights.write),
            ("alerts", rights.alerts),
            ("admin", rights.admin),
        ];
        let granted = permissions
            .into_iter()
            .filter(|(_, is_granted)| *is_granted);
        Whoami {
            authentication: true,
            caller: Some(caller.name.clone()),
            tenants: match &caller.tenants {
                Tenants::All => ALL,
                Tenants::These(tenants) => {
                    TenantNames::These(tenants.iter().map(ToString::to_string).collect())
                }
            },
            permissions: granted.map(|(name, _)| name).collect(),
        }
    }
}
