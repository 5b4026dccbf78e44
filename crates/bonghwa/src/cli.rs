//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use bonghwa_meta::Source;
use bonghwa_scraper::ScrapeConfig;
use clap::{Args, Parser, Subcommand};

use crate::config::{Config, load};
use crate::{auth, commands};

/// Logs, metrics and traces in one system: OTLP, remote write and scrapes in, Parquet on object
/// storage, PromQL, LogQL, TraceQL and SQL out, alarms built in.
#[derive(Parser)]
#[command(name = "bonghwa", version = crate::version::LINE, propagate_version = true)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the server.
    Serve(ServeFlags),
    /// Check or show the configuration that `serve` would use.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Query a running server with SQL, PromQL, LogQL or TraceQL.
    #[command(subcommand)]
    Query(commands::query::QueryCommand),
    /// Print log lines as they arrive.
    Tail(commands::logql::TailArgs),
    /// Show a trace as a waterfall, with its critical path.
    Trace(commands::trace::TraceArgs),
    /// Import history from another system into a running server.
    #[command(subcommand)]
    Import(commands::import::ImportCommand),
    /// Inspect or verify blocks, the Parquet files that hold the data.
    #[command(subcommand)]
    Block(BlockCommand),
    /// Repair the control plane.
    #[command(subcommand)]
    Meta(MetaCommand),
    /// Check local input, without a server.
    #[command(subcommand)]
    Check(commands::check::CheckCommand),
    /// Show the ring of a running cluster: nodes, partitions, leaders, watermarks.
    Ring(commands::ring::RingArgs),
    /// Check rule files, or run their unit tests.
    #[command(subcommand)]
    Rules(commands::rules::RulesCommand),
    /// List or silence alerts, or send a test alert to a receiver.
    #[command(subcommand)]
    Alert(commands::alert::AlertCommand),
    /// List the error groups, or resolve, ignore or reopen one.
    Errors(commands::errors::ErrorsArgs),
}

#[derive(Subcommand)]
enum ConfigCommand {
    /// Validate the configuration and the files of callers, scrape jobs, rules and receivers that
    /// it names. The exit code is not 0 if one is invalid.
    Check(ServeFlags),
    /// Print the configuration as YAML, defaults filled in and secrets hidden.
    Show(ServeFlags),
    /// Print the right that each route requires when authentication is on.
    Rights,
}

#[derive(Subcommand)]
enum BlockCommand {
    /// Print a block's schema, tenants, row groups, bytes per column and indexes as JSON.
    Inspect {
        /// A Parquet file that Bonghwa wrote.
        file: PathBuf,
    },
    /// Check blocks against their checksums. The exit code is 1 if one is damaged.
    Verify {
        /// Parquet files, or directories that contain them. If none is given, the configured object
        /// store is checked.
        paths: Vec<PathBuf>,
        #[command(flatten)]
        flags: Box<ServeFlags>,
    },
}

#[derive(Subcommand)]
enum MetaCommand {
    /// Restore a lost or outdated catalog from meta's backup in the object store, and the blocks
    /// that came after it. Stop the cluster first.
    Restore(RestoreArgs),
    /// Like `restore`, but read the list of blocks from all their footers, and do without a backup
    /// if none can be read.
    Rebuild(RestoreArgs),
}

#[derive(Args)]
struct RestoreArgs {
    #[command(flatten)]
    restore: commands::meta::RestoreFlags,
    #[command(flatten)]
    flags: ServeFlags,
}

