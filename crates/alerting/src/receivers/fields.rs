//! The keys of an integration: their defaults, their files and their templates.

use std::collections::BTreeMap;
use std::path::Path;

use bonghwa_gotemplate::{self as gotemplate, Context, Template};
use bonghwa_promconfig::file;
use bonghwa_promconfig::read::unknown_key;
use bonghwa_promconfig::values::flag;
use serde_json::Value;

use super::{Kind, excerpt, is_on, text};
use crate::Notification;
use crate::error::{AlertingError, Result, read, yaml};
use crate::message::Markup;
use crate::secrets::Secrets;

/// The maximum number of visible characters in the built-in message text. Escaping may double the
/// length, and Discord accepts at most 4,096 characters.
const TEXT_BUDGET: usize = 2000;

/// The keys that hold the address of a provider.
const ADDRESSES: [&str; 3] = ["url", "api_url", "webhook_url"];

/// The named templates that Alertmanager files call or redefine, with their output here.
const NAMED: [(&str, &str); 7] = [
    (
        r#"<div style="font: 15px/1.5 sans-serif; white-space: pre-wrap">{{ .Text | safeHtml }}</div>
{{ if .Link }}<p><a href="{{ .Link }}">{{ .Link }}</a></p>{{ end }}"#,
        "email.default.html",
    ),
    (
        "Bonghwa",
        "__alertmanager slack.default.username pagerduty.default.client",
    ),
    ("{{ .Subject }}", "__subject"),
    (
        r#"{{ template "__subject" . }}"#,
        "slack.default.title slack.default.fallback pagerduty.default.description opsgenie.default.message \
         discord.default.title msteamsv2.default.title email.default.subject",
    ),
    (
        "{{ .Link }}",
        "__alertmanagerURL slack.default.titlelink pagerduty.default.clientURL opsgenie.default.source",
    ),
    (
        "{{ .Text | safeHtml }}",
        "slack.default.text opsgenie.default.description discord.default.message msteamsv2.default.text \
         telegram.default.message email.default.text",
    ),
    (
        "{{ range . }}{{ .Labels.Values | join \" \" }}: {{ .Annotations.Values | join \" \" }}\n{{ end }}",
        "__text_alert_list pagerduty.default.instances",
    ),
];

pub(crate) fn default_templates() -> Result<Template> {
    let define = |(body, names): (&'static str, &'static str)| {
        names
            .split(' ')
            .map(move |name| format!("{{{{ define {name:?} }}}}{body}{{{{ end }}}}"))
    };
    let text: String = NAMED.into_iter().flat_map(define).collect();
    Ok(Template::parse(&text)?)
}

pub(super) type Keys = BTreeMap<String, serde_yaml_ng::Value>;

/// What all integrations of a file share.
pub(crate) struct Shared<'a> {
    pub global: &'a Keys,
    pub templates: &'a Template,
    pub directory: &'a Path,
}

impl Shared<'_> {
    /// Returns the value of a key, or the content of the file that `KEY_file` names.
    fn find(&self, keys: &Keys, key: &str) -> Option<Result<Value>> {
        if let Some(value) = keys.get(key) {
            return Some(read(value.clone(), key));
        }
        let path = self
            .directory
            .join(keys.get(&format!("{key}_file"))?.as_str()?);
        let content = file::read(&path).map_err(|error| {
            AlertingError::File(error).within(format!("`{key}_file` is {}", path.display()))
        });
        Some(content.map(|content| content.trim().into()))
    }
}

/// The keys of one integration.
pub(super) struct Fields {
    kind: &'static Kind,
    values: BTreeMap<String, Value>,
    /// The parsed templates, by their source text.
    templates: BTreeMap<String, Template>,
    pub secrets: Secrets,
}

impl Fields {
    pub fn read(kind: &'static Kind, given: Keys, shared: &Shared<'_>) -> Result<Self> {
        let defaults: BTreeMap<String, Value> = read(yaml(kind.defaults)?, "")?;
        if let Some(unknown) = given.keys().find(|key| !defaults.contains_key(*key)) {
            let known = defaults.keys().map(String::as_str).chain(["http_config"]);
            return Err(AlertingError::syntax(unknown_key("", unknown, known)));
        }
        let (values, templates, secrets) = Default::default();
        let mut fields = Fields {
            kind,
            values,
            templates,
            secrets,
        };
        for (key, default) in defaults.iter().filter(|(key, _)| !key.ends_with("_file")) {
            let found = shared
                .find(&given, key)
                .or_else(|| shared.find(shared.global, &format!("{}{key}", kind.global)));
            let value = found.transpose()?.unwrap_or_else(|| default.clone());
            if kind.required.contains(&key.as_str()) && text(&value).is_empty() {
                return Err(AlertingError::Missing(key.clone()));
            }
            check(key, &value, default)?;
            // A password may contain `{{`, and is no template.
            if key != "auth_password" {
                fields
                    .compile(&value, shared.templates)
                    .map_err(|error| AlertingError::from(error).within(format!("`{key}`")))?;
            }
            if ADDRESSES.contains(&key.as_str()) {
                fields.secrets.add_url(text(&value));
            } else if defaults.contains_key(&format!("{key}_file")) && key != "chat_id" {
                fields.secrets.add(text(&value));
            }
            fields.values.insert(key.clone(), value);
        }
        Ok(fields)
    }

