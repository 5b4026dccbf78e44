//! A view is the data that one query sees: the blocks of one catalog copy, and each partition's
//! tail from that copy's watermark to a fixed position. Each record is in exactly one of the two,
//! even during a flush. If a leader is not reached in time, its tail is left out and the answer
//! names the partition as missing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_block::{AttributeScope, Column, Predicate};
use bonghwa_cluster::{Catalog, ClusterView, Directory, TenantBlock, seam};
use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::{IngesterClient, RpcError, RpcErrorKind, v1};
use futures::future::try_join_all;

use crate::QueryError;
use crate::storage::leaderless::{GLANCE, Leaderless};

/// How long to retry when leaders have trimmed rows that the catalog copy still expects in tails.
/// After a start, the copy may be many versions behind.
const CATCH_UP: Duration = Duration::from_secs(10);
/// How long to wait for a newer catalog before retrying with the current one.
const NEWER_WITHIN: Duration = Duration::from_secs(1);
/// How long to search for partition leaders, if the query has at least twice that time.
const PATIENCE: Duration = Duration::from_secs(8);
/// The minimum time that a leader gets to answer during a late retry.
const ONE_ANSWER: Duration = Duration::from_millis(500);

/// The blocks and tails of one signal that a query sees.
pub(crate) struct View {
    pub(crate) signal: Signal,
    pub(crate) blocks: Vec<TenantBlock>,
    pub(crate) tails: Vec<Arc<Tail>>,
    /// The open deletes. Their rows are still stored, but must be hidden.
    pub(crate) deletes: Vec<Arc<v1::Delete>>,
    /// Partitions whose tails are not in view, because no leader of theirs could be reached.
    pub(crate) missing: Vec<String>,
    /// Partitions and blocks created after this time, in Unix nanoseconds, may not be in view.
    pub(crate) as_of: i64,
}

/// The rows of one partition that the catalog copy's blocks do not hold.
pub(crate) struct Tail {
    pub(crate) partition: String,
    pub(crate) watermark: u64,
    pub(crate) through: u64,
    /// The leader's summary of the rows in this tail. Never empty.
    pub(crate) rows: v1::TenantRows,
    pub(crate) leader: Arc<dyn IngesterClient>,
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "View({}, {} blocks, {} tails)",
            self.signal,
            self.blocks.len(),
            self.tails.len()
        )
    }
}

impl fmt::Debug for Tail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Tail({}, {}..={})",
            self.partition,
            self.watermark + 1,
            self.through
        )
    }
}

impl Tail {
    /// Asks the leader for columns of the rows that meet a predicate.
    pub(crate) fn request(
        &self,
        tenant: &TenantId,
        columns: &[Column],
        predicate: &Predicate,
    ) -> v1::TailRequest {
        v1::TailRequest {
            partition: self.partition.clone(),
            tenant: tenant.as_str().to_owned(),
            watermark: self.watermark,
            through: self.through,
            columns: columns.iter().map(Column::to_proto).collect(),
            predicate: Some(predicate.to_proto()),
            // Leaders that run release dbd358c need these fields.
            min_time: predicate.min_time,
            max_time: predicate.max_time,
            services: predicate.services.clone().unwrap_or_default(),
            metric_names: predicate.metric_names.clone().unwrap_or_default(),
            ..Default::default()
        }
    }
}

impl View {
    /// Creates an empty view.
    pub(crate) fn empty(signal: Signal) -> Self {
        View {
            signal,
            blocks: Vec::new(),
            tails: Vec::new(),
            deletes: Vec::new(),
            missing: Vec::new(),
            as_of: i64::MAX,
        }
    }