/// The flags of `serve`. Each also has a key in the configuration file and an environment variable
/// `BONGHWA_<KEY>`. In a variable, two underscores separate sections.
#[derive(Args, Default)]
pub struct ServeFlags {
    /// Configuration file (YAML).
    #[arg(long, env = "BONGHWA_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Roles to run: all, or some of distributor, ingester, meta, querier, compactor, scraper,
    /// ruler, separated by commas [default: all].
    #[arg(long)]
    target: Option<String>,
    /// This node's name [default: host name].
    #[arg(long, value_name = "NAME")]
    node_name: Option<String>,
    /// This node's failure domain. Replicas go to different zones if there are enough zones.
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,
    /// The gRPC address at which other nodes reach this node [default: the host name with
    /// grpc-listen's port].
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// gRPC addresses of meta nodes, separated by commas.
    #[arg(long, value_name = "HOST:PORT,...")]
    join: Option<String>,
    /// The gRPC addresses of all meta nodes, including this one, separated by commas. Only for meta
    /// nodes.
    #[arg(long, value_name = "HOST:PORT,...")]
    meta_peers: Option<String>,
    /// Number of ingesters that store each partition. Only meta nodes use it [default: 1 with
    /// `--target all`, else 3].
    #[arg(long, value_name = "N")]
    replication_factor: Option<String>,
    /// Leave the cluster on shutdown. This node's partitions are replaced and flushed first.
    #[arg(long)]
    drain_on_shutdown: bool,
    /// Only answer queries from the object store, and change nothing there. Another cluster may be
    /// using it.
    #[arg(long)]
    read_only: bool,
    /// Directory for the replicated log and, by default, the blocks [default: ./bonghwa-data].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Listen address for the HTTP APIs [default: 0.0.0.0:7800].
    #[arg(long, value_name = "IP:PORT")]
    http_listen: Option<String>,
    /// Listen address for gRPC between nodes [default: 0.0.0.0:7801].
    #[arg(long, value_name = "IP:PORT")]
    grpc_listen: Option<String>,
    /// Listen address for OTLP over gRPC [default: 0.0.0.0:4317].
    #[arg(long, value_name = "IP:PORT")]
    otlp_grpc_listen: Option<String>,
    /// Listen address for OTLP over HTTP [default: 0.0.0.0:4318].
    #[arg(long, value_name = "IP:PORT")]
    otlp_http_listen: Option<String>,
    /// Where blocks are stored: file:///path, s3://bucket/prefix or memory:// [default:
    /// file://DATA_DIR/objects].
    #[arg(long, value_name = "URL")]
    object_store: Option<String>,
    /// URL of an S3-compatible server.
    #[arg(long, value_name = "URL")]
    s3_endpoint: Option<String>,
    /// Prometheus configuration file (YAML) with the scrape_configs to run. Reloaded when it
    /// changes.
    #[arg(long, value_name = "FILE")]
    scrape_config: Option<String>,
    /// `multi` or `single`. With `single`, X-Scope-OrgID is ignored, and queries read all tenants
    /// [default: multi].
    #[arg(long, value_name = "multi|single")]
    tenancy: Option<String>,
    /// Directory of rule files in Prometheus' format. They are reloaded when they change.
    #[arg(long, value_name = "DIR")]
    rules: Option<String>,
    /// Whether the built-in rules run: `auto`, `default` (always) or `none`. With `auto` they run
    /// as soon as a receiver is configured [default: auto].
    #[arg(long, value_name = "auto|default|none")]
    rule_pack: Option<String>,
    /// File with alert routes and receivers in Alertmanager's format. Reloaded when it changes.
    #[arg(long, value_name = "FILE")]
    alertmanager_config: Option<String>,
    /// A file with the token of the Telegram bot that sends all alerts.
    #[arg(long, value_name = "FILE")]
    telegram_bot_token_file: Option<String>,
    /// The id of the Telegram chat that receives all alerts.
    #[arg(long, value_name = "ID", allow_negative_numbers = true)]
    telegram_chat_id: Option<String>,
    /// Base URL at which users reach the alert pages. Without it, notifications have no links.
    #[arg(long, value_name = "URL")]
    external_url: Option<String>,
    /// Address of an extra listener that serves only the alert pages.
    #[arg(long, value_name = "IP:PORT")]
    pages_listen: Option<String>,
    /// This node's certificate chain (PEM file), for TLS between nodes.
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<String>,
    /// This node's private key (PEM file), for TLS between nodes.
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
    /// The certificate authorities (PEM file) that must have signed other nodes' certificates.
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<String>,
}

