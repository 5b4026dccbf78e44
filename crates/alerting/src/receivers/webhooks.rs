//! The providers that take one POST of JSON. Each function gets the rendered keys of its
//! integration.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{Failure, Kind, Post, Transport, excerpt, is_on, text};
use crate::message::Markup;
use crate::{Notification, clip};

pub(super) const WEBHOOK: Kind = Kind {
    name: "webhook",
    defaults: "{ send_resolved: true, url: '', url_file: '', max_alerts: 0, timeout: '' }",
    required: &["url"],
    global: "webhook_",
    formatted: (&[], Markup::PLAIN),
    transport: Transport::Json(|keys, notification| {
        let max_alerts = text(&keys["max_alerts"])
            .parse()
            .ok()
            .filter(|most| *most > 0);
        post(
            &keys["url"],
            notification.webhook(max_alerts.unwrap_or(usize::MAX)),
        )
    }),
};

pub(super) const SLACK: Kind = Kind {
    name: "slack",
    defaults: r#"{ send_resolved: false, api_url: '', api_url_file: '', channel: '', icon_emoji: '', icon_url: '',
        username: '{{ template "slack.default.username" . }}', title: '{{ template "slack.default.title" . }}',
        title_link: '{{ template "slack.default.titlelink" . }}', text: '{{ template "slack.default.text" . }}',
        fallback: '{{ template "slack.default.fallback" . }}', color: '', pretext: '', footer: '', callback_id: '',
        image_url: '', thumb_url: '', fields: [], actions: [], short_fields: false, link_names: false,
        mrkdwn_in: [fallback, pretext, text], timeout: '' }"#,
    required: &["api_url"],
    global: "slack_",
    formatted: (
        &["title", "text", "fallback", "pretext", "footer", "fields"],
        Markup::SLACK,
    ),
    transport: Transport::Json(slack),
};

fn slack(mut keys: Value, notification: &Notification) -> Post {
    let short = keys["short_fields"].clone();
    for field in keys["fields"]
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter(|field| field.is_object())
    {
        field["short"] = is_on(field.get("short").unwrap_or(&short)).into();
    }
    let attachment = json!({
        "title": clip(text(&keys["title"]), 1024),
        "color": if notification.firing() > 0 { "danger" } else { "good" },
    });
    let parts = "title_link text fallback color pretext footer callback_id image_url thumb_url fields actions mrkdwn_in";
    let message = json!({ "attachments": [with(attachment, &keys, parts)], "link_names": is_on(&keys["link_names"]) });
    post(
        &keys["api_url"],
        with(message, &keys, "channel username icon_emoji icon_url"),
    )
}

pub(super) const PAGERDUTY: Kind = Kind {
    name: "pagerduty",
    defaults: r#"{ send_resolved: true, url: 'https://events.pagerduty.com/v2/enqueue', routing_key: '',
        routing_key_file: '', description: '{{ template "pagerduty.default.description" . }}', severity: error,
        client: '{{ template "pagerduty.default.client" . }}', source: '',
        client_url: '{{ template "pagerduty.default.clientURL" . }}', details: { alerts: '{{ .Text }}' }, class: '',
        component: '', group: '', images: [], links: [], timeout: '' }"#,
    required: &["routing_key"],
    global: "pagerduty_",
    formatted: (&[], Markup::PLAIN),
    transport: Transport::Json(pagerduty),
};

fn pagerduty(keys: Value, notification: &Notification) -> Post {
    // An event may have 512,000 bytes.
    let details = Some(&keys["details"]).filter(|details| details.to_string().len() < 500_000);
    let payload = json!({
        "summary": clip(text(&keys["description"]), 1024),
        "custom_details": details,
        "severity": "error",
        "source": keys["client"],
    });
    let event = json!({
        "event_action": if notification.firing() > 0 { "trigger" } else { "resolve" },
        "dedup_key": incident(notification),
        "payload": with(payload, &keys, "source severity class component group"),
    });
    post(
        &keys["url"],
        with(event, &keys, "routing_key client client_url images links"),
    )
}

pub(super) const OPSGENIE: Kind = Kind {
    name: "opsgenie",
    defaults: r#"{ send_resolved: true, api_url: 'https://api.opsgenie.com/', api_key: '', api_key_file: '',
        message: '{{ template "opsgenie.default.message" . }}', source: '{{ template "opsgenie.default.source" . }}',
        description: '{{ template "opsgenie.default.description" . }}', details: {}, responders: [], tags: '',
        note: '', priority: '', entity: '', actions: '' }"#,
    required: &["api_key"],
    global: "opsgenie_",
    formatted: (&["description"], Markup::ENTITIES),
    transport: Transport::Json(opsgenie),
};