    /// Takes consistent views of these signals from one catalog copy, within the time that the
    /// query has left.
    pub(crate) async fn take(
        cluster: &ClusterView,
        directory: &dyn Directory,
        leaderless: &Leaderless,
        tenant: &TenantId,
        signals: &BTreeSet<Signal>,
        time: Duration,
    ) -> Result<BTreeMap<Signal, Arc<View>>, QueryError> {
        let start = seam::now();
        let patience = PATIENCE.min(time / 2);
        loop {
            let age = i64::try_from(cluster.age().as_nanos()).unwrap_or(i64::MAX);
            let as_of = seam::unix_nanos().saturating_sub(age);
            let catalog = cluster.current();
            let version = catalog.version();
            let left = patience
                .saturating_sub(start.elapsed())
                .max(ONE_ANSWER.min(patience));
            let of_signals = signals.iter().map(|signal| {
                of_signal(
                    &catalog, directory, leaderless, tenant, *signal, as_of, left,
                )
            });
            match try_join_all(of_signals).await {
                Ok(views) => {
                    return Ok(views
                        .into_iter()
                        .map(|view| (view.signal, Arc::new(view)))
                        .collect());
                }
                Err(error) if is_stale(&error) && start.elapsed() < CATCH_UP => {
                    tracing::debug!(version, %error, "taking a newer catalog");
                    // If no newer catalog arrives in time, the next attempt shows whether one is
                    // needed.
                    let _ = cluster.wait_for_version(version + 1, NEWER_WITHIN).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns the summaries of the tenant's rows in all blocks and tails in view.
    pub(crate) fn rows(&self) -> impl Iterator<Item = &v1::TenantRows> {
        self.blocks
            .iter()
            .map(TenantBlock::rows)
            .chain(self.tails.iter().map(|tail| &tail.rows))
    }

    /// Returns the kinds of values that each attribute has in view.
    pub(crate) fn attribute_kinds(&self) -> AttributeKinds {
        let mut kinds = AttributeKinds::default();
        for rows in self.rows() {
            for attribute in &rows.attributes {
                *kinds.known.entry(place(attribute)).or_default() |= attribute.kinds;
            }
            if !rows.attributes_complete {
                let last = rows
                    .attributes
                    .last()
                    .map_or((AttributeScope::Any, String::new()), place);
                kinds.listed_to = Some(
                    kinds
                        .listed_to
                        .map_or(last.clone(), |to: Place| to.min(last)),
                );
            }
        }
        kinds
    }
}

/// Returns whether the error means that the partition is gone, or that its leader no longer has the
/// expected rows.
fn is_stale(error: &RpcError) -> bool {
    matches!(
        error.kind,
        RpcErrorKind::StaleWatermark | RpcErrorKind::NotFound
    )
}

async fn of_signal(
    catalog: &Catalog,
    directory: &dyn Directory,
    leaderless: &Leaderless,
    tenant: &TenantId,
    signal: Signal,
    as_of: i64,
    patience: Duration,
) -> Result<View, RpcError> {
    let partitions = catalog.partitions(signal).map(|partition| {
        let patience = if leaderless.has(catalog, partition) {
            patience.min(GLANCE)
        } else {
            patience
        };
        describe(directory, leaderless, tenant, partition, patience)
    });
    let blocks = catalog.tenant_blocks(signal, tenant).cloned().collect();
    let deletes = catalog
        .deletes()
        .filter(|delete| delete.tenant == tenant.as_str() && delete.model_signal() == Ok(signal))
        .cloned()
        .collect();
    let mut view = View {
        signal,
        blocks,
        tails: Vec::new(),
        deletes,
        missing: Vec::new(),
        as_of,
    };
    for described in try_join_all(partitions).await? {
        match described {
            Described::Empty => {}
            Described::Tail(tail) => view.tails.push(Arc::new(tail)),
            Described::Missing(partition) => view.missing.push(partition),
        }
    }
    Ok(view)
}

/// The result of asking a partition's leader about its tail.
enum Described {
    Empty,
    Tail(Tail),
    /// The leader of the named partition could not be reached.
    Missing(String),
}

async fn describe(
    directory: &dyn Directory,
    leaderless: &Leaderless,
    tenant: &TenantId,
    partition: &v1::Partition,
    patience: Duration,
) -> Result<Described, RpcError> {
    let watermark = partition.watermark;
    let tenant = tenant.as_str().to_owned();
    let request = v1::DescribeTailRequest {
        partition: partition.name.clone(),
        tenant,
        watermark,
        is_live: false,
    };
    let asking = async {
        let leader = directory.leader_of(&partition.name)?;
        let answer = leader.describe_tail(request.clone()).await?;
        Ok::<_, RpcError>((leader, answer))
    };
    let answered = seam::timeout(patience, asking).await;
    let answered = answered
        .unwrap_or_else(|_| Err(RpcError::timeout(format!("no answer within {patience:?}"))));
    match answered {
        Ok((
            leader,
            v1::DescribeTailResponse {
                through,
                rows: Some(rows),
            },
        )) if rows.items > 0 && through > watermark => Ok(Described::Tail(Tail {
            partition: partition.name.clone(),
            watermark,
            through,
            rows,
            leader,
        })),
        Ok(_) => Ok(Described::Empty),
        Err(error) if error.is_retryable() => {
            tracing::warn!(partition = partition.name, %error, "a query leaves out a tail");
            if let Ok(leader) = directory.leader_of(&partition.name) {
                leaderless.add(leader, request);
            }
            Ok(Described::Missing(partition.name.clone()))
        }
        Err(error) => Err(error),
    }
}

/// An attribute's sort key in the catalog.
type Place = (AttributeScope, String);

fn place(attribute: &v1::AttributeType) -> Place {
    let scope = match attribute.scope() {
        v1::AttributeScope::Resource => AttributeScope::Resource,
        v1::AttributeScope::Record | v1::AttributeScope::Unspecified => AttributeScope::Record,
    };
    (scope, attribute.key.clone())
}

/// An unlisted attribute may have any type, so it is treated as unindexed text.
const EVERY_KIND: u32 = u32::MAX;

/// The attributes in view and the kinds of their values.
#[derive(Debug, Default)]
pub(crate) struct AttributeKinds {
    known: BTreeMap<Place, u32>,
    /// Set if the catalog truncated a block's key list. Any key from this one on may exist.
    listed_to: Option<Place>,
}

impl AttributeKinds {
    /// Merges the attributes of two views.
    pub(crate) fn and(mut self, other: Self) -> Self {
        for (place, kinds) in other.known {
            *self.known.entry(place).or_default() |= kinds;
        }
        self.listed_to = match (self.listed_to, other.listed_to) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        self
    }

    /// Returns the kinds of an attribute's values, or `None` if it is certain that no record has
    /// the attribute.
    pub(crate) fn of(&self, scope: AttributeScope, key: &str) -> Option<u32> {
        match scope {
            AttributeScope::Any => {
                let (record, resource) = (
                    self.of(AttributeScope::Record, key),
                    self.of(AttributeScope::Resource, key),
                );
                record.map_or(resource, |kinds| Some(kinds | resource.unwrap_or(0)))
            }
            scope => {
                let place = (scope, key.to_owned());
                let unlisted = self
                    .listed_to
                    .as_ref()
                    .is_some_and(|to| place > *to)
                    .then_some(EVERY_KIND);
                let known = self.known.get(&place).copied();
                known.map_or(unlisted, |kinds| Some(kinds | unlisted.unwrap_or(0)))
            }
        }
    }

    /// Returns the attributes that occur in the query's view of the data.
    pub(crate) fn places(&self) -> impl Iterator<Item = &Place> {
        self.known.keys()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::sql::mentions::Mentions;
    use crate::sql::{statement, table};
    use bonghwa_model::Kind;

    #[test]
    fn what_is_not_listed_is_text_that_no_index_holds() {
        let mut kinds = AttributeKinds::default();
        for key in ["a", "z"] {
            kinds
                .known
                .insert((AttributeScope::Record, key.to_owned()), Kind::Str.bit());
        }
        kinds.listed_to = Some((AttributeScope::Record, "b".to_owned()));
        let mut parsed =
            statement::parse("SELECT attributes['a'], attributes['c'], attributes['z'] FROM logs")
                .unwrap();
        let mentions = Mentions::of(statement::inner_mut(&mut parsed).unwrap());
        let columns = table::attribute_columns(&mentions, Signal::Logs, &kinds);
        let found: Vec<_> = columns
            .iter()
            .map(|c| (c.field(Signal::Logs).data_type().clone(), c.indexed))
            .collect();
        let text = arrow_schema::DataType::Utf8;
        assert_eq!(
            found,
            [(text.clone(), true), (text.clone(), false), (text, false)]
        );
    }
}
