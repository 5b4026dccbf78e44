//! The three log stores behind one interface.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bonghwa_benches::sets::{BASE_TIME, Set};
use bonghwa_testkit::Signal;
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, any_value};
use prost::Message as _;
use reqwest::RequestBuilder;
use serde_json::Value;
use tempfile::TempDir;

use super::shapes::{ALL, Returns, Shape};
use crate::bonghwa::Bonghwa;
use crate::process::{Process, Program, SERVER, Usage, directory_size, free_port};
use crate::sender::{Dialect, Target, replay};
use crate::{bonghwa, peers, setup};

/// The start of every query's time range, in Unix seconds.
const START: u64 = BASE_TIME / 1_000_000_000;
const OTLP: Dialect = Dialect::Otlp(Signal::Logs);
const DEADLINE: Duration = Duration::from_secs(600);

pub trait Server: Sized {
    const NAME: &str;

    /// Starts an empty server on one core.
    async fn launch() -> Result<Self>;
    async fn version(&self) -> Result<String>;
    fn usage(&self) -> Result<Usage>;
    async fn restart_cold(&mut self) -> Result<()>;
    fn encode(request: &ExportLogsServiceRequest) -> Vec<u8> {
        request.encode_to_vec()
    }
    async fn insert(&self, batch: &Set) -> Result<()>;
    /// Flushes and merges everything, and returns the stored bytes.
    async fn merge(&self) -> Result<u64>;
    /// Returns the lines or counts of a query. Its time range ends at `end`, in Unix seconds.
    async fn ask(&self, shape: &Shape, end: u64) -> Result<Vec<String>>;
}

impl Server for Bonghwa {
    const NAME: &str = bonghwa::NAME;

    async fn launch() -> Result<Self> {
        Bonghwa::start(SERVER).await
    }

    async fn version(&self) -> Result<String> {
        bonghwa::version()
    }

    fn usage(&self) -> Result<Usage> {
        Bonghwa::usage(self)
    }

    async fn restart_cold(&mut self) -> Result<()> {
        Bonghwa::restart_cold(self).await
    }

    async fn insert(&self, batch: &Set) -> Result<()> {
        self.send(batch, OTLP).await.map(drop)
    }

    async fn merge(&self) -> Result<u64> {
        self.flush().await?;
        self.compact().await?;
        self.live_bytes().await
    }

    async fn ask(&self, shape: &Shape, end: u64) -> Result<Vec<String>> {
        let nanos = |seconds: u64| seconds * 1_000_000_000;
        let path = match shape.returns {
            Returns::Lines => format!("query_range?start={BASE_TIME}&end={}&limit=100&direction=backward", nanos(end)),
            Returns::Counts => format!("query?time={}", nanos(end)),
            Returns::Minutes => format!("query_range?start={}&end={}&step=60", nanos(START + 60), nanos(end)),
        };
        let query = shape.logql.replace("$all", ALL).replace("$range", &format!("{}s", end - START));
        let request = self.http().get(self.url(&format!("loki/api/v1/{path}"))).query(&[("query", query)]);
        let answer: Value = serde_json::from_str(&fetch(request.header("cache-control", "no-store")).await?)?;
        let series = answer["data"]["result"].as_array().context("the answer has no result")?.iter();
        let entries = series.flat_map(|one| one["values"].as_array().into_iter().flatten().chain(one.get("value")));
        entries.map(|entry| string(entry, "/1")).collect()
    }
}

pub struct ClickHouse(Peer);

impl ClickHouse {
    /// Returns the first column of the result.
    async fn sql(&self, query: &str) -> Result<Vec<String>> {
        column(self.0.post("").body(query.to_owned()), "/0").await
    }
}

impl Server for ClickHouse {
    const NAME: &str = peers::clickhouse::NAME;

    async fn launch() -> Result<Self> {
        let args = ["-c", include_str!("clickhouse.py"), "$data", "$port"];
        Peer::start(Self::NAME, setup::clickhouse()?, &args).await.map(Self)
    }

    async fn version(&self) -> Result<String> {
        Ok(self.sql("SELECT version()").await?.concat())
    }

    fn usage(&self) -> Result<Usage> {
        self.0.process.usage()
    }

    async fn restart_cold(&mut self) -> Result<()> {
        self.0.restart_cold().await
    }

    /// Writes the format RowBinary, in the order of the table's columns.
    fn encode(request: &ExportLogsServiceRequest) -> Vec<u8> {
        fn text(value: &Option<AnyValue>) -> &str {
            if let Some(AnyValue { value: Some(any_value::Value::StringValue(text)) }) = value { text } else { "" }
        }
        let mut out = Vec::new();
        for pod in &request.resource_logs {
            for record in &pod.scope_logs[0].log_records {
                out.extend(record.time_unix_nano.to_le_bytes());
                out.extend(record.observed_time_unix_nano.to_le_bytes());
                out.extend(&record.trace_id);
                out.extend(&record.span_id);
                out.push(record.severity_number as u8);
                let attributes = pod.resource.iter().flat_map(|pod| &pod.attributes).chain(&record.attributes);
                // Most records lack the last of the seven attributes.
                let attributes = attributes.map(|pair| text(&pair.value)).chain([""]).take(7);
                for text in [&record.severity_text, text(&record.body)].into_iter().chain(attributes) {
                    prost::encoding::encode_varint(text.len() as u64, &mut out);
                    out.extend(text.as_bytes());
                }
            }
        }
        out
    }

