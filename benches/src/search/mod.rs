//! `bench logs` and `bench traces` measure searches and counts over 20 million records, and compare
//! Bonghwa with ClickHouse and VictoriaLogs.
//!
//! One server runs at a time. It is restarted before each query, and its files are evicted from the
//! page cache. The first answer gives the cold time, and the median of the next answers gives the
//! warm time. Searches for rare values (needles) are also measured on a fresh server with a tenth
//! of the records.

pub mod logs;
mod servers;
mod tail;
pub mod traces;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bonghwa_benches::sets::{LANES, Set};
use bonghwa_testkit::Signal;
use serde::Serialize;

use self::servers::{ClickHouse, Server, VictoriaLogs};
use crate::bonghwa::Bonghwa;
use crate::report::{self, Align, Spread, Table};
use crate::{Options, process};

/// The number of records in a request.
const PER_REQUEST: usize = 1_000;
/// How many requests are generated together. ClickHouse gets them in one `INSERT`.
const BATCH: usize = 100;
/// A cold query runs this many times, but stops earlier once its runs have taken `COLD_MS` in
/// total.
const COLD_RUNS: usize = 5;
const COLD_MS: f64 = 600.0;
/// A warm query is repeated for this long, unless `--runs` is given.
const WARM: Duration = Duration::from_secs(1);

/// Bodies of requests, each with the time of its last record in Unix nanoseconds.
type Requests = Box<dyn Iterator<Item = (Vec<u8>, u64)>>;

/// The records and queries of one benchmark.
pub struct Data {
    signal: Signal,
    unit: &'static str,
    /// The columns and the engine of ClickHouse's table.
    table: &'static str,
    /// Generates the requests: as ClickHouse rows if the argument is true, and otherwise as OTLP.
    requests: fn(bool) -> Requests,
    /// The numbers in the answer of this query add up to the number of records.
    count: Shape,
    needles: &'static [Shape],
    scans: &'static [Shape],
}

#[derive(PartialEq)]
pub enum Returns {
    /// At most 100 lines with all their fields.
    Lines,
    /// Counts over the whole time range.
    Counts,
    /// A count for each minute.
    Minutes,
    /// The spans of one trace, with all their fields.
    Trace,
    /// At most 20 traces.
    Traces,
    /// One value per minute. Each value is multiplied by this factor and rounded before answers are
    /// compared.
    Steps(f64),
}

pub struct Shape {
    pub name: &'static str,
    pub returns: Returns,
    /// The query for Bonghwa: LogQL, TraceQL or a trace id.
    pub own: &'static str,
    /// The query for ClickHouse. It has no time filter, because the filter would match all rows and
    /// only slow ClickHouse down. Only the first result column is compared.
    pub sql: &'static str,
    /// The query for VictoriaLogs, used only for logs. It must name its count column `n`.
    pub logsql: &'static str,
}

/// The results of one server with one amount of data.
#[derive(Serialize)]
struct Measured {
    system: String,
    records: usize,
    /// The total CPU time of ingest, flush and merge.
    cpu_seconds: f64,
    /// Peak memory from the server's start to the end of the merge, in bytes.
    peak_memory: u64,
    stored_bytes: u64,
    queries: BTreeMap<&'static str, Timed>,
}

#[derive(Serialize)]
struct Timed {
    cold_ms: f64,
    warm_ms: Spread,
    peak_memory: u64,
    /// The lines or the counts, sorted.
    answer: Vec<String>,
}

#[derive(Default, Serialize)]
struct Bench {
    measured: Vec<Measured>,
    tail: Option<tail::Delays>,
    missing: Vec<String>,
}

/// Measures, prints the tables and writes the JSON.
pub async fn run(data: &Data, options: &Options) -> Result<()> {
    process::pin_sender()?;
    println!(
        "{}; Bonghwa's settings: {}",
        report::machine(),
        report::settings()
    );
    let mut bench = Bench::default();
    for (requests, scans) in [
        (options.requests() * 2, &[][..]),
        (options.requests() * 20, data.scans),
    ] {
        let shapes: Vec<_> = data
            .needles
            .iter()
            .chain(scans)
            .filter(|shape| shape.name.contains(&options.query))
            .collect();
        if shapes.is_empty() {
            continue;
        }
        let first = bench.measured.len();
        bench.add::<Bonghwa>(data, requests, &shapes, options).await;
        if !options.no_peers {
            bench
                .add::<ClickHouse>(data, requests, &shapes, options)
                .await;
        }
        if !options.no_peers && data.signal == Signal::Logs {
            bench
                .add::<VictoriaLogs>(data, requests, &shapes, options)
                .await;
        }
        println!(
            "\n{} {}s, times as medians\n",
            requests * PER_REQUEST,
            data.unit
        );
        print(data.unit, &bench.measured[first..], &shapes);
    }
    if data.signal == Signal::Logs && "tail".contains(&options.query) {
        bench.tail = bench.note(
            "tail",
            tail::measure(if options.quick { 2 } else { 10 }).await,
        );
    }
    for missing in &bench.missing {
        println!("not measured: {missing}");
    }
    report::write(options, data.signal.table(), &bench)
}

impl Bench {
    /// Records a failure, so that the run can continue.
    fn note<T>(&mut self, what: &str, result: Result<T>) -> Option<T> {
        result
            .map_err(|error| self.missing.push(format!("{what}: {error:#}")))
            .ok()
    }

