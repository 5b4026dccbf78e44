//! Callers: how they prove who they are, and what they may do.
//!
//! Secrets are kept as unsalted SHA-256, because tokens are long and random, and a lookup then
//! takes microseconds. For passwords that people choose, put a proxy with OIDC in front.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bonghwa_model::{TenantId, TenantSet};
use digest::Digest as _;
use sha2::Sha256;
use subtle::{Choice, ConstantTimeEq};

use super::routes::Needs;

/// The hash of a secret. It can be compared, but not printed.
#[derive(Clone, Copy)]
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

/// How a caller proves who it is.
pub(super) enum Credential {
    /// A token, sent as `Authorization: Bearer TOKEN`.
    Token(Digest),
    /// A user name and a password, sent as `Authorization: Basic`.
    Password { username: Digest, password: Digest },
}

/// The credential that a request carries.
type Presented = Credential;

/// The tenants that a caller may read or write.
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
    /// Finds the caller with these credentials. It compares all callers, even after a match.
    pub(super) fn find(&self, authorization: &[u8]) -> Option<&Caller> {
        let presented = presented(authorization)?;
        let mut found = None;
        for caller in &self.callers {
            if caller.credential.same(&presented).into() {
                found = Some(caller);
            }
        }
        found
    }
}

impl Credential {
    fn same(&self, presented: &Presented) -> Choice {
        match (self, presented) {
            (Credential::Token(own), Credential::Token(token)) => own.same(token),
            (
                Credential::Password { username, password },
                Credential::Password {
                    username: given_name,
                    password: given,
                },
            ) => username.same(given_name) & password.same(given),
            _ => Choice::from(0),
        }
    }
}

/// Reads the value of `Authorization`.
fn presented(authorization: &[u8]) -> Option<Presented> {
    let at = authorization.iter().position(|byte| *byte == b' ')?;
    let (scheme, rest) = authorization.split_at(at);
    let rest = rest.trim_ascii();
    if scheme.eq_ignore_ascii_case(b"bearer") {
        return Some(Credential::Token(Digest::of(rest)));
    }
    if !scheme.eq_ignore_ascii_case(b"basic") {
        return None;
    }
    let pair = STANDARD.decode(rest).ok()?;
    let colon = pair.iter().position(|byte| *byte == b':')?;
    let (username, password) = (&pair[..colon], &pair[colon + 1..]);
    Some(Credential::Password {
        username: Digest::of(username),
        password: Digest::of(password),
    })
}

impl Caller {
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
            let found = callers
                .find(presented.as_bytes())
                .map(|caller| caller.name.as_str());
            assert_eq!(found, expected, "{presented}");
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
