//! A search for a rare value rules out a block without loading its footer, and never because of
//! damage.

use std::sync::Arc;

use bonghwa_block::{
    AttributeScope, BlockError, BlockReader, Column, Comparison, EncodedBlock, FooterCache, Op,
    Predicate, Scalar, ValueType, WriteOptions, write_l0,
};
use bonghwa_model::batch::{Batch, Resource, Scope};
use bonghwa_model::logs::{LogBatch, LogRow};
use bonghwa_model::refs::Ref;
use bonghwa_model::{Kind, Signal, TenantId};
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt};
use xxhash_rust::xxh3::xxh3_64;

const PATH: &str = "logs/l0/orders.parquet";
const ROWS: u32 = 4_000;
const GRANULE_ROWS: usize = 1_000;

fn order(row: u32) -> String {
    format!("{:016x}", xxh3_64(&row.to_le_bytes()))
}

fn trace_id(row: u32) -> [u8; 16] {
    u128::from(row + 1).to_be_bytes()
}

/// Writes a block that is large enough for a gram index. Each row has its own order and trace.
fn block() -> EncodedBlock {
    let mut logs = LogBatch::default();
    logs.common.resources.push(Resource {
        service_name: "shop".into(),
        ..Default::default()
    });
    logs.common.scopes.push(Scope::default());
    for row in 0..ROWS {
        let [id, number] = ["order.id", "number"].map(|key| logs.common.keys.id(key));
        logs.attributes.push(
            id,
            Kind::Str,
            logs.common.arena.push(order(row).as_bytes()).0,
        );
        logs.attributes.push(number, Kind::Int, row.into());
        let body = logs
            .common
            .arena
            .push(format!("paid order{}", order(row)).as_bytes());
        logs.push_row(LogRow {
            time: row.into(),
            observed_time: 0,
            severity_number: 9,
            body_kind: Kind::Str,
            trace_id: trace_id(row),
            span_id: [1; 8],
            flags: 0,
            dropped_attributes: 0,
            severity_text: Ref::EMPTY,
            body,
            event_name: Ref::EMPTY,
        });
    }
    logs.common.close_group(0, 0, ROWS);
    let options = WriteOptions {
        row_group_rows: 2 * GRANULE_ROWS,
        granule_rows: GRANULE_ROWS,
        ..Default::default()
    };
    let batches = [(TenantId::default_tenant(), Arc::new(Batch::Logs(logs)))];
    write_l0(Signal::Logs, "p", 0, 1, PATH.into(), &batches, &options).unwrap()
}

fn attribute_is(key: &str, text: String) -> Predicate {
    let column = Column::Attribute {
        scope: AttributeScope::Any,
        key: key.into(),
        value_type: ValueType::String,
    };
    Predicate {
        comparisons: vec![Comparison {
            column,
            op: Op::Eq,
            value: Scalar::String(text),
        }],
        ..Default::default()
    }
}

/// Returns one search for a row by each index.
fn searches(row: u32) -> [Predicate; 4] {
    [
        Predicate {
            needles: vec![vec![format!("der{}", order(row))]],
            ..Default::default()
        },
        Predicate {
            tokens: vec![format!("order{}", order(row))],
            ..Default::default()
        },
        Predicate {
            trace_ids: Some(vec![trace_id(row)]),
            ..Default::default()
        },
        attribute_is("order.id", order(row)),
    ]
}

/// Returns the number of rows left after pruning, and whether the footer was loaded.
async fn prune(block: &EncodedBlock, predicate: &Predicate) -> Result<(usize, bool), BlockError> {
    let (store, footers): (Arc<dyn ObjectStore>, _) =
        (Arc::new(InMemory::new()), FooterCache::new(1 << 20));
    store
        .put(&PATH.into(), block.bytes.clone().into())
        .await
        .unwrap();
    let (_, pruned) = BlockReader::open_pruned(
        &store,
        &block.block,
        &footers,
        &TenantId::default_tenant(),
        predicate,
    )
    .await?;
    assert_eq!(
        (pruned.stats.row_groups_total, pruned.stats.granules_total),
        (2, 4)
    );
    Ok((pruned.stats.rows_selected, !footers.is_empty()))
}

#[tokio::test]
async fn only_a_block_that_may_match_is_opened() {
    let block = block();
    let mut older = block.clone();
    older.block.directory = None;
    for (present, absent) in searches(2_500).iter().zip(&searches(ROWS)) {
        assert_eq!(
            prune(&block, present).await.unwrap(),
            (GRANULE_ROWS, true),
            "{present:?}"
        );
        assert_eq!(
            prune(&block, absent).await.unwrap(),
            (0, false),
            "{absent:?}"
        );
        assert_eq!(
            prune(&older, absent).await.unwrap(),
            (0, true),
            "{absent:?}"
        );
    }
    // The token index has no numbers.
    assert_eq!(
        prune(&block, &attribute_is("number", "2500".into()))
            .await
            .unwrap(),
        (ROWS as usize, true)
    );
}

#[tokio::test]
async fn a_damaged_index_hides_no_row() {
    let (whole, mut errors) = (block(), [0; 4]);
    // Zeros in a Bloom filter would say that a value is absent.
    for start in (0..whole.bytes.len()).step_by(2_000) {
        let mut bytes = whole.bytes.to_vec();
        bytes[start..whole.bytes.len().min(start + 2_000)].fill(0);
        let damaged = EncodedBlock {
            bytes: bytes.into(),
            ..whole.clone()
        };
        for (search, errors) in searches(2_500).iter().zip(&mut errors) {
            match prune(&damaged, search).await {
                Ok((rows, _)) => assert_eq!(rows, GRANULE_ROWS, "zeros at {start}, {search:?}"),
                Err(error) => {
                    assert!(
                        matches!(error, BlockError::Damaged { .. })
                            && error.to_string().contains(PATH),
                        "{error}"
                    );
                    *errors += 1;
                }
            }
        }
    }
    assert!(errors.iter().all(|errors| *errors > 0), "{errors:?}");
}
