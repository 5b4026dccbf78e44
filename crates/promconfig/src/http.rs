//! The HTTP client options for calling scrape targets, discovery services and alert receivers.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_yaml_ng::Value;

use crate::read;
use crate::values::{Text, flag};

/// The YAML keys of [`HttpOptions`]. They appear directly in the section of a scrape job or a
/// service discovery.
pub const KEYS: &[&str] = &[
    "basic_auth",
    "authorization",
    "bearer_token",
    "bearer_token_file",
    "oauth2",
    "tls_config",
    "follow_redirects",
    "enable_http2",
    "proxy_url",
    "no_proxy",
    "proxy_from_environment",
    "proxy_connect_header",
    "http_headers",
];

/// A secret string, such as a password. Debug output shows `<secret>` instead of the value.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(pub Text);

impl Secret {
    /// The empty secret.
    pub const NONE: Secret = Secret(Text(String::new()));
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

/// The options of an HTTP client: credentials, TLS, redirects, proxy and headers.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpOptions {
    /// The user name and password for basic authentication.
    pub basic_auth: Option<BasicAuth>,
    /// Credentials for any scheme other than basic authentication. The default is `Bearer`.
    pub authorization: Option<Authorization>,
    /// The older way to give a bearer token.
    pub bearer_token: Option<Secret>,
    /// The older way to name a file with a bearer token.
    pub bearer_token_file: Option<PathBuf>,
    /// The TLS settings for connections to a server.
    pub tls_config: TlsOptions,
    /// Whether redirects are followed.
    #[serde(deserialize_with = "flag")]
    pub follow_redirects: bool,
    /// Whether HTTP/2 may be used over TLS.
    #[serde(deserialize_with = "flag")]
    pub enable_http2: bool,
    /// URL of a proxy.
    pub proxy_url: Option<String>,
    /// Hosts that are reached without the proxy, separated by commas.
    pub no_proxy: Option<String>,
    /// Whether to use the proxy that environment variables such as `HTTP_PROXY` name.
    #[serde(deserialize_with = "flag")]
    pub proxy_from_environment: bool,
    /// Additional headers for each request.
    pub http_headers: BTreeMap<String, HeaderValues>,
    /// OAuth 2.0 is not supported.
    pub oauth2: Option<Value>,
    /// Headers for a proxy's CONNECT request are not supported.
    pub proxy_connect_header: Option<Value>,
}

/// The user name and password for basic authentication.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BasicAuth {
    /// The user name for basic authentication.
    pub username: Text,
    /// A file with the user's name.
    pub username_file: Option<PathBuf>,
    /// The password for basic authentication.
    pub password: Secret,
    /// A file with the password; read for every request.
    pub password_file: Option<PathBuf>,
}

/// The scheme and credentials to send in the `Authorization` header.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Authorization {
    /// The authorization scheme. The default is `Bearer`.
    #[serde(rename = "type")]
    pub scheme: Option<String>,
    /// The credentials that follow the scheme.
    pub credentials: Secret,
    /// A file with the credentials; read for every request.
    pub credentials_file: Option<PathBuf>,
}

/// The TLS settings for connections to a server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsOptions {
    /// The trusted certificate authorities (PEM). If unset, the system's are used.
    pub ca: Option<Text>,
    /// A file with the certificate authorities.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate chain (PEM).
    pub cert: Option<Text>,
    /// A file with the client's certificate chain.
    pub cert_file: Option<PathBuf>,
    /// The client's private key (PEM).
    pub key: Option<Secret>,
    /// A file with the client's private key.
    pub key_file: Option<PathBuf>,
    /// The name that the server's certificate must contain. The default is the URL's host. SNI
    /// always sends the URL's host, so a server that selects certificates by SNI must be called by
    /// the right name.
    pub server_name: Option<String>,
    /// Whether to accept the server's certificate without verifying it.
    #[serde(deserialize_with = "flag")]
    pub insecure_skip_verify: bool,
    /// The oldest allowed TLS version: `TLS12` or `TLS13`.
    pub min_version: Option<TlsVersion>,
    /// The newest allowed TLS version: `TLS12` or `TLS13`.
    pub max_version: Option<TlsVersion>,
}

/// A TLS version. Versions before 1.2 are not supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub enum TlsVersion {
    /// Treated as TLS 1.2, the oldest supported version.
    TLS10,
    /// Treated as TLS 1.2, the oldest supported version.
    TLS11,
    /// TLS version 1.2.
    TLS12,
    /// TLS version 1.3.
    TLS13,
}

/// The values of one header.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HeaderValues {
    /// Header values that are not secret.
    pub values: Vec<Text>,
    /// Secret header values, which debug output hides.
    pub secrets: Vec<Secret>,
    /// Files that hold one value each; read for every request.
    pub files: Vec<PathBuf>,
}

impl Default for HttpOptions {
    fn default() -> Self {
        HttpOptions {
            basic_auth: None,
            authorization: None,
            bearer_token: None,
            bearer_token_file: None,
            tls_config: TlsOptions::default(),
            follow_redirects: true,
            enable_http2: true,
            proxy_url: None,
            no_proxy: None,
            proxy_from_environment: false,
            http_headers: BTreeMap::new(),
            oauth2: None,
            proxy_connect_header: None,
        }
    }
}

