//! Callers: how they prove who they are, and what they may do.
//!
//! Secrets are kept as unsalted SHA-256, because tokens are long and random, and a lookup then
//! takes microseconds. People who choose their passwords should sign in at a provider.

use bonghwa_model::{TenantId, TenantSet};
use digest::Digest as _;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use subtle::{Choice, ConstantTimeEq};

use super::browsers::matches_any;
use super::proof::Proof;
use super::routes::Needs;

/// The hash of a secret. It can be compared, but not printed.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Digest([u8; 32]);

impl Digest {
    /// Hashes a secret.
    pub(super) fn of(secret: &[u8]) -> Self {
        Digest(Sha256::digest(secret).into())
    }

    /// Parses 64 hexadecimal digits.
    pub(super) fn from_hex(text: &str) -> Option<Self> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes).ok()?;
        Some(Digest(bytes))
    }

    /// Compares in constant time.
    pub(super) fn same(&self, other: &Digest) -> Choice {
        self.0[..].ct_eq(&other.0[..])
    }
}

/// How a caller is recognised.
#[derive(Clone)]
pub(super) enum Credential {
    Token(Digest),
    Password {
        username: Digest,
        password: Digest,
    },
    /// A person with this name, in lower case. One `*` stands for any text.
    User(String),
    /// Every person in this group.
    Group(String),
}

/// The tenants that a caller may read or write.
#[derive(Clone)]
pub(super) enum Tenants {
    All,
    /// Only the listed tenants.
    These(Vec<TenantId>),
}

/// The permissions of a caller.
#[derive(Clone, Copy, Default)]
pub(super) struct Rights {
    pub(super) read: bool,
    pub(super) write: bool,
    pub(super) admin: bool,
    pub(super) alerts: bool,
}

/// Somebody who may send requests.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) name: String,
    pub(super) credential: Credential,
    pub(super) tenants: Tenants,
    pub(super) rights: Rights,
}

/// All callers that the authentication file lists.
pub struct Callers {
    pub(super) callers: Vec<Caller>,
}

impl Callers {
    /// Finds the caller that a proof stands for. It compares all callers, even after a match.
    ///
    /// A person may match several callers. Those that have the needed permission are joined, so
    /// that the rights of one never apply to the tenants of another.
    pub(super) fn find(&self, proof: &Proof, needs: Needs) -> Option<Caller> {
        let matches = |caller: &&Caller| caller.credential.accepts(proof);
        let matched = Vec::from_iter(self.callers.iter().filter(matches));
        let mut permitted = matched.iter().filter(|c| c.lacks(needs).is_none());

        let mut joined = (*permitted.next().or(matched.first())?).clone();
        permitted.for_each(|other| joined.join(other));
        if let Proof::Person(person) = proof {
            joined.name.clone_from(&person.name);
        }
        Some(joined)
    }

    /// Returns whether a caller stands for this group.
    pub(super) fn has_group(&self, group: &str) -> bool {
        let mut credentials = self.callers.iter().map(|caller| &caller.credential);
        credentials.any(|credential| matches!(credential, Credential::Group(own) if own == group))
    }

    /// Returns the name of the caller with this `Authorization`.
    #[cfg(test)]
    pub(super) fn name_of(&self, authorization: &str) -> Option<String> {
        let proof = Proof::of_authorization(authorization.as_bytes())?;
        Some(self.find(&proof, Needs::Caller)?.name)
    }
}

impl Credential {
    fn accepts(&self, proof: &Proof) -> bool {
        match (self, proof) {
            (Credential::Token(own), Proof::Token(token)) => own.same(token).into(),
            (
                Credential::Password { username, password },
                Proof::Password {
                    username: given_name,
                    password: given,
                },
            ) => (username.same(given_name) & password.same(given)).into(),
            (Credential::User(pattern), Proof::Person(person)) => {
                // Unicode's rules would turn other letters, such as the Kelvin sign, into ASCII.
                let name = person.name.to_ascii_lowercase();
                person.is_verified && matches_any(std::slice::from_ref(pattern), &name)
            }
            (Credential::Group(group), Proof::Person(person)) => person.groups.contains(group),
            _ => false,
        }
    }
}

impl Caller {
    /// Adds the rights and tenants of another caller.
    fn join(&mut self, other: &Caller) {
        self.rights.read |= other.rights.read;
        self.rights.write |= other.rights.write;
        self.rights.admin |= other.rights.admin;
        self.rights.alerts |= other.rights.alerts;
        match (&mut self.tenants, &other.tenants) {
            (Tenants::These(own), Tenants::These(more)) => {
                own.extend_from_slice(more);
                own.sort();
                own.dedup();
            }
            _ => self.tenants = Tenants::All,
        }
    }

