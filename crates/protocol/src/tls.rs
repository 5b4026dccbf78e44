//! Mutual TLS between nodes: each shows a certificate of the cluster's own authority, as a server
//! and as a client. The public listeners use the same code without an authority.
//!
//! The files are read before each handshake, so a new connection uses a renewed certificate. Open
//! connections stay. tonic's own TLS settings cannot change, so this module does the handshakes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bonghwa_seam as seam;
use futures::{Stream, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig, crypto};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use tonic::transport::Uri;

use crate::dial;

/// How long a caller may take to show its certificate.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// The paths of a node's TLS files, all in PEM format.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The section of the configuration that names the files.
    pub section: &'static str,
    /// This node's certificate chain.
    pub cert: PathBuf,
    /// The private key of this node's certificate.
    pub key: PathBuf,
    /// The trusted certificate authorities. `None` makes a listener that asks for no certificate.
    pub ca: Option<PathBuf>,
    /// The name required in other nodes' certificates. `None` means the host name used to connect.
    pub server_name: Option<String>,
}

/// An unusable TLS file.
#[derive(Debug, thiserror::Error)]
#[error("{section}.{field}: {}: {message}", .path.display())]
pub struct TlsError {
    section: &'static str,
    /// The configuration key that names the file.
    field: &'static str,
    /// The path of the unusable file.
    path: PathBuf,
    /// Why the file is unusable.
    message: String,
}

/// The TLS settings for connections to other nodes.
#[derive(Clone, Debug)]
pub struct ClientTls(Arc<Reloading>);

/// The TLS settings of a listener.
#[derive(Clone, Debug)]
pub struct ServerTls(Arc<Reloading>);

/// The settings from the newest usable version of the files.
struct Reloading {
    files: TlsFiles,
    /// The contents that were read last, usable or not, and the settings in use.
    state: Mutex<(Option<Contents>, Settings)>,
}

#[derive(PartialEq)]
struct Contents {
    cert: Vec<u8>,
    key: Vec<u8>,
    ca: Vec<u8>,
}

#[derive(Clone)]
struct Settings {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

impl TlsFiles {
    /// Loads the server and client configurations from the files.
    pub fn load(&self) -> Result<(ServerTls, ClientTls), TlsError> {
        let contents = self.read()?;
        let settings = self.settings(&contents)?;
        let reloading = Arc::new(Reloading {
            files: self.clone(),
            state: Mutex::new((Some(contents), settings)),
        });
        Ok((ServerTls(reloading.clone()), ClientTls(reloading)))
    }

    fn read(&self) -> Result<Contents, TlsError> {
        Ok(Contents {
            cert: self.pem("cert", &self.cert)?,
            key: self.pem("key", &self.key)?,
            ca: match &self.ca {
                Some(ca) => self.pem("ca", ca)?,
                None => Vec::new(),
            },
        })
    }

    fn pem(&self, field: &'static str, path: &Path) -> Result<Vec<u8>, TlsError> {
        let bytes = std::fs::read(path).map_err(self.unusable(field, path))?;
        if !bytes.windows(11).any(|w| w == b"-----BEGIN ") {
            let message = "it holds no PEM block: give a PEM file";
            return Err(self.unusable(field, path)(message));
        }
        Ok(bytes)
    }

    /// Returns a function that turns the cause into the error of a file.
    fn unusable<E: ToString>(
        &self,
        field: &'static str,
        path: &Path,
    ) -> impl FnOnce(E) -> TlsError {
        move |cause| TlsError {
            section: self.section,
            field,
            path: path.to_owned(),
            message: cause.to_string(),
        }
    }

    fn settings(&self, contents: &Contents) -> Result<Settings, TlsError> {
        let chain = certificates(&contents.cert).map_err(self.unusable("cert", &self.cert))?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key)
            .map_err(self.unusable("key", &self.key))?;
        let mut roots = RootCertStore::empty();
        let provider = Arc::new(crypto::ring::default_provider());
        let mut verifier = WebPkiClientVerifier::no_client_auth();
        if let Some(ca) = &self.ca {
            let trusted = certificates(&contents.ca).map_err(self.unusable("ca", ca))?;
            roots.add_parsable_certificates(trusted);
            let roots = Arc::new(roots.clone());
            verifier = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
                .build()
                .map_err(self.unusable("ca", ca))?;
        }

        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .and_then(|builder| {
                let builder = builder.with_client_cert_verifier(verifier);
                builder.with_single_cert(chain.clone(), key.clone_key())
            })
            .map_err(self.unusable("cert", &self.cert))?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|builder| {
                let builder = builder.with_root_certificates(roots);
                builder.with_client_auth_cert(chain, key)
            })
            .map_err(self.unusable("cert", &self.cert))?;
        server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        client.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Settings {
            acceptor: Arc::new(server).into(),
            connector: Arc::new(client).into(),
        })
    }
}

impl Reloading {
    async fn current(self: &Arc<Self>) -> Settings {
        let own = self.clone();
        seam::blocking(move || own.reload()).await;
        self.state.lock().1.clone()
    }

    fn reload(&self) {
        let contents = self.files.read();
        let (seen, settings) = &mut *self.state.lock();
        if seen.as_ref() == contents.as_ref().ok() {
            return;
        }
        *seen = None;
        match contents.and_then(|contents| self.files.settings(seen.insert(contents))) {
            Ok(renewed) => {
                *settings = renewed;
                tracing::info!(cert = %self.files.cert.display(), "the TLS files are reloaded");
            }
            Err(error) => tracing::warn!(%error, "the earlier TLS files stay in use"),
        }
    }
}

impl std::fmt::Debug for Reloading {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.files.fmt(f)
    }
}

impl ClientTls {
    /// Opens a connection, and does the handshake.
    pub(crate) async fn connect(
        self,
        uri: Uri,
        timeout: Duration,
    ) -> io::Result<client::TlsStream<TcpStream>> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = self.0.files.server_name.as_deref().unwrap_or(host);
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let connector = self.0.current().await.connector;
        let stream = dial::tcp(uri, timeout).await?;
        connector.connect(name, stream).await
    }
}

impl ServerTls {
    /// Does the handshake with one caller.
    pub async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<server::TlsStream<S>> {
        let acceptor = self.0.current().await.acceptor;
        let accepted = seam::timeout(HANDSHAKE, acceptor.accept(stream)).await;
        accepted.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// Passes on the connections whose callers show a valid certificate.
    pub fn accept<S: Stream<Item = io::Result<TcpStream>>>(
        self,
        connections: S,
    ) -> impl Stream<Item = io::Result<server::TlsStream<TcpStream>>> {
        let handshake = move |stream: TcpStream| {
            let tls = self.clone();
            async move {
                let peer = stream.peer_addr().ok().map(tracing::field::display);
                let accepted = tls.handshake(stream).await;
                if let Err(error) = &accepted {
                    tracing::info!(peer, %error, "tls accept error");
                }
                Ok(accepted.ok())
            }
        };
        connections
            .map_ok(handshake)
            .try_buffer_unordered(usize::MAX)
            .filter_map(|stream| std::future::ready(stream.transpose()))
    }
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, impl ToString> {
    CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>()
}
