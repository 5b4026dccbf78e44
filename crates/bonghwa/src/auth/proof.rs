//! How a request proves who sent it.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, header};
use serde::{Deserialize, Serialize};

use super::callers::{Caller, Digest};

/// What a request shows. The file of callers decides whether it is valid.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Proof {
    /// A token, sent as `Authorization: Bearer TOKEN`.
    Token(Digest),
    /// A user name and a password, sent as `Authorization: Basic`.
    Password { username: Digest, password: Digest },
    /// The word of a provider or a proxy.
    Person(Person),
}

/// Somebody whom a provider or a proxy has signed in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Person {
    /// The name to show.
    pub name: String,
    /// Whether the name is verified. Otherwise only the groups give access.
    pub is_verified: bool,
    pub groups: Vec<String>,
}

/// A proof that a caller accepts.
#[derive(Clone)]
pub(super) struct Admission {
    pub caller: Caller,
    pub proof: Proof,
    pub source: Source,
}

/// Where a request's proof stands.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Source {
    Authorization,
    Proxy,
    /// A session's cookie, with the time that it has left.
    Session(Duration),
}

impl Proof {
    /// Reads `Authorization`. A request that has it twice proves nothing.
    pub(super) fn of_headers(headers: &HeaderMap) -> Option<Proof> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        match (values.next(), values.next()) {
            (Some(only), None) => Proof::of_authorization(only.as_bytes()),
            _ => None,
        }
    }

    pub(super) fn of_authorization(authorization: &[u8]) -> Option<Proof> {
        let at = authorization.iter().position(|byte| *byte == b' ')?;
        let (scheme, rest) = authorization.split_at(at);
        let rest = rest.trim_ascii();
        if scheme.eq_ignore_ascii_case(b"bearer") {
            return Some(Proof::Token(Digest::of(rest)));
        }
        if !scheme.eq_ignore_ascii_case(b"basic") {
            return None;
        }

        let pair = STANDARD.decode(rest).ok()?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        Some(Proof::Password {
            username: Digest::of(&pair[..colon]),
            password: Digest::of(&pair[colon + 1..]),
        })
    }
}
