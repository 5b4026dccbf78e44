//! Integrations: the entries of `telegram_configs`, `webhook_configs` and their like.
//!
//! A [`Kind`] lists the keys of one provider. `fields` reads them and renders their templates. Then
//! `telegram`, `email` or one of the functions in `webhooks` makes the request.

mod email;
mod fields;
mod pace;
mod telegram;
mod webhooks;

use std::time::Duration;

use bonghwa_promconfig::client::{Client, describe, read_all};

use bonghwa_promconfig::values::flag;
use bonghwa_promconfig::{HttpOptions, TlsOptions};
use serde_json::Value;

use fields::Fields;
pub(crate) use fields::{Shared, default_templates};
pub use pace::Pace;
pub use telegram::Posted;

use crate::error::{AlertingError, Result, read};
use crate::message::{Markup, printable};
use crate::{Notification, clip};

/// How long a provider may take to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) static KINDS: [Kind; 8] = [
    telegram::KIND,
    email::KIND,
    webhooks::WEBHOOK,
    webhooks::SLACK,
    webhooks::PAGERDUTY,
    webhooks::OPSGENIE,
    webhooks::TEAMS,
    webhooks::DISCORD,
];

/// Describes one notification provider, such as Telegram.
pub(crate) struct Kind {
    pub name: &'static str,
    /// The provider's keys and their defaults, in YAML. A key that has a sibling `KEY_file` may be
    /// read from a file.
    defaults: &'static str,
    /// Keys that need a value.
    required: &'static [&'static str],
    /// The prefix of this provider's keys in the section `global`.
    global: &'static str,
    /// The keys whose text the provider formats, and how.
    formatted: (&'static [&'static str], Markup),
    transport: Transport,
}

enum Transport {
    Telegram,
    Email,
    /// Builds a JSON request from the rendered settings.
    Json(fn(Value, &Notification) -> Post),
}

/// A POST request with a JSON body.
struct Post {
    url: String,
    authorization: Option<String>,
    body: Value,
}

/// One configured way to reach a receiver.
pub struct Integration {
    /// The integration's name, for example `team/telegram[0]`.
    pub name: String,
    /// Whether the integration is notified of resolved alerts.
    pub send_resolved: bool,
    kind: &'static Kind,
    fields: Fields,
    client: Client,
    tls: TlsOptions,
}

/// The result of a notification that the provider accepted.
#[derive(Debug, Default)]
pub struct Receipt {
    /// The provider's response.
    pub answer: String,
    /// The group's first message, if the provider supports edits and replies.
    pub posted: Option<Posted>,
    /// What had to be replaced by a default, such as a template that failed.
    pub problems: Vec<String>,
}

/// The error for a notification that the provider did not accept.
#[derive(Debug)]
pub struct Failure {
    /// The error message, without secrets.
    pub message: String,
    /// Whether the same notification may succeed later.
    pub retry: bool,
}

impl Failure {
    fn passing(message: String) -> Self {
        Failure {
            message,
            retry: true,
        }
    }

    fn lasting(message: impl ToString) -> Self {
        Failure {
            message: message.to_string(),
            retry: false,
        }
    }

    fn of_status(status: u16, answer: &str) -> Self {
        Failure {
            message: format!("the answer is {status}: {}", excerpt(answer)),
            retry: matches!(status, 408 | 429 | 500..),
        }
    }
}

impl Integration {
    pub(crate) fn read(
        kind: &'static Kind,
        name: String,
        value: serde_yaml_ng::Value,
        shared: &Shared<'_>,
    ) -> Result<Self> {
        let mut keys: fields::Keys = read(value, "")?;
        let mut section =
            |own: &str, global: &str| keys.remove(own).or(shared.global.get(global).cloned());
        let (path, mut http) = match kind.transport {
            Transport::Email => {
                let tls =
                    section("tls_config", "smtp_tls_config").map(|tls| ("tls_config".into(), tls));
                ("", serde_yaml_ng::Value::Mapping(tls.into_iter().collect()))
            }
            _ => (
                "http_config",
                section("http_config", "http_config").unwrap_or_default(),
            ),
        };
        read::<HttpOptions>(http.clone(), path)?;
        let options =
            HttpOptions::take(&mut http, path, shared.directory).map_err(AlertingError::syntax)?;
        let (tls, client) = (options.tls_config.clone(), Client::new(options));
        let fields = Fields::read(kind, keys, shared)?;
        match kind.transport {
            Transport::Telegram => telegram::check(&fields)?,
            Transport::Email => email::check(&fields)?,
            Transport::Json(_) => {}
        }
        Ok(Integration {
            name,
            send_resolved: fields.flag("send_resolved"),
            kind,
            fields,
            client,
            tls,
        })
    }

