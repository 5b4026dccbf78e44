//! Serves a live tail over a WebSocket. Log lines wait in a bounded queue. If the client is too
//! slow, the oldest lines are dropped, and the next message lists them.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequest, Request, State};
use bonghwa_cluster::seam;
use bonghwa_logql::{Category, Line, Selector};
use bonghwa_query::{Direction, LinesQuery, Positions, QueryError, Round};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, Sink, SinkExt, StreamExt};
use hyper_util::rt::TokioIo;
use tokio::sync::Notify;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

use super::answers::{CATEGORIZED, labels, streams};
use super::tail_permits::TailPermits;
use crate::Querier;
use crate::call::{Call, HOUR, Result, SECOND, wrong};
use crate::error::ApiError;

const POLL: Duration = Duration::from_millis(100);
/// A ping keeps proxies from closing an idle connection.
const PING: Duration = Duration::from_secs(10);
/// The connection is closed if the client reads nothing for this long.
const STALLED: Duration = Duration::from_secs(300);
/// The maximum number of lines that a live tail fetches in one poll. If more arrived, only the
/// newest are sent.
const ROUND_LINES: usize = 10_000;
/// The size of the queue. It shrinks if the queues of 64 tails would need more than all queries.
const QUEUE_BYTES: RangeInclusive<usize> = 1 << 20..=8 << 20;
const MESSAGE_BYTES: usize = 256 << 10;
/// The maximum size of the list of dropped lines in a live tail message. Further dropped lines are
/// only counted.
const DROPPED_BYTES: usize = 128 << 10;

static TAILS: TailPermits = TailPermits::new();

