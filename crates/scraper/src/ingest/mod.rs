//! Converts a scrape body to remote write messages, and tracks new and vanished series.
//!
//! Between scrapes, a target keeps one hash per series and its last body, compressed. The labels of
//! vanished series are parsed from that body again.

mod exemplar_dedup;
mod last_body;
mod mapper;
mod message;
mod report;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use foldhash::fast::FixedState;
use xxhash_rust::xxh3::Xxh3;

pub(crate) use message::MessageWriter;
pub(crate) use report::{Facts, end_reports, report};

use crate::config::Job;
use crate::labels::hash_pair;
use crate::parse::{self, Family, Format, NativeHistogram, Receiver, Sample, Value, Wanted};
use crate::target::Target;
use exemplar_dedup::Timeless;
use last_body::Kept;
use mapper::{Mapped, Mapper};
use message::{Metadata, Point};

/// The staleness marker, which ends a series.
pub(crate) const STALE_NAN: f64 = f64::from_bits(0x7ff0_0000_0000_0002);
/// The ordinary NaN. Other NaN bit patterns have special meanings.
const NORMAL_NAN: f64 = f64::from_bits(0x7ff8_0000_0000_0001);

/// Relabelling drops the series.
const DROPPED: u8 = 1;
/// Relabelling leaves the series unchanged.
const SAME: u8 = 2;
/// The series has its own timestamps, and gets no staleness marker.
const UNTRACKED: u8 = 4;
/// Another series in the scrape had the same final labels.
const DUPLICATE: u8 = 8;

/// How often metadata is written again, in milliseconds. Queries look back only a few hours for it,
/// and a distributor stores it once per hour.
const TELL_AGAIN: u64 = 20 * 60 * 1000;

type Hashes = HashSet<u64, FixedState>;

/// What is remembered of a target's last scrape.
#[derive(Default)]
pub(crate) struct SeriesCache {
    /// The state of each series, keyed by the hash of its text in the scrape body.
    entries: HashMap<u64, Entry, FixedState>,
    generation: u32,
    timeless: Timeless,
    last: Option<Arc<Last>>,
    /// Hashes of the metrics' metadata that was written.
    told: Hashes,
    /// When the set of written metadata was last reset, in Unix milliseconds.
    told_since: i64,
}

#[derive(Clone, Copy)]
struct Entry {
    generation: u32,
    flags: u8,
}

/// The last good scrape.
pub(crate) struct Last {
    body: Kept,
    format: Format,
    job: Arc<Job>,
    target: Arc<Target>,
}

/// The target, job and time of a scrape.
pub(crate) struct Scrape<'a> {
    pub job: &'a Arc<Job>,
    pub target: &'a Arc<Target>,
    /// The time of the scrape, in Unix milliseconds.
    pub time: i64,
}

/// The sample and series counts of a scrape.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// The number of samples in the body.
    pub scraped: u64,
    /// The number of samples that remain after relabelling.
    pub kept: u64,
    /// The number of series that were not in the previous scrape.
    pub added: u64,
    /// The number of samples of series that already appeared in the same body.
    pub duplicates: u64,
}

