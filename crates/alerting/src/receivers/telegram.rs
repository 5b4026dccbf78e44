//! Telegram's Bot API.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::fields::Fields;
use super::{Failure, Integration, Kind, Pace, Post, Receipt, Transport, text};
use crate::Notification;
use crate::error::{AlertingError, Result};
use crate::message::{Markup, backslashed, length};

pub(super) const KIND: Kind = Kind {
    name: "telegram",
    defaults:
        "{ send_resolved: true, api_url: 'https://api.telegram.org', bot_token: '', bot_token_file: '', chat_id: '',
        chat_id_file: '', message_thread_id: '', message: '', parse_mode: HTML, disable_notifications: false,
        protect_content: false }",
    required: &["bot_token", "chat_id"],
    global: "telegram_",
    formatted: (&[], Markup::HTML),
    transport: Transport::Telegram,
};

/// Telegram takes 4,096 characters, counted after it has parsed the markup.
const MAX_LENGTH: usize = 4096;
const BUDGET: usize = 3500;

/// A message in a chat.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Posted {
    chat: i64,
    id: i64,
    /// The [`Notification::evidence`] that the chat has seen.
    pub evidence: u64,
}

pub(super) fn check(fields: &Fields) -> Result<()> {
    let (token, chat) = (fields.text("bot_token"), fields.text("chat_id"));
    if !token
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || ":_-".contains(c))
    {
        return Err(AlertingError::key(
            "bot_token",
            "has other characters than a token",
            "give only the token from @BotFather",
        ));
    }
    if chat.parse::<i64>().is_err() && !chat.starts_with('@') {
        return Err(AlertingError::key(
            "chat_id",
            format!("is {chat:?}"),
            "give the chat's number, such as -1001234567890, or @channel",
        ));
    }
    match fields.text("parse_mode") {
        "" | "HTML" | "Markdown" | "MarkdownV2" => Ok(()),
        other => Err(AlertingError::key(
            "parse_mode",
            format!("is {other:?}"),
            "write HTML, MarkdownV2, Markdown or ''",
        )),
    }
}

/// Sends a message, as a reply to the group's first one. If all alerts have ended, it also edits
/// that first message.
pub(super) async fn send(
    to: &Integration,
    notification: &Notification,
    first: Option<Posted>,
    pace: &mut Pace,
    receipt: &mut Receipt,
) -> Result<String, Failure> {
    let first = first.filter(|first| is_in_chat(*first, to, pace));
    if let Some(first) = first.filter(|_| notification.firing() == 0) {
        // The edit comes first, because repeating it after a crash does no harm.
        edit(to, notification, first, pace).await?;
    }
    let mut options = json!({
        "disable_notification": to.fields.flag("disable_notifications"),
        "protect_content": to.fields.flag("protect_content"),
    });
    if let Ok(thread @ 1..) = to.fields.text("message_thread_id").parse::<i64>() {
        options["message_thread_id"] = thread.into();
    }
    if let Some(first) = first {
        options["reply_parameters"] =
            json!({ "message_id": first.id, "allow_sending_without_reply": true });
    }
    let content = content(to, notification, &mut receipt.problems);
    let (mut status, mut answer) = call(to, "sendMessage", [&content, &options], pace).await?;
    if status == 400 && !text(&answer["description"]).contains("chat") {
        // The markup or a button's address is wrong. Plain text always works.
        receipt.problems.push(format!(
            "it was sent as plain text, because Telegram says {}",
            answer["description"]
        ));
        let plain = json!({ "text": notification.message(Markup::PLAIN, BUDGET) });
        (status, answer) = call(to, "sendMessage", [&plain, &options], pace).await?;
    }
    let sent = &answer["result"];
    let Some(id) = sent["message_id"].as_i64() else {
        return Err(refusal(to, status, &answer));
    };
    let (chat, id) = first.map_or((sent["chat"]["id"].as_i64().unwrap_or(0), id), |first| {
        (first.chat, first.id)
    });
    let evidence = Notification::evidence(
        notification
            .alerts
            .iter()
            .filter(|alert| alert.ends_at.is_none()),
    );
    receipt.posted = Some(Posted { chat, id, evidence });
    Ok(answer.to_string())
}

/// Rewrites a message. A refusal does not matter: the message is unchanged, or somebody deleted it.
pub(super) async fn edit(
    to: &Integration,
    notification: &Notification,
    message: Posted,
    pace: &mut Pace,
) -> Result<(), Failure> {
    if is_in_chat(message, to, pace) {
        let content = content(to, notification, &mut Vec::new());
        call(
            to,
            "editMessageText",
            [&content, &json!({ "message_id": message.id })],
            pace,
        )
        .await?;
    }
    Ok(())
}

/// Returns the number of the chat. A channel may be configured by its name instead.
fn chat_number(to: &Integration, pace: &Pace) -> Option<i64> {
    pace.migrated_to.or(to.fields.text("chat_id").parse().ok())
}

/// Message ids are unique only within a chat. After the chat changes, the same id means another
/// message.
fn is_in_chat(message: Posted, to: &Integration, pace: &Pace) -> bool {
    chat_number(to, pace).is_none_or(|chat| chat == message.chat)
}

