//! Opens the connections of a channel.
//!
//! tonic makes one attempt for each waiting call, one after the other, and a call's timeout starts
//! only after its attempt. The old address of a pod answers nothing, so a hundred calls would wait
//! for a hundred timeouts. Here the waiting calls share the failure of one attempt.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_seam::{self as seam, Instant};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::ServiceExt;

/// After a failed attempt, calls fail at once for its duration divided by this. So a refused
/// connection is tried again without delay.
const PAUSE_DIVISOR: u32 = 10;

/// Returns a channel that calls `connect` on first use, and again after each loss.
pub(crate) fn channel<F, S>(
    endpoint: &Endpoint,
    timeout: Duration,
    connect: impl Fn(Uri) -> F + Send + 'static,
) -> Channel
where
    F: Future<Output = io::Result<S>> + Send + 'static,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let paused_until = Arc::new(Mutex::new(None));
    endpoint.connect_with_connector_lazy(tower::service_fn(move |uri| {
        Box::pin(attempt(connect(uri), timeout, paused_until.clone()))
    }))
}

/// Opens a TCP connection. The addresses of a name share the timeout.
pub(crate) async fn tcp(uri: Uri, timeout: Duration) -> io::Result<TcpStream> {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(timeout));
    let stream = connector.oneshot(uri).await.map_err(io::Error::other)?;
    Ok(stream.into_inner())
}

async fn attempt<S>(
    connect: impl Future<Output = io::Result<S>>,
    timeout: Duration,
    paused_until: Arc<Mutex<Option<Instant>>>,
) -> io::Result<TokioIo<S>> {
    let began = seam::now();
    if paused_until.lock().is_some_and(|until| began < until) {
        return Err(io::Error::other("the last attempt to connect failed"));
    }

    let connected = seam::timeout(timeout, connect).await;
    let connected = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
    if connected.is_err() {
        let pause = began.elapsed() / PAUSE_DIVISOR;
        // A pause below the timers' resolution would only hide the reason of the next failure.
        *paused_until.lock() = (pause >= Duration::from_millis(1)).then(|| seam::now() + pause);
    }
    connected.map(TokioIo::new)
}

#[cfg(test)]
mod tests {
    use futures::future::{join_all, pending};

    use super::*;
    use crate::{MetaClient, RemoteMeta, RemoteOptions, RpcErrorKind};

    #[tokio::test(start_paused = true)]
    async fn calls_to_a_silent_address_share_one_timeout() {
        let timeout = Duration::from_secs(1);
        let endpoint = Endpoint::from_static("http://silent:7801");
        let silent = channel(&endpoint, timeout, |_| pending::<io::Result<TcpStream>>());
        let meta = RemoteMeta::new(silent, RemoteOptions::default());

        // The second round shows that the channel tries again after the pause.
        for _ in 0..2 {
            let began = seam::now();
            for answer in join_all((0..100).map(|_| meta.heartbeat(1, 1))).await {
                assert_eq!(answer.unwrap_err().kind, RpcErrorKind::Unreachable);
            }
            assert_eq!(began.elapsed().as_secs(), 1);
            seam::sleep(timeout).await;
        }
    }
}
