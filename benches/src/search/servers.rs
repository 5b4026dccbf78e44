//! A common interface for Bonghwa, ClickHouse and VictoriaLogs.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bonghwa_benches::sets::{BASE_TIME, Set};
use reqwest::RequestBuilder;
use serde_json::Value;
use tempfile::TempDir;

use super::{Data, Returns, Shape, logs, traces};
use crate::bonghwa::Bonghwa;
use crate::process::{Process, Program, SERVER, Usage, directory_size, free_port};
use crate::sender::{Dialect, Target, replay};
use crate::{bonghwa, peers, setup};

/// The start of every query's time range, in Unix seconds.
pub const START: u64 = BASE_TIME / 1_000_000_000;
const DEADLINE: Duration = Duration::from_secs(600);

pub trait Server: Sized {
    const NAME: &str;
    /// Whether the server takes ClickHouse's rows instead of OTLP.
    const TAKES_ROWS: bool = false;

    /// Starts an empty server on one core.
    async fn launch(data: &Data) -> Result<Self>;
    async fn version(&self) -> Result<String>;
    fn usage(&self) -> Result<Usage>;
    async fn restart_cold(&mut self) -> Result<()>;
    async fn insert(&self, batch: &Set) -> Result<()>;
    /// Flushes and merges everything, and returns the stored bytes.
    async fn merge(&self) -> Result<u64>;
    /// Returns the lines, ids or numbers of a query. Its time range ends at `end`, in Unix seconds.
    async fn ask(&self, shape: &Shape, end: u64) -> Result<Vec<String>>;
}

impl Server for Bonghwa {
    const NAME: &str = bonghwa::NAME;

    async fn launch(_: &Data) -> Result<Self> {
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
        self.send(batch, Dialect::Otlp(batch.signal))
            .await
            .map(drop)
    }

    async fn merge(&self) -> Result<u64> {
        self.flush().await?;
        self.compact().await?;
        self.live_bytes().await
    }

    async fn ask(&self, shape: &Shape, end: u64) -> Result<Vec<String>> {
        match shape.returns {
            Returns::Lines | Returns::Counts | Returns::Minutes => {
                logs::ask(self, shape, end).await
            }
            Returns::Trace | Returns::Traces | Returns::Steps(_) => {
                traces::ask(self, shape, end).await
            }
        }
    }
}

/// The server, and the name of its table.
pub struct ClickHouse(Peer, &'static str);

impl ClickHouse {
    /// Returns the first column of the result.
    async fn sql(&self, query: &str) -> Result<Vec<String>> {
        column(self.0.post("").body(query.to_owned()), "/0").await
    }
}

impl Server for ClickHouse {
    const NAME: &str = peers::clickhouse::NAME;
    const TAKES_ROWS: bool = true;

    async fn launch(data: &Data) -> Result<Self> {
        let args = [
            "-c",
            include_str!("clickhouse.py"),
            "$data",
            "$port",
            data.signal.table(),
            data.table,
        ];
        Peer::start(Self::NAME, setup::clickhouse()?, &args)
            .await
            .map(|peer| Self(peer, data.signal.table()))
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

    async fn insert(&self, batch: &Set) -> Result<()> {
        let file = self.0.dir.path().join("rows");
        std::fs::write(&file, batch.requests.concat())?;
        self.sql(&format!(
            "INSERT INTO {} FROM INFILE '{}' FORMAT RowBinary",
            self.1,
            file.display()
        ))
        .await
        .map(drop)
    }

    async fn merge(&self) -> Result<u64> {
        self.sql(&format!("OPTIMIZE TABLE {} FINAL", self.1))
            .await?;
        let bytes = self
            .sql("SELECT sum(bytes_on_disk) FROM system.parts WHERE active AND database = 'bench'")
            .await?;
        Ok(bytes.concat().parse()?)
    }

    async fn ask(&self, shape: &Shape, _: u64) -> Result<Vec<String>> {
        self.sql(shape.sql).await
    }
}

pub struct VictoriaLogs(Peer);

impl Server for VictoriaLogs {
    const NAME: &str = "VictoriaLogs";

    async fn launch(_: &Data) -> Result<Self> {
        let args = [
            "-storageDataPath=$data",
            "-httpListenAddr=127.0.0.1:$port",
            "-retentionPeriod=100y",
            "-search.maxQueryDuration=5m",
        ];
        Peer::start(Self::NAME, setup::victoria_logs()?, &args)
            .await
            .map(Self)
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
        let target = Target {
            port: self.0.port,
            path: "/insert/opentelemetry/v1/logs",
            dialect: Dialect::Otlp(batch.signal),
        };
        replay(&target, batch).await.map(drop)
    }

    async fn merge(&self) -> Result<u64> {
        fetch(self.0.post("internal/force_flush")).await?;
        fetch(self.0.post("internal/force_merge")).await?;
        let is_busy = |line: &str| {
            line.starts_with("vl_active_") && line.contains("merges") && !line.ends_with(" 0")
        };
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
        let request = self
            .0
            .post(&format!("select/logsql/query?start={START}&end={end}"));
        let field = if shape.returns == Returns::Lines {
            "/_msg"
        } else {
            "/n"
        };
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
        let (dir, port) = (
            tempfile::Builder::new()
                .prefix("bonghwa-bench-")
                .tempdir()?,
            free_port()?,
        );
        let (data, log) = (
            dir.path().join("data").display().to_string(),
            dir.path().join("server.log"),
        );
        let args = args.iter().map(|arg| {
            arg.replace("$port", &port.to_string())
                .replace("$data", &data)
                .into()
        });
        let process = Process::start(Program {
            name,
            file,
            args: args.collect(),
            cores: SERVER,
            log,
        })?;
        let mut peer = Peer {
            process,
            dir,
            http: reqwest::Client::builder()
                .timeout(DEADLINE)
                .no_proxy()
                .build()?,
            port,
        };
        peer.ready().await?;
        Ok(peer)
    }

    async fn ready(&mut self) -> Result<()> {
        self.process
            .ready(
                &self.http,
                &format!("http://127.0.0.1:{}/health", self.port),
                Duration::from_secs(60),
            )
            .await
    }

    async fn restart_cold(&mut self) -> Result<()> {
        self.process.restart_cold(self.dir.path()).await?;
        self.ready().await
    }

    fn post(&self, path: &str) -> RequestBuilder {
        self.http
            .post(format!("http://127.0.0.1:{}/{path}", self.port))
    }
}

pub async fn fetch(request: RequestBuilder) -> Result<String> {
    let answer = request.send().await?;
    let (status, text) = (answer.status(), answer.text().await?);
    ensure!(status.is_success(), "{status}: {:.300}", text.trim());
    Ok(text)
}

/// Returns one field of each row of an NDJSON answer.
async fn column(request: RequestBuilder, pointer: &str) -> Result<Vec<String>> {
    fetch(request)
        .await?
        .lines()
        .map(|row| string(&serde_json::from_str(row)?, pointer))
        .collect()
}

pub fn string(row: &Value, pointer: &str) -> Result<String> {
    let found = row.pointer(pointer).and_then(Value::as_str);
    found
        .map(str::to_owned)
        .with_context(|| format!("{row} has no string at {pointer}"))
}