/// Calls a Bot API method within the chat's rate limit. A response that asks for a retry is an
/// error.
async fn call(
    to: &Integration,
    method: &str,
    parts: [&Value; 2],
    pace: &mut Pace,
) -> Result<(u16, Value), Failure> {
    let mut body: Value = parts
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(Clone::clone)
        .collect();
    let chat = chat_number(to, pace);
    body["chat_id"] = chat.map_or(to.fields.text("chat_id").into(), Value::from);
    body["link_preview_options"] = json!({ "is_disabled": true });
    let url = format!(
        "{}/bot{}/{method}",
        to.fields.text("api_url").trim_end_matches('/'),
        to.fields.text("bot_token")
    );
    pace.wait().await;
    let (status, answer) = to
        .post(
            Post {
                url,
                authorization: None,
                body,
            },
            pace,
        )
        .await?;
    pace.spend(chat.is_none_or(|chat| chat < 0));
    let answer = serde_json::from_str(&answer).unwrap_or_else(|_| json!({ "description": answer }));
    pace.pause(answer["parameters"]["retry_after"].as_u64().unwrap_or(0) as u32);
    if let Some(moved) = answer["parameters"]["migrate_to_chat_id"].as_i64() {
        pace.migrated_to = Some(moved);
        return Err(Failure::passing(format!(
            "the group became a supergroup: change `chat_id` to {moved}"
        )));
    }
    Some(refusal(to, status, &answer))
        .filter(|failure| failure.retry)
        .map_or(Ok((status, answer)), Err)
}

fn refusal(to: &Integration, status: u16, answer: &Value) -> Failure {
    let mut failure = Failure::of_status(status, text(&answer["description"]));
    failure.message += &match status {
        401 | 404 => ": check `bot_token` against the token from @BotFather".into(),
        400 | 403 => {
            format!(
                ": check `chat_id` {}, add the bot to that chat, and let it post",
                to.fields.text("chat_id")
            )
        }
        _ => String::new(),
    };
    failure
}

/// Returns the text, its parse mode and its buttons.
fn content(to: &Integration, notification: &Notification, problems: &mut Vec<String>) -> Value {
    let configured = from_template(&to.fields, notification).unwrap_or_else(|error| {
        problems.push(format!("the template in `message` failed: {error}"));
        None
    });
    let mut content = match (configured, to.fields.text("parse_mode")) {
        (Some(text), "") => json!({ "text": text }),
        (Some(text), mode) => json!({ "text": text, "parse_mode": mode }),
        (None, _) => {
            json!({ "text": notification.message(Markup::HTML, BUDGET), "parse_mode": "HTML" })
        }
    };
    let buttons = buttons(notification);
    if !buttons.is_empty() {
        content["reply_markup"] = json!({ "inline_keyboard": [buttons] });
    }
    content
}

/// Renders the configured message with as many alerts as fit. Returns `None` if it is empty, or if
/// a single alert is too long.
fn from_template(
    fields: &Fields,
    notification: &Notification,
) -> Result<Option<String>, bonghwa_gotemplate::Error> {
    let template = fields.text("message");
    let escape: fn(&str) -> String = match fields.text("parse_mode") {
        "HTML" => Markup::HTML.escape,
        "MarkdownV2" => |text| backslashed(text, "\\_*[]()~`>#+-=|{}.!"),
        "Markdown" => |text| backslashed(text, "_*`["),
        _ => Markup::PLAIN.escape,
    };
    let built_in = escape(&notification.message(Markup::PLAIN, BUDGET));
    let mut count = if template.is_empty() {
        0
    } else {
        notification.alerts.len()
    };
    while count > 0 {
        let rest = notification
            .rest(count)
            .map(|rest| format!("\n{}", escape(&rest)))
            .unwrap_or_default();
        match fields.render_text(
            template,
            &notification.data(count, &built_in),
            escape,
            notification,
        ) {
            Ok(text) if text.trim().is_empty() => break,
            Ok(text) if length(&text) + length(&rest) <= MAX_LENGTH => {
                return Ok(Some(text + &rest));
            }
            // Very many alerts may have used up the template's budget.
            Err(error) if count <= 100 => return Err(error),
            _ => count = (count * 3 / 4).min(100),
        }
    }
    Ok(None)
}

fn buttons(notification: &Notification) -> Vec<Value> {
    let Some(alert) = notification.alerts.first() else {
        return Vec::new();
    };
    let (locale, page, fires) = (
        notification.site.locale,
        notification.site.page(alert),
        alert.ends_at.is_none(),
    );
    let links = [
        (locale.pick("Investigate", "살펴보기"), page.clone()),
        (
            locale.pick("Runbook", "런북"),
            alert.runbook().filter(|_| fires).map(String::from),
        ),
        (
            locale.pick("Silence", "알림 끄기"),
            page.filter(|_| fires).map(|page| page + "/silence"),
        ),
    ];
    links
        .into_iter()
        .filter_map(|(text, url)| Some(json!({ "text": text, "url": url? })))
        .collect()
}