    async fn insert(&self, batch: &Set) -> Result<()> {
        let file = self.0.dir.path().join("rows");
        std::fs::write(&file, batch.requests.concat())?;
        self.sql(&format!("INSERT INTO logs FROM INFILE '{}' FORMAT RowBinary", file.display())).await.map(drop)
    }

    async fn merge(&self) -> Result<u64> {
        self.sql("OPTIMIZE TABLE logs FINAL").await?;
        let bytes = self.sql("SELECT sum(bytes_on_disk) FROM system.parts WHERE active AND table = 'logs'").await?;
        Ok(bytes.concat().parse()?)
    }

    async fn ask(&self, shape: &Shape, _: u64) -> Result<Vec<String>> {
        self.sql(shape.sql).await
    }
}

pub struct VictoriaLogs(Peer);

impl Server for VictoriaLogs {
    const NAME: &str = "VictoriaLogs";

    async fn launch() -> Result<Self> {
        let args = [
            "-storageDataPath=$data",
            "-httpListenAddr=127.0.0.1:$port",
            "-retentionPeriod=100y",
            "-search.maxQueryDuration=5m",
        ];
        Peer::start(Self::NAME, setup::victoria_logs()?, &args).await.map(Self)
    }

    async fn version(&self) -> Result<String> {
        Ok(setup::VICTORIA_LOGS.into())
    }

    fn usage(&self) -> Result<Usage> {
        self.0.process.usage()
    }

    async fn restart_cold(&mut self) -> Result<()> {
        self.0.restart_cold().await
    }

    async fn insert(&self, batch: &Set) -> Result<()> {
        let target = Target { port: self.0.port, path: "/insert/opentelemetry/v1/logs", dialect: OTLP };
        replay(&target, batch).await.map(drop)
    }

    async fn merge(&self) -> Result<u64> {
        fetch(self.0.post("internal/force_flush")).await?;
        fetch(self.0.post("internal/force_merge")).await?;
        let is_busy = |line: &str| line.starts_with("vl_active_") && line.contains("merges") && !line.ends_with(" 0");
        for _ in 0..DEADLINE.as_secs() {
            // The merge runs in the background.
            tokio::time::sleep(Duration::from_secs(1)).await;
            if !fetch(self.0.post("metrics")).await?.lines().any(is_busy) {
                return directory_size(&self.0.dir.path().join("data"));
            }
        }
        bail!("the merge takes more than {DEADLINE:?}")
    }

    async fn ask(&self, shape: &Shape, end: u64) -> Result<Vec<String>> {
        let request = self.0.post(&format!("select/logsql/query?start={START}&end={end}"));
        let field = if shape.returns == Returns::Lines { "/_msg" } else { "/n" };
        column(request.query(&[("query", shape.logsql)]), field).await
    }
}

/// A running peer with an HTTP API.
struct Peer {
    // Declared first, so that the process ends before its directory is deleted.
    process: Process,
    dir: TempDir,
    http: reqwest::Client,
    port: u16,
}

impl Peer {
    /// Replaces `$data` and `$port` in the arguments, and starts the program.
    async fn start(name: &'static str, file: PathBuf, args: &[&str]) -> Result<Peer> {
        let (dir, port) = (tempfile::Builder::new().prefix("bonghwa-bench-").tempdir()?, free_port()?);
        let (data, log) = (dir.path().join("data").display().to_string(), dir.path().join("server.log"));
        let args = args.iter().map(|arg| arg.replace("$port", &port.to_string()).replace("$data", &data).into());
        let process = Process::start(Program { name, file, args: args.collect(), cores: SERVER, log })?;
        let mut peer =
            Peer { process, dir, http: reqwest::Client::builder().timeout(DEADLINE).no_proxy().build()?, port };
        peer.ready().await?;
        Ok(peer)
    }

    async fn ready(&mut self) -> Result<()> {
        self.process.ready(&self.http, &format!("http://127.0.0.1:{}/health", self.port), Duration::from_secs(60)).await
    }

    async fn restart_cold(&mut self) -> Result<()> {
        self.process.restart_cold(self.dir.path()).await?;
        self.ready().await
    }

    fn post(&self, path: &str) -> RequestBuilder {
        self.http.post(format!("http://127.0.0.1:{}/{path}", self.port))
    }
}

async fn fetch(request: RequestBuilder) -> Result<String> {
    let answer = request.send().await?;
    let (status, text) = (answer.status(), answer.text().await?);
    ensure!(status.is_success(), "{status}: {:.300}", text.trim());
    Ok(text)
}

/// Returns one field of each row of an NDJSON answer.
async fn column(request: RequestBuilder, pointer: &str) -> Result<Vec<String>> {
    fetch(request).await?.lines().map(|row| string(&serde_json::from_str(row)?, pointer)).collect()
}

fn string(row: &Value, pointer: &str) -> Result<String> {
    let found = row.pointer(pointer).and_then(Value::as_str);
    found.map(str::to_owned).with_context(|| format!("{row} has no string at {pointer}"))
}