impl TlsOptions {
    /// Returns true if no certificate or key is given as a file path, so the client has no TLS
    /// files to read.
    pub(crate) fn is_inline(&self) -> bool {
        self.ca_file.is_none() && self.cert_file.is_none() && self.key_file.is_none()
    }
}

impl HttpOptions {
    /// Removes the HTTP options from a YAML section and parses them. File paths in the options are
    /// relative to `dir`, the directory of the configuration file.
    pub fn take(section: &mut Value, path: &str, dir: &Path) -> Result<Self, String> {
        let mut options: HttpOptions = read::read(read::take(section, KEYS), path)?;
        options
            .check()
            .map_err(|(key, message)| format!("`{}`: {message}", read::join(path, key)))?;
        options.resolve(dir);
        Ok(options)
    }

    fn check(&self) -> Result<(), (&'static str, String)> {
        if self.oauth2.is_some() {
            let message = "OAuth 2 is not supported: let a proxy or a sidecar fetch tokens into a file, and name it in \
                           authorization.credentials_file";
            return Err(("oauth2", message.into()));
        }
        if self.proxy_connect_header.is_some() {
            return Err((
                "proxy_connect_header",
                "headers towards a proxy are not supported: leave it out".into(),
            ));
        }
        let ways = [
            self.basic_auth.is_some(),
            self.authorization.is_some(),
            self.bearer_token.is_some(),
            self.bearer_token_file.is_some(),
        ];
        if ways.into_iter().filter(|given| *given).count() > 1 {
            let message = "at most one of basic_auth, authorization, bearer_token and bearer_token_file may be given";
            return Err(("authorization", message.into()));
        }
        if let Some(auth) = &self.basic_auth {
            if !auth.username.0.is_empty() && auth.username_file.is_some() {
                return Err((
                    "basic_auth.username_file",
                    "username is given too: leave one out".into(),
                ));
            }
            if !auth.password.0.0.is_empty() && auth.password_file.is_some() {
                return Err((
                    "basic_auth.password_file",
                    "password is given too: leave one out".into(),
                ));
            }
        }
        if let Some(authorization) = &self.authorization {
            if !authorization.credentials.0.0.is_empty() && authorization.credentials_file.is_some()
            {
                return Err((
                    "authorization.credentials_file",
                    "credentials are given too: leave one out".into(),
                ));
            }
            if authorization
                .scheme
                .as_deref()
                .is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic"))
            {
                return Err(("authorization.type", "it is Basic: use basic_auth".into()));
            }
        }
        self.check_tls()
    }

    fn check_tls(&self) -> Result<(), (&'static str, String)> {
        let tls = &self.tls_config;
        for (key, both) in [
            (
                "tls_config.ca_file",
                tls.ca.is_some() && tls.ca_file.is_some(),
            ),
            (
                "tls_config.cert_file",
                tls.cert.is_some() && tls.cert_file.is_some(),
            ),
            (
                "tls_config.key_file",
                tls.key.is_some() && tls.key_file.is_some(),
            ),
        ] {
            if both {
                return Err((key, "it is given inline too: leave one out".into()));
            }
        }
        let (cert, key) = (
            tls.cert.is_some() || tls.cert_file.is_some(),
            tls.key.is_some() || tls.key_file.is_some(),
        );
        if cert != key {
            return Err((
                "tls_config",
                "a certificate needs its key, and a key its certificate: give both".into(),
            ));
        }
        if tls
            .min_version
            .zip(tls.max_version)
            .is_some_and(|(min, max)| min > max)
        {
            return Err(("tls_config.min_version", "it is above max_version".into()));
        }
        if let Some(url) = self
            .proxy_url
            .as_ref()
            .filter(|url| url::Url::parse(url).is_err())
        {
            return Err((
                "proxy_url",
                format!("{:?} is no URL", crate::shown_url(url)),
            ));
        }
        if self.proxy_from_environment && (self.proxy_url.is_some() || self.no_proxy.is_some()) {
            return Err((
                "proxy_from_environment",
                "proxy_url or no_proxy is given too: leave one out".into(),
            ));
        }
        Ok(())
    }

    fn resolve(&mut self, dir: &Path) {
        let tls = &mut self.tls_config;
        let mut files = vec![
            &mut self.bearer_token_file,
            &mut tls.ca_file,
            &mut tls.cert_file,
            &mut tls.key_file,
        ];
        if let Some(auth) = &mut self.basic_auth {
            files.extend([&mut auth.username_file, &mut auth.password_file]);
        }
        if let Some(authorization) = &mut self.authorization {
            files.push(&mut authorization.credentials_file);
        }
        let headers = self
            .http_headers
            .values_mut()
            .flat_map(|header| &mut header.files);
        for file in files.into_iter().flatten().chain(headers) {
            *file = dir.join(&*file);
        }
    }
}
