//! Reads blocks in time order, one window at a time.
//!
//! A block can span weeks, and is sorted by series. If it were sent in that order, each flush on
//! the server would span weeks too, and compaction would cut it into hundreds of tiny blocks. Time
//! order also lets `--start` continue an interrupted import. The cost is one pass over the index
//! for each window.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use bonghwa_tsdb::{Block, Meta, Series};
use tokio::sync::mpsc;

use super::request::{Request, RequestWriter};

/// Two hours in milliseconds. This is the shortest compaction window of both Prometheus and
/// Bonghwa.
const WINDOW: i64 = 2 * 3_600_000;

pub struct Reader {
    labels: Vec<(String, String)>,
    range: Range<i64>,
    writer: RequestWriter,
}

/// A block, and how far it has been read.
struct Cursor {
    dir: PathBuf,
    /// The time range that is still to be read.
    left: Range<i64>,
    /// The block is open only from its first window to its last.
    open: Option<Block>,
    /// How often each error has occurred.
    errors: BTreeMap<String, u64>,
}

impl Reader {
    pub fn new(
        labels: Vec<(String, String)>,
        range: Range<i64>,
        requests: mpsc::Sender<Request>,
    ) -> Self {
        Reader {
            labels,
            range,
            writer: RequestWriter::new(requests),
        }
    }

    /// Reads until all blocks are done, or the queue is closed. Returns the number of blocks with
    /// errors.
    pub fn read(mut self, blocks: Vec<(PathBuf, Meta)>) -> usize {
        let cursor = |(dir, meta): (PathBuf, Meta)| {
            let left = meta.min_time.max(self.range.start)..meta.max_time.min(self.range.end);
            Cursor {
                dir,
                left,
                open: None,
                errors: BTreeMap::new(),
            }
        };
        let mut cursors: Vec<Cursor> = blocks.into_iter().map(cursor).collect();
        while let Some(start) = cursors.iter().filter_map(Cursor::next_time).min()
            && !self.writer.is_closed()
        {
            let end = start.saturating_add(WINDOW - start.rem_euclid(WINDOW));
            self.writer.start_window(start);
            for cursor in cursors
                .iter_mut()
                .filter(|cursor| cursor.next_time().is_some_and(|time| time < end))
            {
                self.read_window(cursor, end);
            }
        }
        self.writer.flush();
        for cursor in &cursors {
            for (error, count) in cursor.errors.iter().filter(|(_, count)| **count > 1) {
                eprintln!("{count} reads failed in {}: {error}", cursor.dir.display());
            }
        }
        cursors
            .iter()
            .filter(|cursor| !cursor.errors.is_empty())
            .count()
    }

    /// Reads a block's samples before `end`, and moves the cursor to the next time that may have
    /// samples.
    fn read_window(&mut self, cursor: &mut Cursor, end: i64) {
        let window = cursor.left.start..end.min(cursor.left.end);
        cursor.left.start = i64::MAX;
        let mut block = match cursor
            .open
            .take()
            .map_or_else(|| Block::open(&cursor.dir), Ok)
        {
            Ok(block) => block,
            Err(error) => return cursor.skip("all samples", &error),
        };
        for number in 0..block.index().series_count() {
            if self.writer.is_closed() {
                return;
            }
            match block.series(number) {
                Ok(series) => {
                    self.read_series(cursor, &mut block, &series, &window);
                    if let Some(later) = series.chunks.iter().find(|chunk| chunk.max_time >= end) {
                        cursor.left.start = cursor.left.start.min(later.min_time.max(end));
                    }
                }
                Err(error) => cursor.skip("a series", &error),
            }
        }
        cursor.open = cursor.next_time().map(|_| block);
    }

    fn read_series(
        &mut self,
        cursor: &mut Cursor,
        block: &mut Block,
        series: &Series,
        window: &Range<i64>,
    ) {
        let chunks = series
            .chunks
            .iter()
            .filter(|chunk| chunk.min_time < window.end && chunk.max_time >= window.start);
        for (number, chunk) in chunks.enumerate() {
            if number == 0 {
                // The series' own labels replace external labels of the same name, as in
                // Prometheus.
                let mut labels = BTreeMap::new();
                labels.extend(
                    self.labels
                        .iter()
                        .map(|(name, value)| (name.as_bytes(), value.as_bytes())),
                );
                labels.extend(block.index().labels(series));
                self.writer.start_series(&labels);
            }
            let read = block.read(series, chunk, |point| {
                if window.contains(&point.time()) {
                    self.writer.push(point);
                }
            });
            if let Err(error) = read {
                let text = String::from_utf8_lossy;
                let labels = block
                    .index()
                    .labels(series)
                    .map(|(name, value)| format!("{}={:?}", text(name), text(value)));
                cursor.skip(
                    &format!("a chunk of {{{}}}", Vec::from_iter(labels).join(", ")),
                    &error,
                );
            }
        }
    }
}

impl Cursor {
    fn next_time(&self) -> Option<i64> {
        (!self.left.is_empty()).then_some(self.left.start)
    }

    /// Counts an error, and prints it the first time.
    fn skip(&mut self, part: &str, error: &bonghwa_tsdb::Error) {
        let count = self.errors.entry(error.to_string()).or_default();
        if *count == 0 {
            eprintln!("skipped {part} in {}: {error}", self.dir.display());
        }
        *count += 1;
    }
}
