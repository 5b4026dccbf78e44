//! `bench queries` measures the same PromQL queries on every server. The data is the metrics set,
//! some histograms, and one month of a few series.
//!
//! All servers get the same remote write requests, so names and labels are identical. Each query
//! runs once as a warm-up. Then the servers take turns, because the machine's speed changes from
//! minute to minute. The result is the median time until the client has the whole body. The answers
//! are compared, to detect a fast but wrong one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bonghwa_benches::sets::{self, Set};
use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;

use crate::Options;
use crate::bonghwa::{self, Bonghwa};
use crate::peers::metrics::{Kind, MetricStore};
use crate::process::{self, SERVER};
use crate::report::{self, Align, Spread, Table};

/// The time of the set's first samples in Unix seconds, and the seconds between samples.
const START: i64 = 1_767_225_600;
const STEP: i64 = 15;

/// How long a server repeats a query in one turn. A short query needs many runs, because waking an
/// idle core can take as long as the query.
const TURN: Duration = Duration::from_millis(200);
/// The number of turns per server, unless `--runs` is given.
const TURNS: usize = 10;
/// A turn is repeated if the other servers took more than this share of the core, for example to
/// compact their data.
const MOST_FOR_OTHERS: f64 = 0.1;
/// How long to wait for a turn that the other servers do not disturb.
const PATIENCE: Duration = Duration::from_secs(600);

/// A configuration that prevents flushes, so that all data stays in heads.
const NO_FLUSH: &str = "{ ingester: { flush_bytes: 6GiB, head_bytes: 8GiB, flush_age: 1h } }";

/// The time or time range that a query covers.
#[derive(Clone, Copy, PartialEq)]
enum Over {
    /// An instant query at the time of the last samples.
    Instant,
    /// A range query over the metrics set, with one step per sample.
    Range,
    /// A range query over the month before the metrics set, with a step of one hour.
    Month,
}

/// A query.
struct Shape {
    name: &'static str,
    query: &'static str,
    over: Over,
}

const SHAPES: [Shape; 13] = [
    Shape {
        name: "sum(rate) over 20k series",
        query: r#"sum(rate({__name__=~".+"}[5m]))"#,
        over: Over::Range,
    },
    Shape {
        name: "topk of sum by (pod) over 20k",
        query: r#"topk(5, sum by (k8s_pod_name) (rate({__name__=~".+"}[5m])))"#,
        over: Over::Range,
    },
    Shape {
        name: "sum by (operation) over 1k",
        query: "sum by (operation) (rate(http_requests[5m]))",
        over: Over::Range,
    },
    Shape {
        name: "1k series as they are",
        query: "http_requests",
        over: Over::Range,
    },
    Shape {
        name: "one series",
        query: r#"http_requests{k8s_pod_name=~".*-00000",operation="get"}"#,
        over: Over::Range,
    },
    Shape {
        name: "max_over_time over 1k",
        query: "max by (operation) (max_over_time(http_utilization[5m]))",
        over: Over::Range,
    },
    Shape {
        name: "quantile_over_time over 1k",
        query: "avg(quantile_over_time(0.9, http_utilization[10m]))",
        over: Over::Range,
    },
    Shape {
        name: "ratio of two sums",
        query: "sum by (operation) (rate(http_bytes[5m])) / sum by (operation) (rate(http_requests[5m]))",
        over: Over::Range,
    },
    Shape {
        name: "regex over 20k",
        query: r#"count({k8s_pod_name=~".*[02468].*"})"#,
        over: Over::Instant,
    },
    Shape {
        name: "instant over 1k",
        query: "http_requests",
        over: Over::Instant,
    },
    Shape {
        name: "histogram_quantile over 1.2k",
        query: "histogram_quantile(0.99, sum by (le, operation) (rate(http_duration_seconds_bucket[5m])))",
        over: Over::Range,
    },
    Shape {
        name: "30 days: sum by (operation) of 100",
        query: "sum by (operation) (rate(month_requests[1h]))",
        over: Over::Month,
    },
    Shape {
        name: "30 days: one series",
        query: r#"month_requests{k8s_pod_name=~".*-00000",operation="get"}"#,
        over: Over::Month,
    },
];

/// The times of one query on each system, in milliseconds.
#[derive(Serialize)]
struct Timed {
    query: &'static str,
    times: BTreeMap<String, Spread>,
    /// The server's CPU time per query, in milliseconds.
    cpu: BTreeMap<String, f64>,
    /// The servers whose answer differs from Bonghwa's.
    differ: Vec<String>,
}

#[derive(Default, Serialize)]
struct Bench {
    systems: Vec<String>,
    timed: Vec<Timed>,
    missing: Vec<String>,
}

