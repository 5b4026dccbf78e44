//! Where configuration comes from: defaults, then the file, then the environment, then flags.

use std::path::Path;

use bonghwa_block::CacheOptions;
use serde_json::{Map, Value};

use super::{Config, Memory};
use crate::roles::Roles;
use crate::units::Size;

const PREFIX: &str = "BONGHWA_";

/// A configuration that cannot be used. The message is for the person who wrote it.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file is not there or not readable.
    #[error("{path} cannot be read")]
    Read {
        /// The path of the file.
        path: String,
        /// The error from the operating system.
        source: std::io::Error,
    },
    /// The file is not valid YAML.
    #[error("{path}: {message}")]
    Syntax {
        /// The path of the file.
        path: String,
        /// The parser's message, with line and column.
        message: String,
    },
    /// A key that does not exist.
    #[error("{origin}: unknown key `{key}`{}", .nearest.as_ref().map(|n| format!(": did you mean `{n}`?")).unwrap_or_default())]
    UnknownKey {
        /// Where the key was set: in the file or in the environment.
        origin: String,
        /// The key, with its section.
        key: String,
        /// The most similar key.
        nearest: Option<String>,
    },
    /// A value of the wrong type or out of range.
    #[error("`{key}`: {message}")]
    Value {
        /// The key, with its section.
        key: String,
        /// What is wrong with the value.
        message: String,
    },
}

/// Loads the configuration. `flags` are keys and values given on the command line.
pub fn load(
    file: Option<&Path>,
    environment: impl Iterator<Item = (String, String)>,
    flags: &[(&str, String)],
) -> Result<Config, ConfigError> {
    let defaults = serde_json::to_value(Config::default()).map_err(|e| ConfigError::Value {
        key: "defaults".into(),
        message: e.to_string(),
    })?;
    let mut config = defaults.clone();
    if let Some(path) = file {
        let name = path.display().to_string();
        let bytes = std::fs::read(path).map_err(|source| ConfigError::Read {
            path: name.clone(),
            source,
        })?;
        let given = read_yaml(&bytes).map_err(|message| ConfigError::Syntax {
            path: name.clone(),
            message,
        })?;
        merge(&mut config, given, &name, "")?;
    }
    for (name, text) in environment {
        // BONGHWA_CONFIG names the file; BONGHWA_ADDRESS and BONGHWA_TOKEN are the client's.
        let Some(key) = name
            .strip_prefix(PREFIX)
            .filter(|k| !matches!(*k, "CONFIG" | "ADDRESS" | "TOKEN" | "CACHE"))
        else {
            continue;
        };
        set_variable(&mut config, &name, key, &text)?;
    }
    for (key, text) in flags {
        set(&mut config, key, text, "command line")?;
    }
    let config: Config = serde_path_to_error::deserialize(config).map_err(|e| {
        let key = e.path().to_string();
        ConfigError::Value {
            key,
            message: e.into_inner().to_string(),
        }
    })?;
    check(&config)?;
    Ok(config)
}

fn read_yaml(bytes: &[u8]) -> Result<Value, String> {
    let text = bonghwa_promconfig::file::decode(bytes)?;
    // This parser explains indentation errors, but it does not parse numbers.
    if bonghwa_promconfig::file::likely_cause(&text).is_some() {
        bonghwa_promconfig::yaml(&text)?;
    }
    serde_yaml_ng::from_str(&text).map_err(|error| error.to_string())
}

/// Sets the key of an environment variable. Kubernetes and compose files set variables with our
/// prefix for their own purposes, so an unknown one is refused only if it looks like a typing
/// mistake.
fn set_variable(config: &mut Value, name: &str, key: &str, text: &str) -> Result<(), ConfigError> {
    let (key, origin) = (
        key.to_lowercase().replace("__", "."),
        format!("environment variable {name}"),
    );
    let result = set(config, &key, text, &origin);
    if !matches!(result, Err(ConfigError::UnknownKey { .. })) {
        return result;
    }
    // For each service, Kubernetes sets NAME_PORT=tcp://...
    let distance = |known: &String| {
        strsim::damerau_levenshtein(&known.replace('.', "_"), &key.replace('.', "_"))
    };
    let nearest = keys(config, "").into_iter().min_by_key(distance);
    match nearest.filter(|known| {
        distance(known) <= 1 + usize::from(known.len() > 8) && !text.starts_with("tcp://")
    }) {
        Some(nearest) => Err(ConfigError::UnknownKey {
            origin,
            key,
            nearest: Some(nearest),
        }),
        None if key
            .split_once('.')
            .is_some_and(|(section, _)| config.get(section).is_some()) =>
        {
            result
        }
        None => {
            eprintln!("warning: the {origin} is no setting, and is ignored");
            Ok(())
        }
    }
}