    fn compile(&mut self, value: &Value, named: &Template) -> Result<(), gotemplate::Error> {
        match value {
            Value::String(text) if text.contains("{{") => {
                drop(self.templates.insert(text.clone(), named.with(text)?))
            }
            Value::Array(items) => items
                .iter()
                .try_for_each(|item| self.compile(item, named))?,
            Value::Object(pairs) => pairs
                .values()
                .try_for_each(|item| self.compile(item, named))?,
            _ => {}
        }
        Ok(())
    }

    /// Returns the configured value of a key, without rendering it.
    pub fn text(&self, key: &str) -> &str {
        self.values.get(key).map_or("", text)
    }

    pub fn flag(&self, key: &str) -> bool {
        self.values.get(key).is_some_and(is_on)
    }

    /// Returns the start of a provider's answer, without the secrets that it repeats.
    pub fn shown(&self, answer: String) -> String {
        excerpt(&self.secrets.hide(answer))
    }

    /// Returns all keys, with their templates rendered. The built-in message takes the place of a
    /// template that fails.
    pub fn render(&self, notification: &Notification, problems: &mut Vec<String>) -> Value {
        let (formatted, markup) = self.kind.formatted;
        let [plain, marked] = [Markup::PLAIN, markup].map(|markup| {
            let message = notification.message(markup, TEXT_BUDGET);
            (
                notification.data(
                    if self.templates.is_empty() {
                        0
                    } else {
                        usize::MAX
                    },
                    &message,
                ),
                markup.escape,
                message,
            )
        });
        let render_key = |(key, value): (&String, &Value)| {
            let (data, escape, message) = if formatted.contains(&key.as_str()) {
                &marked
            } else {
                &plain
            };
            let rendered = map_texts(value, &mut |template| {
                self.render_text(template, data, *escape, notification)
                    .unwrap_or_else(|error| {
                        problems.push(format!("the template in `{key}` failed: {error}"));
                        message.clone()
                    })
            });
            (key.clone(), rendered)
        };
        self.values.iter().map(render_key).collect()
    }

    /// Renders the text of one key.
    pub fn render_text(
        &self,
        text: &str,
        data: &gotemplate::Value,
        escape: fn(&str) -> String,
        about: &Notification,
    ) -> Result<String, gotemplate::Error> {
        let Some(template) = self.templates.get(text) else {
            return Ok(text.to_owned());
        };
        let external_url = about.site.external_url.as_str().into();
        template.render(
            data,
            &Context {
                escape: Some(escape),
                external_url,
                now: about.now,
                ..Context::default()
            },
        )
    }
}

/// Checks that a value has the form of its default. The error does not show the value, which may be
/// a secret.
fn check(key: &str, value: &Value, default: &Value) -> Result<()> {
    let is_address =
        || url::Url::parse(text(value)).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    let (problem, remedy) = match default {
        Value::Array(_)
            if !value
                .as_array()
                .is_some_and(|items| items.iter().all(|item| !item.is_array())) =>
        {
            ("is no list", "begin each item with `-`")
        }
        Value::Object(_) if !value.is_object() => ("is no section", "write `name: value` below it"),
        Value::String(_) if !value.is_string() => ("is no text", "put it in quotes"),
        _ if flag(default).is_ok() && flag(value).is_err() => {
            ("is no boolean", "write true or false")
        }
        _ if ADDRESSES.contains(&key) && !is_address() => {
            ("is no web address", "begin it with https://")
        }
        _ => return Ok(()),
    };
    Err(AlertingError::key(key, problem, remedy))
}

fn map_texts(value: &Value, map: &mut dyn FnMut(&str) -> String) -> Value {
    match value {
        Value::String(text) => map(text).into(),
        Value::Array(items) => items.iter().map(|item| map_texts(item, map)).collect(),
        Value::Object(pairs) => pairs
            .iter()
            .map(|(name, item)| (name.clone(), map_texts(item, map)))
            .collect(),
        other => other.clone(),
    }
}