impl SeriesCache {
    /// Writes a body's samples, and staleness markers for vanished series. `gzip` holds the
    /// original bytes, if they were compressed. After an error, discard the output and call
    /// [`fail`](Self::fail).
    pub fn take(
        &mut self,
        body: &[u8],
        gzip: Option<Vec<u8>>,
        format: Format,
        scrape: &Scrape<'_>,
        writer: &mut MessageWriter,
    ) -> (Counts, Result<(), String>) {
        self.generation = self.generation.wrapping_add(1);
        let job = scrape.job;
        // The cached state of a series depends on the job's rules.
        let other_job = self
            .last
            .as_ref()
            .is_some_and(|last| !Arc::ptr_eq(&last.job, job));
        if other_job {
            self.entries = HashMap::default();
        }
        if scrape.time.abs_diff(self.told_since) >= TELL_AGAIN {
            self.told.clear();
            self.told_since = scrape.time;
        }
        let mut pass = Pass {
            entries: &mut self.entries,
            timeless: &mut self.timeless,
            told: &mut self.told,
            generation: self.generation,
            mapper: Mapper::new(job, scrape.target.labels()),
            writer,
            job,
            time: scrape.time,
            family: None,
            born: self.last.is_some().then(Hashes::default),
            written: (!job.metric_relabel.is_empty()).then(Hashes::default),
            counts: Counts::default(),
        };
        let parsed =
            parse::parse(body, format, wanted(job), &mut pass).map_err(|error| error.to_string());
        let (counts, mut here) = (pass.counts, pass.born.take().unwrap_or_default());
        here.extend(pass.written.take().unwrap_or_default());
        self.timeless.end(self.generation);
        let limit = job.limits.samples;
        let checked = parsed.and_then(|()| match limit > 0 && counts.kept > limit {
            true => Err(format!(
                "{} samples are more than sample_limit ({limit})",
                counts.kept
            )),
            false => Ok(()),
        });
        if checked.is_ok() {
            match &self.last {
                Some(last) if other_job => last.end(None, &here, scrape.time, writer),
                _ => self.end_vanished(&here, scrape.time, writer),
            }
            let body = Kept::new(body, gzip);
            let (job, target) = (job.clone(), scrape.target.clone());
            self.last = Some(Arc::new(Last {
                body,
                format,
                job,
                target,
            }));
        }
        (counts, checked)
    }

    /// Ends all series, after a scrape that failed or a target that is gone.
    pub fn fail(&mut self, time: i64, writer: &mut MessageWriter) {
        if let Some(last) = self.last.take() {
            last.end(None, &Hashes::default(), time, writer);
        }
        self.entries = HashMap::default();
        self.timeless = Timeless::default();
        self.told = Hashes::default();
    }

    /// Makes the next scrape write all metadata again.
    pub fn forget_metadata(&mut self) {
        self.told.clear();
    }

    /// Returns the last good scrape.
    pub fn last(&self) -> Option<Arc<Last>> {
        self.last.clone()
    }

    /// Writes staleness markers for series that vanished since the previous scrape, unless their
    /// final labels are still in `here`.
    fn end_vanished(&mut self, here: &Hashes, time: i64, writer: &mut MessageWriter) {
        let generation = self.generation;
        let mut vanished = Hashes::default();
        self.entries.retain(|key, entry| {
            let stays = entry.generation == generation;
            if !stays && entry.flags & (DROPPED | UNTRACKED | DUPLICATE) == 0 {
                vanished.insert(*key);
            }
            stays
        });
        if let (Some(last), false) = (&self.last, vanished.is_empty()) {
            last.end(Some(&vanished), here, time, writer);
        }
    }
}

impl Last {
    /// Returns the uncompressed size of the body, in bytes.
    pub fn size(&self) -> usize {
        self.body.size()
    }