/// Returns all keys that take a value.
fn keys(value: &Value, section: &str) -> Vec<String> {
    match value {
        Value::Object(known) => known
            .iter()
            .flat_map(|(key, value)| keys(value, &join(section, key)))
            .collect(),
        _ => vec![section.to_owned()],
    }
}

fn check(config: &Config) -> Result<(), ConfigError> {
    let error = |key: &str, message: String| {
        Err(ConfigError::Value {
            key: key.into(),
            message,
        })
    };
    check_cluster(config)?;
    for (key, text) in [
        ("http_listen", &config.http_listen),
        ("grpc_listen", &config.grpc_listen),
        ("otlp_grpc_listen", &config.otlp_grpc_listen),
        ("otlp_http_listen", &config.otlp_http_listen),
        ("pages_listen", &config.pages_listen),
    ] {
        let is_off = key == "pages_listen" && text.is_empty();
        if !is_off && text.parse::<std::net::SocketAddr>().is_err() {
            return error(
                key,
                format!("{text:?} is no address: write IP:PORT, for example 127.0.0.1:7800"),
            );
        }
    }
    let receiving = &config.distributor;
    for (key, label) in [
        ("distributor.ha_cluster_label", &receiving.ha_cluster_label),
        ("distributor.ha_replica_label", &receiving.ha_replica_label),
    ] {
        if label.is_empty() || label == "__name__" {
            return error(
                key,
                format!("{label:?} cannot tell replicas apart: name a label that the servers add"),
            );
        }
    }
    if receiving.ha_cluster_label == receiving.ha_replica_label {
        return error(
            "distributor.ha_replica_label",
            "it is the label of the cluster too: use two".into(),
        );
    }
    if receiving.ha_failover.0 < std::time::Duration::from_secs(1) {
        return error(
            "distributor.ha_failover",
            "it must be 1s or more: scrapes are seconds apart".into(),
        );
    }
    if config.ingester.partitions_per_signal == 0 {
        return error(
            "ingester.partitions_per_signal",
            "0 partitions take no data: 1 is the least".into(),
        );
    }
    let budget = config.budget();
    if budget.heads < budget.flush {
        let (heads, flush) = (Size(budget.heads), Size(budget.flush));
        let message = format!("{heads} is less than ingester.flush_bytes ({flush})");
        return error("ingester.head_bytes", message);
    }
    if let Some(limit @ ..Memory::MIN_BYTES) = config.memory.limit.0 {
        let (limit, least) = (Size(limit), Size(Memory::MIN_BYTES));
        let message = format!("{limit} is too little to run: give `auto`, or {least} or more");
        return error("memory.limit", message);
    }
    if let Err(message) = config.compactor_options().check() {
        return error("compactor", message);
    }
    if config.retention.min_free_bytes.0 > 0 && !config.object_store_url().starts_with("file:") {
        let message = "only an object_store in a directory has free space: use retention.max_bytes";
        return error("retention.min_free_bytes", message.into());
    }
    if let Some(host) = config.allowed_hosts.iter().find(|h| h.contains([':', '/'])) {
        let message =
            format!("{host:?} is no host name: leave out the scheme, the port and the path");
        return error("allowed_hosts", message);
    }
    config.check_access()?;
    if let Err(message) = config.scraper_options() {
        return error("scrape.tenant", message);
    }
    let token = &config.telemetry.otlp_token;
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        let message =
            "it has a character that Authorization cannot carry: use letters, digits and signs";
        return error("telemetry.otlp_token", message.into());
    }
    if let Err((key, message)) = config.metrics.check().and_then(|()| config.check_ruler()) {
        return error(key, message);
    }
    for (key, limit) in [
        ("query.max_series", config.query.max_series),
        ("query.max_samples", config.query.max_samples),
    ] {
        if limit == 0 {
            return error(
                key,
                "0 would refuse every query of PromQL: give 1 or more".into(),
            );
        }
    }
    if config.query.concurrent == 0 {
        return error(
            "query.concurrent",
            "0 would let no query run: give 1 or more".into(),
        );
    }
    let disk = config.query.cache_disk_bytes;
    if (1..CacheOptions::MIN_DISK_BYTES).contains(&disk.0) {
        let least = Size(CacheOptions::MIN_DISK_BYTES);
        return error(
            "query.cache_disk_bytes",
            format!("{disk} is too little to be of use: give 0, or {least} or more"),
        );
    }
    if !matches!(config.telemetry.log_format.as_str(), "text" | "json") {
        return error(
            "telemetry.log_format",
            format!(
                "{:?} is neither `text` nor `json`",
                config.telemetry.log_format
            ),
        );
    }
    let endpoint = &config.s3.endpoint;
    if !endpoint.is_empty()
        && !["http://", "https://"]
            .iter()
            .any(|scheme| endpoint.starts_with(scheme))
    {
        return error(
            "s3.endpoint",
            format!("{endpoint:?} is no URL: write http://{endpoint} or https://{endpoint}"),
        );
    }
    crate::storage::check_url(&config.object_store_url()).map_err(|message| ConfigError::Value {
        key: "object_store".into(),
        message,
    })
}

