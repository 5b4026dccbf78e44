//! Who may reach a node: authentication, sign-in and TLS.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use bonghwa_protocol::TlsFiles;
use http::HeaderName;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use url::Url;

use super::Config;
use super::load::ConfigError;
use crate::units::Time;

/// TLS between nodes, on `grpc_listen` and on outgoing connections. It is off if all keys are
/// empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Tls {
    /// PEM file with this node's certificate chain. The node presents it both as a server and as a
    /// client.
    pub cert: String,
    /// PEM file with the private key for `tls.cert`.
    pub key: String,
    /// PEM file with the certificate authorities that must have signed other nodes' certificates.
    /// Callers without such a certificate are refused.
    pub ca: String,
    /// The name that other nodes' certificates must contain. Empty: the host in each node's
    /// address.
    pub server_name: String,
}

/// TLS on the listeners that users and senders reach.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PublicTls {
    /// PEM file with the certificate chain. A renewed file is used without a restart. Empty: plain
    /// text.
    pub cert: String,
    /// PEM file with the private key for `public_tls.cert`.
    pub key: String,
}

/// Authentication of callers on all listeners except `grpc_listen`, which the section `tls`
/// protects.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Auth {
    /// Whether callers need credentials. If false, any caller can choose any tenant with
    /// `X-Scope-OrgID`.
    pub enabled: bool,
    /// YAML file with a list `callers`. Each caller has a `name`, credentials, `tenants` (a list or
    /// `"*"`) and `rights` (any of `read`, `write`, `alerts`, `admin`). Credentials are `token` or
    /// `token_sha256`, a `username` with `password` or `password_sha256`, or a `user` or `group`
    /// for [single sign-on](sign-in.md). The file is reloaded when it changes.
    pub file: PathBuf,
    /// How long a sign-in to the console lasts.
    pub session_lifetime: Time,
    /// Sign-in with [OpenID Connect](sign-in.md#openid-connect).
    pub oidc: Oidc,
    /// Sign-in by [a proxy in front](sign-in.md#a-proxy-that-signs-users-in).
    pub proxy: Proxy,
}

impl Default for Auth {
    fn default() -> Self {
        Auth {
            enabled: false,
            file: PathBuf::new(),
            session_lifetime: Time(Duration::from_secs(12 * 3600)),
            oidc: Oidc::default(),
            proxy: Proxy::default(),
        }
    }
}

/// An OpenID Connect provider.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Oidc {
    /// The provider's issuer URL, exactly as the provider writes it. Empty: no such sign-in.
    pub issuer: String,
    /// Bonghwa's client id at the provider.
    pub client_id: String,
    /// The client's secret. Hidden when the configuration is shown. Empty: a public client.
    pub client_secret: String,
    /// The address of the API's `/auth/oidc/callback`, as browsers reach it. Register it at the
    /// provider.
    pub redirect_url: String,
    /// The scopes to ask for, besides `openid`.
    pub scopes: Vec<String>,
    /// The claim that a caller's `user` is compared with. The claim `email` counts only if the
    /// provider has verified it.
    pub user_claim: String,
    /// The claim that a caller's `group` is compared with. A dot reaches into an object.
    pub groups_claim: String,
}

impl Default for Oidc {
    fn default() -> Self {
        Oidc {
            issuer: String::new(),
            client_id: String::new(),
            client_secret: String::new(),
            redirect_url: String::new(),
            scopes: vec!["email".into(), "profile".into()],
            user_claim: "email".into(),
            groups_claim: "groups".into(),
        }
    }
}

/// A proxy that signs users in, and names them in a header.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Proxy {
    /// The proxy's addresses or networks, such as `10.0.0.0/24`. Anybody who connects from them can
    /// name any user. Empty: the headers are ignored.
    pub addresses: Vec<String>,
    /// The header with the user's name.
    pub user_header: String,
    /// The header with the user's groups, separated by commas. Empty: no groups.
    pub groups_header: String,
}

impl Default for Proxy {
    fn default() -> Self {
        Proxy {
            addresses: Vec::new(),
            user_header: "X-Forwarded-User".into(),
            groups_header: String::new(),
        }
    }
}

impl Proxy {
    /// Parses `addresses`.
    pub fn networks(&self) -> Result<Vec<IpNet>, ConfigError> {
        let parse = |text: &String| {
            let one = text.parse::<IpAddr>().map(IpNet::from);
            one.or_else(|_| text.parse()).map_err(|_| {
                let message = format!("{text:?} is no IP address or network: write 10.0.0.0/24");
                wrong("auth.proxy.addresses", message)
            })
        };
        self.addresses.iter().map(parse).collect()
    }

    fn check(&self) -> Result<(), ConfigError> {
        self.networks()?;
        for (key, name, is_optional) in [
            ("auth.proxy.user_header", &self.user_header, false),
            ("auth.proxy.groups_header", &self.groups_header, true),
        ] {
            if HeaderName::try_from(name).is_err() && !(is_optional && name.is_empty()) {
                let message = format!("{name:?} is no header's name: write X-Forwarded-User");
                return Err(wrong(key, message));
            }
        }
        Ok(())
    }
}

