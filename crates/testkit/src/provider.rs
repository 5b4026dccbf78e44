//! A mock server for Telegram and all webhooks. Under `/botTOKEN/`, it refuses invalid markup, long
//! texts and too many requests, as the Bot API does. Any other path accepts every request.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::wait;

/// The only token that the Bot API knows.
pub const TOKEN: &str = "123456:secret-of-the-bot";
/// The status of a request that is never answered.
pub const HANG: u16 = 0;

/// A running server. It ends when it is dropped.
pub struct Provider {
    /// The server's URL, without a path.
    pub url: String,
    state: Arc<Mutex<State>>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct State {
    calls: Vec<Call>,
    faults: VecDeque<(u16, Value)>,
}

/// A request, and the status of its answer.
#[derive(Clone, Debug)]
pub struct Call {
    /// When the request arrived.
    pub at: Instant,
    /// The method of the Bot API, or the path and query of another request.
    pub target: String,
    /// The request's body.
    pub body: Value,
    /// A message as the chat shows it.
    pub text: String,
    /// The status of the answer.
    pub status: u16,
}

impl Provider {
    /// Starts the server.
    pub async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (url, state) = (
            format!("http://{}", listener.local_addr()?),
            Arc::<Mutex<State>>::default(),
        );
        let shared = state.clone();
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let state = shared.clone();
                let service = service_fn(move |request| answer(state.clone(), request));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        Ok(Provider { url, state, task })
    }

    /// Answers one of the next requests with this status and body.
    pub fn fail(&self, status: u16, body: Value) {
        lock(&self.state).faults.push_back((status, body));
    }

    /// Returns all requests so far. A message's id is its position in this list.
    pub fn calls(&self) -> Vec<Call> {
        lock(&self.state).calls.clone()
    }

    /// Returns the messages that were accepted.
    pub fn messages(&self) -> Vec<Call> {
        self.calls()
            .into_iter()
            .filter(|call| call.target == "sendMessage" && call.status == 200)
            .collect()
    }

    /// Waits for a request.
    pub async fn gets(&self, what: &str, wanted: impl Fn(&Call) -> bool) -> Result<Call> {
        let find = || {
            let calls = &lock(&self.state).calls;
            calls
                .iter()
                .find(|call| wanted(call))
                .cloned()
                .ok_or_else(|| format!("{:?}", &calls[calls.len().saturating_sub(4)..]))
        };
        wait::until(what, Duration::from_secs(90), || std::future::ready(find())).await
    }

    /// Waits until a message or an edit shows all of these texts.
    pub async fn shows(&self, texts: &[&str]) -> Result<Call> {
        self.gets(&format!("the chat shows {texts:?}"), |call| {
            call.status == 200 && texts.iter().all(|text| call.text.contains(text))
        })
        .await
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn answer(
    state: Arc<Mutex<State>>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>> {
    let path = request.uri().to_string();
    let body: Value = serde_json::from_slice(&request.into_body().collect().await?.to_bytes())
        .unwrap_or_default();
    let (status, answer) = lock(&state).take(&path, body);
    if status == HANG {
        std::future::pending::<()>().await;
    }
    Ok(Response::builder()
        .status(status)
        .header("content-type", "application/json")
        .body(answer.to_string().into())?)
}

impl State {
    fn take(&mut self, path: &str, body: Value) -> (u16, Value) {
        let method = path.strip_prefix(&format!("/bot{TOKEN}/"));
        let text = body["text"].as_str().unwrap_or_default();
        let text = if body["parse_mode"] == "HTML" {
            visible(text)
        } else {
            Some(text.to_owned())
        };
        let recent = |seconds| {
            let to_chat = self
                .calls
                .iter()
                .filter(|call| call.status == 200 && call.body["chat_id"] == body["chat_id"]);
            to_chat
                .filter(|call| call.at.elapsed().as_secs_f64() < seconds)
                .count()
        };
        let floods = recent(0.99) > 0 || body["chat_id"].as_i64() < Some(0) && recent(60.0) >= 20;
        let refuse = |status, why: &str| {
            (
                status,
                json!({ "ok": false, "error_code": status, "description": why }),
            )
        };
        let (status, answer) = self.faults.pop_front().unwrap_or_else(|| match text.as_ref().map(|text| text.encode_utf16().count()) {
            _ if !path.starts_with("/bot") => (200, json!({ "ok": true })),
            _ if method.is_none() => refuse(401, "Unauthorized"),
            None => refuse(400, "Bad Request: can't parse entities"),
            Some(0) => refuse(400, "Bad Request: message text is empty"),
            Some(4097..) => refuse(400, "Bad Request: message is too long"),
            _ if floods => (429, json!({ "ok": false, "description": "Too Many Requests", "parameters": { "retry_after": 3 } })),
            _ => (200, json!({ "ok": true, "result": { "message_id": self.calls.len(), "chat": { "id": body["chat_id"] } } })),
        });
        self.calls.push(Call {
            at: Instant::now(),
            target: method.unwrap_or(path).into(),
            body,
            text: text.unwrap_or_default(),
            status,
        });
        (status, answer)
    }
}

/// Returns the visible text of Telegram's HTML, or `None` if a tag is unknown or not closed.
fn visible(html: &str) -> Option<String> {
    let mut parts = html.split('<');
    let (mut text, mut open) = (parts.next()?.to_owned(), Vec::new());
    for part in parts {
        let (tag, after) = part.split_once('>')?;
        match tag.split(' ').next()? {
            name @ ("a" | "b" | "i" | "u" | "s" | "code" | "pre") => open.push(name),
            name if name.strip_prefix('/') == Some(open.pop()?) => {}
            _ => return None,
        }
        text += after;
    }
    open.is_empty().then(|| {
        text.replace("&lt;", "<")
            .replace("&gt;", ">")
            .replace("&quot;", "\"")
            .replace("&amp;", "&")
    })
}
