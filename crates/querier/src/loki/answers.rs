//! Writes lines and statistics in Loki's format.

use std::collections::BTreeMap;

use bonghwa_logql::Category::{self, Metadata, Parsed, Stream};
use bonghwa_logql::Line;
use bonghwa_query::Scanned;
use bonghwa_timeseries::Answer;
use serde_json::{Value, json};

use crate::call::{Call, Result};
use crate::prometheus::answers::{self, START, Shape, envelope, list, written};

/// The maximum number of series in a response. A longer response is truncated, and gets a warning.
pub(super) const MAX_SERIES: usize = 50_000;
pub(super) const CATEGORIZED: &str = r#""encodingFlags":["categorize-labels"],"#;

impl Call {
    /// Builds the response to a log query. The client can send `cursor` back to get the next page.
    pub async fn answer_lines(&self, lines: Vec<Line>, cursor: Option<String>) -> Result {
        let (stats, categorizes) = (self.stats(lines.len()), self.categorizes());
        let body = written(
            lines.iter().map(|line| 16 + line.text.len() / 32).sum(),
            move || {
                // Grafana parses the response in one pass, so `encodingFlags` must come before
                // `result`.
                let flags = if categorizes { CATEGORIZED } else { "" };
                let mut body = format!(r#"{START}{{"resultType":"streams",{flags}"result":"#);
                streams(&mut body, &lines, categorizes);
                body += &format!(r#","stats":{stats}}}"#);
                body + &cursor
                    .map(|cursor| format!(r#","cursor":"{cursor}""#))
                    .unwrap_or_default()
            },
        );
        Ok(envelope(body.await?, Vec::new(), Vec::new(), &self.partial))
    }

    /// Builds the response to a metric query. `time` is the timestamp of an instant query, in Unix
    /// milliseconds.
    pub async fn answer_series(&self, value: bonghwa_timeseries::Value, time: i64) -> Result {
        let series = match &value {
            bonghwa_timeseries::Value::Vector(samples) => samples.len(),
            bonghwa_timeseries::Value::Matrix(series) => series.len(),
            _ => 1,
        };
        let answer = Answer {
            value,
            annotations: Default::default(),
            stats: Default::default(),
        };
        Ok(answers::query(
            answer,
            Shape {
                time,
                limit: MAX_SERIES,
                stats: Some(self.stats(series)),
                memory: self.memory.clone(),
            },
            &self.partial,
        )
        .await?)
    }

    /// Returns query statistics in Loki's format. Granules are reported as chunks, and tails as
    /// head chunks.
    fn stats(&self, returned: usize) -> Value {
        let (
            Scanned {
                blocks,
                tails,
                granules,
                granules_kept,
            },
            queued,
            ran,
        ) = self.cost;
        let (bytes, lines) = (blocks.bytes + tails.bytes, blocks.lines + tails.lines);
        let per_second = |amount: u64| (amount as f64 / ran.as_secs_f64().max(1e-6)) as u64;
        json!({
            "summary": {
                "bytesProcessedPerSecond": per_second(bytes),
                "linesProcessedPerSecond": per_second(lines),
                "totalBytesProcessed": bytes,
                "totalLinesProcessed": lines,
                "totalPostFilterLines": blocks.lines_kept + tails.lines_kept,
                "totalEntriesReturned": returned,
                "execTime": ran.as_secs_f64(),
                "queueTime": queued.as_secs_f64(),
                "splits": blocks.parts + tails.parts,
            },
            "index": { "totalChunks": granules, "postFilterChunks": granules_kept },
            "querier": { "store": {
                "totalChunksRef": granules_kept,
                "totalChunksDownloaded": blocks.parts,
                "chunk": { "decompressedBytes": blocks.bytes, "decompressedLines": blocks.lines, "postFilterLines": blocks.lines_kept },
            } },
            "ingester": {
                "totalBatches": tails.parts,
                "totalLinesSent": tails.lines,
                "store": { "chunk": { "headChunkBytes": tails.bytes, "headChunkLines": tails.lines, "postFilterLines": tails.lines_kept } },
            },
        })
    }
}

/// Writes lines as a JSON array of streams. The lines of a stream keep their order.
pub(super) fn streams(out: &mut String, lines: &[Line], categorizes: bool) {
    let mut streams: BTreeMap<String, Vec<&Line>> = BTreeMap::new();
    for line in lines {
        let categories = if categorizes {
            &[Stream][..]
        } else {
            &[Stream, Metadata, Parsed]
        };
        streams
            .entry(labels(line, categories))
            .or_default()
            .push(line);
    }
    list(out, &Vec::from_iter(streams), |out, (stream, lines)| {
        out.extend([r#"{"stream":"#, stream, r#","values":"#]);
        list(out, lines, |out, line| {
            *out += &format!(r#"["{}",{}"#, line.time, json!(line.text));
            if categorizes {
                let all = [
                    ("structuredMetadata", labels(line, &[Metadata])),
                    ("parsed", labels(line, &[Parsed])),
                ];
                let members = all
                    .iter()
                    .filter(|(_, set)| set != "{}")
                    .map(|(name, set)| format!(r#""{name}":{set}"#));
                out.extend([",{", &Vec::from_iter(members).join(","), "}"]);
            }
            out.push(']');
        });
        out.push('}');
    });
}

/// Returns a line's labels in the given categories, for example its stream labels, as a JSON
/// object.
pub(super) fn labels(line: &Line, categories: &[Category]) -> String {
    serde_json::to_string(&BTreeMap::from_iter(line.labels.of(categories))).unwrap_or_default()
}