    /// Returns the name of the integration's provider.
    pub fn kind(&self) -> &'static str {
        self.kind.name
    }

    /// Returns the integration's chat, if it has one. All integrations of one chat share a
    /// [`Pace`].
    pub fn chat(&self) -> Option<&str> {
        matches!(self.kind.transport, Transport::Telegram).then(|| self.fields.text("chat_id"))
    }

    /// Sends a notification. `first` is the group's first message.
    pub async fn send(
        &self,
        notification: &Notification,
        first: Option<Posted>,
        pace: &mut Pace,
    ) -> Result<Receipt, Failure> {
        let mut receipt = Receipt::default();
        let answer = match self.kind.transport {
            Transport::Telegram => {
                telegram::send(self, notification, first, pace, &mut receipt).await
            }
            Transport::Email => {
                email::send(
                    &self.fields,
                    &self.tls,
                    &self.fields.render(notification, &mut receipt.problems),
                )
                .await
            }
            Transport::Json(request) => {
                let post = request(
                    self.fields.render(notification, &mut receipt.problems),
                    notification,
                );
                self.post(post, pace).await.and_then(webhooks::accepted)
            }
        };
        Ok(Receipt {
            answer: pace.after(answer)?,
            ..receipt
        })
    }

    /// Edits a message that was sent earlier. An edit causes no notification sound.
    pub async fn edit(
        &self,
        notification: &Notification,
        message: Posted,
        pace: &mut Pace,
    ) -> Result<(), Failure> {
        let edited = telegram::edit(self, notification, message, pace).await;
        pace.after(edited)
    }

    /// Sends the request, and returns the response's status and body.
    async fn post(&self, post: Post, pace: &mut Pace) -> Result<(u16, String), Failure> {
        let timeout = bonghwa_promconfig::Span::parse(self.fields.text("timeout"))
            .ok()
            .filter(|span| !span.0.is_zero());
        let request = self
            .client
            .request(http::Method::POST, &post.url)
            .await
            .map_err(Failure::passing)?;
        let mut request = request
            .timeout(timeout.map_or(TIMEOUT, |span| span.0))
            .json(&post.body);
        if let Some(authorization) = post.authorization {
            request = request.header(http::header::AUTHORIZATION, authorization);
        }
        let (client, request) = request.build_split();
        let request = request.map_err(|error| Failure::passing(describe(&error.without_url())))?;

        // A template may have built the URL, and files may hold the credentials.
        let mut secrets = self.fields.secrets.clone();
        if matches!(self.kind.transport, Transport::Json(_)) {
            secrets.add_url(&post.url);
        }
        for value in request
            .headers()
            .values()
            .filter(|value| value.is_sensitive())
        {
            secrets.add_header(&String::from_utf8_lossy(value.as_bytes()));
        }

        let answer = client
            .execute(request)
            .await
            .map_err(|error| Failure::passing(secrets.hide(describe(&error.without_url()))))?;
        let retry_after = answer
            .headers()
            .get(http::header::RETRY_AFTER)
            .and_then(|v| v.to_str().ok()?.parse().ok());
        pace.pause(retry_after.unwrap_or(0));
        let status = answer.status().as_u16();
        let body = String::from_utf8_lossy(&read_all(answer, 1 << 20).await.unwrap_or_default())
            .into_owned();
        Ok((status, secrets.hide(body)))
    }
}

/// Returns the start of a provider's answer, as one line for a log or an alert.
fn excerpt(answer: &str) -> String {
    printable(&clip(answer.trim(), 400)).replace('\n', " ")
}

/// Returns a rendered key as text.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns a rendered key as a boolean.
fn is_on(value: &Value) -> bool {
    flag(value).unwrap_or(false)
}