    /// Visits the metric metadata. It decompresses and parses the body.
    pub fn metadata(&self, take: impl FnMut(&Family<'_>)) {
        // This body was parsed successfully before.
        let _ = parse::parse(
            &self.body.body(),
            self.format,
            wanted(&self.job),
            &mut Families { take },
        );
    }

    /// Writes staleness markers for the `vanished` series, or for all if it is `None`. Skips series
    /// that are still in `here`.
    fn end(&self, vanished: Option<&Hashes>, here: &Hashes, time: i64, writer: &mut MessageWriter) {
        let body = self.body.body();
        let mapper = Mapper::new(&self.job, self.target.labels());
        let mut ends = Ends {
            vanished,
            here,
            mapper,
            writer,
            job: &self.job,
            time,
            seen: Hashes::default(),
        };
        // This body was parsed successfully before.
        let _ = parse::parse(&body, self.format, wanted(&self.job), &mut ends);
    }
}

fn wanted(job: &Job) -> Wanted {
    Wanted {
        native: job.native_histograms,
        classic: job.classic_histograms,
    }
}

/// Returns whether a sample's own time is kept, so that its series ends without a marker.
fn untracked(job: &Job, timestamp: Option<i64>) -> bool {
    timestamp.is_some() && job.honor_timestamps && !job.track_timestamps_staleness
}

fn hash(labels: &[(&str, &str)]) -> u64 {
    let mut hasher = Xxh3::new();
    for (name, value) in labels {
        hash_pair(&mut hasher, name, value);
    }
    hasher.digest()
}

/// Writes the samples of a body.
struct Pass<'a, 'b> {
    entries: &'a mut HashMap<u64, Entry, FixedState>,
    timeless: &'a mut Timeless,
    told: &'a mut Hashes,
    generation: u32,
    mapper: Mapper<'a>,
    writer: &'a mut MessageWriter,
    job: &'a Job,
    time: i64,
    /// The metadata to write with the metric's next series, and its hash.
    family: Option<(u64, Family<'b>)>,
    /// Label hashes of series that the previous scrape did not write in this form.
    born: Option<Hashes>,
    /// Label hashes of the written series, kept if relabelling can create duplicates.
    written: Option<Hashes>,
    counts: Counts,
}

impl<'b> Receiver<'b> for Pass<'_, 'b> {
    fn family(&mut self, family: &Family<'b>) {
        let mut hasher = Xxh3::new();
        hasher.update(&[family.kind as u8]);
        hash_pair(&mut hasher, &family.name, &family.help);
        hasher.update(family.unit.as_bytes());
        let hash = hasher.digest();
        self.family = (!self.told.contains(&hash)).then(|| (hash, family.clone()));
    }

    fn sample(&mut self, sample: &Sample<'_, 'b>) -> Result<(), String> {
        self.counts.scraped += 1;
        // All series of the previous metric may have been dropped.
        self.family
            .take_if(|(_, family)| !belongs(sample.name, &family.name));
        let known = self.entries.get(&sample.key).copied();
        if let Some(entry) = known {
            if entry.generation == self.generation
                && (sample.timestamp.is_none() || !self.job.honor_timestamps)
            {
                self.counts.duplicates += 1;
                return Ok(());
            }
            if entry.flags & DROPPED != 0 {
                let generation = self.generation;
                self.entries.insert(
                    sample.key,
                    Entry {
                        generation,
                        ..entry
                    },
                );
                return Ok(());
            }
        }
        let limit = self.job.limits.samples;
        if limit > 0 && self.counts.kept > limit {
            // The scrape will fail, so the remaining samples are only counted.
            self.counts.kept += 1;
            return Ok(());
        }
        let flags = self.write(sample, known)?;
        let flags = flags
            | if untracked(self.job, sample.timestamp) {
                UNTRACKED
            } else {
                0
            };
        self.entries.insert(
            sample.key,
            Entry {
                generation: self.generation,
                flags,
            },
        );
        Ok(())
    }
}

impl<'b> Pass<'_, 'b> {
    /// Writes a sample, and returns the state to cache for its series.
    fn write(&mut self, sample: &Sample<'_, 'b>, known: Option<Entry>) -> Result<u8, String> {
        let time = sample
            .timestamp
            .filter(|_| self.job.honor_timestamps)
            .unwrap_or(self.time);
        let value = match sample.value {
            Value::Float(number) if number.is_nan() => Value::Float(NORMAL_NAN),
            value => value,
        };
        let metadata = self.family.as_ref();
        let metadata = metadata.map(|(_, family)| Metadata {
            kind: family.kind,
            help: &family.help,
            unit: &family.unit,
        });
        let exemplars = self
            .timeless
            .fresh(sample.key, sample.exemplars, self.generation);
        let point = Point {
            value,
            time,
            start: sample.start,
            exemplars,
            metadata,
        };
        let (writer, written, born) = (&mut *self.writer, &mut self.written, &mut self.born);
        let most_buckets = self.job.limits.buckets;
        let known_same = known.is_some_and(|entry| entry.flags & SAME != 0);
        let mapped = self
            .mapper
            .map(sample.name, sample.labels, known_same, |labels| {
                if written.is_some() || (known.is_none() && born.is_some()) {
                    let hash = hash(labels);
                    if let Some(born) = born.as_mut().filter(|_| known.is_none()) {
                        born.insert(hash);
                    }
                    let again = written
                        .as_mut()
                        .is_some_and(|written| !written.insert(hash));
                    if again && sample.timestamp.is_none() {
                        return Ok(false);
                    }
                }
                match point.value {
                    Value::Histogram(histogram)
                        if most_buckets > 0 && histogram.buckets() as u64 > most_buckets =>
                    {
                        let histogram = fitting(sample.name, histogram, most_buckets)?;
                        writer.series(
                            labels,
                            &Point {
                                value: Value::Histogram(&histogram),
                                ..point
                            },
                        );
                    }
                    _ => writer.series(labels, &point),
                }
                Ok(true)
            })?;
        Ok(match mapped {
            Mapped::Dropped => DROPPED,
            Mapped::Stored { made: false, same } => {
                self.counts.duplicates += 1;
                DUPLICATE | if same { SAME } else { 0 }
            }
            Mapped::Stored { made: true, same } => {
                if let Some((hash, _)) = self.family.take() {
                    self.told.insert(hash);
                }
                self.counts.kept += 1;
                self.counts.added += u64::from(known.is_none());
                if same { SAME } else { 0 }
            }
        })
    }
}

/// Returns whether a series name is the metric's name, with or without a suffix such as `_total`.
fn belongs(series: &str, metric: &str) -> bool {
    series
        .strip_prefix(metric)
        .is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('_'))
}

