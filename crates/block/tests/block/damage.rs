//! Damaged and truncated objects give errors that name the object, and never a panic.

use std::sync::Arc;

use arrow_array::RecordBatch;
use bonghwa_block::{
    BlockError, BlockReader, Column, EncodedBlock, FooterCache, Predicate, ScanRequest, Verified,
    base_columns, read_footer, verify,
};
use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::v1;
use futures::TryStreamExt;
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::checksums;
use crate::support;

async fn read_all(block: &EncodedBlock, signal: Signal) -> Result<Vec<RecordBatch>, BlockError> {
    let store = support::store(block).await;
    let description = v1::Block {
        bytes: block.bytes.len() as u64,
        ..block.block.clone()
    };
    let reader =
        BlockReader::open(store, Arc::new(description), &FooterCache::new(1 << 20)).await?;
    let mut rows = Vec::new();
    for tenant in ["default", "team-a", "Team-B"] {
        let request = ScanRequest {
            tenant: TenantId::new(tenant).unwrap(),
            columns: base_columns(signal)
                .iter()
                .map(|c| Column::Base(c.name))
                .collect(),
            predicate: Predicate {
                tokens: vec!["GET".into()],
                min_time: 0,
                ..Default::default()
            },
        };
        let plan = reader.plan(&request).await?;
        rows.extend(reader.scan(plan).try_collect::<Vec<_>>().await?);
    }
    Ok(rows)
}

fn sample(signal: Signal, rng: &mut StdRng) -> EncodedBlock {
    loop {
        let batches = support::batches(signal, rng);
        if batches.iter().map(|(_, b)| b.rows()).sum::<usize>() > 40 {
            return support::write(signal, &batches, &support::small_options(rng));
        }
    }
}

#[tokio::test]
async fn damage_is_an_error_or_harmless() {
    let mut rng = StdRng::seed_from_u64(11);
    let mut errors = 0;
    for signal in Signal::ALL {
        let whole = sample(signal, &mut rng);
        for _ in 0..250 {
            let mut bytes = whole.bytes.to_vec();
            if rng.random_bool(0.3) {
                bytes.truncate(rng.random_range(0..bytes.len()));
            } else {
                // Aim half of the damage at the footer, because the reader relies most on those
                // bytes.
                let from = if rng.random() {
                    0
                } else {
                    bytes.len() - bytes.len() / 4
                };
                for _ in 0..rng.random_range(1..4) {
                    let at = rng.random_range(from..bytes.len());
                    bytes[at] = rng.random();
                }
                checksums::recompute(&whole.bytes, &mut bytes);
            }
            let damaged = EncodedBlock {
                bytes: bytes.into(),
                ..whole.clone()
            };
            // The reader must catch panics inside the Parquet crate.
            if let Err(error) = tokio::spawn(async move { read_all(&damaged, signal).await })
                .await
                .expect("no panic")
            {
                assert!(!error.retryable(), "{error}");
                assert!(error.to_string().contains(support::PATH), "{error}");
                errors += 1;
            }
        }
    }
    assert!(errors > 300, "{errors}");
}

#[tokio::test]
async fn every_flipped_bit_is_found_and_changes_no_row() {
    let mut rng = StdRng::seed_from_u64(12);
    for signal in Signal::ALL {
        let whole = sample(signal, &mut rng);
        assert_eq!(
            verify(&support::store(&whole).await, support::PATH)
                .await
                .unwrap(),
            Verified::Whole
        );
        let (rows, bits) = (
            read_all(&whole, signal).await.unwrap(),
            whole.bytes.len() * 8,
        );
        // The trailer of the checksums says whether the block has checksums, and where they start.
        let label = whole
            .bytes
            .windows(8)
            .rposition(|magic| magic == b"BONGHWA1")
            .unwrap()
            * 8;
        let delicate = (label - 96..label + 64).chain(bits - 64..bits);
        for bit in delicate.chain((0..300).map(|_| rng.random_range(0..bits))) {
            let mut bytes = whole.bytes.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let damaged = EncodedBlock {
                bytes: bytes.into(),
                ..whole.clone()
            };
            let verified = verify(&support::store(&damaged).await, support::PATH).await;
            assert!(
                matches!(verified, Err(BlockError::Damaged { .. })),
                "bit {bit} of {bits}: {verified:?}"
            );
            assert!(
                read_all(&damaged, signal)
                    .await
                    .ok()
                    .is_none_or(|read| read == rows),
                "bit {bit}"
            );
        }
    }
}

#[tokio::test]
async fn errors_say_what_to_do() {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let missing = read_footer(&store, support::PATH).await.unwrap_err();
    assert!(
        !missing.retryable() && missing.to_string().contains(support::PATH),
        "{missing}"
    );

    store
        .put(
            &support::PATH.into(),
            "no parquet at all, but long enough".into(),
        )
        .await
        .unwrap();
    let text = read_footer(&store, support::PATH)
        .await
        .unwrap_err()
        .to_string();
    assert!(text.contains("is damaged"), "{text}");

    let foreign = {
        let schema = arrow_schema::Schema::new(vec![arrow_schema::Field::new(
            "a",
            arrow_schema::DataType::Int32,
            true,
        )]);
        let writer =
            parquet::arrow::ArrowWriter::try_new(Vec::new(), Arc::new(schema), None).unwrap();
        writer.into_inner().unwrap()
    };
    store
        .put(&support::PATH.into(), foreign.into())
        .await
        .unwrap();
    let text = read_footer(&store, support::PATH)
        .await
        .unwrap_err()
        .to_string();
    assert!(text.contains("no block of Bonghwa"), "{text}");

    let mut rng = StdRng::seed_from_u64(5);
    let logs = sample(Signal::Logs, &mut rng);
    let wrong = bonghwa_block::write_l0(
        Signal::Metrics,
        "p",
        0,
        1,
        support::PATH.into(),
        &support::batches(Signal::Logs, &mut rng),
        &Default::default(),
    );
    assert!(wrong.unwrap_err().to_string().contains("logs"));
    drop(logs);
}
