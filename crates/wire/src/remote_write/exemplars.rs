//! Collects the exemplars of a remote write request. They arrive separately from their samples, and
//! are attached to them at the end of the request.

use std::collections::HashMap;
use std::ops::Range;

use bonghwa_model::json;
use bonghwa_model::metrics::MetricBatch;

use super::labels::text;
use crate::DecodeOptions;
use crate::any::{too_many, value_too_long};
use crate::decoded::Reason;
use crate::fault::{Fault, Result};

/// An exemplar as it was sent.
#[derive(Default)]
pub(crate) struct Exemplar<'a> {
    pub labels: Vec<(&'a [u8], &'a [u8])>,
    pub value: f64,
    /// The time in Unix milliseconds, or 0 if it is missing.
    pub timestamp: i64,
}

/// A series that has exemplars. Its metric type is not known yet, so it has one hash for each
/// possible type.
struct Series {
    identities: [[u64; 2]; 3],
    labels: Range<usize>,
}

/// An exemplar that is encoded as JSON, and waits to be attached to a sample.
struct Pending {
    series: usize,
    time: i64,
    json: Range<usize>,
}

/// The row that an exemplar is attached to.
enum Place {
    Row(usize),
    /// The request has no sample of the series, so the exemplar gets its own row.
    Nowhere,
}

/// The exemplars of a request.
#[derive(Default)]
pub(crate) struct Exemplars {
    pending: Vec<Pending>,
    series: Vec<Series>,
    numbers: HashMap<[u64; 2], usize, foldhash::fast::RandomState>,
    labels: Vec<u32>,
    json: Vec<u8>,
}

/// Exemplars whose series has no sample in the request. They are stored in a separate row of the
/// batch.
pub(crate) struct Orphans {
    pub labels: Vec<u32>,
    pub time: i64,
    pub json: Vec<u8>,
}

impl Exemplars {
    /// Returns how many bytes of text the exemplars will add to the batch.
    pub fn bytes(&self) -> usize {
        self.json.len()
    }

    /// Returns the number of labels held for the exemplars.
    pub fn entries(&self) -> usize {
        self.labels.len()
    }

    /// Remembers an exemplar and its series, so that it can be attached to a sample later.
    pub fn add(
        &mut self,
        exemplar: &Exemplar<'_>,
        time: i64,
        identities: [[u64; 2]; 3],
        labels: &[u32],
        options: &DecodeOptions,
    ) -> Result<()> {
        let start = self.json.len();
        if let Err(fault) = write(&mut self.json, exemplar, time, options) {
            self.json.truncate(start);
            return Err(fault);
        }
        let series = *self.numbers.entry(identities[0]).or_insert_with(|| {
            let first = self.labels.len();
            self.labels.extend_from_slice(labels);
            self.series.push(Series {
                identities,
                labels: first..self.labels.len(),
            });
            self.series.len() - 1
        });
        self.pending.push(Pending {
            series,
            time,
            json: start..self.json.len(),
        });
        Ok(())
    }

    /// Attaches exemplars to the samples in `batch`. Returns the exemplars of series that have no
    /// sample.
    pub fn attach(&self, batch: &mut MetricBatch) -> Vec<Orphans> {
        if self.pending.is_empty() {
            return Vec::new();
        }
        let mut by_row: HashMap<usize, Vec<&Pending>> = HashMap::new();
        let mut orphans: HashMap<usize, Vec<&Pending>> = HashMap::new();
        let rows = self.rows(batch);
        for pending in &self.pending {
            match place(&rows[pending.series], pending.time) {
                Place::Row(row) => by_row.entry(row).or_default().push(pending),
                Place::Nowhere => orphans.entry(pending.series).or_default().push(pending),
            }
        }
        let mut by_row: Vec<_> = by_row.into_iter().collect();
        by_row.sort_unstable_by_key(|(row, _)| *row);
        for (row, list) in by_row {
            batch.exemplars[row] = batch
                .common
                .arena
                .push_with(|out| self.write_list(out, &list));
        }
        let mut orphans: Vec<_> = orphans.into_iter().collect();
        orphans.sort_unstable_by_key(|(series, _)| *series);
        let orphan = |(series, list): (usize, Vec<&Pending>)| {
            let mut json = Vec::new();
            self.write_list(&mut json, &list);
            let labels = self.labels[self.series[series].labels.clone()].to_vec();
            Orphans {
                labels,
                time: list.iter().map(|p| p.time).min().unwrap_or_default(),
                json,
            }
        };
        orphans.into_iter().map(orphan).collect()
    }

