//! Reads an Alertmanager file.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bonghwa_gotemplate::Template;
use bonghwa_promconfig::read::take;
use bonghwa_promconfig::{Text, file};
use serde::Deserialize;
use serde_json::json;
use serde_yaml_ng::{Mapping, Value};

use crate::error::{AlertingError, Result, read, yaml};
use crate::receivers::{self, Shared};
use crate::{Integration, Routing};

/// Alertmanager's receivers that Bonghwa lacks. Any other unknown section is a typing mistake.
const OTHER_KINDS: &[&str] = &[
    "incidentio",
    "jira",
    "mattermost",
    "msteams",
    "pushover",
    "rocketchat",
    "sns",
    "victorops",
    "webex",
    "wechat",
];

/// Routing and receivers.
pub struct Config {
    /// The routes that assign alerts to receivers.
    pub routing: Routing,
    /// The integrations of each receiver.
    pub receivers: BTreeMap<String, Vec<Arc<Integration>>>,
    /// A message for each part that is wrong. The rest works without it.
    pub problems: Vec<String>,
    /// A message for each integration of a kind that Bonghwa lacks.
    pub unsupported: Vec<String>,
}

/// Where a configuration comes from.
#[derive(Clone, Copy)]
pub enum Origin<'a> {
    /// A file in this directory.
    Directory(&'a Path),
    /// An HTTP request with these template files. It may not name files of the server.
    Request(&'a BTreeMap<String, String>),
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Private {
    global: BTreeMap<String, Value>,
    templates: Vec<String>,
    receivers: Vec<BTreeMap<String, Value>>,
}

impl Config {
    /// Reads a file and its templates. Each error and problem names the file.
    pub fn load(path: &Path) -> Result<Self> {
        let origin = Origin::Directory(path.parent().unwrap_or(Path::new("")));
        let mut config = file::read(path)
            .map_err(AlertingError::File)
            .and_then(|text| Self::parse(&text, origin))
            .map_err(|error| error.within(path.display().to_string()))?;
        config
            .problems
            .iter_mut()
            .chain(&mut config.unsupported)
            .for_each(|text| *text = format!("{}: {text}", path.display()));
        Ok(config)
    }

    /// Builds the configuration that sends everything to one Telegram chat at once. Its receiver is
    /// named `telegram`.
    pub fn telegram(token_file: &Path, chat_id: &str, api_url: &str) -> Result<Self> {
        let chat = json!({ "bot_token_file": token_file.to_string_lossy(), "chat_id": chat_id, "api_url": api_url });
        // Each kind of error gets a message of its own, and so does each endpoint.
        let group_by = [
            "alertname",
            "service",
            "environment",
            "cluster",
            "service_namespace",
            "error_group",
            "span_name",
        ];
        let file = json!({
            "route": { "receiver": "telegram", "group_by": group_by, "group_wait": "0s", "group_interval": "5s" },
            "receivers": [{ "name": "telegram", "telegram_configs": [chat] }],
        });
        let mut config = Self::parse(&file.to_string(), Origin::Directory(Path::new("")))?;
        let problem = config.problems.pop().map(AlertingError::NoReceiver);
        problem.map_or(Ok(config), Err)
    }

    /// Parses an Alertmanager file. Invalid routing is an error. An invalid receiver is only
    /// reported in `problems`.
    pub fn parse(text: &str, origin: Origin<'_>) -> Result<Self> {
        let mut file = yaml(text)?;
        if let (Origin::Request(_), Some(key)) = (origin, file_key(&file)) {
            return Err(AlertingError::key(
                key,
                "names a file of the server, which a request may not do",
                "give the value itself",
            ));
        }
        let Private {
            global,
            templates,
            receivers,
        } = read(take(&mut file, &["global", "templates", "receivers"]), "")?;
        let mut problems = Vec::new();
        let templates = load_templates(&templates, origin, &mut problems)?;
        let directory = if let Origin::Directory(directory) = origin {
            directory
        } else {
            Path::new("")
        };
        let shared = Shared {
            global: &global,
            templates: &templates,
            directory,
        };
        let routing = Routing::parse(without_secrets(file, &global, &receivers)?)?;
        let mut config = Config {
            routing,
            receivers: BTreeMap::new(),
            problems,
            unsupported: Vec::new(),
        };
        for receiver in receivers {
            config.add_receiver(receiver, &shared)?;
        }
        Ok(config)
    }

    fn add_receiver(
        &mut self,
        mut sections: BTreeMap<String, Value>,
        shared: &Shared<'_>,
    ) -> Result<()> {
        let Text(name) = read(
            sections.remove("name").unwrap_or_default(),
            "receivers.name",
        )?;
        if self.receivers.contains_key(&name) {
            return Err(AlertingError::DuplicateReceiver(name));
        }
        let integrations = self.receivers.entry(name.clone()).or_default();
        for (section, list) in sections.into_iter().filter(|(_, list)| !list.is_null()) {
            let Some(kind) = receivers::KINDS
                .iter()
                .find(|kind| section.strip_suffix("_configs") == Some(kind.name))
            else {
                let known: Vec<String> = receivers::KINDS
                    .iter()
                    .map(|kind| format!("{}_configs", kind.name))
                    .collect();
                let exists = OTHER_KINDS
                    .iter()
                    .any(|kind| section.strip_suffix("_configs") == Some(kind));
                let remarks = if exists {
                    &mut self.unsupported
                } else {
                    &mut self.problems
                };
                remarks.push(format!(
                    "receiver {name:?}: `{section}` is left out: use one of {}",
                    known.join(", ")
                ));
                continue;
            };
            let items = if let Value::Sequence(items) = list {
                items
            } else {
                vec![list]
            };
            for (at, item) in items.into_iter().enumerate() {
                match Integration::read(kind, format!("{name}/{}[{at}]", kind.name), item, shared) {
                    Ok(integration) => integrations.push(Arc::new(integration)),
                    Err(error) => self
                        .problems
                        .push(format!("receiver {name:?}: {section}[{at}]: {error}")),
                }
            }
        }
        Ok(())
    }
}

/// Returns the file with only the names of the receivers, and with only `resolve_timeout` in
/// `global`.
fn without_secrets(
    file: Value,
    global: &BTreeMap<String, Value>,
    receivers: &[BTreeMap<String, Value>],
) -> Result<String> {
    let Value::Mapping(mut file) = file else {
        return Err(AlertingError::NoSections);
    };
    let only = |all: &BTreeMap<String, Value>, key: &str| {
        Mapping::from_iter(all.get(key).map(|v| (key.into(), v.clone())))
    };
    file.insert("global".into(), only(global, "resolve_timeout").into());
    file.insert(
        "receivers".into(),
        receivers
            .iter()
            .map(|receiver| only(receiver, "name"))
            .collect(),
    );
    serde_yaml_ng::to_string(&file).map_err(|error| AlertingError::syntax(error.to_string()))
}

/// Returns the first key that names a file.
fn file_key(value: &Value) -> Option<&str> {
    match value {
        Value::Sequence(items) => items.iter().find_map(file_key),
        Value::Mapping(pairs) => pairs.iter().find_map(|(key, value)| {
            key.as_str()
                .filter(|key| key.ends_with("_file") || *key == "files")
                .or_else(|| file_key(value))
        }),
        Value::Tagged(tagged) => file_key(&tagged.value),
        _ => None,
    }
}

fn load_templates(
    patterns: &[String],
    origin: Origin<'_>,
    problems: &mut Vec<String>,
) -> Result<Template> {
    let mut files = Vec::new();
    match origin {
        Origin::Request(given) => files.extend(
            given
                .iter()
                .map(|(name, text)| (name.clone(), Ok(text.clone()))),
        ),
        Origin::Directory(directory) => {
            for pattern in patterns {
                let paths = glob::glob(&directory.join(pattern).to_string_lossy());
                let paths = paths.map_err(|error| {
                    AlertingError::key("templates", format!("has {pattern:?}"), error.to_string())
                })?;
                files.extend(
                    paths
                        .flatten()
                        .map(|path| (path.display().to_string(), file::read(&path))),
                );
            }
        }
    }
    let mut templates = receivers::default_templates()?;
    for (name, text) in files {
        let text = text.map_err(AlertingError::File);
        match text.and_then(|text| Ok(templates.with(&text)?)) {
            Ok(more) => templates = more,
            Err(error) => problems.push(format!("template file {name}: {error}")),
        }
    }
    Ok(templates)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(route: &str, receiver: &str) -> Result<Config> {
        let good = "webhook_configs: [{url: 'http://127.0.0.1/secret'}]";
        let text = format!(
            "route: {{receiver: a, {route}}}\nreceivers: [{{name: a, {good}, {receiver}}}]"
        );
        Config::parse(&text, Origin::Request(&BTreeMap::new()))
    }

    #[test]
    fn a_wrong_integration_is_named_and_the_rest_works() {
        for (receiver, said) in [
            (
                "telegram_configs: [{chat_id: 1}]",
                "telegram_configs[0]: `bot_token` is missing",
            ),
            (
                "telegram_configs: [{chat_id: 1, bot_token: 'a b'}]",
                "from @BotFather",
            ),
            (
                "telegram_configs: [{chat_id: team, bot_token: '1:a'}]",
                "`chat_id` is \"team\"",
            ),
            (
                "slack_configs: [{api_url: 'http://a', chanel: b}]",
                "did you mean `channel`",
            ),
            (
                "slack_configs: [{api_url: 'http://a', text: '{{ nope }}'}]",
                "`text`: line 1: the function nope",
            ),
            (
                "discord_configs: [{webhook_url: secret}]",
                "`webhook_url` is no web address",
            ),
            ("slack_configs: ['https://a/secret-1']", "invalid type"),
            (
                "slack_configs: [{api_url https://a/secret-1: b}]",
                "api_url https://",
            ),
            ("pushover_configs: [{}]", "`pushover_configs` is left out"),
        ] {
            let config = parse("", receiver).unwrap();
            let problems = [config.problems, config.unsupported].concat().concat();
            assert!(
                problems.contains(said) && !problems.replace("<secret>", "").contains("secret"),
                "{receiver}: {problems}"
            );
            assert_eq!(config.receivers["a"].len(), 1);
            assert!(!config.routing.text.contains("secret"));
        }
    }

    #[test]
    fn a_wrong_routing_is_refused() {
        for (route, receiver, said) in [
            (
                "routes: [{receiver: b}]",
                "",
                "`route.routes[0].receiver` is \"b\"",
            ),
            ("group_wiat: 1s", "", "did you mean `route.group_wait`"),
            (
                "routes: [{mute_time_intervals: [night]}]",
                "",
                "no time interval \"night\"",
            ),
            (
                "",
                "slack_configs: [{http_config: {bearer_token_file: a}}]",
                "`bearer_token_file` names a file",
            ),
        ] {
            let error = parse(route, receiver).err().unwrap().to_string();
            assert!(error.contains(said), "{error}");
        }
    }
}
