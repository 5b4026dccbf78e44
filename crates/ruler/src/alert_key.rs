//! The key under which an alert is stored: `TENANT/GROUP/RULE/ID`.

use bonghwa_model::TenantId;

const POSTED: &str = "posted";
const HEALTH: &str = "health";

/// The parts of an alert's key.
pub(crate) struct AlertKey<'a> {
    pub tenant: &'a str,
    pub raised_by: RaisedBy<'a>,
    pub id: &'a str,
}

/// Where an alert comes from.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RaisedBy<'a> {
    /// A rule, with the key of its group and its own id.
    Rule { group: &'a str, rule: &'a str },
    /// Another system, over HTTP.
    Client,
    /// The leader, about Bonghwa itself.
    Health,
}

impl<'a> AlertKey<'a> {
    pub fn parse(key: &'a str) -> Option<Self> {
        let (prefix, id) = key.rsplit_once('/')?;
        let (group, rule) = prefix.rsplit_once('/')?;
        let (tenant, name) = group.split_once('/')?;
        let raised_by = match name {
            POSTED => RaisedBy::Client,
            HEALTH => RaisedBy::Health,
            _ => RaisedBy::Rule { group, rule },
        };
        Some(AlertKey {
            tenant,
            raised_by,
            id,
        })
    }

    /// Returns where the alert with this key comes from.
    pub fn source_of(key: &'a str) -> Option<RaisedBy<'a>> {
        Self::parse(key).map(|key| key.raised_by)
    }
}

/// The keys of the alerts that have one source. They differ only in the alert's id.
pub(crate) struct AlertKeys(String);

impl AlertKeys {
    pub fn of_rule(group: &str, rule: &str) -> Self {
        AlertKeys(format!("{group}/{rule}/"))
    }

    pub fn posted(tenant: &TenantId, fingerprint: u64) -> Self {
        AlertKeys(format!("{tenant}/{POSTED}/{fingerprint:016x}/"))
    }

    pub fn health(tenant: &TenantId, kind: &str) -> Self {
        AlertKeys(format!("{tenant}/{HEALTH}/{kind}/"))
    }

    pub fn prefix(&self) -> &str {
        &self.0
    }

    pub fn with_id(&self, id: &str) -> String {
        format!("{}{id}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_stored_form() {
        let tenant = TenantId::new("a").unwrap();
        let rule = RaisedBy::Rule {
            group: "a/g",
            rule: "r-0",
        };
        for (keys, stored, source) in [
            (AlertKeys::of_rule("a/g", "r-0"), "a/g/r-0/7", rule),
            (
                AlertKeys::posted(&tenant, 255),
                "a/posted/00000000000000ff/7",
                RaisedBy::Client,
            ),
            (
                AlertKeys::health(&tenant, "node"),
                "a/health/node/7",
                RaisedBy::Health,
            ),
        ] {
            assert_eq!(keys.with_id("7"), stored);
            let key = AlertKey::parse(stored).unwrap();
            assert_eq!((key.tenant, key.raised_by, key.id), ("a", source, "7"));
        }
        assert!(AlertKey::parse("a/g").is_none());
    }
}
