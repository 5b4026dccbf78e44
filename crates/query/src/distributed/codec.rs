//! Encodes and decodes the scans that are sent to other queriers.

use std::fmt;
use std::sync::Arc;

use arrow_schema::{Schema, SchemaRef};
use bonghwa_block::{Column, FooterCache, Predicate, ScanRequest};
use bonghwa_cluster::Directory;
use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::v1;
use bytes::Bytes;
use datafusion::common::{Result, internal_err};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion_proto::physical_plan::{
    PhysicalExtensionCodec, PhysicalPlanDecodeContext, PhysicalProtoConverterExtension,
};
use datafusion_proto::protobuf::PhysicalExprNode;
use object_store::ObjectStore;
use prost::Message;

use super::{Visit, WireError};
use crate::QueryError;
use crate::storage::deleted::Deleted;
use crate::storage::plan::{PlannedBlock, Source, TablePlan, Unit};
use crate::storage::predicate::TableColumn;
use crate::storage::scan::BlockScanExec;
use crate::storage::view::Tail;

/// The newest [`v1::ScanTask`] that this build reads and the one that it writes.
const VERSION: u32 = 1;

/// Encodes scans, and decodes them into scans that use this node's storage clients.
pub(super) struct ScanCodec {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) footers: Arc<FooterCache>,
    pub(super) directory: Arc<dyn Directory>,
}

impl fmt::Debug for ScanCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScanCodec")
    }
}

/// Returns the error for a scan that this node cannot decode. The calling querier then runs the
/// scan itself.
fn unreadable(what: impl fmt::Display) -> WireError {
    WireError(QueryError::Unavailable(format!(
        "a querier of another version sent a scan that cannot be read: {what}"
    )))
}

impl PhysicalExtensionCodec for ScanCodec {
    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        buffer: &mut Vec<u8>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let Some(scan) = node.downcast_ref::<BlockScanExec>() else {
            return internal_err!("{} is no scan of blocks and tails", node.name());
        };
        let request = &scan.plan().request;
        let late = scan.late().iter().map(|filter| {
            let filter = converter.physical_expr_to_proto(filter, self)?;
            Ok(Bytes::from(filter.encode_to_vec()))
        });
        let task = v1::ScanTask {
            version: VERSION,
            tenant: request.tenant.as_str().to_owned(),
            signal: v1::Signal::from(scan.plan().signal).into(),
            columns: request.columns.iter().map(Column::to_proto).collect(),
            names: scan
                .schema()
                .fields()
                .iter()
                .map(|field| field.name().clone())
                .collect(),
            predicate: Some(Predicate::to_proto(&request.predicate)),
            partitions: scan
                .partitions()
                .iter()
                .map(|units| write_partition(units))
                .collect(),
            limit: scan.limit().map(|limit| limit as u64),
            late: late.collect::<Result<_>>()?,
            deletes: scan.plan().deleted.deletes().cloned().collect(),
        };
        buffer.extend(task.encode_to_vec());
        Ok(())
    }

    fn try_decode(
        &self,
        buffer: &[u8],
        _: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let task = v1::ScanTask::decode(buffer).map_err(unreadable)?;
        if task.version > VERSION {
            return Err(unreadable(format!(
                "its version is {}, this build reads up to {VERSION}",
                task.version
            ))
            .into());
        }
        let signal = v1::Signal::try_from(task.signal).map_err(unreadable)?;
        let signal = Signal::try_from(signal).map_err(unreadable)?;
        let tenant = TenantId::new(&task.tenant).map_err(unreadable)?;
        // The query may read only the tenants for which the calling querier admitted it.
        let visit = context.session_config().get_extension::<Visit>();
        if !visit.is_some_and(|visit| visit.tenants.iter().any(|other| *other == tenant)) {
            return internal_err!(
                "the query sent a scan of tenant {tenant}, whose rows it may not see"
            );
        }
        let columns = task
            .columns
            .into_iter()
            .map(|column| Column::from_proto(signal, column));
        let columns: Vec<Column> = columns
            .collect::<std::result::Result<_, _>>()
            .map_err(unreadable)?;
        let schema = schema(signal, &columns, task.names)?;
        let predicate = Predicate::from_proto(signal, task.predicate.unwrap_or_default())
            .map_err(unreadable)?;
        let (store, footers) = (self.store.clone(), self.footers.clone());
        let source = Arc::new(Source {
            tenant: tenant.clone(),
            store,
            footers,
        });
        let partitions = task.partitions.into_iter().map(|partition| {
            partition
                .units
                .into_iter()
                .map(|unit| self.read_unit(unit, &source))
                .collect::<Result<Vec<_>>>()
        });
        let partitions: Vec<Vec<Arc<Unit>>> = partitions.collect::<Result<_>>()?;
        let decoding = PhysicalPlanDecodeContext::new(context, self);
        let late = task.late.into_iter().map(|filter| {
            let filter = PhysicalExprNode::decode(filter).map_err(unreadable)?;
            converter.proto_to_physical_expr(&filter, &schema, &decoding)
        });
        let late = late.collect::<Result<_>>()?;
        let request = Arc::new(ScanRequest {
            tenant,
            columns,
            predicate,
        });
        let units = partitions.iter().flatten().cloned().collect();
        let deleted = Deleted::new(signal, task.deletes.into_iter().map(Arc::new));
        let with_deleted = deleted.request(&request);
        let pruned = Default::default();
        let plan = TablePlan {
            signal,
            request,
            with_deleted,
            deleted,
            units,
            pruned,
            exact_rows: None,
        };
        let limit = task.limit.and_then(|limit| usize::try_from(limit).ok());
        Ok(Arc::new(BlockScanExec::task(
            Arc::new(plan),
            schema,
            partitions,
            limit,
            late,
        )))
    }
}

