//! Mutual TLS between nodes: each shows a certificate of the cluster's own authority, as a server
//! and as a client.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tonic::transport::{Certificate, ClientTlsConfig, Identity, ServerTlsConfig};

/// How long a caller may take to show its certificate.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// The paths of a node's TLS files, all in PEM format.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// This node's certificate chain.
    pub cert: PathBuf,
    /// The private key of this node's certificate.
    pub key: PathBuf,
    /// The trusted certificate authorities.
    pub ca: PathBuf,
    /// The name required in other nodes' certificates. `None` means the host name used to connect.
    pub server_name: Option<String>,
}

/// An unusable TLS file.
#[derive(Debug, thiserror::Error)]
#[error("tls.{field}: {}: {message}", .path.display())]
pub struct TlsError {
    /// The configuration key that names the file.
    field: &'static str,
    /// The path of the unusable file.
    path: PathBuf,
    /// Why the file is unusable.
    message: String,
}

/// The TLS settings for connections to other nodes.
#[derive(Clone, Debug)]
pub struct ClientTls(ClientTlsConfig);

/// The TLS settings of a listener, which refuses callers without a certificate.
#[derive(Clone, Debug)]
pub struct ServerTls(ServerTlsConfig);

impl TlsFiles {
    /// Loads the server and client configurations from the files.
    pub fn load(&self) -> Result<(ServerTls, ClientTls), TlsError> {
        let (cert, key, ca) = (
            pem("cert", &self.cert)?,
            pem("key", &self.key)?,
            pem("ca", &self.ca)?,
        );
        let identity = Identity::from_pem(cert, key);
        let authority = Certificate::from_pem(ca);
        let server = ServerTlsConfig::new()
            .identity(identity.clone())
            .client_ca_root(authority.clone())
            .timeout(HANDSHAKE);
        let mut client = ClientTlsConfig::new()
            .identity(identity)
            .ca_certificate(authority);
        if let Some(name) = &self.server_name {
            client = client.domain_name(name.clone());
        }
        Ok((ServerTls(server), ClientTls(client)))
    }
}

impl ClientTls {
    pub(crate) fn config(&self) -> ClientTlsConfig {
        self.0.clone()
    }
}

impl ServerTls {
    /// Returns the configuration for tonic's server.
    pub fn config(&self) -> ServerTlsConfig {
        self.0.clone()
    }
}

fn pem(field: &'static str, path: &Path) -> Result<Vec<u8>, TlsError> {
    let wrong = |message: String| TlsError {
        field,
        path: path.to_owned(),
        message,
    };
    let bytes = std::fs::read(path).map_err(|e| wrong(e.to_string()))?;
    if !bytes.windows(11).any(|w| w == b"-----BEGIN ") {
        return Err(wrong("it holds no PEM block: give a PEM file".into()));
    }
    Ok(bytes)
}