impl ServeFlags {
    /// Loads the configuration from the file, the environment and these flags.
    pub fn load(self) -> Result<Config> {
        let flags = [
            ("target", self.target),
            ("node_name", self.node_name),
            ("zone", self.zone),
            ("advertise", self.advertise),
            ("join", self.join),
            ("meta_peers", self.meta_peers),
            ("replication_factor", self.replication_factor),
            (
                "drain_on_shutdown",
                self.drain_on_shutdown.then(|| "true".to_owned()),
            ),
            ("read_only", self.read_only.then(|| "true".to_owned())),
            ("data_dir", self.data_dir),
            ("http_listen", self.http_listen),
            ("grpc_listen", self.grpc_listen),
            ("otlp_grpc_listen", self.otlp_grpc_listen),
            ("otlp_http_listen", self.otlp_http_listen),
            ("object_store", self.object_store),
            ("s3.endpoint", self.s3_endpoint),
            ("scrape.config", self.scrape_config),
            ("tenancy", self.tenancy),
            ("ruler.rules", self.rules),
            ("ruler.rule_pack", self.rule_pack),
            ("ruler.alertmanager_config", self.alertmanager_config),
            (
                "ruler.telegram.bot_token_file",
                self.telegram_bot_token_file,
            ),
            ("ruler.telegram.chat_id", self.telegram_chat_id),
            ("external_url", self.external_url),
            ("pages_listen", self.pages_listen),
            ("tls.cert", self.tls_cert),
            ("tls.key", self.tls_key),
            ("tls.ca", self.tls_ca),
        ];
        let flags: Vec<(&str, String)> = flags
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect();
        Ok(load(self.config.as_deref(), std::env::vars(), &flags)?)
    }
}

/// Runs a command to its end.
pub fn run(cli: Cli) -> Result<()> {
    match cli.command {
        Command::Serve(flags) => {
            let config = flags.load()?;
            let runtime = runtime()?;
            let result = runtime.block_on(crate::serve::serve(config));
            // All durable state is closed by now. Without a timeout, a query that never yields
            // could keep the process alive.
            runtime.shutdown_timeout(Duration::from_secs(1));
            result
        }
        Command::Config(ConfigCommand::Check(flags)) => {
            let config = flags.load()?;
            if config.auth.enabled {
                auth::read(&config.auth.file).context("auth.file")?;
            }
            if let Some(files) = config.public_tls_files() {
                files.load()?;
            }
            if config.scrape.is_on() {
                ScrapeConfig::load(&config.scrape.config).context("scrape.config")?;
            }
            if config.roles()?.has("ruler") {
                let problems = config
                    .ruler_options()
                    .problems()
                    .map_err(anyhow::Error::msg)?;
                anyhow::ensure!(problems.is_empty(), "{}", problems.join("\n"));
            }
            for warning in config.warnings() {
                eprintln!("warning: {warning}");
            }
            println!("the configuration is good");
            Ok(())
        }
        Command::Config(ConfigCommand::Show(flags)) => {
            print!("{}", flags.load()?.to_yaml());
            Ok(())
        }
        Command::Config(ConfigCommand::Rights) => {
            for (path, needs) in auth::routes::ROUTES {
                println!("{:<11} {path}", needs.as_str());
            }
            Ok(())
        }
        Command::Query(command) => runtime()?.block_on(commands::query::run(command)),
        Command::Tail(args) => runtime()?.block_on(commands::logql::tail(args)),
        Command::Trace(args) => runtime()?.block_on(commands::trace::run(args)),
        Command::Import(command) => runtime()?.block_on(commands::import::run(command)),
        Command::Check(command) => match commands::check::run(&command)? {
            0 => Ok(()),
            code => std::process::exit(code.into()),
        },
        Command::Rules(command) => runtime()?.block_on(commands::rules::run(command)),
        Command::Alert(command) => runtime()?.block_on(commands::alert::run(command)),
        Command::Errors(args) => runtime()?.block_on(commands::errors::run(args)),
        Command::Ring(args) => runtime()?.block_on(commands::ring::run(args)),
        Command::Block(BlockCommand::Inspect { file }) => {
            runtime()?.block_on(commands::block::inspect(&file))
        }
        Command::Block(BlockCommand::Verify { paths, flags }) => {
            runtime()?.block_on(commands::block::verify(&paths, &flags.load()?))
        }
        Command::Meta(command) => {
            let (args, source) = match command {
                MetaCommand::Restore(args) => (args, Source::Backup),
                MetaCommand::Rebuild(args) => (args, Source::Footers),
            };
            runtime()?.block_on(commands::meta::restore(
                args.flags.load()?,
                args.restore,
                source,
            ))
        }
    }
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread()
        .thread_stack_size(bonghwa_promql::syntax::STACK_BYTES)
        .enable_all()
        .build()?)
}
