//! Makes Prometheus and promtool write blocks.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{Program, tools, wait};
use bonghwa_tests::prometheus::messages::{Histogram, Series, Span, WriteRequest, sample, series};
use bonghwa_tests::prometheus::{now, snappy};
use prost::Message as _;
use serde_json::Value;

const DAY: i64 = 86_400_000;
const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

/// Writes three blocks that are 21, 14 and 7 days old. Each has two series `old` with 100 samples,
/// a minute apart. Returns the time of the first sample, and all entries of the directory.
pub async fn backfill(dir: &Path) -> Result<(i64, Vec<PathBuf>)> {
    let start = (now() / DAY - 21) * DAY;
    let line = |pod, n| {
        format!(
            "old{{pod=\"{pod}\"}} {n} {}\n",
            (start + n / 100 * 7 * DAY) / 1000 + n % 100 * 60
        )
    };
    let text: String = ["a", "서울"]
        .into_iter()
        .flat_map(|pod| (0..300i64).map(move |n| line(pod, n)))
        .collect();
    let input = tempfile::NamedTempFile::new()?;
    std::fs::write(&input, text + "# EOF\n")?;
    let mut promtool = tokio::process::Command::new(tools::promtool()?);
    let output = promtool
        .args(["tsdb", "create-blocks-from", "openmetrics"])
        .args([input.path(), dir])
        .output()
        .await?;
    ensure!(output.status.success(), "{output:?}");
    let mut blocks = dir
        .read_dir()?
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<Vec<_>>>()?;
    blocks.sort();
    Ok((start, blocks))
}

/// A running Prometheus whose samples are all in blocks.
pub struct History {
    pub dir: PathBuf,
    address: String,
    _program: Program,
}

impl History {
    /// Writes samples to one Prometheus. Then starts a second Prometheus on a snapshot of the
    /// first, and adds tombstones.
    pub async fn write(dir: &Path) -> Result<Self> {
        let start = (now() / DAY - 2) * DAY + 7;
        let first = Self::serve(dir.into()).await?;
        let request = WriteRequest {
            timeseries: samples(start),
            metadata: vec![],
        };
        first
            .post("write", snappy(&request.encode_to_vec())?)
            .await?;
        let snapshot: Value =
            serde_json::from_str(&first.post("admin/tsdb/snapshot", vec![]).await?)?;
        let dir = dir.join("snapshots").join(
            snapshot["data"]["name"]
                .as_str()
                .context("the snapshot's name")?,
        );
        backfill(&dir).await?;
        let second = Self::serve(dir).await?;
        let range = format!(
            "start={}.007&end={}.007",
            start / 1000 + 600,
            start / 1000 + 9000
        );
        second
            .post(
                &format!("admin/tsdb/delete_series?match[]=deleted{{part='some'}}&{range}"),
                vec![],
            )
            .await?;
        second
            .post(
                "admin/tsdb/delete_series?match[]=deleted{part='all'}",
                vec![],
            )
            .await?;
        Ok(second)
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}/api/v1/{path}", self.address)
    }

    async fn serve(dir: PathBuf) -> Result<Self> {
        let address = Program::address()?;
        let args = [
            &format!("--storage.tsdb.path={}", dir.display()),
            &format!("--web.listen-address={address}"),
            "--config.file=/dev/null",
            "--enable-feature=native-histograms",
            "--storage.tsdb.retention.time=1y",
            // With long blocks, Prometheus accepts the old samples and compacts nothing.
            "--storage.tsdb.min-block-duration=3d",
            "--storage.tsdb.max-block-duration=3d",
            "--web.enable-admin-api",
            "--web.enable-remote-write-receiver",
        ];
        let program =
            Program::start(tools::prometheus()?, &args.map(String::from), &address).await?;
        let history = History {
            dir,
            address,
            _program: program,
        };
        wait::until("Prometheus is ready", Duration::from_secs(60), || async {
            history
                .post("query?query=1", vec![])
                .await
                .map_err(|error| error.to_string())
        })
        .await?;
        Ok(history)
    }

    async fn post(&self, path: &str, body: Vec<u8>) -> Result<String> {
        let answer = reqwest::Client::builder()
            .no_proxy()
            .build()?
            .post(self.url(path))
            .body(body)
            .send()
            .await?;
        let (status, text) = (answer.status(), answer.text().await?);
        ensure!(status.is_success(), "{path}: {status}: {text}");
        Ok(text)
    }
}

fn samples(start: i64) -> Vec<Series> {
    // The interval changes by the largest amount that fits each bit width of the timestamp
    // encoding, and also by more.
    let intervals = [
        10, 10, 8202, 10, 65_546, 10, 524_298, 10, 900_000, 15_000, 15_002,
    ];
    let values = [
        0.0,
        1.0,
        1.0,
        -1.5,
        1e300,
        f64::MIN_POSITIVE,
        f64::INFINITY,
        STALE,
        f64::NAN,
        -0.1,
        1.0 / 3.0,
        7.0,
    ];
    let uneven = intervals.iter().cycle().zip(values.iter().cycle()).scan(
        start,
        |time, (interval, value)| {
            *time += interval;
            Some(sample(*value, *time))
        },
    );
    let time = |n: i64| start + n * 60_000;
    let minutes = |range: std::ops::Range<i64>| range.map(|n| sample(n as f64, time(n))).collect();
    let native = |name, range: std::ops::Range<i64>, float| Series {
        histograms: range.map(|n| histogram(n, time(n), float)).collect(),
        ..series(&[("__name__", name)], vec![])
    };
    vec![
        series(&[("__name__", "uneven")], uneven.take(400).collect()),
        series(
            &[("__name__", "deleted"), ("part", "some")],
            minutes(0..300),
        ),
        series(&[("__name__", "deleted"), ("part", "all")], minutes(0..300)),
        native("integers", 0..300, false),
        native("floats", 0..300, true),
        series(&[("__name__", "mixed")], minutes(0..20)),
        native("mixed", 20..40, false),
    ]
}

/// The histograms have counter resets, stale markers and changing layouts.
fn histogram(n: i64, timestamp: i64, float: bool) -> Histogram {
    let size = (n % 70).pow(5) + 1;
    let layout = Histogram {
        timestamp,
        sum: if n % 90 == 89 {
            STALE
        } else {
            size as f64 * 0.37
        },
        schema: 1 - (n / 100) as i32,
        zero_threshold: [0.001, 1.0 / 1024.0, 0.0][n as usize / 100],
        positive_spans: vec![
            Span {
                offset: -2,
                length: 2,
            },
            Span {
                offset: 4,
                length: 1,
            },
        ],
        negative_spans: vec![Span {
            offset: 1,
            length: 1,
        }],
        ..Default::default()
    };
    if float {
        let size = size as f64 / 4.0;
        let (count_float, zero_count_float) = (Some(11.0 * size), Some(size));
        let (positive_counts, negative_counts) =
            (vec![size, 3.0 * size, 2.0 * size], vec![4.0 * size]);
        Histogram {
            count_float,
            zero_count_float,
            positive_counts,
            negative_counts,
            ..layout
        }
    } else {
        let (count_int, zero_count_int) = (Some(11 * size as u64), Some(size as u64));
        let (positive_deltas, negative_deltas) = (vec![size, 2 * size, -size], vec![4 * size]);
        Histogram {
            count_int,
            zero_count_int,
            positive_deltas,
            negative_deltas,
            ..layout
        }
    }
}
