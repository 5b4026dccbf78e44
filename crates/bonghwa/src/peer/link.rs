//! The client side of the stream to another node. Requests of all groups are sent in frames.
//! Responses are matched to callers by number.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bonghwa_cluster::seam;
use bonghwa_protocol::{RemoteOptions, connect, v1};
use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::{FRAME_BYTES, QUEUE, client};

/// After a stream broke, calls fail at once for this long.
const PAUSE: Duration = Duration::from_millis(100);

/// A pending call and the channel for its response.
pub(super) struct Call {
    pub group: String,
    pub kind: u8,
    pub body: Bytes,
    pub answer: oneshot::Sender<Result<v1::LogMessage, String>>,
}

type Waiting = Arc<Mutex<HashMap<u64, oneshot::Sender<Result<v1::LogMessage, String>>>>>;

/// The stream to one address. It stays open while calls arrive, and reconnects after a failure.
pub(super) struct Link {
    pub address: String,
    calls: mpsc::Sender<Call>,
    /// Set when a stream breaks, and cleared by the next answer.
    failed: Arc<AtomicBool>,
    _task: seam::Task,
}

impl Link {
    pub(super) fn new(node: u64, address: &str, options: RemoteOptions) -> Self {
        let (calls, queue) = mpsc::channel(QUEUE);
        let failed = Arc::<AtomicBool>::default();
        let target = Target {
            node,
            address: address.to_owned(),
            failed: failed.clone(),
        };
        let task = seam::spawn(run(target, options, queue));
        Link {
            address: address.to_owned(),
            calls,
            failed,
            _task: task,
        }
    }

    pub(super) fn calls(&self) -> mpsc::Sender<Call> {
        self.calls.clone()
    }

    /// Returns whether the node was not reached at this address the last time.
    pub(super) fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Relaxed)
    }
}

/// The other end of a link.
struct Target {
    node: u64,
    address: String,
    failed: Arc<AtomicBool>,
}

async fn run(target: Target, options: RemoteOptions, mut queue: mpsc::Receiver<Call>) {
    let address = &target.address;
    let channel = match connect(address, &options) {
        Ok(channel) => channel,
        Err(error) => {
            target.failed.store(true, Ordering::Relaxed);
            while let Some(call) = queue.recv().await {
                // The caller may have stopped waiting.
                let _ = call.answer.send(Err(error.to_string()));
            }
            return;
        }
    };
    while let Some(first) = queue.recv().await {
        let broken = stream(&target, channel.clone(), first, &mut queue).await;
        tracing::debug!(address, broken, "the stream to a node ended");
        let until = seam::now() + PAUSE;
        // Calls during the pause would hit the same error. Fail them now, and let their senders
        // retry.
        while let Ok(Some(call)) =
            seam::timeout(until.saturating_duration_since(seam::now()), queue.recv()).await
        {
            let _ = call.answer.send(Err(broken.clone()));
        }
        target.failed.store(true, Ordering::Relaxed);
    }
}

/// Runs one stream until it breaks, and returns the reason. All its calls have been answered by
/// then.
async fn stream(
    target: &Target,
    channel: Channel,
    first: Call,
    queue: &mut mpsc::Receiver<Call>,
) -> String {
    let waiting = Waiting::default();
    let mut number = 0;
    let mut frame = |calls: Vec<Call>| {
        let mut messages = Vec::with_capacity(calls.len());
        for Call {
            group,
            kind,
            body,
            answer,
        } in calls
        {
            number += 1;
            waiting.lock().insert(number, answer);
            messages.push(v1::LogMessage {
                id: number,
                group,
                kind: u32::from(kind),
                body,
                target: target.node,
                ..Default::default()
            });
        }
        v1::LogFrame { messages }
    };
    let (frames, outgoing) = mpsc::channel(2);
    // The first frame travels with the request, so that the stream opens at once. The channel is
    // new and has room for it.
    let _ = frames.try_send(frame(gather(first, queue)));
    let broken = match client(channel)
        .exchange(ReceiverStream::new(outgoing))
        .await
    {
        Err(status) => status.to_string(),
        Ok(answers) => {
            let write = async {
                while let Some(call) = queue.recv().await {
                    if frames.send(frame(gather(call, queue))).await.is_err() {
                        return "the connection broke".to_owned();
                    }
                }
                "this node no longer needs it".to_owned()
            };
            tokio::select! {
                broken = write => broken,
                broken = read(target, answers.into_inner(), &waiting) => broken,
            }
        }
    };
    for (_, caller) in std::mem::take(&mut *waiting.lock()) {
        let _ = caller.send(Err(broken.clone()));
    }
    broken
}

/// Delivers responses to their callers until the stream ends. Returns the reason.
async fn read(target: &Target, mut answers: Streaming<v1::LogFrame>, waiting: &Waiting) -> String {
    loop {
        match answers.next().await {
            Some(Ok(frame)) if frame.messages.iter().any(|message| message.wrong_node) => {
                return "another node has its address".to_owned();
            }
            Some(Ok(frame)) => frame.messages.into_iter().for_each(|message| {
                target.failed.store(false, Ordering::Relaxed);
                let caller = waiting.lock().remove(&message.id);
                if let Some(caller) = caller {
                    // The caller may have stopped waiting.
                    let _ = caller.send(Ok(message));
                }
            }),
            Some(Err(status)) => return status.to_string(),
            None => return "the node ended the stream".to_owned(),
        }
    }
}

/// Adds queued calls to the first one until the frame is full. A single larger call is still sent.
fn gather(first: Call, queue: &mut mpsc::Receiver<Call>) -> Vec<Call> {
    let mut bytes = first.body.len();
    let mut calls = vec![first];
    while bytes < FRAME_BYTES
        && let Ok(next) = queue.try_recv()
    {
        bytes += next.body.len();
        calls.push(next);
    }
    calls
}