fn opsgenie(mut keys: Value, notification: &Notification) -> Post {
    let (url, alias) = (
        format!("{}/v2/alerts", text(&keys["api_url"]).trim_end_matches('/')),
        incident(notification),
    );
    let authorization = Some(format!("GenieKey {}", text(&keys["api_key"])));
    if notification.firing() == 0 {
        let url = format!("{url}/{alias}/close?identifierType=alias");
        return Post {
            url,
            authorization,
            body: with(json!({}), &keys, "source"),
        };
    }
    let mut details = notification.common(|alert| &alert.labels);
    details.extend(
        keys["details"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, v)| (name.clone(), text(v).into())),
    );
    for list in ["tags", "actions"] {
        keys[list] = text(&keys[list])
            .trim()
            .split(',')
            .filter(|item| !item.is_empty())
            .collect();
    }
    let alert =
        json!({ "alias": alias, "message": clip(text(&keys["message"]), 130), "details": details });
    Post {
        url,
        authorization,
        body: with(
            alert,
            &keys,
            "description source responders tags note priority entity actions",
        ),
    }
}

pub(super) const TEAMS: Kind = Kind {
    name: "msteamsv2",
    defaults: r#"{ send_resolved: true, webhook_url: '', webhook_url_file: '',
        title: '{{ template "msteamsv2.default.title" . }}', text: '{{ template "msteamsv2.default.text" . }}' }"#,
    required: &["webhook_url"],
    global: "msteamsv2_",
    formatted: (&["title", "text"], Markup::MARKDOWN),
    transport: Transport::Json(teams),
};

fn teams(keys: Value, notification: &Notification) -> Post {
    let color = if notification.firing() > 0 {
        "Attention"
    } else {
        "Good"
    };
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": [
            { "type": "TextBlock", "text": clip(text(&keys["title"]), 256), "wrap": true, "weight": "Bolder", "color": color },
            { "type": "TextBlock", "text": keys["text"], "wrap": true },
        ],
    });
    let attachment = json!({ "contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card });
    post(
        &keys["webhook_url"],
        json!({ "type": "message", "attachments": [attachment] }),
    )
}

pub(super) const DISCORD: Kind = Kind {
    name: "discord",
    defaults: r#"{ send_resolved: true, webhook_url: '', webhook_url_file: '', content: '', username: '', avatar_url: '',
        title: '{{ template "discord.default.title" . }}', message: '{{ template "discord.default.message" . }}' }"#,
    required: &["webhook_url"],
    global: "discord_",
    formatted: (&["title", "message", "content"], Markup::MARKDOWN),
    transport: Transport::Json(discord),
};

fn discord(keys: Value, notification: &Notification) -> Post {
    let embed = json!({
        "title": clip(text(&keys["title"]), 256),
        "description": clip(text(&keys["message"]), 4096),
        "color": if notification.firing() > 0 { 0x99_2d22 } else { 0x2e_cc71 },
    });
    let message = json!({ "content": clip(text(&keys["content"]), 2000), "embeds": [embed] });
    post(
        &keys["webhook_url"],
        with(message, &keys, "username avatar_url"),
    )
}

/// Returns the response if it reports success. Slack's Web API refuses with status 200 and
/// `"ok": false`.
pub(super) fn accepted((status, answer): (u16, String)) -> Result<String, Failure> {
    let refused = serde_json::from_str::<Value>(&answer).is_ok_and(|answer| answer["ok"] == false);
    match status {
        200..300 if !refused => Ok(format!("{status} {}", excerpt(&answer))),
        _ => Err(Failure::of_status(status, &answer)),
    }
}

fn post(url: &Value, body: Value) -> Post {
    Post {
        url: text(url).into(),
        authorization: None,
        body,
    }
}

/// Adds the named keys to an object, unless they are empty.
fn with(mut object: Value, keys: &Value, names: &str) -> Value {
    for name in names
        .split(' ')
        .filter(|name| keys[name] != "" && keys[name] != json!([]))
    {
        object[name] = keys[name].clone();
    }
    object
}

/// Returns the id of a group's incident. For the default tenant it is Alertmanager's, so that open
/// incidents carry over.
fn incident(notification: &Notification) -> String {
    hex::encode(Sha256::digest(format!(
        "{}{}",
        notification.tenant, notification.group_key
    )))
}