impl ScanCodec {
    fn read_unit(&self, unit: v1::ScanUnit, source: &Arc<Source>) -> Result<Arc<Unit>> {
        let v1::ScanUnit {
            min_time,
            max_time,
            rows,
            unit,
            deleted,
        } = unit;
        let unit = match unit {
            Some(v1::scan_unit::Unit::Block(v1::ScanBlock {
                path,
                bytes,
                deletes_through,
            })) => {
                let block = v1::Block {
                    path,
                    bytes,
                    deletes_through,
                    ..Default::default()
                };
                let time = (min_time, max_time);
                Unit::Block(Box::new(PlannedBlock::elsewhere(
                    source.clone(),
                    block,
                    rows,
                    time,
                    deleted,
                )))
            }
            Some(v1::scan_unit::Unit::Tail(v1::ScanTail {
                partition,
                watermark,
                through,
            })) => {
                let leader = self
                    .directory
                    .leader_of(&partition)
                    .map_err(|error| WireError(QueryError::from(error)))?;
                let rows = v1::TenantRows {
                    items: rows,
                    min_time,
                    max_time,
                    ..Default::default()
                };
                Unit::Tail(Arc::new(Tail {
                    partition,
                    watermark,
                    through,
                    rows,
                    leader,
                }))
            }
            None => {
                return Err(unreadable(
                    "it names something to read that is neither block nor tail",
                )
                .into());
            }
        };
        Ok(Arc::new(unit))
    }
}

/// Returns the columns under the names that the query uses.
fn schema(signal: Signal, columns: &[Column], names: Vec<String>) -> Result<SchemaRef> {
    if columns.len() != names.len() {
        return Err(unreadable(format!(
            "it has {} columns and {} names",
            columns.len(),
            names.len()
        ))
        .into());
    }
    let named = columns.iter().zip(names);
    let fields = named.map(|(column, name)| {
        TableColumn {
            name,
            column: column.clone(),
            indexed: false,
            ambiguous: false,
        }
        .field(signal)
    });
    Ok(Arc::new(Schema::new(fields.collect::<Vec<_>>())))
}

