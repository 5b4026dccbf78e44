//! The configuration: one section per role, every key with its default.

mod access;
mod announce;
mod compaction;
mod limits;
mod load;
mod memory;
mod metrics;
mod query;
mod ruler;
mod scrape;
mod service_graph;

use std::collections::BTreeMap;
use std::path::PathBuf;

use bonghwa_block::CacheOptions;
use bonghwa_compactor::CompactorOptions;
use bonghwa_distributor::{MaxAge, ReplicaOptions};
use bonghwa_ingester::IngesterOptions;
use bonghwa_meta::{ControlOptions, MetaOptions, PlacementOptions};
use bonghwa_query::EngineOptions;
use bonghwa_replog::{HostOptions, StoreOptions};
use bonghwa_scraper::ScraperOptions;
use serde::{Deserialize, Serialize};

pub use access::{Auth, Oidc, Proxy, PublicTls, Tls};
pub use compaction::{Compaction, Keep};
pub use limits::Limits;
pub use load::load;
pub use memory::{Budget, Memory};
pub use metrics::Metrics;
pub use query::Query;
pub use ruler::Ruler;
pub use scrape::Scrape;

use crate::roles::Roles;
use crate::tenancy::Tenancy;
use crate::units::{AutoSize, Size, Time};

/// Everything that can be configured. `bonghwa config show` prints it with its values.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    /// Roles that this process runs: `all`, or some of `distributor`, `ingester`, `meta`,
    /// `querier`, `compactor`, `scraper` and `ruler`, separated by commas.
    pub target: String,
    /// This node's name in the cluster. Empty: the host name.
    pub node_name: String,
    /// The failure domain that this node is in. Replicas of a partition go to different zones if
    /// there are enough zones.
    pub zone: String,
    /// HOST:PORT at which other nodes reach this node's gRPC listener. Empty: the address of
    /// `grpc_listen`, with the host name in place of 0.0.0.0.
    pub advertise: String,
    /// The gRPC addresses (HOST:PORT) of meta nodes, separated by commas. If a name resolves to
    /// several addresses, as a headless Kubernetes service does, each address is a meta node.
    /// Empty: this process runs meta itself.
    pub join: String,
    /// The gRPC addresses (HOST:PORT) of all meta nodes, including this one, separated by commas.
    /// Set it on every node with the role `meta`, and on no other node. A new node joins the group
    /// of the others. Empty: this node is the only meta node.
    pub meta_peers: String,
    /// Number of ingesters that store each partition. 0 chooses it automatically: 1 if `target` is
    /// `all`, otherwise 3.
    pub replication_factor: usize,
    /// Whether the node leaves the cluster on shutdown. Its partitions are then replaced and
    /// flushed before it exits.
    pub drain_on_shutdown: bool,
    /// Whether the node only answers queries from the object store. It joins no cluster, changes
    /// nothing, and sees what the store's owner has flushed.
    pub read_only: bool,
    /// Directory for the replicated log. It also holds the blocks, unless `object_store` is set.
    pub data_dir: PathBuf,
    /// Listen address for all HTTP APIs.
    pub http_listen: String,
    /// Listen address for gRPC between nodes.
    pub grpc_listen: String,
    /// Listen address for OTLP over gRPC.
    pub otlp_grpc_listen: String,
    /// Listen address for OTLP over HTTP.
    pub otlp_http_listen: String,
    /// Address of an extra listener that serves only the alert pages that notifications link to.
    /// Empty: no such listener.
    pub pages_listen: String,
    /// Base URL at which users reach the alert pages, for example from a phone. Empty:
    /// notifications have no links.
    pub external_url: String,
    /// The address of Grafana, for links to Explore.
    pub grafana_url: String,
    /// The host names by which callers may reach this node, such as `bonghwa.example.com` or
    /// `*.svc`. Addresses, `localhost` and the host of `external_url` are always allowed. Empty:
    /// any name.
    pub allowed_hosts: Vec<String>,
    /// With `multi`, the header `X-Scope-OrgID` names the tenant. With `single`, it is ignored:
    /// writes go to the tenant `default`, and queries read all tenants.
    pub tenancy: Tenancy,
    /// Where blocks are stored: `file:///path`, `s3://bucket/prefix` or `memory://`. Empty:
    /// `file://<data_dir>/objects`.
    pub object_store: String,
    /// Settings for S3-compatible object stores. Credentials can also come from the AWS environment
    /// variables.
    pub s3: S3,
    /// TLS between nodes.
    pub tls: Tls,
    /// TLS on all listeners except `grpc_listen`.
    pub public_tls: PublicTls,
    /// Authentication of callers, and their access to tenants.
    pub auth: Auth,
    /// Heartbeats and timeouts for detecting failed nodes.
    pub cluster: Cluster,
    /// The [memory budget](memory.md), from which all sizes with the value `auto` take a share.
    pub memory: Memory,
    /// Limits and options for incoming write requests.
    pub distributor: Distributor,
    /// How much recent data ingesters hold in memory, and when they flush it to blocks.
    pub ingester: Ingester,
    /// Ingest limits per tenant, and the number of partitions that each tenant writes to.
    pub limits: Limits,
    /// Query limits, caches and distributed execution.
    pub query: Query,
    /// How OpenTelemetry metrics appear in PromQL.
    pub metrics: Metrics,
    /// Compaction, which merges small blocks into larger ones.
    pub compactor: Compaction,
    /// [How long and how much](retention.md) data is kept. The compactor deletes the rest.
    pub retention: Keep,
    /// Scraping of Prometheus targets.
    pub scrape: Scrape,
    /// Rules and notifications.
    pub ruler: Ruler,
    /// URLs that the ruler probes every 15 s.
    pub probes: Vec<String>,
    /// The web console.
    pub console: Console,
    /// Bonghwa's own telemetry.
    pub telemetry: Telemetry,
}

