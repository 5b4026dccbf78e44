//! Decodes chunks that Prometheus 3 encoded. `tests/tests/moving_in` tests whole blocks with a
//! running Prometheus.

use bonghwa_tsdb::chunk::decode;
use bonghwa_tsdb::{Histogram, Point, Sample};
use prost::Message;

/// `data/chunks.go` describes and writes this file.
const CHUNKS: &str = include_str!("data/chunks.txt");

#[test]
fn chunks_give_back_their_samples() {
    assert_eq!(CHUNKS.lines().count(), 6);
    for line in CHUNKS.lines() {
        let mut fields = line.split(' ').map(|field| hex::decode(field).unwrap());
        decode(&fields.next().unwrap(), |point| {
            let expected = &fields.next().unwrap()[..];
            match point {
                // Compare bytes, because a stale marker is a NaN.
                Point::Float(got) => assert_eq!(
                    got.encode_to_vec(),
                    Sample::decode(expected).unwrap().encode_to_vec()
                ),
                Point::Histogram(got) => assert_eq!(*got, Histogram::decode(expected).unwrap()),
            }
        })
        .unwrap();
        assert_eq!(fields.next(), None);
    }
}

#[test]
fn a_truncated_chunk_is_an_error() {
    for line in CHUNKS.lines() {
        let chunk = hex::decode(line.split(' ').next().unwrap()).unwrap();
        // The last byte may be only padding.
        for length in 0..chunk.len() - 1 {
            assert!(
                decode(&chunk[..length], drop).is_err(),
                "{length} of {} bytes",
                chunk.len()
            );
        }
    }
}

#[test]
fn an_unknown_encoding_is_named() {
    let error = decode(&[255, 0, 0], drop).unwrap_err().to_string();
    assert!(
        error.contains("chunk encoding 255 is not supported"),
        "{error}"
    );
}