/// Validates the cluster settings.
fn check_cluster(config: &Config) -> Result<(), ConfigError> {
    let error = |key: &str, message: String| {
        Err(ConfigError::Value {
            key: key.into(),
            message,
        })
    };
    let roles = match Roles::parse(&config.target) {
        Ok(roles) => roles,
        Err(message) => return error("target", message),
    };
    for (key, addresses) in [
        ("join", config.join_addresses()),
        ("meta_peers", config.meta_peer_addresses()),
    ] {
        for address in addresses {
            if !address
                .rsplit_once(':')
                .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
            {
                return error(
                    key,
                    format!("{address:?} is no HOST:PORT, for example meta-0:7801"),
                );
            }
        }
    }
    let asked = config
        .target
        .split(',')
        .any(|role| role.trim() == "scraper");
    if asked && !config.scrape.is_on() {
        return error(
            "scrape.config",
            "it is empty, and the target names scraper: name a file with jobs".into(),
        );
    }
    if !roles.has("meta") && !config.read_only && config.join_addresses().is_empty() {
        return error(
            "join",
            format!(
                "it is empty, and the target {:?} runs no meta: name its nodes",
                config.target
            ),
        );
    }
    if !roles.has("meta") && !config.read_only && !config.meta_peers.is_empty() {
        return error(
            "meta_peers",
            format!(
                "they are for meta nodes, and the target is {:?}",
                config.target
            ),
        );
    }
    let cluster = &config.cluster;
    if cluster.unreachable_after.0 < cluster.heartbeat.0 * 2 {
        return error(
            "cluster.unreachable_after",
            "it must be two of cluster.heartbeat or more".into(),
        );
    }
    if cluster.lost_after.0 <= cluster.unreachable_after.0 {
        return error(
            "cluster.lost_after",
            "it must be longer than cluster.unreachable_after".into(),
        );
    }
    if cluster.log_heartbeat.0 < std::time::Duration::from_millis(10) {
        return error("cluster.log_heartbeat", "it must be 10 ms or more".into());
    }
    Ok(())
}

/// Returns whether the user chooses the key names under this path.
fn is_open(path: &str) -> bool {
    matches!(
        path,
        "limits.overrides" | "retention.tenants" | "ruler.external_labels"
    )
}

fn join(section: &str, key: &str) -> String {
    if section.is_empty() {
        key.to_owned()
    } else {
        format!("{section}.{key}")
    }
}

fn unknown(origin: &str, section: &str, key: &str, known: &Map<String, Value>) -> ConfigError {
    let nearest = known
        .keys()
        .map(|k| (strsim::damerau_levenshtein(k, key), k))
        .min()
        .filter(|(distance, k)| *distance <= 1 + k.len() / 3)
        .map(|(_, k)| join(section, k));
    ConfigError::UnknownKey {
        origin: origin.to_owned(),
        key: join(section, key),
        nearest,
    }
}

fn merge(into: &mut Value, given: Value, origin: &str, section: &str) -> Result<(), ConfigError> {
    match (into, given) {
        // Everything under the key is commented out.
        (_, Value::Null) => Ok(()),
        (Value::Object(known), Value::Object(given)) => {
            for (key, value) in given {
                if !known.contains_key(&key) {
                    if !is_open(section) {
                        return Err(unknown(origin, section, &key, known));
                    }
                    known.extend((!value.is_null()).then_some((key, value)));
                    continue;
                }
                if let Some(slot) = known.get_mut(&key) {
                    merge(slot, value, origin, &join(section, &key))?;
                }
            }
            Ok(())
        }
        (Value::Object(_), other) => Err(ConfigError::Value {
            key: if section.is_empty() {
                origin.to_owned()
            } else {
                section.to_owned()
            },
            message: format!("{other} stands where a section with keys belongs"),
        }),
        // Templates often put numbers and booleans in quotes.
        (slot @ (Value::Number(_) | Value::Bool(_)), Value::String(text)) => {
            *slot = serde_json::from_str(&text).unwrap_or(Value::String(text));
            Ok(())
        }
        (slot, value) => {
            *slot = value;
            Ok(())
        }
    }
}

