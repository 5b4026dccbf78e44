//! Cookies that every node of the cluster can open, and nobody else.
//!
//! The key is a record in meta, which the first sign-in writes. If two nodes do that at once, both
//! keys stay valid. The provider's client secret is mixed in, so that a reader of meta's backup
//! cannot write a cookie for any user.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bonghwa_cluster::{ClusterView, seam};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, RpcError, v1};
use cookie::{Cookie, CookieJar, Key, SameSite};
use digest::Digest as _;
use http::{HeaderMap, header};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::Sha512;

/// The prefix of the records that hold keys.
const KEYS: &str = "auth/cookie-key/";
/// How long the copy of the catalog may take to show a new key.
const PATIENCE: Duration = Duration::from_secs(10);

/// Seals and opens cookies.
pub(super) struct Cookies {
    client_secret: String,
    meta: OnceLock<(Arc<dyn MetaClient>, Arc<ClusterView>)>,
    /// The key of a read-only node, which cannot write to meta.
    own_key: Key,
}

/// A cookie's content.
#[derive(Serialize, Deserialize)]
pub(super) struct Sealed<T> {
    pub value: T,
    ends_unix_ms: i64,
}

impl<T> Sealed<T> {
    pub(super) fn time_left(&self) -> Duration {
        let left = self.ends_unix_ms.saturating_sub(now_unix_ms());
        Duration::from_millis(left.max(0).unsigned_abs())
    }
}

impl Cookies {
    pub(super) fn new(client_secret: &str) -> Self {
        Cookies {
            client_secret: client_secret.to_owned(),
            meta: OnceLock::new(),
            own_key: Key::generate(),
        }
    }

    /// Uses the cluster's keys from now on.
    pub(super) fn share_keys(&self, meta: Arc<dyn MetaClient>, view: Arc<ClusterView>) {
        self.meta.get_or_init(|| (meta, view));
    }

    /// Returns the value of a `Set-Cookie` header.
    pub(super) async fn seal(
        &self,
        name: &'static str,
        value: impl Serialize,
        lifetime: Duration,
        is_secure: bool,
    ) -> Result<String, RpcError> {
        let lifetime_ms = i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX);
        let sealed = Sealed {
            value,
            ends_unix_ms: now_unix_ms().saturating_add(lifetime_ms),
        };
        let text = serde_json::to_string(&sealed).map_err(|e| RpcError::internal(e.to_string()))?;
        let cookie = Cookie::build((name, text))
            .path("/")
            .http_only(true)
            .same_site(SameSite::Lax)
            .secure(is_secure)
            .max_age(time::Duration::milliseconds(lifetime_ms));

        let mut jar = CookieJar::new();
        jar.private_mut(&self.sealing_key().await?).add(cookie);
        Ok(jar.delta().map(Cookie::to_string).collect())
    }

    /// Returns the content of a request's cookie, unless it is forged or has expired.
    pub(super) fn open<T: DeserializeOwned>(
        &self,
        name: &str,
        headers: &HeaderMap,
    ) -> Option<Sealed<T>> {
        // Other programs on this host may have set cookies that are not ASCII.
        let lines = headers.get_all(header::COOKIE).iter();
        let lines = lines.map(|line| String::from_utf8_lossy(line.as_bytes()).into_owned());
        let mut cookies = lines.flat_map(Cookie::split_parse).flatten();
        let cookie = cookies.find(|cookie| cookie.name() == name)?;

        let jar = CookieJar::new();
        let decrypt = |key: &Key| jar.private(key).decrypt(cookie.clone());
        let opened = self.keys().iter().find_map(decrypt)?;
        let sealed: Sealed<T> = serde_json::from_str(opened.value()).ok()?;
        (!sealed.time_left().is_zero()).then_some(sealed)
    }

    /// Returns the value of a `Set-Cookie` header that removes a cookie.
    pub(super) fn removal(name: &'static str) -> String {
        Cookie::build(name).path("/").removal().to_string()
    }

    fn keys(&self) -> Vec<Key> {
        let Some((_, view)) = self.meta.get() else {
            return vec![self.own_key.clone()];
        };
        let catalog = view.current();
        let stored = catalog.records().under(KEYS.to_owned());
        stored.map(|(_, random)| self.key_of(random)).collect()
    }

    fn key_of(&self, random: &[u8]) -> Key {
        let hash = Sha512::new()
            .chain_update(random)
            .chain_update(&self.client_secret);
        Key::from(&hash.finalize())
    }

    async fn sealing_key(&self) -> Result<Key, RpcError> {
        let Some((meta, view)) = self.meta.get() else {
            return Ok(self.own_key.clone());
        };
        if let Some(key) = self.keys().into_iter().next() {
            return Ok(key);
        }

        let random = Key::generate();
        let record = v1::Record {
            key: format!("{KEYS}{:016x}", seam::random()),
            value: random.master().to_vec().into(),
        };
        let kind = Some(Kind::WriteRecords(v1::WriteRecords {
            records: vec![record],
            ..Default::default()
        }));
        let result = meta.execute(v1::Command { kind }).await?;
        if let Some(Outcome::Rejection(rejection)) = result.outcome {
            return Err(RpcError::unavailable(rejection.message));
        }
        let shown = view.wait_for_version(result.version, PATIENCE).await;
        shown.map_err(|error| RpcError::timeout(error.to_string()))?;
        Ok(self.key_of(random.master()))
    }
}

fn now_unix_ms() -> i64 {
    seam::unix_nanos() / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent_back(set_cookie: &str) -> HeaderMap {
        let (pair, _) = set_cookie.split_once(';').unwrap();
        let line = format!("theme=밝게; {pair}; last=1");
        let value = http::HeaderValue::from_bytes(line.as_bytes()).unwrap();
        HeaderMap::from_iter([(header::COOKIE, value)])
    }

    #[tokio::test]
    async fn a_cookie_opens_only_under_its_name_with_its_key_and_in_time() {
        let cookies = Cookies::new("");
        let hour = Duration::from_secs(3600);
        let set = cookies.seal("a", "some value", hour, true).await.unwrap();
        let flags = "; HttpOnly; SameSite=Lax; Secure; Path=/; Max-Age=3600";
        assert!(set.ends_with(flags) && !set.contains("some value"), "{set}");
        let open = |cookies: &Cookies, name: &str, set: &str| {
            let sealed = cookies.open::<String>(name, &sent_back(set));
            sealed.map(|sealed| sealed.value)
        };

        assert_eq!(open(&cookies, "a", &set).unwrap(), "some value");
        assert_eq!(open(&Cookies::new(""), "a", &set), None);
        assert_eq!(open(&cookies, "b", &set.replacen('a', "b", 1)), None);
        let expired = cookies.seal("a", "some value", Duration::ZERO, false).await;
        assert_eq!(open(&cookies, "a", &expired.unwrap()), None);
    }
}
