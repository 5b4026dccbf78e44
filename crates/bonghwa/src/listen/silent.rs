//! Limits silent connections on the port between nodes. This port has no connection limit, because
//! the cluster needs all its connections. But a node sends data as soon as it connects. So silent
//! connections, such as a port scanner's, get only a few file descriptors for a short time.

use std::io;
use std::time::Duration;

use bonghwa_cluster::seam;
use futures::{Stream, StreamExt, TryStreamExt};
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpStream;

const FIRST_BYTE: Duration = Duration::from_secs(2);

/// Passes on the connections that send something.
pub fn without_silent(
    all: impl Stream<Item = io::Result<TcpStream>>,
) -> impl Stream<Item = io::Result<TcpStream>> {
    let if_it_speaks = |stream: TcpStream| async move {
        let spoke = matches!(
            seam::timeout(FIRST_BYTE, stream.peek(&mut [0])).await,
            Ok(Ok(1..))
        );
        Ok(spoke.then_some(stream))
    };
    let most =
        (getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / 8).clamp(1, 4096) as usize;
    all.map_ok(if_it_speaks)
        .try_buffer_unordered(most)
        .filter_map(|stream| async move { stream.transpose() })
}