/// The web console.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Console {
    /// Directory of dashboards in Grafana's JSON. All tenants see them, and nobody can change them
    /// in the console. Empty: none.
    pub dashboards: PathBuf,
}

impl Console {
    /// Returns the directory of dashboards, if there is one.
    pub fn dashboards(&self) -> Option<PathBuf> {
        Some(self.dashboards.clone()).filter(|path| !path.as_os_str().is_empty())
    }
}

/// S3-compatible object stores.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct S3 {
    /// URL of the S3-compatible server. Empty: AWS.
    pub endpoint: String,
    /// The S3 region. Empty: taken from the environment, or us-east-1 if it is not set there.
    pub region: String,
    /// The S3 access key id. Empty: taken from the environment.
    pub access_key_id: String,
    /// The S3 secret key. Empty: taken from the environment. Hidden when the configuration is
    /// shown.
    pub secret_access_key: String,
    /// The session token for temporary S3 keys. Hidden when the configuration is shown.
    pub session_token: String,
}

/// Heartbeats and timeouts for detecting failed nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Cluster {
    /// How often a node sends a heartbeat to meta.
    pub heartbeat: Time,
    /// A node that sends no heartbeat for this long gets no new replicas.
    pub unreachable_after: Time,
    /// A node that sends no heartbeat for this long counts as lost. A lost ingester's partitions
    /// are sealed by the remaining replicas and replaced. Any other lost node is removed from the
    /// cluster.
    pub lost_after: Time,
    /// How often the leader of a replicated log sends a heartbeat to its followers. They elect a
    /// new leader after seven to eight intervals without one.
    pub log_heartbeat: Time,
    /// How long a draining node may take before the process ends anyway.
    pub drain_timeout: Time,
    /// How often meta renews its claim on the object store, and backs itself up there. A read-only
    /// node looks for new blocks as often.
    pub backup_interval: Time,
}

/// The distributor.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Distributor {
    /// Maximum size of a request body as sent. A larger request gets status 413. `auto`: at most
    /// 64MiB.
    pub max_body_bytes: AutoSize,
    /// Maximum size of a request body after decompression. A larger request gets status 413.
    /// `auto`: at most 64MiB.
    pub max_decompressed_bytes: AutoSize,
    /// Maximum total size of the request bodies in memory. Further requests get status 503. An
    /// eighth more is kept for tenants that hold little. `auto`: at most 256MiB.
    pub max_inflight_bytes: AutoSize,
    /// Time limit for receiving a request body. Each chunk must arrive within a tenth of this time.
    /// A slower request gets status 503.
    pub body_timeout: Time,
    /// gRPC clients are asked to reconnect within this time, so that new distributors get traffic.
    /// 0: never.
    pub max_connection_age: Time,
    /// The origins whose pages may send OTLP from a browser, such as `https://*.example.com`.
    pub allowed_origins: Vec<String>,
    /// Maximum number of attributes per record. A record with more is rejected.
    pub max_attributes: usize,
    /// Maximum nesting depth of arrays and maps. A record with deeper nesting is rejected.
    pub max_depth: usize,
    /// Maximum size of a log line. A longer line is rejected.
    pub max_line_bytes: Size,
    /// How far in the future a record's timestamp may be. A record with a later timestamp is
    /// rejected.
    pub max_future: Time,
    /// The label that identifies a high-availability group of Prometheus servers. It is stored with
    /// the series. Applies to remote write for tenants with `accept_ha_samples`.
    pub ha_cluster_label: String,
    /// The label that identifies one Prometheus server within a high-availability group. It is
    /// removed from the series.
    pub ha_replica_label: String,
    /// If the elected Prometheus server of a high-availability group sends nothing for this long,
    /// another one is elected.
    pub ha_failover: Time,
    /// Fields of JSON and logfmt log lines that are also stored as attributes, such as `order_id`.
    pub promote_log_fields: Vec<String>,
}