impl Oidc {
    fn check(&self) -> Result<(), ConfigError> {
        if self.issuer.is_empty() {
            return Ok(());
        }
        if !is_web_address(&self.issuer) {
            let message = "it is no URL: write it like https://accounts.google.com";
            return Err(wrong("auth.oidc.issuer", message));
        }
        if self.client_id.is_empty() {
            let message = "it is empty: register Bonghwa at the provider, and give its id";
            return Err(wrong("auth.oidc.client_id", message));
        }
        if !is_web_address(&self.redirect_url) || !self.redirect_url.ends_with(Self::CALLBACK) {
            let message = format!("write it like https://bonghwa.example{}", Self::CALLBACK);
            return Err(wrong("auth.oidc.redirect_url", message));
        }
        Ok(())
    }

    /// The route to which the provider sends the browser back.
    pub const CALLBACK: &str = "/auth/oidc/callback";
}

impl Config {
    /// Returns the files for TLS between nodes, or `None` if it is off.
    pub fn tls_files(&self) -> Option<TlsFiles> {
        let tls = &self.tls;
        (!tls.cert.is_empty()).then(|| TlsFiles {
            section: "tls",
            cert: tls.cert.clone().into(),
            key: tls.key.clone().into(),
            ca: Some(tls.ca.clone().into()),
            server_name: Some(tls.server_name.clone()).filter(|name| !name.is_empty()),
        })
    }

    /// Returns the files for TLS on the public listeners, or `None` if it is off.
    pub fn public_tls_files(&self) -> Option<TlsFiles> {
        let tls = &self.public_tls;
        (!tls.cert.is_empty()).then(|| TlsFiles {
            section: "public_tls",
            cert: tls.cert.clone().into(),
            key: tls.key.clone().into(),
            ca: None,
            server_name: None,
        })
    }

    pub(super) fn check_access(&self) -> Result<(), ConfigError> {
        let between_nodes = [
            ("tls.cert", &self.tls.cert),
            ("tls.key", &self.tls.key),
            ("tls.ca", &self.tls.ca),
        ];
        if let Some(key) = left_out(&between_nodes) {
            let message = "it is missing: TLS between roles needs tls.cert, tls.key and tls.ca";
            return Err(wrong(key, message));
        }
        let public = [
            ("public_tls.cert", &self.public_tls.cert),
            ("public_tls.key", &self.public_tls.key),
        ];
        if let Some(key) = left_out(&public) {
            let message = "it is missing: give both public_tls.cert and public_tls.key";
            return Err(wrong(key, message));
        }

        let auth = &self.auth;
        if auth.enabled && auth.file.as_os_str().is_empty() {
            let message =
                "it is empty, and auth.enabled asks for callers: name a file that lists them";
            return Err(wrong("auth.file", message));
        }
        let has_sign_on = !auth.oidc.issuer.is_empty() || !auth.proxy.addresses.is_empty();
        if has_sign_on && !auth.enabled {
            let message = "it is false, so auth.oidc and auth.proxy would guard nothing: set it \
                           to true, and list the users or groups in auth.file";
            return Err(wrong("auth.enabled", message));
        }
        if auth.session_lifetime.0.is_zero() {
            let message = "it is zero, so nobody could sign in: give a time such as 12h";
            return Err(wrong("auth.session_lifetime", message));
        }
        auth.oidc.check()?;
        auth.proxy.check()
    }
}

/// Returns a key without a value, if another of these keys has one.
fn left_out(keys: &[(&'static str, &String)]) -> Option<&'static str> {
    let (empty, _) = keys.iter().find(|(_, value)| value.is_empty())?;
    let is_begun = keys.iter().any(|(_, value)| !value.is_empty());
    is_begun.then_some(*empty)
}

fn is_web_address(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

fn wrong(key: &str, message: impl Into<String>) -> ConfigError {
    ConfigError::Value {
        key: key.into(),
        message: message.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_half_configured_sign_in_names_its_key() {
        let on = "enabled: true, file: a";
        let provider = "issuer: 'https://id.example', client_id: b";
        for (text, key) in [
            ("public_tls: {cert: a}".to_owned(), "public_tls.key"),
            (format!("auth: {{oidc: {{{provider}}}}}"), "auth.enabled"),
            ("auth: {proxy: {addresses: ['::1']}}".into(), "auth.enabled"),
            (
                format!("auth: {{{on}, oidc: {{issuer: id.example}}}}"),
                "auth.oidc.issuer",
            ),
            (
                format!("auth: {{{on}, oidc: {{{provider}, redirect_url: 'https://a/ui/'}}}}"),
                "auth.oidc.redirect_url",
            ),
            (
                format!("auth: {{{on}, proxy: {{addresses: [nginx]}}}}"),
                "auth.proxy.addresses",
            ),
            (
                format!("auth: {{{on}, proxy: {{user_header: 'X User'}}}}"),
                "auth.proxy.user_header",
            ),
        ] {
            let config: Config = serde_yaml_ng::from_str(&text).unwrap();
            let error = config.check_access().unwrap_err().to_string();
            assert!(error.contains(&format!("`{key}`")), "{text}: {error}");
        }
    }
}
