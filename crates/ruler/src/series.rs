//! Writes the series of rules and probes, as requests of remote write 2.0.

use async_trait::async_trait;
use bonghwa_model::TenantId;
use bonghwa_timeseries::{Histogram, Point, ResetHint, Sample};
use bytes::Bytes;
use prost::encoding::{bytes as nested, double, int64, sint32, string, uint32};

use crate::error::Result;

const SERIES_PER_REQUEST: usize = 2000;

/// Stores series.
#[async_trait]
pub trait Sink: Send + Sync {
    /// Takes an uncompressed `io.prometheus.write.v2.Request`. Queries see its samples when this
    /// returns.
    async fn write(&self, tenant: &TenantId, request: Bytes) -> Result<()>;
}

/// Writes samples that all have the timestamp `time`, in Unix milliseconds.
pub(crate) async fn write(
    sink: &dyn Sink,
    tenant: &TenantId,
    samples: &[Sample],
    time: i64,
) -> Result<()> {
    for samples in samples.chunks(SERIES_PER_REQUEST) {
        sink.write(tenant, request(samples, time).into()).await?;
    }
    Ok(())
}

/// Encodes samples as a remote write 2.0 request. The literal numbers are protobuf field numbers.
fn request(samples: &[Sample], time: i64) -> Vec<u8> {
    let (mut symbols, mut all_series) = (vec![String::new()], Vec::new());
    for Sample { labels, point } in samples {
        let (mut series, mut sample, first) = (Vec::new(), Vec::new(), symbols.len() as u32);
        symbols.extend(
            labels
                .iter()
                .flat_map(|(name, value)| [name.to_owned(), value.to_owned()]),
        );
        uint32::encode_packed(1, &Vec::from_iter(first..symbols.len() as u32), &mut series);
        match point {
            Point::Float(value) => {
                double::encode(1, value, &mut sample);
                int64::encode(2, &time, &mut sample);
                nested::encode(2, &sample, &mut series);
            }
            Point::Histogram(value) => nested::encode(3, &histogram(value, time), &mut series),
        }
        all_series.push(series);
    }
    let mut request = Vec::new();
    string::encode_repeated(4, &symbols, &mut request);
    nested::encode_repeated(5, &all_series, &mut request);
    request
}

fn histogram(histogram: &Histogram, time: i64) -> Vec<u8> {
    let Histogram {
        count,
        sum,
        zero_threshold,
        zero_count,
        negative,
        positive,
        ..
    } = histogram;
    let mut out = Vec::new();
    for (field, value) in [(2, count), (3, sum), (5, zero_threshold), (7, zero_count)] {
        double::encode(field, value, &mut out);
    }
    sint32::encode(4, &histogram.schema, &mut out);
    for (spans, counts, buckets) in [(8, 10, negative), (11, 13, positive)] {
        let mut next = 0;
        for run in buckets.chunk_by(|a, b| a.0 + 1 == b.0) {
            let mut span = Vec::new();
            sint32::encode(1, &(run[0].0 - next), &mut span);
            uint32::encode(2, &(run.len() as u32), &mut span);
            nested::encode(spans, &span, &mut out);
            next = run[0].0 + run.len() as i32;
        }
        double::encode_packed(
            counts,
            &Vec::from_iter(buckets.iter().map(|(_, count)| *count)),
            &mut out,
        );
    }
    uint32::encode(
        14,
        if histogram.hint == ResetHint::Gauge {
            &3
        } else {
            &0
        },
        &mut out,
    );
    int64::encode(15, &time, &mut out);
    double::encode_packed(16, &histogram.custom_values, &mut out);
    out
}
