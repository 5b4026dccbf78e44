//! The public listeners. They limit the number of connections and the time for sending request
//! headers. They also make sure that a client receives a response that was sent before its request
//! was fully read.

mod connections;
mod cors;
mod silent;
mod socket;
mod unread;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use bonghwa_cluster::seam;
use bonghwa_protocol::ServerTls;
use bonghwa_querier::Closing;
use futures::FutureExt;
use http_body_util::BodyExt;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::either::Either;
use tower::ServiceExt;

use connections::{Connection, Connections};
pub use cors::for_browsers;
pub use silent::without_silent;
use socket::Socket;

/// How long a new connection may take to send the headers of its first request.
const FIRST_HEAD: Duration = Duration::from_secs(10);
/// The header timeout for later HTTP/1 requests, including the idle time before them. Clients and
/// load balancers time out first.
const NEXT_HEAD: Duration = Duration::from_secs(620);
/// How long a closing connection gets to send its last bytes.
const CLOSING: Duration = Duration::from_secs(5);

/// What the public listeners of a process share.
#[derive(Clone)]
pub struct Listeners {
    connections: Arc<Connections>,
    tls: Option<ServerTls>,
    stopped: watch::Receiver<bool>,
}

impl Listeners {
    /// Creates the shared state. The listeners close when `stopped` becomes true.
    pub fn new(tls: Option<ServerTls>, stopped: watch::Receiver<bool>) -> Self {
        Listeners {
            connections: Arc::new(Connections::within_open_files()),
            tls,
            stopped,
        }
    }

    /// Serves a router. A client whose connection reaches `max_age` is asked to open a new one.
    pub fn listen(
        &self,
        name: &'static str,
        listener: TcpListener,
        router: Router,
        max_age: Option<Duration>,
    ) -> std::io::Result<seam::Task> {
        tracing::info!(listener = name, address = %listener.local_addr()?, tls = self.tls.is_some(), "listening");
        let (shared, mut stopped) = (self.clone(), self.stopped.clone());
        let accept = async move {
            loop {
                match listener.accept().await {
                    Ok((stream, peer)) => {
                        let accepted = Accepted {
                            stream,
                            peer,
                            connection: shared.connections.admit().await,
                        };
                        seam::spawn(serve(accepted, router.clone(), max_age, shared.clone()))
                            .detach();
                    }
                    Err(error) => {
                        tracing::warn!(listener = name, %error, "a connection was not accepted");
                        seam::sleep(Duration::from_millis(100)).await;
                    }
                }
            }
        };
        Ok(seam::spawn(async move {
            tokio::select! {
                () = accept => {}
                _ = stopped.wait_for(|stop| *stop) => {}
            }
        }))
    }

    /// Waits until all connections have ended.
    pub async fn closed(&self) {
        self.connections.closed().await;
    }
}

/// A connection that has its slot.
struct Accepted {
    stream: TcpStream,
    peer: SocketAddr,
    connection: Arc<Connection>,
}

/// Puts TLS around a socket, if it is configured.
async fn secure(
    socket: Socket,
    tls: Option<ServerTls>,
) -> std::io::Result<impl AsyncRead + AsyncWrite + Send + Unpin> {
    Ok(match tls {
        Some(tls) => Either::Left(Box::new(tls.handshake(socket).await?)),
        None => Either::Right(socket),
    })
}

async fn serve(accepted: Accepted, router: Router, max_age: Option<Duration>, shared: Listeners) {
    let Accepted {
        stream,
        peer,
        connection,
    } = accepted;
    let mut stopped = shared.stopped;
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "TCP_NODELAY");
    }
    let secured = tokio::select! {
        biased;
        secured = secure(Socket(stream, connection.clone()), shared.tls) => secured,
        () = connection.evicted.notified() => return,
        _ = stopped.wait_for(|stop| *stop) => return,
    };
    let transport = match secured {
        Ok(transport) => transport,
        Err(error) => return tracing::debug!(%peer, %error, "a TLS handshake failed"),
    };

    let stopping = stopped.clone();
    let service = service_fn(|mut request: http::Request<_>| {
        // The gate trusts a proxy by its address.
        request.extensions_mut().insert(peer);
        if request.headers().contains_key(http::header::UPGRADE) {
            request
                .extensions_mut()
                .insert(closing(&connection, stopping.clone()));
        }
        let (busy, answer) = (
            connection.busy(),
            router
                .clone()
                .oneshot(unread::read_to_the_end(request, &connection)),
        );
        // The connection is busy for as long as the answer's body exists.
        let hold = move |error| {
            let _ = &busy;
            error
        };
        async move {
            answer
                .await
                .map(|answer| answer.map(|body| body.map_err(hold)))
        }
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(NEXT_HEAD);
    let mut serving =
        std::pin::pin!(builder.serve_connection_with_upgrades(TokioIo::new(transport), service));
    let silent = async {
        seam::sleep(FIRST_HEAD).await;
        !connection.was_used()
    };
    tokio::select! {
        _ = &mut serving => return,
        true = silent => {}
        () = seam::sleep(seam::jitter(max_age.unwrap_or_default())), if max_age.is_some() => {}
        () = connection.evicted.notified() => {}
        _ = stopped.wait_for(|stop| *stop) => {}
    }
    serving.as_mut().graceful_shutdown();
    // A client that has sent only some of its headers would keep even a closing connection open.
    let patience = if connection.was_used() {
        CLOSING
    } else {
        CLOSING / 50
    };
    while seam::timeout(patience, &mut serving).await.is_err()
        && connection.idle_for().is_none_or(|idle| idle < patience)
    {}
}

/// An upgraded connection outlives `serve`. It counts as busy until its handler drops this signal.
fn closing(connection: &Arc<Connection>, mut stopped: watch::Receiver<bool>) -> Closing {
    let (busy, connection) = (connection.busy(), connection.clone());
    let signal = async move {
        let _busy = busy;
        tokio::select! {
            () = connection.evicted.notified() => {}
            _ = stopped.wait_for(|stop| *stop) => {}
        }
    };
    Closing(signal.boxed().shared())
}