/// A server that receives the queries.
enum Server {
    Ours(Bonghwa),
    Peer(MetricStore),
}

/// Measures, prints the table and writes the JSON.
pub async fn run(options: &Options) -> Result<()> {
    process::pin_sender()?;
    report::write(options, "queries", &measure(options).await?)
}

/// Measures and prints the table.
pub async fn measure(options: &Options) -> Result<impl Serialize + use<>> {
    println!(
        "{}; Bonghwa's settings: {}",
        report::machine(),
        report::settings()
    );
    let steps = options.requests() / 5;
    // Send the oldest set first, because Prometheus rejects samples that are much older than its
    // newest one.
    let sets = [
        sets::month(),
        options.metrics().remote_write,
        sets::histograms(steps),
    ];
    let steps = i64::try_from(steps)?;
    let server = Bonghwa::start_with(SERVER, if options.tail { NO_FLUSH } else { "" }).await?;
    for set in &sets {
        server.send_remote_write(set).await?;
    }
    if !options.tail {
        server.flush().await?;
        server.compact().await?;
    }
    let mut servers = vec![(
        format!("{} {}", bonghwa::NAME, bonghwa::version()?),
        Server::Ours(server),
    )];
    let mut bench = Bench::default();
    for kind in Kind::ALL.into_iter().filter(|_| !options.no_peers) {
        match peer(kind, &sets).await {
            Ok(peer) => servers.push(peer),
            Err(error) => bench.missing.push(format!("{}: {error:#}", kind.name())),
        }
    }
    for shape in SHAPES
        .iter()
        .filter(|shape| shape.name.contains(&options.query))
    {
        bench
            .time(&servers, shape, steps, options.runs(TURNS))
            .await?;
    }
    for (name, server) in servers {
        bench.systems.push(name);
        server.stop().await?;
    }
    bench.print();
    Ok(bench)
}

/// Starts and fills a peer. Returns it with its name.
async fn peer(kind: Kind, sets: &[Set]) -> Result<(String, Server)> {
    let server = MetricStore::start(kind, SERVER).await?;
    for set in sets {
        server.send(set).await?;
    }
    server.flush().await?;
    server.check(sets).await?;
    Ok((
        format!("{} {}", kind.name(), kind.version()?),
        Server::Peer(server),
    ))
}

impl Bench {
    /// Times one query on all servers. Bonghwa must be the first server.
    async fn time(
        &mut self,
        servers: &[(String, Server)],
        shape: &Shape,
        steps: i64,
        turns: usize,
    ) -> Result<()> {
        let mut timed = Timed {
            query: shape.name,
            times: BTreeMap::new(),
            cpu: BTreeMap::new(),
            differ: Vec::new(),
        };
        let (mut ours, mut answering) = (None, Vec::new());
        for (name, server) in servers {
            let answer = server
                .ask(shape, steps)
                .await
                .and_then(|body| series(&body));
            match (answer, &ours) {
                (Ok(answer), Some(ours)) => timed
                    .differ
                    .extend((!same(ours, &answer)).then(|| name.clone())),
                (answer, None) => {
                    let answer = answer.with_context(|| shape.query)?;
                    ensure!(
                        answer.as_array().is_some_and(|series| !series.is_empty()),
                        "{}: no series",
                        shape.query
                    );
                    ours = Some(answer);
                }
                (Err(error), Some(_)) => {
                    self.missing
                        .push(format!("{name}, {}: {error:#}", shape.name));
                    continue;
                }
            }
            answering.push((name, server, Turns::default()));
        }
        for _ in 0..turns {
            for (name, server, turns) in &mut answering {
                let others = servers
                    .iter()
                    .filter(|(other, _)| other != *name)
                    .map(|(_, other)| other);
                turns
                    .take(server, &Vec::from_iter(others), shape, steps)
                    .await?;
            }
        }
        for (name, _, Turns { times, cpu }) in answering {
            timed
                .cpu
                .insert(name.clone(), cpu * 1e3 / times.len() as f64);
            timed.times.insert(name.clone(), Spread::of(times));
        }
        self.timed.push(timed);
        Ok(())
    }