    /// Returns the required permission that the caller lacks, if any.
    pub(super) fn lacks(&self, needs: Needs) -> Option<&'static str> {
        let Rights {
            read,
            write,
            admin,
            alerts,
        } = self.rights;
        match needs {
            Needs::Nothing | Needs::Caller => None,
            Needs::Read => (!read).then_some("`read`"),
            Needs::Write => (!write).then_some("`write`"),
            Needs::Overview => {
                let reads_all = read && matches!(self.tenants, Tenants::All);
                (!admin && !reads_all).then_some("`admin`, or `read` for all tenants,")
            }
            Needs::Alerts | Needs::Manage => (!alerts).then_some("`alerts`"),
            Needs::Admin => (!admin).then_some("`admin`"),
        }
    }

    /// Returns the caller's tenant if it has exactly one. Requests that name no tenant use it.
    pub(super) fn only_tenant(&self) -> Option<&TenantId> {
        match &self.tenants {
            Tenants::These(tenants) if tenants.len() == 1 => tenants.first(),
            _ => None,
        }
    }

    /// Finds a tenant in `tenants` that the caller may not use.
    pub(super) fn stranger<'a>(&self, tenants: &'a TenantSet) -> Option<&'a TenantId> {
        match &self.tenants {
            Tenants::All => None,
            Tenants::These(own) => tenants.iter().find(|tenant| !own.contains(tenant)),
        }
    }

    /// Returns the caller's tenants, formatted for an error message.
    pub(super) fn tenants_in_words(&self) -> String {
        match &self.tenants {
            Tenants::All => "any".to_owned(),
            Tenants::These(tenants) => tenants
                .iter()
                .map(TenantId::as_str)
                .collect::<Vec<_>>()
                .join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::super::file;
    use super::super::proof::Person;
    use super::*;

    fn caller(name: &str, credential: Credential) -> Caller {
        Caller {
            name: name.into(),
            credential,
            tenants: Tenants::All,
            rights: Rights::default(),
        }
    }

    #[test]
    fn callers_are_known_by_what_they_present() {
        let of = |text: &str| Digest::of(text.as_bytes());
        let password = |password: &str| Credential::Password {
            username: of("ann"),
            password: of(password),
        };
        let callers = Callers {
            callers: vec![
                caller("one", Credential::Token(of("first"))),
                caller("two", Credential::Token(of("second"))),
                caller("ann", password("pass:word")),
            ],
        };
        let basic = |text: &str| format!("Basic {}", STANDARD.encode(text));
        for (presented, expected) in [
            ("Bearer first".to_owned(), Some("one")),
            ("bearer  second".to_owned(), Some("two")),
            ("Bearer third".to_owned(), None),
            ("Bearer firs".to_owned(), None),
            ("Bearer ".to_owned(), None),
            ("Bearer".to_owned(), None),
            ("first".to_owned(), None),
            (String::new(), None),
            (basic("ann:pass:word"), Some("ann")),
            (basic("ann:password"), None),
            (basic("bob:pass:word"), None),
            (basic(":first"), None),
            (basic("first"), None),
            ("Basic ann:pass:word".to_owned(), None),
            (format!("Bearer {}", STANDARD.encode("ann:pass:word")), None),
            ("Digest first".to_owned(), None),
        ] {
            let found = callers.name_of(&presented);
            assert_eq!(found.as_deref(), expected, "{presented}");
        }
    }

    #[test]
    fn a_person_gets_each_right_only_for_the_tenants_of_its_callers() {
        let text = "callers:
  - { name: staff, user: '*@Shop.example', tenants: [bank], rights: [read] }
  - { name: on-call, group: ops, tenants: [shop], rights: [read, alerts] }
  - { name: agents, group: agents, tenants: '*', rights: [write] }";
        let callers = file::of_bytes("a".as_ref(), text.as_bytes()).unwrap();
        let tenants = |name: &str, is_verified, groups: &[&str], needs| {
            let person = Proof::Person(Person {
                name: name.into(),
                is_verified,
                groups: groups.iter().map(ToString::to_string).collect(),
            });
            let caller = callers.find(&person, needs)?;
            let is_permitted = caller.lacks(needs).is_none();
            is_permitted.then(|| caller.tenants_in_words())
        };

        let all = ["ops", "agents"];
        for (name, is_verified, groups, needs, expected) in [
            (
                "a@SHOP.example",
                true,
                &all[..],
                Needs::Read,
                Some("bank, shop"),
            ),
            ("a@shop.example", true, &all, Needs::Manage, Some("shop")),
            ("a@shop.example", true, &all, Needs::Write, Some("any")),
            ("a@shop.example", true, &all, Needs::Overview, None),
            ("a@shop.example", true, &[], Needs::Manage, None),
            ("a@shop.example", false, &all, Needs::Read, Some("shop")),
            ("a@shop.example.net", true, &["Ops"], Needs::Caller, None),
        ] {
            let found = tenants(name, is_verified, groups, needs);
            assert_eq!(found.as_deref(), expected, "{name} {groups:?} {needs:?}");
        }
    }

    #[test]
    fn digests_are_read_from_hex() {
        let text = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
        assert!(bool::from(
            Digest::from_hex(text).unwrap().same(&Digest::of(b"test"))
        ));
        assert!(bool::from(
            Digest::from_hex(&text.to_uppercase())
                .unwrap()
                .same(&Digest::of(b"test"))
        ));
        for bad in [
            "",
            "9f",
            &text[1..],
            &format!("{text}00"),
            &text.replace('9', "g"),
        ] {
            assert!(Digest::from_hex(bad).is_none(), "{bad}");
        }
    }
}