/// A future, attached to the request, that completes when the server wants to close the WebSocket.
#[derive(Clone)]
pub struct Closing(pub Shared<BoxFuture<'static, ()>>);

/// A future, attached to the request, that completes when the caller may no longer read.
#[derive(Clone)]
pub struct Revoked(pub Shared<BoxFuture<'static, ()>>);

impl Revoked {
    /// What the caller is told.
    pub const MESSAGE: &str = "auth.file has changed, and no longer allows this read";
}

pub(super) async fn tail(State(querier): State<Querier>, mut request: Request) -> Result {
    let response = create_response_with_body(&request, Body::empty);
    let response = response
        .map_err(|error| ApiError::bad(format!("{error}: connect with a WebSocket client")))?;
    let upgrade = hyper::upgrade::on(&mut request);
    let closing = request.extensions_mut().remove::<Closing>();
    let revoked = request.extensions_mut().remove::<Revoked>();
    let call = Call::from_request(request, &querier).await?;
    let delay = call.duration("delay_for")?.unwrap_or(0);
    if delay > 5 * SECOND {
        return Err(wrong("delay_for", "it may be at most 5 seconds"));
    }
    let permit = TAILS.take(call.tenants.first())?;
    let (selector, limit) = (
        Selector::parse(call.params.query()?)?.into(),
        call.limit("limit", 100)?,
    );
    let time = call
        .time("start")?
        .unwrap_or(call.now - call.duration("since")?.unwrap_or(HOUR))..=i64::MAX;
    let query = LinesQuery {
        selector,
        time,
        direction: Direction::Backward,
        limit,
    };
    let Round {
        lines, positions, ..
    } = querier
        .engine
        .follow(&call.tenants, query.clone(), None)
        .await?;
    let share = querier.engine.total_memory_bytes() / 64;
    let live = Live {
        call,
        delay,
        queue: Mutex::new(Queue {
            capacity: share.clamp(*QUEUE_BYTES.start(), *QUEUE_BYTES.end()),
            ..Queue::default()
        }),
        changed: Notify::new(),
    };
    live.change(|queue| queue.add(lines));
    let serve = async move {
        let (Ok(connection), _permit) = (upgrade.await, permit) else {
            return;
        };
        let config = WebSocketConfig::default()
            .max_message_size(Some(4096))
            .max_frame_size(Some(4096));
        let socket =
            WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, Some(config))
                .await;
        let (mut writer, mut reader) = socket.split();
        let (code, mut reason) = tokio::select! {
            error = live.follow(query, positions) => (CloseCode::Error, error.to_string()),
            _ = live.send(&mut writer) => return,
            () = async { while let Some(Ok(_)) = reader.next().await {} } => return,
            () = closing.map_or(futures::future::pending().boxed(), |closing| closing.0.boxed()) => {
                (CloseCode::Away, "the server is stopping: connect again".to_owned())
            }
            () = revoked.map_or(futures::future::pending().boxed(), |revoked| revoked.0.boxed()) => {
                (CloseCode::Policy, Revoked::MESSAGE.to_owned())
            }
        };
        // A WebSocket close frame has room for a reason of 123 bytes.
        reason.truncate(reason.floor_char_boundary(123));
        let _ = seam::timeout(
            POLL,
            writer.send(Message::Close(Some(CloseFrame {
                code,
                reason: reason.into(),
            }))),
        )
        .await;
    };
    seam::spawn(serve).detach();
    Ok(response)
}

struct Live {
    call: Call,
    /// A log line is held back until it is this many nanoseconds old, so that late lines can still
    /// be sent in order.
    delay: i64,
    queue: Mutex<Queue>,
    changed: Notify,
}

impl Live {
    fn change<T>(&self, change: impl FnOnce(&mut Queue) -> T) -> T {
        change(&mut self.queue.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Polls for new log lines and queues them, until a query fails with an error that cannot be
    /// retried.
    async fn follow(&self, query: LinesQuery, mut positions: Positions) -> QueryError {
        let query = LinesQuery {
            time: 0..=i64::MAX,
            limit: ROUND_LINES,
            ..query
        };
        loop {
            self.changed.notify_one();
            seam::sleep(POLL).await;
            let round = match self
                .call
                .querier
                .engine
                .follow(&self.call.tenants, query.clone(), Some(positions.clone()))
                .await
            {
                Ok(round) => round,
                Err(error) if error.retryable() => continue,
                Err(error) => return error,
            };
            positions = round.positions;
            self.change(|queue| {
                // If the poll skipped lines, their labels are unknown. Report them as one dropped
                // entry without labels.
                if round.has_gap || round.left_out > 0 {
                    let time = round
                        .lines
                        .last()
                        .map_or_else(seam::unix_nanos, |line| line.time);
                    queue.note_dropped(&Line {
                        time,
                        ..Line::default()
                    });
                    queue.dropped_count += round.left_out.saturating_sub(1);
                }
                queue.add(round.lines);
            });
        }
    }

    /// Sends the queued log lines to the client until the connection fails.
    async fn send(&self, writer: &mut (impl Sink<Message> + Unpin)) -> Option<()> {
        let mut sent = seam::now();
        loop {
            let until = if self.delay > 0 {
                seam::unix_nanos() - self.delay
            } else {
                i64::MAX
            };
            let message = self
                .change(|queue| queue.message(until, self.call.categorizes()))
                .map(Message::text);
            match message
                .or_else(|| (sent.elapsed() > PING).then(|| Message::Ping(Default::default())))
            {
                Some(message) => {
                    sent = seam::timeout(STALLED, writer.send(message))
                        .await
                        .ok()?
                        .ok()
                        .map(|()| seam::now())?
                }
                None => self.changed.notified().await,
            }
        }
    }
}

/// The log lines that wait to be sent to the client, oldest first.
#[derive(Default)]
struct Queue {
    lines: VecDeque<Line>,
    bytes: usize,
    /// Above this many bytes, the oldest lines are dropped.
    capacity: usize,
    /// The first dropped lines as JSON objects, each followed by a comma.
    dropped: String,
    dropped_count: usize,
}

fn bytes_of(line: &Line) -> usize {
    size_of::<Line>() + line.text.len() + line.labels.bytes()
}

impl Queue {
    fn add(&mut self, newest_first: Vec<Line>) {
        self.bytes += newest_first.iter().map(bytes_of).sum::<usize>();
        self.lines.extend(newest_first.into_iter().rev());
        self.lines.make_contiguous().sort_by_key(|line| line.time);
        while self.bytes > self.capacity
            && let Some(line) = self.take(i64::MAX)
        {
            self.note_dropped(&line);
        }
    }

    fn take(&mut self, until: i64) -> Option<Line> {
        self.lines
            .pop_front_if(|line| line.time <= until)
            .inspect(|line| self.bytes -= bytes_of(line))
    }

    fn note_dropped(&mut self, line: &Line) {
        self.dropped_count += 1;
        if self.dropped.len() < DROPPED_BYTES {
            self.dropped += &format!(
                r#"{{"labels":{},"timestamp":"{}"}},"#,
                labels(line, &[Category::Stream]),
                line.time
            );
        }
    }

    /// Builds the next WebSocket message from the queued log lines with timestamps up to `until`.
    fn message(&mut self, until: i64, categorizes: bool) -> Option<String> {
        let left = self.bytes.saturating_sub(MESSAGE_BYTES);
        let lines = Vec::from_iter(std::iter::from_fn(|| {
            if self.bytes > left {
                self.take(until)
            } else {
                None
            }
        }));
        let (dropped, count) = (
            std::mem::take(&mut self.dropped),
            std::mem::take(&mut self.dropped_count),
        );
        let mut message = format!(
            r#"{{{}"streams":"#,
            if categorizes { CATEGORIZED } else { "" }
        );
        streams(&mut message, &lines, categorizes);
        if count > 0 {
            message += &format!(
                r#","dropped_entries":[{}],"dropped_count":{count}"#,
                dropped.trim_end_matches(',')
            );
        }
        (count > 0 || !lines.is_empty()).then(|| message + "}")
    }
}