    fn print(&self) {
        let mut header = vec![("query", Align::Left)];
        for system in &self.systems {
            header.push((system.as_str(), Align::Right));
            header.push(("CPU", Align::Right));
        }
        let mut table = Table::new(&header);
        for timed in &self.timed {
            let mut row = vec![timed.query.to_owned()];
            for system in &self.systems {
                let differs = if timed.differ.contains(system) {
                    " (another answer)"
                } else {
                    ""
                };
                let time = timed.times.get(system).map(|t| {
                    format!(
                        "{:.1$}{differs}",
                        t.median,
                        if t.median < 10.0 { 2 } else { 1 }
                    )
                });
                row.push(time.unwrap_or_default());
                row.push(
                    timed
                        .cpu
                        .get(system)
                        .map(|cpu| format!("{cpu:.0}"))
                        .unwrap_or_default(),
                );
            }
            table.row(row);
        }
        println!(
            "\nPromQL over HTTP, and the server's CPU: milliseconds a query, median\n\n{}",
            table.render()
        );
        for missing in &self.missing {
            println!("not measured: {missing}");
        }
    }
}

/// What one server's turns with one query measured.
#[derive(Default)]
struct Turns {
    /// The time of each request, in milliseconds.
    times: Vec<f64>,
    /// The server's CPU time for all requests, in seconds.
    cpu: f64,
}

impl Turns {
    /// Adds a turn during which the other servers left the core free.
    async fn take(
        &mut self,
        server: &Server,
        others: &[&Server],
        shape: &Shape,
        steps: i64,
    ) -> Result<()> {
        let cpu_of_others = || others.iter().map(|other| other.cpu()).sum::<Result<f64>>();
        let first = Instant::now();
        while first.elapsed() < PATIENCE {
            let (turn, cpu, of_others, mut times) =
                (Instant::now(), server.cpu()?, cpu_of_others()?, Vec::new());
            while turn.elapsed() < TURN {
                let began = Instant::now();
                server.ask(shape, steps).await?;
                times.push(began.elapsed().as_secs_f64() * 1e3);
            }
            if cpu_of_others()? - of_others <= MOST_FOR_OTHERS * turn.elapsed().as_secs_f64() {
                self.times.extend(times);
                self.cpu += server.cpu()? - cpu;
                return Ok(());
            }
        }
        bail!(
            "{}: the other servers are still busy after {PATIENCE:?}",
            shape.name
        )
    }
}

impl Server {
    /// Sends a query, and returns the body of the answer.
    async fn ask(&self, shape: &Shape, steps: i64) -> Result<Bytes> {
        let end = START + (steps - 1) * STEP;
        let times = |start: i64, end: i64, step: i64| {
            let times = [("start", start), ("end", end), ("step", step)];
            (
                "api/v1/query_range",
                times.map(|(name, time)| (name, time.to_string())).to_vec(),
            )
        };
        let (path, parameters) = match shape.over {
            Over::Instant => ("api/v1/query", vec![("time", end.to_string())]),
            Over::Range => times(START + 6 * STEP, end, STEP),
            Over::Month => times(START - sets::DAYS * 86_400, START, 3600),
        };
        let parameters = parameters.into_iter().chain([
            ("query", shape.query.to_owned()),
            ("nocache", "1".to_owned()),
        ]);
        let parameters: Vec<(&str, String)> = parameters.collect();
        let (http, url) = match self {
            Server::Ours(server) => (server.http(), server.url(path)),
            Server::Peer(server) => (server.http(), server.url(path)),
        };
        // Results caches are disabled on every server, so that the evaluation itself is measured.
        let answer = http
            .get(url)
            .query(&parameters)
            .header("cache-control", "no-store")
            .send()
            .await?;
        let (status, body) = (answer.status(), answer.bytes().await?);
        ensure!(
            status.is_success(),
            "{path} answers {status}: {}",
            String::from_utf8_lossy(&body)
        );
        Ok(body)
    }

    /// Returns the CPU seconds that the server has used so far.
    fn cpu(&self) -> Result<f64> {
        let usage = match self {
            Server::Ours(server) => server.usage()?,
            Server::Peer(server) => server.usage()?,
        };
        Ok(usage.cpu.as_secs_f64())
    }

    async fn stop(self) -> Result<()> {
        match self {
            Server::Ours(server) => server.stop().await,
            Server::Peer(server) => server.stop().await,
        }
    }
}

/// Returns the series of an answer.
fn series(body: &[u8]) -> Result<Value> {
    Ok(serde_json::from_slice::<Value>(body)?["data"]["result"].take())
}

/// Returns whether two answers have the same series, with the same number of values. The values are
/// not compared, because VictoriaMetrics and Prometheus extrapolate rates differently.
fn same(ours: &Value, theirs: &Value) -> bool {
    let shape = |answer: &Value| -> Vec<(String, usize)> {
        let series = answer.as_array().into_iter().flatten();
        let one = |s: &Value| {
            (
                s["metric"].to_string(),
                s["values"].as_array().map_or(0, Vec::len),
            )
        };
        let mut shape: Vec<_> = series.map(one).collect();
        shape.sort();
        shape
    };
    shape(ours) == shape(theirs)
}