/// The ingester.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Ingester {
    /// Number of partitions per signal that have an ingester as their home node. Only meta nodes
    /// use this setting.
    pub partitions_per_signal: usize,
    /// A partition is flushed when its head (its unflushed data) uses this much memory. `auto`: a
    /// quarter of `head_bytes`, and at most 64MiB.
    pub flush_bytes: AutoSize,
    /// A partition is flushed when its oldest record is this old.
    pub flush_age: Time,
    /// Memory limit for the heads (unflushed data) of all partitions. One head may use half of it.
    /// Above the limit, clients are asked to retry later. `auto`: at most 256MiB.
    pub head_bytes: AutoSize,
    /// How long flushed records stay in memory for queries that started before the flush. They are
    /// dropped earlier if the heads use over a quarter of `head_bytes`. The affected queries then
    /// restart.
    pub grace: Time,
}

/// Bonghwa's own telemetry.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Telemetry {
    /// Log filter in the syntax of `tracing`, for example `info,openraft=off` or
    /// `info,bonghwa_ingester=debug`. openraft logs an error for each message to a stopped node.
    pub log: String,
    /// Format of the node's own log: `text` or `json`.
    pub log_format: String,
    /// OTLP/HTTP base URL that receives this node's own logs and metrics, for example its own
    /// `http://127.0.0.1:4318`. Empty: none are sent.
    pub otlp_endpoint: String,
    /// How often the node sends its own metrics to `telemetry.otlp_endpoint`.
    pub otlp_interval: Time,
    /// Bearer token for `telemetry.otlp_endpoint`. Empty: no token. Hidden when the configuration
    /// is shown.
    pub otlp_token: String,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            target: "all".into(),
            node_name: String::new(),
            zone: String::new(),
            advertise: String::new(),
            join: String::new(),
            meta_peers: String::new(),
            replication_factor: 0,
            drain_on_shutdown: false,
            read_only: false,
            data_dir: "./bonghwa-data".into(),
            http_listen: "0.0.0.0:7800".into(),
            grpc_listen: "0.0.0.0:7801".into(),
            otlp_grpc_listen: "0.0.0.0:4317".into(),
            otlp_http_listen: "0.0.0.0:4318".into(),
            pages_listen: String::new(),
            external_url: String::new(),
            grafana_url: String::new(),
            allowed_hosts: Vec::new(),
            tenancy: Tenancy::Multi,
            object_store: String::new(),
            s3: S3::default(),
            tls: Tls::default(),
            public_tls: PublicTls::default(),
            auth: Auth::default(),
            cluster: Cluster::default(),
            memory: Memory::default(),
            distributor: Distributor::default(),
            ingester: Ingester::default(),
            limits: Limits::default(),
            query: Query::default(),
            metrics: Metrics::default(),
            compactor: Compaction::default(),
            retention: Keep::default(),
            scrape: Scrape::default(),
            ruler: Ruler::default(),
            probes: Vec::new(),
            console: Console::default(),
            telemetry: Telemetry::default(),
        }
    }
}

impl Default for Cluster {
    fn default() -> Self {
        use std::time::Duration;
        Cluster {
            heartbeat: Time(Duration::from_secs(1)),
            unreachable_after: Time(Duration::from_secs(5)),
            lost_after: Time(Duration::from_secs(600)),
            log_heartbeat: Time(Duration::from_millis(200)),
            drain_timeout: Time(Duration::from_secs(300)),
            backup_interval: Time(Duration::from_secs(60)),
        }
    }
}