    async fn add<S: Server>(
        &mut self,
        data: &Data,
        requests: usize,
        shapes: &[&Shape],
        options: &Options,
    ) {
        let (what, began) = (
            format!("{}, {} {}s", S::NAME, requests * PER_REQUEST, data.unit),
            Instant::now(),
        );
        let Some((mut server, mut measured, end)) =
            self.note(&what, load::<S>(data, requests).await)
        else {
            return;
        };
        eprintln!("{what}: loaded in {:.0?}", began.elapsed());
        let counted = server.ask(&data.count, end).await.and_then(|count| {
            let count = count
                .iter()
                .map(|count| count.parse::<usize>())
                .sum::<Result<usize, _>>()?;
            ensure!(count == measured.records, "the server counts {count}");
            Ok(())
        });
        self.note(&format!("{what}, {}", data.count.name), counted);
        for shape in shapes {
            let timed = self.note(
                &format!("{what}, {}", shape.name),
                time(&mut server, shape, end, options).await,
            );
            measured
                .queries
                .extend(timed.map(|timed| (shape.name, timed)));
        }
        self.measured.push(measured);
    }
}

fn set(signal: Signal, requests: Vec<bytes::Bytes>) -> Set {
    let lanes = LANES.min(requests.len());
    Set {
        signal,
        items_per_request: PER_REQUEST as u64,
        requests,
        lanes,
    }
}

/// Starts a server and fills it. Also returns the first whole minute after the last record, in Unix
/// seconds.
async fn load<S: Server>(data: &Data, requests: usize) -> Result<(S, Measured, u64)> {
    let (server, signal, generate) = (S::launch(data).await?, data.signal, data.requests);
    let before = server.usage()?.cpu;
    let (sender, mut batches) = tokio::sync::mpsc::channel(1);
    let generator = tokio::task::spawn_blocking(move || {
        let mut last = 0;
        let mut bodies = generate(S::TAKES_ROWS).map(|(body, time)| {
            last = last.max(time);
            body.into()
        });
        for _ in 0..requests / BATCH {
            sender.blocking_send(set(signal, bodies.by_ref().take(BATCH).collect()))?;
        }
        drop(bodies);
        anyhow::Ok((last / 60_000_000_000 + 1) * 60)
    });
    while let Some(batch) = batches.recv().await {
        server.insert(&batch).await?;
    }
    let (stored_bytes, usage) = (server.merge().await?, server.usage()?);
    let measured = Measured {
        system: format!("{} {}", S::NAME, server.version().await?),
        records: requests * PER_REQUEST,
        cpu_seconds: (usage.cpu - before).as_secs_f64(),
        peak_memory: usage.peak,
        stored_bytes,
        queries: BTreeMap::new(),
    };
    Ok((server, measured, generator.await??))
}

async fn time<S: Server>(
    server: &mut S,
    shape: &Shape,
    end: u64,
    options: &Options,
) -> Result<Timed> {
    let ask = async |server: &S| {
        let began = Instant::now();
        let mut answer = server.ask(shape, end).await?;
        let ms = began.elapsed().as_secs_f64() * 1e3;
        answer.sort();
        anyhow::Ok((ms, answer))
    };
    let (mut cold, mut answer) = (Vec::new(), Vec::new());
    while cold.len() < COLD_RUNS && cold.iter().sum::<f64>() < COLD_MS {
        server.restart_cold().await?;
        let (ms, found) = ask(server).await?;
        cold.push(ms);
        answer = found;
    }
    ensure!(!answer.is_empty(), "the answer is empty");
    let (mut warm, began) = (Vec::new(), Instant::now());
    while warm.len() < options.runs(1)
        || (options.runs.is_none() && !options.quick && began.elapsed() < WARM)
    {
        let (ms, again) = ask(server).await?;
        ensure!(
            again == answer,
            "a warm answer differs from the cold answer"
        );
        warm.push(ms);
    }
    Ok(Timed {
        cold_ms: Spread::of(cold).median,
        warm_ms: Spread::of(warm),
        peak_memory: server.usage()?.peak,
        answer,
    })
}

fn print(unit: &str, all: &[Measured], shapes: &[&Shape]) {
    let mut header = vec![("", Align::Left)];
    header.extend(
        all.iter()
            .map(|measured| (measured.system.as_str(), Align::Right)),
    );
    let mut table = Table::new(&header);
    let mut row = |name: &str, cell: &dyn Fn(&Measured) -> Option<String>| {
        let cells = all
            .iter()
            .map(|measured| cell(measured).unwrap_or_else(|| "not measured".into()));
        table.row([name.to_owned()].into_iter().chain(cells));
    };
    let mb = |bytes| format!("{:.0}", report::mb(bytes));
    row(&format!("{unit}s per CPU-second, with merging"), &|m| {
        Some(report::rate(m.records as f64 / m.cpu_seconds))
    });
    row("peak memory of ingest, MB", &|m| Some(mb(m.peak_memory)));
    row("peak memory of queries, MB", &|m| {
        m.queries
            .values()
            .map(|timed| timed.peak_memory)
            .max()
            .map(mb)
    });
    row(&format!("bytes per {unit}"), &|m| {
        Some(format!("{:.1}", m.stored_bytes as f64 / m.records as f64))
    });
    row("", &|_| Some("cold ms  warm ms".into()));
    for shape in shapes {
        let first = all
            .iter()
            .find_map(|measured| measured.queries.get(shape.name));
        row(shape.name, &|measured| {
            let timed = measured.queries.get(shape.name)?;
            let differs = if timed.answer == first?.answer {
                ""
            } else {
                "(another answer) "
            };
            Some(format!(
                "{differs}{:.1} {:8.1}",
                timed.cold_ms, timed.warm_ms.median
            ))
        });
    }
    println!("{}", table.render());
}