    /// Lists the samples of each series that has exemplars. Each list holds pairs of time and row,
    /// sorted by time.
    fn rows(&self, batch: &MetricBatch) -> Vec<Vec<(i64, usize)>> {
        let mut wanted: HashMap<[u64; 2], usize, foldhash::fast::RandomState> = HashMap::default();
        for (number, series) in self.series.iter().enumerate() {
            wanted.extend(series.identities.map(|identity| (identity, number)));
        }
        let mut rows = vec![Vec::new(); self.series.len()];
        for (row, (identity, time)) in batch.series.iter().zip(&batch.time).enumerate() {
            if let Some(series) = wanted.get(identity) {
                rows[*series].push((*time, row));
            }
        }
        for list in &mut rows {
            list.sort_unstable();
        }
        rows
    }

    fn write_list(&self, out: &mut Vec<u8>, list: &[&Pending]) {
        out.push(b'[');
        for (i, pending) in list.iter().enumerate() {
            if i > 0 {
                out.push(b',');
            }
            out.extend_from_slice(&self.json[pending.json.clone()]);
        }
        out.push(b']');
    }
}

/// Finds the last row at or before a time. If there is no such row, it takes the first later one.
fn place(rows: &[(i64, usize)], time: i64) -> Place {
    let after = rows.partition_point(|(t, _)| *t <= time);
    match rows.get(after.saturating_sub(1)) {
        Some((_, row)) => Place::Row(*row),
        None => Place::Nowhere,
    }
}

fn write(
    out: &mut Vec<u8>,
    exemplar: &Exemplar<'_>,
    time: i64,
    options: &DecodeOptions,
) -> Result<()> {
    if exemplar.labels.len() > options.attributes.count {
        return Err(too_many(&options.attributes).under("labels"));
    }
    let bytes = exemplar
        .labels
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    if bytes > options.attributes.value_bytes {
        return Err(value_too_long(bytes, &options.attributes).under("labels"));
    }
    let mut labels: Vec<(&str, &str)> = Vec::with_capacity(exemplar.labels.len());
    for (at, (name, value)) in exemplar.labels.iter().enumerate() {
        let text = |bytes| text(bytes).map_err(|f| f.under(format!("labels[{at}]")));
        let (name, value) = (text(name)?, text(value)?);
        if labels.iter().any(|(known, _)| *known == name) {
            return Err(Fault::rejected(
                Reason::DuplicateLabel,
                "labels",
                format!("has {name:?} twice: a label's name is unique"),
            ));
        }
        labels.push((name, value));
    }
    let mut id = |name: &str, digits: usize| {
        let is_digit = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        let fits =
            |v: &str| v.len() == digits && v.bytes().all(is_digit) && v.bytes().any(|b| b != b'0');
        let at = labels
            .iter()
            .position(|(known, value)| *known == name && fits(value))?;
        Some(labels.remove(at).1)
    };
    let (trace_id, span_id) = (id("trace_id", 32), id("span_id", 16));
    out.extend_from_slice(b"{\"time_unix_nano\":");
    json::write_i64(out, time);
    out.extend_from_slice(b",\"value\":");
    json::write_f64(out, exemplar.value);
    out.extend_from_slice(b",\"trace_id\":\"");
    out.extend_from_slice(trace_id.unwrap_or_default().as_bytes());
    out.extend_from_slice(b"\",\"span_id\":\"");
    out.extend_from_slice(span_id.unwrap_or_default().as_bytes());
    out.extend_from_slice(b"\",\"attributes\":{");
    for (i, (name, value)) in labels.iter().enumerate() {
        if i > 0 {
            out.push(b',');
        }
        json::write_str(out, name);
        out.push(b':');
        json::write_str(out, value);
    }
    out.extend_from_slice(b"}}");
    Ok(())
}