fn write_partition(units: &[Arc<Unit>]) -> v1::ScanPartition {
    let units = units.iter().map(|unit| {
        let (min_time, max_time) = unit.time();
        let of_unit = match &**unit {
            Unit::Block(block) => {
                let (path, bytes) = block.object();
                let deletes_through = block.deletes_through();
                v1::scan_unit::Unit::Block(v1::ScanBlock {
                    path,
                    bytes,
                    deletes_through,
                })
            }
            Unit::Tail(tail) => {
                let (partition, watermark, through) =
                    (tail.partition.clone(), tail.watermark, tail.through);
                v1::scan_unit::Unit::Tail(v1::ScanTail {
                    partition,
                    watermark,
                    through,
                })
            }
        };
        v1::ScanUnit {
            min_time,
            max_time,
            rows: unit.rows(),
            unit: Some(of_unit),
            deleted: unit.may_hold_deleted(),
        }
    });
    v1::ScanPartition {
        units: units.collect(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bonghwa_model::TenantSet;
    use bonghwa_protocol::{IngesterClient, RpcError};
    use datafusion::prelude::{SessionConfig, SessionContext};
    use datafusion_proto::bytes::{
        physical_plan_from_bytes_with_extension_codec, physical_plan_to_bytes_with_extension_codec,
    };
    use object_store::memory::InMemory;

    use super::*;
    use crate::admission::lifetime::Lifetime;
    use crate::admission::run::Limits;
    use crate::distributed::visit::Visits;
    use crate::sql::session;

    struct NoLeaders;

    impl Directory for NoLeaders {
        fn ingester(&self, _: u64) -> std::result::Result<Arc<dyn IngesterClient>, RpcError> {
            Err(RpcError::unavailable("there is none"))
        }

        fn leader_of(&self, _: &str) -> std::result::Result<Arc<dyn IngesterClient>, RpcError> {
            self.ingester(0)
        }
    }

    fn codec() -> ScanCodec {
        let (store, footers) = (
            Arc::new(InMemory::new()),
            Arc::new(FooterCache::new(1 << 20)),
        );
        ScanCodec {
            store,
            footers,
            directory: Arc::new(NoLeaders),
        }
    }

    /// Returns a scan of one block of tenant a.
    fn scan(codec: &ScanCodec) -> BlockScanExec {
        let tenant = TenantId::new("a").unwrap();
        let source = Arc::new(Source {
            tenant: tenant.clone(),
            store: codec.store.clone(),
            footers: codec.footers.clone(),
        });
        let object = v1::Block {
            path: "logs/1".into(),
            bytes: 100,
            ..Default::default()
        };
        let block = PlannedBlock::elsewhere(source, object, 7, (1, 2), true);
        let units = vec![Arc::new(Unit::Block(Box::new(block)))];
        let columns = vec![Column::Base("body")];
        let schema = schema(Signal::Logs, &columns, vec!["b".into()]).unwrap();
        let request = Arc::new(ScanRequest {
            tenant,
            columns,
            predicate: Predicate::default(),
        });
        let deleted = Deleted::new(
            Signal::Logs,
            [Arc::new(v1::Delete {
                id: 5,
                ..Default::default()
            })],
        );
        let (with_deleted, pruned) = (deleted.request(&request), Default::default());
        let partitions = vec![units.clone(), Vec::new()];
        let plan = TablePlan {
            signal: Signal::Logs,
            request,
            with_deleted,
            deleted,
            units,
            pruned,
            exact_rows: None,
        };
        BlockScanExec::task(Arc::new(plan), schema, partitions, Some(3), Vec::new())
    }

    /// Encodes the scan, and decodes it for a query of these tenants.
    fn sent(tenants: &str) -> Result<Arc<dyn ExecutionPlan>> {
        let codec = codec();
        let bytes = physical_plan_to_bytes_with_extension_codec(Arc::new(scan(&codec)), &codec)?;
        let limits = Limits::new(&crate::EngineOptions {
            concurrent: 1,
            ..Default::default()
        });
        let visits = Visits::new(&limits);
        let lifetime = Lifetime::new(std::time::Duration::from_secs(5), &limits.pool);
        let visit = visits.begin(
            &TenantSet::parse(tenants).unwrap(),
            &lifetime,
            &session::runtime(1 << 20, &lifetime.memory)?,
        );
        let context = SessionContext::new_with_config(SessionConfig::new().with_extension(visit));
        physical_plan_from_bytes_with_extension_codec(&bytes, &context.task_ctx(), &codec)
    }

    #[test]
    fn scans_come_back() {
        let read = sent("a|b").unwrap();
        let (read, scan) = (
            read.downcast_ref::<BlockScanExec>().unwrap(),
            scan(&codec()),
        );
        assert_eq!(format!("{read:?}"), format!("{scan:?}"));
        assert_eq!((read.schema(), read.limit()), (scan.schema(), Some(3)));
        assert_eq!(read.plan().request.tenant, scan.plan().request.tenant);
        assert_eq!(read.plan().request.columns, scan.plan().request.columns);
        assert_eq!(
            read.plan()
                .deleted
                .deletes()
                .map(|delete| delete.id)
                .collect::<Vec<_>>(),
            [5]
        );
        assert_eq!(
            read.partitions().iter().map(Vec::len).collect::<Vec<_>>(),
            [1, 0]
        );
        let (unit, Unit::Block(block)) = (&read.partitions()[0][0], &*read.partitions()[0][0])
        else {
            panic!()
        };
        assert_eq!(
            (unit.rows(), unit.time(), unit.may_hold_deleted()),
            (7, (1, 2), true)
        );
        assert_eq!(block.object(), ("logs/1".into(), 100));
    }

    #[test]
    fn a_query_reads_no_other_tenants_rows() {
        for tenants in ["b", "b|c"] {
            let error = sent(tenants).unwrap_err().to_string();
            assert!(error.contains("may not see"), "{error}");
        }
    }
}