impl Default for Distributor {
    fn default() -> Self {
        let options = bonghwa_distributor::Options::default();
        Distributor {
            max_body_bytes: AutoSize(None),
            max_decompressed_bytes: AutoSize(None),
            max_inflight_bytes: AutoSize(None),
            body_timeout: Time(options.body_timeout),
            max_connection_age: Time(std::time::Duration::from_secs(120)),
            allowed_origins: Vec::new(),
            max_attributes: options.decode.attributes.count,
            max_depth: options.decode.max_depth,
            max_line_bytes: Size(options.decode.max_line_bytes),
            max_future: Time(std::time::Duration::from_nanos(
                options.decode.max_future_ns as u64,
            )),
            ha_cluster_label: options.replicas.labels.cluster.clone(),
            ha_replica_label: options.replicas.labels.replica.clone(),
            ha_failover: Time(options.replicas.failover_after),
            promote_log_fields: Vec::new(),
        }
    }
}

impl Default for Ingester {
    fn default() -> Self {
        let options = IngesterOptions::default();
        Ingester {
            partitions_per_signal: 1,
            flush_bytes: AutoSize(None),
            flush_age: Time(options.flush_age),
            head_bytes: AutoSize(None),
            grace: Time(options.grace),
        }
    }
}

impl Default for Telemetry {
    fn default() -> Self {
        Telemetry {
            log: "info,openraft=off".into(),
            log_format: "text".into(),
            otlp_endpoint: String::new(),
            otlp_interval: Time(std::time::Duration::from_secs(15)),
            otlp_token: String::new(),
        }
    }
}

impl Config {
    /// Returns the roles to run. `all` excludes meta if `join` is set and `meta_peers` is not. The
    /// scraper runs only with a scrape configuration.
    pub fn roles(&self) -> anyhow::Result<Roles> {
        let target = if self.read_only {
            "querier"
        } else {
            &self.target
        };
        let roles = Roles::parse(target).map_err(|message| anyhow::anyhow!("target: {message}"))?;
        let roles = if self.scrape.is_on() {
            roles
        } else {
            roles.without("scraper")
        };
        let elsewhere =
            !self.join.is_empty() && self.meta_peers.is_empty() && self.target.trim() == "all";
        Ok(if elsewhere {
            roles.without("meta")
        } else {
            roles
        })
    }

    /// Returns the addresses of `join`.
    pub fn join_addresses(&self) -> Vec<String> {
        list(&self.join)
    }

    /// Returns the addresses of `meta_peers`.
    pub fn meta_peer_addresses(&self) -> Vec<String> {
        list(&self.meta_peers)
    }

    /// Returns the number of ingesters that store each partition.
    pub fn replication_factor(&self) -> usize {
        match self.replication_factor {
            0 if self.target.trim() == "all" => 1,
            0 => 3,
            given => given,
        }
    }

    /// Returns the log's options.
    pub fn host_options(&self) -> HostOptions {
        let heartbeat = self.cluster.log_heartbeat.0;
        HostOptions {
            heartbeat,
            election_min: heartbeat * 3,
            election_max: heartbeat * 4,
            ..HostOptions::default()
        }
    }

    /// Returns the options of the log's store.
    pub fn store_options(&self) -> StoreOptions {
        StoreOptions {
            tail_cache_bytes: self.budget().log_cache,
            ..StoreOptions::default()
        }
    }

    /// Meta's options with these nodes in its group.
    pub fn meta_options(&self, members: BTreeMap<u64, String>) -> MetaOptions {
        let placement = PlacementOptions {
            replication_factor: self.replication_factor(),
            partitions_per_signal: self.ingester.partitions_per_signal,
        };
        let control = ControlOptions {
            unreachable_after: self.cluster.unreachable_after.0,
            lost_after: self.cluster.lost_after.0,
            placement: Some(placement),
        };
        MetaOptions {
            control,
            ..MetaOptions::new(members, true)
        }
    }

    /// Returns the object store's URL, the default one filled in.
    pub fn object_store_url(&self) -> String {
        if self.object_store.is_empty() {
            // A relative data directory is made absolute: file URLs have no relative form.
            let dir = std::path::absolute(&self.data_dir).unwrap_or_else(|_| self.data_dir.clone());
            format!("file://{}/objects", dir.display())
        } else {
            self.object_store.clone()
        }
    }

