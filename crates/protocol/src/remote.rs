//! The gRPC clients. Each talks to one address and never retries. The `cluster` crate finds leaders
//! and retries.

use std::time::Duration;

use arrow_array::RecordBatch;
use async_trait::async_trait;
use bonghwa_model::TenantId;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use prost::Message;
use tonic::Request;
use tonic::transport::{Channel, Endpoint};

use crate::v1::ingester_client::IngesterClient as IngesterStub;
use crate::v1::meta_client::MetaClient as MetaStub;
use crate::v1::service_graph_client::ServiceGraphClient as GraphStub;
use crate::{
    ClientTls, EncodedBatch, GraphClient, IngesterClient, MAX_MESSAGE_BYTES, MetaClient, RpcError,
    dial, ipc, v1,
};

/// The flow-control window of a stream.
const STREAM_WINDOW: u32 = 4 * 1024 * 1024;
/// The flow-control window of a connection.
const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;

/// How long a remote call may take.
#[derive(Clone, Debug)]
pub struct RemoteOptions {
    /// TLS for connections to other nodes. `None` means plain text.
    pub tls: Option<ClientTls>,
    /// The timeout for opening a TCP connection.
    pub connect_timeout: Duration,
    /// The timeout for `append`. It is short, since a batch with an id can safely be resent to the
    /// current leader.
    pub append_timeout: Duration,
    /// The timeout for `describe_tail` and for the start of a tail.
    pub read_timeout: Duration,
    /// The timeout for other calls and for the start of other streams. `flush` has none, because it
    /// is as slow as the object store.
    pub call_timeout: Duration,
    /// The interval and timeout of keep-alive probes on an idle connection. A dead peer is detected
    /// within twice this time.
    pub keep_alive: Duration,
}

impl Default for RemoteOptions {
    fn default() -> Self {
        RemoteOptions {
            tls: None,
            connect_timeout: Duration::from_secs(1),
            append_timeout: Duration::from_secs(2),
            read_timeout: Duration::from_secs(5),
            call_timeout: Duration::from_secs(10),
            keep_alive: Duration::from_secs(2),
        }
    }
}

/// Returns a channel to HOST:PORT that connects on first use and again after each loss. Must be
/// called inside a Tokio runtime.
pub fn connect(address: &str, options: &RemoteOptions) -> Result<Channel, RpcError> {
    let endpoint = endpoint(address, options)?;
    let timeout = options.connect_timeout;
    Ok(match options.tls.clone() {
        Some(tls) => dial::channel(&endpoint, timeout, move |uri| {
            tls.clone().connect(uri, timeout)
        }),
        None => dial::channel(&endpoint, timeout, move |uri| dial::tcp(uri, timeout)),
    })
}

fn endpoint(address: &str, options: &RemoteOptions) -> Result<Endpoint, RpcError> {
    let wrong = |_| {
        RpcError::invalid(format!(
            "address is {address:?}, which is not HOST:PORT: correct the node's --advertise"
        ))
    };
    // With `https`, tonic would start a handshake of its own.
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(wrong)?;
    Ok(endpoint
        .http2_keep_alive_interval(options.keep_alive)
        .keep_alive_timeout(options.keep_alive)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW))
}

/// A gRPC client for an ingester.
#[derive(Clone, Debug)]
pub struct RemoteIngester {
    stub: IngesterStub<Channel>,
    options: RemoteOptions,
}

impl RemoteIngester {
    /// Creates a client on a channel from [`connect`] or from a simulation.
    pub fn new(channel: Channel, options: RemoteOptions) -> Self {
        let stub = IngesterStub::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        RemoteIngester { stub, options }
    }

    /// Creates a client for the ingester at HOST:PORT.
    pub fn connect(address: &str, options: RemoteOptions) -> Result<Self, RpcError> {
        Ok(Self::new(connect(address, &options)?, options))
    }
}

/// Rejects an oversized message. The transport would close the connection, which would fail all
/// other calls on it.
fn check_size(what: &str, bytes: usize) -> Result<(), RpcError> {
    // The bytes reserved for the names, tags and lengths around the payload.
    const ROOM: usize = 4096;
    if bytes > MAX_MESSAGE_BYTES - ROOM {
        let most = MAX_MESSAGE_BYTES - ROOM;
        return Err(RpcError::invalid(format!(
            "{what} has {bytes} bytes: a message takes at most {most}, split it"
        )));
    }
    Ok(())
}

fn timed<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