/// Reduces a histogram's resolution until it fits the bucket limit.
fn fitting(name: &str, histogram: &NativeHistogram, most: u64) -> Result<NativeHistogram, String> {
    let mut coarser = histogram.clone();
    while coarser.buckets() as u64 > most {
        coarser = coarser.coarser().ok_or_else(|| {
            let (buckets, key) = (coarser.buckets(), "native_histogram_bucket_limit");
            format!("the histogram {name:?} has {buckets} buckets in the coarsest resolution, more than {key} ({most})")
        })?;
    }
    Ok(coarser)
}

/// Writes staleness markers.
struct Ends<'a> {
    vanished: Option<&'a Hashes>,
    here: &'a Hashes,
    mapper: Mapper<'a>,
    writer: &'a mut MessageWriter,
    job: &'a Job,
    time: i64,
    seen: Hashes,
}

impl<'b> Receiver<'b> for Ends<'_> {
    fn family(&mut self, _: &Family<'b>) {}

    fn sample(&mut self, sample: &Sample<'_, 'b>) -> Result<(), String> {
        let ends = self
            .vanished
            .is_none_or(|vanished| vanished.contains(&sample.key));
        if !ends || untracked(self.job, sample.timestamp) {
            return Ok(());
        }
        let point = Point {
            value: Value::Float(STALE_NAN),
            time: self.time,
            start: None,
            exemplars: &[],
            metadata: None,
        };
        let (writer, here, seen) = (&mut *self.writer, self.here, &mut self.seen);
        self.mapper
            .map(sample.name, sample.labels, false, |labels| {
                let hash = hash(labels);
                if !here.contains(&hash) && seen.insert(hash) {
                    writer.series(labels, &point);
                }
                Ok(())
            })?;
        Ok(())
    }
}

/// Visits only the metadata.
struct Families<F> {
    take: F,
}

impl<'b, F: FnMut(&Family<'_>)> Receiver<'b> for Families<F> {
    fn family(&mut self, family: &Family<'b>) {
        (self.take)(family);
    }

    fn sample(&mut self, _: &Sample<'_, 'b>) -> Result<(), String> {
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod read_back;
#[cfg(test)]
mod tests;