/// Sets one key from text, parsed as the type of its default. Commas separate list items.
fn set(config: &mut Value, key: &str, text: &str, origin: &str) -> Result<(), ConfigError> {
    let mut at = config;
    let mut section = String::new();
    for part in key.split('.') {
        if let Value::Object(known) = &*at
            && !known.contains_key(part)
        {
            return Err(unknown(origin, &section, part, known));
        }
        let nearest = Some(section.clone());
        // Fails if the parent key is not a section.
        at = at.get_mut(part).ok_or_else(|| ConfigError::UnknownKey {
            origin: origin.into(),
            key: key.into(),
            nearest,
        })?;
        section = join(&section, part);
    }
    *at = match at {
        Value::Number(_) | Value::Bool(_) => {
            serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.into()))
        }
        Value::Object(_) => {
            return Err(ConfigError::Value {
                key: key.into(),
                message: format!("{origin} gives a value to a section: name a key in it"),
            });
        }
        Value::Array(_) => text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
            .collect(),
        _ => Value::String(text.to_owned()),
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn from_yaml(text: &str) -> Result<Config, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        load(Some(file.path()), std::iter::empty(), &[]).map_err(|e| {
            e.to_string()
                .replace(&file.path().display().to_string(), "FILE")
        })
    }

    #[test]
    fn flags_win_over_environment_over_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(
            file.path(),
            "node_name: file\nhttp_listen: 127.0.0.1:1\ningester: { flush_age: 1s }\n",
        )
        .unwrap();
        let environment = [
            ("BONGHWA_INGESTER__FLUSH_AGE".to_owned(), "2s".to_owned()),
            ("BONGHWA_NODE_NAME".to_owned(), "environment".to_owned()),
            (
                "BONGHWA_METRICS__PROMOTE_RESOURCE_ATTRIBUTES".to_owned(),
                "k8s.pod.name, zone".to_owned(),
            ),
            ("BONGHWA_TOKEN".to_owned(), "of the client".to_owned()),
            ("PATH".to_owned(), "/".to_owned()),
        ];
        let flags = [("node_name", "flag".to_owned())];
        let config = load(Some(file.path()), environment.into_iter(), &flags).unwrap();
        assert_eq!(
            (config.node_name.as_str(), config.http_listen.as_str()),
            ("flag", "127.0.0.1:1")
        );
        assert_eq!(
            config.metrics.promote_resource_attributes,
            ["k8s.pod.name", "zone"]
        );
        assert_eq!(config.ingester.flush_age.to_string(), "2s");
    }

    #[test]
    fn a_foreign_variable_is_ignored_and_a_misspelt_one_is_refused() {
        let with = |name: &str, text: &str| {
            load(
                None,
                [(format!("BONGHWA_{name}"), text.into())].into_iter(),
                &[],
            )
        };
        for (name, text) in [
            ("VERSION", "1"),
            ("PORT", "tcp://10.0.0.1:1"),
            ("API_SERVICE_HOST", "x"),
            ("IMAGE", ""),
        ] {
            assert_eq!(
                with(name, text).unwrap().to_yaml(),
                from_yaml("").unwrap().to_yaml(),
                "{name}"
            );
        }
        for (name, meant) in [
            ("DATADIR", "data_dir"),
            ("INGESTER_FLUSH_AGE", "ingester.flush_age"),
        ] {
            assert!(
                with(name, "1s").err().unwrap().to_string().contains(meant),
                "{name}"
            );
        }
    }

    #[test]
    fn mistakes_name_the_key_and_the_remedy() {
        for (text, expected) in [
            (
                "htp_listen: x",
                "FILE: unknown key `htp_listen`: did you mean `http_listen`?",
            ),
            (
                "ingester: {flush_sise: 1}",
                "FILE: unknown key `ingester.flush_sise`: did you mean `ingester.flush_age`?",
            ),
            (
                "ingester: {flush_bytes: 3 apples}",
                "`ingester.flush_bytes`: \"3 apples\" is no size",
            ),
            (
                "http_listen: localhost",
                "`http_listen`: \"localhost\" is no address",
            ),
            ("target: moon", "`target`: \"moon\" is no role"),
            ("target: 'all,scraper'", "`scrape.config`: it is empty"),
            ("scrape: {tenant: 'a b'}", "`scrape.tenant`: "),
            ("object_store: ftp://x", "`object_store`: \"ftp://x\""),
            (
                "s3: {endpoint: 'minio:9000'}",
                "`s3.endpoint`: \"minio:9000\" is no URL: write http://minio:9000",
            ),
            ("query: 5", "`query`: 5 stands where a section"),
            ("a: [", "FILE: "),
            ("memory: {limit: 512}", "`memory.limit`: 512B is too little"),
            ("allowed_hosts: ['a:80']", "`allowed_hosts`: \"a:80\" is no"),
            (
                "{object_store: 's3://b', retention: {min_free_bytes: 1GiB}}",
                "`retention.min_free_bytes`: only an object_store in a",
            ),
            ("auth: {enabled: true}", "`auth.file`: it is empty"),
            ("auth: {callers: []}", "FILE: unknown key `auth.callers`"),
            (
                "telemetry: {otlp_token: 'a b'}",
                "`telemetry.otlp_token`: it has a character",
            ),
            (
                "limits: {overrides: {shop: {log_rate: 5}}}",
                "limits.overrides.shop",
            ),
            (
                "query: {concurrent: 0}",
                "`query.concurrent`: 0 would let no query run",
            ),
            (
                "metrics: {ignore_resource_attributes: [a]}",
                "`metrics.ignore_resource_attributes`: nothing is ignored",
            ),
            (
                "metrics: {promote_all_resource_attributes: true, promote_resource_attributes: [a]}",
                "`metrics.promote_resource_attributes`: metrics.promote_all_resource_attributes promotes all",
            ),
            (
                "metrics: {push_up: {min_silence: 10ms}}",
                "`metrics.push_up.min_silence`: 10ms is not from",
            ),
            (
                "metrics: {push_up: {forget_after: 1m}}",
                "`metrics.push_up.forget_after`: it must be longer",
            ),
            (
                "metrics: {span_metrics: {interval: 10ms}}",
                "`metrics.span_metrics.interval`: 10ms is too short",
            ),
            (
                "metrics: {span_metrics: {forget_after: 15s}}",
                "`metrics.span_metrics.forget_after`: it must be longer",
            ),
            (
                "metrics: {span_metrics: {max_series: 10}}",
                "`metrics.span_metrics.max_series`: 10 is not enough",
            ),
            (
                "metrics: {service_graph: {wait: 10ms}}",
                "`metrics.service_graph.wait`: 10ms is too short",
            ),
            (
                "metrics: {service_graph: {max_items: 0}}",
                "`metrics.service_graph.max_items`: 0 lets no span wait",
            ),
            (
                "metrics: {service_graph: {peer_attributes: ['']}}",
                "`metrics.service_graph.peer_attributes`: one of them",
            ),
            (
                "metrics: {service_graph: {forget_after: 15s}}",
                "`metrics.service_graph.forget_after`: it must be longer",
            ),
            (
                "metrics: {service_graph: {max_series: 20}}",
                "`metrics.service_graph.max_series`: 20 is not enough",
            ),
        ] {
            let error = from_yaml(text).unwrap_err();
            assert!(
                error.starts_with(expected) || error.contains(expected),
                "{text}: {error}"
            );
        }
    }

    #[test]
    fn secrets_are_not_shown() {
        let config =
            from_yaml("s3: {secret_access_key: hush}\ntelemetry: {otlp_token: hush}").unwrap();
        let shown = config.to_yaml();
        assert_eq!(
            (shown.contains("hush"), shown.matches("<hidden>").count()),
            (false, 2),
            "{shown}"
        );
    }

    #[test]
    fn secrets_in_urls_are_not_shown() {
        let text = "telemetry: {otlp_endpoint: 'http://ann:hush@own:4318'}
probes: ['https://shop/health?token=hush']";
        let shown = from_yaml(text).unwrap().to_yaml();
        assert!(!shown.contains("hush"), "{shown}");
        assert!(shown.contains("http://<hidden>@own:4318"), "{shown}");
    }

    #[test]
    fn what_is_shown_can_be_loaded() {
        let shown = Config::default().to_yaml();
        assert_eq!(from_yaml(&shown).unwrap().to_yaml(), shown);
    }
}