#[async_trait]
impl IngesterClient for RemoteIngester {
    async fn append(
        &self,
        partition: &str,
        tenant: &TenantId,
        batch: EncodedBatch,
    ) -> Result<u64, RpcError> {
        check_size("batch", batch.bytes.len())?;
        let id = batch.id.map_or_else(Default::default, |id| {
            Bytes::copy_from_slice(&id.to_bytes())
        });
        let request = v1::AppendRequest {
            partition: partition.into(),
            tenant: tenant.as_str().into(),
            batch: batch.bytes,
            id,
        };
        let answer = self
            .stub
            .clone()
            .append(timed(request, self.options.append_timeout))
            .await?;
        Ok(answer.into_inner().position)
    }

    async fn describe_tail(
        &self,
        request: v1::DescribeTailRequest,
    ) -> Result<v1::DescribeTailResponse, RpcError> {
        let answer = self
            .stub
            .clone()
            .describe_tail(timed(request, self.options.read_timeout))
            .await?;
        Ok(answer.into_inner())
    }

    async fn tail(
        &self,
        request: v1::TailRequest,
    ) -> Result<BoxStream<'static, Result<RecordBatch, RpcError>>, RpcError> {
        let answer = self
            .stub
            .clone()
            .tail(timed(request, self.options.read_timeout))
            .await?;
        Ok(ipc::decode(
            answer
                .into_inner()
                .map(|chunk| chunk.map_err(RpcError::from)),
        ))
    }

    async fn flush(&self) -> Result<Vec<String>, RpcError> {
        let answer = self.stub.clone().flush(v1::FlushRequest {}).await?;
        Ok(answer.into_inner().blocks)
    }

    async fn status(&self) -> Result<Vec<v1::PartitionStatus>, RpcError> {
        let answer = self
            .stub
            .clone()
            .status(timed(v1::StatusRequest {}, self.options.read_timeout))
            .await?;
        Ok(answer.into_inner().partitions)
    }
}

/// A gRPC client for one meta node.
#[derive(Clone, Debug)]
pub struct RemoteMeta {
    stub: MetaStub<Channel>,
    options: RemoteOptions,
}

impl RemoteMeta {
    /// Creates a client on a channel from [`connect`] or from a simulation.
    pub fn new(channel: Channel, options: RemoteOptions) -> Self {
        let stub = MetaStub::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        RemoteMeta { stub, options }
    }

    /// Creates a client for the meta node at HOST:PORT.
    pub fn connect(address: &str, options: RemoteOptions) -> Result<Self, RpcError> {
        Ok(Self::new(connect(address, &options)?, options))
    }
}

#[async_trait]
impl MetaClient for RemoteMeta {
    async fn execute(&self, command: v1::Command) -> Result<v1::CommandResult, RpcError> {
        check_size("command", command.encoded_len())?;
        let answer = self
            .stub
            .clone()
            .execute(timed(command, self.options.call_timeout))
            .await?;
        Ok(answer.into_inner())
    }

    async fn heartbeat(
        &self,
        node: u64,
        incarnation: u64,
    ) -> Result<v1::HeartbeatResponse, RpcError> {
        let request = timed(
            v1::HeartbeatRequest { node, incarnation },
            self.options.call_timeout,
        );
        Ok(self.stub.clone().heartbeat(request).await?.into_inner())
    }

    async fn watch(
        &self,
        from_version: u64,
    ) -> Result<BoxStream<'static, Result<v1::Event, RpcError>>, RpcError> {
        let request = timed(v1::WatchRequest { from_version }, self.options.call_timeout);
        let answer = self.stub.clone().watch(request).await?;
        Ok(answer
            .into_inner()
            .map(|event| event.map_err(RpcError::from))
            .boxed())
    }
}

/// A gRPC client for a distributor that pairs spans.
#[derive(Clone, Debug)]
pub struct RemoteGraph {
    stub: GraphStub<Channel>,
    options: RemoteOptions,
}

impl RemoteGraph {
    /// Creates a client for the distributor at HOST:PORT.
    pub fn connect(address: &str, options: RemoteOptions) -> Result<Self, RpcError> {
        let stub = GraphStub::new(connect(address, &options)?)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        Ok(RemoteGraph { stub, options })
    }
}

#[async_trait]
impl GraphClient for RemoteGraph {
    async fn pair(&self, request: v1::PairRequest) -> Result<(), RpcError> {
        check_size("sides of requests", request.encoded_len())?;
        self.stub
            .clone()
            .pair(timed(request, self.options.call_timeout))
            .await?;
        Ok(())
    }
}
