//! `bench logs`: searches and counts over 20 million log lines, beside ClickHouse and VictoriaLogs.
//!
//! One server runs at a time. It is restarted before each query, and its files are evicted from the page cache. The
//! first answer gives the cold time, and the median of the next answers gives the warm time. The needles are also
//! measured on a fresh server with a tenth of the lines.

mod servers;
mod shapes;
mod tail;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bonghwa_benches::sets::{self, LANES, LINES_PER_REQUEST, Set};
use bonghwa_testkit::Signal;
use bytes::Bytes;
use serde::Serialize;

use self::servers::{ClickHouse, Server, VictoriaLogs};
use self::shapes::{ALL_LINES, NEEDLES, SCANS, Shape};
use crate::bonghwa::Bonghwa;
use crate::report::{self, Align, Spread, Table};
use crate::{Options, process};

/// How many requests are generated together. ClickHouse gets them in one `INSERT`.
const BATCH: usize = 100;
/// A warm query is repeated for this long, unless `--runs` is given.
const WARM: Duration = Duration::from_secs(1);

/// The results of one server with one amount of data.
#[derive(Serialize)]
struct Measured {
    system: String,
    lines: usize,
    /// Ingest, flush and merge.
    cpu_seconds: f64,
    /// Until the end of the merge, in bytes.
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
pub async fn run(options: &Options) -> Result<()> {
    process::pin_sender()?;
    println!("{}; Bonghwa's settings: {}", report::machine(), report::settings());
    let mut bench = Bench::default();
    for (requests, scans) in [(options.requests() * 2, &[][..]), (options.requests() * 20, SCANS)] {
        let shapes: Vec<_> = NEEDLES.iter().chain(scans).filter(|shape| shape.name.contains(&options.query)).collect();
        if shapes.is_empty() {
            continue;
        }
        let first = bench.measured.len();
        bench.add::<Bonghwa>(requests, &shapes, options).await;
        if !options.no_peers {
            bench.add::<ClickHouse>(requests, &shapes, options).await;
            bench.add::<VictoriaLogs>(requests, &shapes, options).await;
        }
        println!("\n{} lines, warm times as medians\n", requests * LINES_PER_REQUEST);
        print(&bench.measured[first..], &shapes);
    }
    if "tail".contains(&options.query) {
        bench.tail = bench.note("tail", tail::measure(if options.quick { 2 } else { 10 }).await);
    }
    for missing in &bench.missing {
        println!("not measured: {missing}");
    }
    report::write(options, "logs", &bench)
}

impl Bench {
    /// Records a failure, so that the run can continue.
    fn note<T>(&mut self, what: &str, result: Result<T>) -> Option<T> {
        result.map_err(|error| self.missing.push(format!("{what}: {error:#}"))).ok()
    }

    async fn add<S: Server>(&mut self, requests: usize, shapes: &[&Shape], options: &Options) {
        let (what, began) = (format!("{}, {} lines", S::NAME, requests * LINES_PER_REQUEST), Instant::now());
        let Some((mut server, mut measured, end)) = self.note(&what, load::<S>(requests).await) else { return };
        eprintln!("{what}: loaded in {:.0?}", began.elapsed());
        let counted = server.ask(&ALL_LINES, end).await.and_then(|count| {
            ensure!(count == [measured.lines.to_string()], "the server counts {count:?}");
            Ok(())
        });
        self.note(&format!("{what}, {}", ALL_LINES.name), counted);
        for shape in shapes {
            let timed = self.note(&format!("{what}, {}", shape.name), time(&mut server, shape, end, options).await);
            measured.queries.extend(timed.map(|timed| (shape.name, timed)));
        }
        self.measured.push(measured);
    }
}

fn set(requests: Vec<Bytes>) -> Set {
    let lanes = LANES.min(requests.len());
    Set { signal: Signal::Logs, items_per_request: LINES_PER_REQUEST as u64, requests, lanes }
}

/// Starts a server and fills it. Also returns the first whole minute after the last line, in Unix seconds.
async fn load<S: Server>(requests: usize) -> Result<(S, Measured, u64)> {
    let server = S::launch().await?;
    let before = server.usage()?.cpu;
    let (sender, mut batches) = tokio::sync::mpsc::channel(1);
    let generator = tokio::task::spawn_blocking(move || {
        let mut last = 0;
        let mut bodies = sets::searchable_logs().map(|request| {
            let records = request.resource_logs.iter().flat_map(|pod| pod.scope_logs[0].log_records.last());
            last = records.map(|record| record.time_unix_nano).fold(last, u64::max);
            S::encode(&request).into()
        });
        for _ in 0..requests / BATCH {
            sender.blocking_send(set(bodies.by_ref().take(BATCH).collect()))?;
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
        lines: requests * LINES_PER_REQUEST,
        cpu_seconds: (usage.cpu - before).as_secs_f64(),
        peak_memory: usage.peak,
        stored_bytes,
        queries: BTreeMap::new(),
    };
    Ok((server, measured, generator.await??))
}

async fn time(server: &mut impl Server, shape: &Shape, end: u64, options: &Options) -> Result<Timed> {
    server.restart_cold().await?;
    let ask = async || {
        let began = Instant::now();
        let mut answer = server.ask(shape, end).await?;
        let ms = began.elapsed().as_secs_f64() * 1e3;
        answer.sort();
        anyhow::Ok((ms, answer))
    };
    let (cold_ms, answer) = ask().await?;
    ensure!(!answer.is_empty(), "the answer is empty");
    let (mut warm, began) = (Vec::new(), Instant::now());
    while warm.len() < options.runs(1) || (options.runs.is_none() && !options.quick && began.elapsed() < WARM) {
        let (ms, again) = ask().await?;
        ensure!(again == answer, "a warm answer differs from the cold answer");
        warm.push(ms);
    }
    Ok(Timed { cold_ms, warm_ms: Spread::of(warm), peak_memory: server.usage()?.peak, answer })
}

fn print(all: &[Measured], shapes: &[&Shape]) {
    let mut header = vec![("", Align::Left)];
    header.extend(all.iter().map(|measured| (measured.system.as_str(), Align::Right)));
    let mut table = Table::new(&header);
    let mut row = |name: &str, cell: &dyn Fn(&Measured) -> Option<String>| {
        let cells = all.iter().map(|measured| cell(measured).unwrap_or_else(|| "not measured".into()));
        table.row([name.to_owned()].into_iter().chain(cells));
    };
    let mb = |bytes| format!("{:.0}", report::mb(bytes));
    row("lines per CPU-second, with merging", &|m| Some(report::rate(m.lines as f64 / m.cpu_seconds)));
    row("peak memory of ingest, MB", &|m| Some(mb(m.peak_memory)));
    row("peak memory of queries, MB", &|m| m.queries.values().map(|timed| timed.peak_memory).max().map(mb));
    row("bytes per line", &|m| Some(format!("{:.1}", m.stored_bytes as f64 / m.lines as f64)));
    row("", &|_| Some("cold ms  warm ms".into()));
    for shape in shapes {
        let first = all.iter().find_map(|measured| measured.queries.get(shape.name));
        row(shape.name, &|measured| {
            let timed = measured.queries.get(shape.name)?;
            let differs = if timed.answer == first?.answer { "" } else { "(another answer) " };
            Some(format!("{differs}{:.1} {:8.1}", timed.cold_ms, timed.warm_ms.median))
        });
    }
    println!("{}", table.render());
}
