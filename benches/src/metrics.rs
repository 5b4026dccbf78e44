//! `bench metrics` measures the cost of many series with churn. Each server runs on one core and
//! gets the same remote write requests. CPU time is measured after the flush, and again after the
//! final compaction.

use anyhow::Result;
use bonghwa_benches::sets::{self, Set};
use serde::Serialize;
use serde_json::json;

use crate::Options;
use crate::bonghwa::{self, Bonghwa};
use crate::peers::metrics::{Kind, MetricStore};
use crate::process::{self, SERVER, Usage};
use crate::queries;
use crate::report::{self, Align, Table, mb, rate};

/// Pairs of the number of active series and the number of samples per series.
const SCALES: [(usize, usize); 3] = [(20_000, 200), (200_000, 20), (1_000_000, 8)];

/// The results of one system for one number of series.
#[derive(Serialize)]
struct Measured {
    system: String,
    /// The number of series that are active at the same time. With churn, the total is twice as
    /// high.
    series: usize,
    samples: u64,
    /// CPU seconds until all data was acked and flushed.
    cpu: f64,
    /// The same, plus the CPU seconds of the final compaction.
    cpu_with_merging: f64,
    wall: f64,
    /// Peak resident memory until all data was flushed, in bytes.
    peak: u64,
    /// Resident memory of the idle server, in bytes.
    idle: u64,
    /// Stored bytes after compaction.
    stored: u64,
}

impl Measured {
    fn row(&self) -> [String; 8] {
        let (samples, series) = (self.samples as f64, self.series as f64);
        [
            rate(series),
            self.system.clone(),
            rate(samples / self.cpu),
            rate(samples / self.cpu_with_merging),
            rate(samples / self.wall),
            format!("{:.2}", self.stored as f64 / samples),
            format!("{:.0}", mb(self.peak)),
            format!("{:.0}", self.peak.saturating_sub(self.idle) as f64 / series),
        ]
    }
}

/// Measures, prints the table and writes the JSON.
pub async fn run(options: &Options) -> Result<()> {
    process::pin_sender()?;
    println!(
        "{}; server on core 0, sender on core 1; Bonghwa's settings: {}",
        report::machine(),
        report::settings()
    );
    let (mut measured, mut missing) = (Vec::new(), Vec::new());
    let most = if options.quick {
        SCALES[0].0
    } else {
        options.max_series
    };
    for (series, steps) in SCALES.iter().filter(|(series, _)| *series <= most) {
        let set = sets::churning(*series, if options.quick { steps / 10 } else { *steps });
        measured.push(ours(&set, *series).await?);
        for kind in Kind::ALL.into_iter().filter(|_| !options.no_peers) {
            match peer(kind, &set, *series).await {
                Ok(one) => measured.push(one),
                Err(error) => {
                    missing.push(format!("{} with {series} series: {error:#}", kind.name()))
                }
            }
        }
    }
    print(&measured, &missing);
    let queries = queries::measure(options).await?;
    report::write(
        options,
        "metrics",
        &json!({ "measured": measured, "missing": missing, "queries": queries }),
    )
}

async fn ours(set: &Set, series: usize) -> Result<Measured> {
    let server = Bonghwa::start(SERVER).await?;
    let (idle, before) = (server.settled_memory().await?, server.usage()?);
    let began = std::time::Instant::now();
    server.send_remote_write(set).await?;
    server.flush().await?;
    let (flushed, wall) = (server.usage()?, began.elapsed().as_secs_f64());
    server.compact().await?;
    let (stored, merged) = (server.live_bytes().await?, server.usage()?);
    server.check(set).await?;
    server.stop().await?;
    let system = format!("{} {}", bonghwa::NAME, bonghwa::version()?);
    Ok(Measured::new(
        system,
        set,
        series,
        [before, flushed, merged],
        wall,
        idle,
        stored,
    ))
}

async fn peer(kind: Kind, set: &Set, series: usize) -> Result<Measured> {
    let server = MetricStore::start(kind, SERVER).await?;
    let (idle, before) = (server.settled_memory().await?, server.usage()?);
    let began = std::time::Instant::now();
    server.send(set).await?;
    server.flush().await?;
    let (flushed, wall) = (server.usage()?, began.elapsed().as_secs_f64());
    let (stored, merged) = (server.compacted_bytes().await?, server.usage()?);
    server.check(std::slice::from_ref(set)).await?;
    server.stop().await?;
    let system = format!("{} {}", kind.name(), kind.version()?);
    Ok(Measured::new(
        system,
        set,
        series,
        [before, flushed, merged],
        wall,
        idle,
        stored,
    ))
}

impl Measured {
    fn new(
        system: String,
        set: &Set,
        series: usize,
        [before, flushed, merged]: [Usage; 3],
        wall: f64,
        idle: u64,
        stored: u64,
    ) -> Measured {
        Measured {
            system,
            series,
            samples: set.items(),
            cpu: (flushed.cpu - before.cpu).as_secs_f64(),
            cpu_with_merging: (merged.cpu - before.cpu).as_secs_f64(),
            wall,
            peak: flushed.peak,
            idle,
            stored,
        }
    }
}

fn print(measured: &[Measured], missing: &[String]) {
    use Align::{Left, Right};
    let mut table = Table::new(&[
        ("series", Right),
        ("system", Left),
        ("samples/CPU-s", Right),
        ("with merging", Right),
        ("samples/s", Right),
        ("bytes/sample", Right),
        ("peak MB", Right),
        ("bytes/series", Right),
    ]);
    measured.iter().for_each(|one| table.row(one.row()));
    println!(
        "\nRemote write, each pod replaced once: one run, what is in memory written out at the end"
    );
    println!(
        "Bytes per sample: compacted, with indexes. Bytes per series: peak memory minus idle memory\n"
    );
    println!("{}", table.render());
    missing
        .iter()
        .for_each(|missing| println!("not measured: {missing}"));
}
