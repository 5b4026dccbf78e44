//! The server side: answers identity requests, and passes log messages to this node's groups.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bonghwa_protocol::v1::peer_server::{Peer, PeerServer};
use bonghwa_protocol::{MAX_MESSAGE_BYTES, v1};
use bonghwa_replog::{Host, RpcKind};
use futures::future::BoxFuture;
use futures::stream::{BoxStream, FuturesUnordered, StreamExt};
use futures::{FutureExt, stream};
use tonic::{Request, Response, Status, Streaming};

use super::FRAME_BYTES;
use crate::node::PeerServices;

/// The maximum number of messages per stream that are handled at once. Further messages stay
/// unread.
const AT_WORK: usize = 256;

/// Serves other nodes.
#[derive(Clone)]
pub struct PeerService {
    identity: v1::Identity,
    /// Set once the log is open; a node without one answers that it has no groups.
    host: Arc<OnceLock<Arc<Host>>>,
    may_found_meta: Arc<AtomicBool>,
}

impl PeerService {
    /// Creates the node's tonic service.
    pub fn service(identity: v1::Identity, doors: &PeerServices) -> PeerServer<Self> {
        let service = PeerService {
            identity,
            host: doors.host.clone(),
            may_found_meta: doors.may_found_meta.clone(),
        };
        PeerServer::new(service)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    fn meta_group(&self) -> v1::MetaGroup {
        let group = self
            .host
            .get()
            .and_then(|host| host.group(bonghwa_meta::GROUP));
        let members = group.map_or_else(Vec::new, |group| group.membership().members);
        v1::MetaGroup {
            may_found: self.may_found_meta.load(Ordering::Acquire),
            members: members.iter().map(|member| member.node).collect(),
        }
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    type ExchangeStream = BoxStream<'static, Result<v1::LogFrame, Status>>;

    async fn identify(
        &self,
        _: Request<v1::IdentifyRequest>,
    ) -> Result<Response<v1::Identity>, Status> {
        let is_meta = self.identity.roles.iter().any(|role| role == "meta");
        Ok(Response::new(v1::Identity {
            meta_group: is_meta.then(|| self.meta_group()),
            ..self.identity.clone()
        }))
    }

    async fn exchange(
        &self,
        request: Request<Streaming<v1::LogFrame>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let exchange = Exchange {
            node: self.identity.id,
            frames: request.into_inner(),
            host: self.host.clone(),
            at_work: FuturesUnordered::new(),
        };
        Ok(Response::new(
            stream::unfold(exchange, Exchange::next).boxed(),
        ))
    }
}

/// One stream from another node. Responses are sent as they become ready. A single task does all
/// the work, because waking a second task costs a follower more than most messages do.
struct Exchange {
    node: u64,
    frames: Streaming<v1::LogFrame>,
    host: Arc<OnceLock<Arc<Host>>>,
    at_work: FuturesUnordered<BoxFuture<'static, v1::LogMessage>>,
}

impl Exchange {
    /// Returns the next frame of responses. Returns `None` when the other node's stream ends.
    async fn next(mut self) -> Option<(Result<v1::LogFrame, Status>, Self)> {
        loop {
            tokio::select! {
                biased;
                Some(answer) = self.at_work.next() => {
                    let frame = self.gather(answer);
                    return Some((Ok(frame), self));
                }
                frame = self.frames.next(), if self.at_work.len() < AT_WORK => {
                    let host = self.host.get();
                    for message in frame?.ok()?.messages {
                        self.at_work.push(answer(self.node, host.cloned(), message).boxed());
                    }
                }
            }
        }
    }

    /// Adds ready responses to the first one until the frame is full.
    fn gather(&mut self, first: v1::LogMessage) -> v1::LogFrame {
        let mut bytes = first.body.len();
        let mut messages = vec![first];
        while bytes < FRAME_BYTES
            && let Some(Some(answer)) = self.at_work.next().now_or_never()
        {
            bytes += answer.body.len();
            messages.push(answer);
        }
        v1::LogFrame { messages }
    }
}

async fn answer(node: u64, host: Option<Arc<Host>>, message: v1::LogMessage) -> v1::LogMessage {
    let v1::LogMessage {
        id,
        group,
        kind,
        body,
        target,
        ..
    } = message;
    // A new disk may have the address of a lost one. It must not answer in that one's name.
    if target != 0 && target != node {
        return v1::LogMessage {
            id,
            error: format!("this is node {node}"),
            wrong_node: true,
            ..Default::default()
        };
    }

    let kind = u8::try_from(kind).ok().and_then(RpcKind::from_u8);
    let answer = match (host, kind) {
        (Some(host), Some(kind)) => host
            .handle_rpc(&group, kind, body)
            .await
            .map_err(|error| error.to_string()),
        (None, _) => Err("this node has no log open: it is starting, or has none".to_owned()),
        (_, None) => Err("this node does not know the kind of the message: upgrade it".to_owned()),
    };
    let mut answered = v1::LogMessage {
        id,
        ..Default::default()
    };
    match answer {
        Ok(body) => answered.body = body,
        Err(error) => answered.error = error,
    }
    answered
}
