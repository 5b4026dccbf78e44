//! Builds remote write 2.0 requests of a limited size. The same samples always give the same bytes,
//! so the journal can recognise a repeated request.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;

use bonghwa_tsdb::{Histogram, Point, Sample};
use prost::Message;
use tokio::sync::mpsc;

/// A request ends at about this size, which is some 30,000 float samples.
const REQUEST_BYTES: usize = 512 << 10;

/// A request that is ready to be sent.
pub struct Request {
    /// The uncompressed message.
    pub message: Vec<u8>,
    pub samples: u64,
    /// All samples before this time are in earlier requests.
    pub window_start: i64,
}

#[derive(Message)]
struct WriteRequest {
    #[prost(bytes = "vec", repeated, tag = "4")]
    symbols: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "5")]
    timeseries: Vec<TimeSeries>,
}

#[derive(Message)]
struct TimeSeries {
    #[prost(uint32, repeated, tag = "1")]
    labels_refs: Vec<u32>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    histograms: Vec<Histogram>,
}

/// Collects samples, and queues each full request. It blocks while the queue is full.
pub struct RequestWriter {
    queue: mpsc::Sender<Request>,
    window_start: i64,
    /// The label names and values of the current series, alternating.
    labels: Vec<Vec<u8>>,
    series: TimeSeries,
    draft: Draft,
}

/// The request that is being built.
#[derive(Default)]
struct Draft {
    message: WriteRequest,
    symbols: HashMap<Vec<u8>, u32>,
    samples: u64,
    bytes: usize,
}

impl RequestWriter {
    pub fn new(queue: mpsc::Sender<Request>) -> Self {
        Self {
            queue,
            window_start: 0,
            labels: Vec::new(),
            series: TimeSeries::default(),
            draft: Draft::default(),
        }
    }

    /// Returns whether the sender has stopped.
    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    pub fn start_window(&mut self, start: i64) {
        self.flush();
        self.window_start = start;
    }

    pub fn start_series(&mut self, labels: &BTreeMap<&[u8], &[u8]>) {
        self.end_series();
        self.labels = labels
            .iter()
            .flat_map(|(name, value)| [name.to_vec(), value.to_vec()])
            .collect();
    }

    /// Adds a sample to the current series.
    pub fn push(&mut self, point: Point) {
        // The protocol does not allow floats and histograms in the same entry.
        match point {
            Point::Float(sample) => {
                if !self.series.histograms.is_empty() {
                    self.end_series();
                }
                self.draft.bytes += sample.encoded_len();
                self.series.samples.push(sample);
            }
            Point::Histogram(histogram) => {
                if !self.series.samples.is_empty() {
                    self.end_series();
                }
                self.draft.bytes += histogram.encoded_len();
                self.series.histograms.push(*histogram);
            }
        }
        self.draft.samples += 1;
        if self.draft.bytes >= REQUEST_BYTES {
            self.flush();
        }
    }

    /// Queues the collected samples.
    pub fn flush(&mut self) {
        self.end_series();
        let Draft {
            message, samples, ..
        } = take(&mut self.draft);
        if samples > 0 {
            let request = Request {
                message: message.encode_to_vec(),
                samples,
                window_start: self.window_start,
            };
            // If the queue is closed, the sender reports the reason.
            let _ = self.queue.blocking_send(request);
        }
    }

    fn end_series(&mut self) {
        if self.series.samples.is_empty() && self.series.histograms.is_empty() {
            return;
        }
        // The first symbol must be the empty text.
        self.draft.symbol(b"");
        self.series.labels_refs = self
            .labels
            .iter()
            .map(|text| self.draft.symbol(text))
            .collect();
        self.draft.message.timeseries.push(take(&mut self.series));
    }
}

impl Draft {
    fn symbol(&mut self, text: &[u8]) -> u32 {
        // Repeated texts count too, because the server expands them.
        self.bytes += text.len();
        *self.symbols.entry(text.to_vec()).or_insert_with(|| {
            self.message.symbols.push(text.to_vec());
            self.message.symbols.len() as u32 - 1
        })
    }
}