    /// Returns the distributor's options.
    pub fn distributor_options(&self) -> bonghwa_distributor::Options {
        let mut options = bonghwa_distributor::Options::default();
        let section = &self.distributor;
        let budget = self.budget();
        options.max_body_bytes = budget.body;
        options.max_decompressed_bytes = budget.decompressed_body;
        options.max_inflight_bytes = budget.requests;
        options.body_timeout = section.body_timeout.0;
        options.decode.attributes.count = section.max_attributes;
        options.decode.labels.count = section.max_attributes;
        options.decode.max_depth = section.max_depth;
        options.decode.max_line_bytes = section.max_line_bytes.0;
        options.decode.max_future_ns = section.max_future.0.as_nanos() as i64;
        let retention = self.retention.retention();
        options.max_age =
            MaxAge::new(move |tenant, signal| retention.longest(tenant.as_str(), signal));
        options.decode.names = self.metrics.strategy().unwrap_or_default();
        options.limits = self.limits.options();
        options.heartbeats = self
            .metrics
            .push_up
            .enabled
            .then_some(self.metrics.push_up.forget_after.0);
        options.span_metrics = self
            .metrics
            .span_metrics
            .options(self.ruler_options().pack.is_some());
        options.service_graph = self.metrics.service_graph.options();
        options.log_fields.clone_from(&section.promote_log_fields);
        options.replicas = ReplicaOptions::new(
            &section.ha_cluster_label,
            &section.ha_replica_label,
            section.ha_failover.0,
        );
        options
    }

    /// Returns the ingester's options.
    pub fn ingester_options(&self) -> IngesterOptions {
        let budget = self.budget();
        IngesterOptions {
            flush_bytes: budget.flush,
            flush_age: self.ingester.flush_age.0,
            head_bytes: budget.heads,
            grace: self.ingester.grace.0,
            ..IngesterOptions::default()
        }
    }

    /// Returns the query engine's options.
    pub fn engine_options(&self) -> EngineOptions {
        EngineOptions {
            metrics: self.metrics.options(),
            ..self.query.options(&self.budget())
        }
    }

    /// Returns the compactor's options.
    pub fn compactor_options(&self) -> CompactorOptions {
        self.compactor.options(&self.retention, &self.budget())
    }

    /// Returns the scraper's options. Fails if `scrape.tenant` is invalid.
    pub fn scraper_options(&self) -> Result<ScraperOptions, String> {
        self.scrape
            .options(self.cluster.unreachable_after.0, &self.budget())
    }

    /// Returns the sizes and the directory of the block cache.
    pub fn cache_options(&self) -> CacheOptions {
        let directory = &self.query.cache_dir;
        CacheOptions {
            memory_bytes: self.budget().block_cache,
            disk_bytes: self.query.cache_disk_bytes.0,
            directory: if directory.as_os_str().is_empty() {
                self.data_dir.join("cache")
            } else {
                directory.clone()
            },
        }
    }

    /// Returns the configuration as YAML, secrets hidden.
    pub fn to_yaml(&self) -> String {
        let mut shown = self.clone();
        let secrets = [
            &mut shown.s3.secret_access_key,
            &mut shown.s3.session_token,
            &mut shown.auth.oidc.client_secret,
            &mut shown.telemetry.otlp_token,
            &mut shown.ruler.heartbeat_url,
        ];
        for secret in secrets
            .into_iter()
            .chain(&mut shown.ruler.alertmanager_urls)
        {
            if !secret.is_empty() {
                *secret = "<hidden>".into();
            }
        }
        let yaml = serde_yaml_ng::to_value(&shown).and_then(|mut all| {
            hide_secrets_in_urls(&mut all);
            serde_yaml_ng::to_string(&all)
        });
        yaml.unwrap_or_else(|e| format!("# cannot be shown: {e}\n"))
    }
}

/// Visits all values, so that a new key with a URL cannot be forgotten.
fn hide_secrets_in_urls(value: &mut serde_yaml_ng::Value) {
    use serde_yaml_ng::Value;
    match value {
        Value::String(url) if url.contains("://") && !url.starts_with("file:") => {
            *url = bonghwa_promconfig::shown_url(url);
        }
        Value::Sequence(items) => items.iter_mut().for_each(hide_secrets_in_urls),
        Value::Mapping(keys) => keys.values_mut().for_each(hide_secrets_in_urls),
        _ => {}
    }
}

/// Returns the parts of a list separated by commas.
fn list(text: &str) -> Vec<String> {
    text.split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .map(str::to_owned)
        .collect()
}
