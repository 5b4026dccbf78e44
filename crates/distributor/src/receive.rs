//! Handles a write request of any protocol: checks the limits, decodes the request, splits it by
//! partition and appends the parts.
//!
//! A request above 16 MiB is appended in chunks, so that each fits into a message between nodes. If
//! such a request fails, queries may already see some of its chunks before the sender retries.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bonghwa_cluster::seam::Instant;
use bonghwa_cluster::{Catalog, ClusterView, Directory, seam};
use bonghwa_model::batch::Batch;
use bonghwa_model::{Signal, TenantId, TenantLabels};
use bonghwa_protocol::v1::TenantRates;
use bonghwa_protocol::{BatchId, EncodedBatch, MetaClient, RpcError, RpcErrorKind};
use bonghwa_ring::ShardWidthOptions;
use bonghwa_wire::compress::Encoding;
use bonghwa_wire::remote_write::{self, Received, Version, Written};
use bonghwa_wire::{DecodeOptions, Decoded, Format, WireError, heartbeat, span_metrics};
use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::Semaphore;
use xxhash_rust::xxh3::{Xxh3, xxh3_128_with_seed};

use crate::active::ActiveSeries;
use crate::body::{BodyError, Inflight, decompress};
use crate::counting::Counting;
use crate::limits::{self, Limited, Limits};
use crate::metadata::MetadataCache;
use crate::replicas::{self, ReplicaOptions, Replicas};
use crate::route::{Part, Router};
use crate::service_graph::{ServiceGraph, ServiceGraphOptions};
use crate::{CountingOptions, TenantLimits, metrics};

/// A request above this size is appended in chunks, so that each chunk fits into a message between
/// nodes.
const PIECE_BYTES: usize = 16 << 20;
/// The pause before a chunk is offered to a full head again.
const FLUSH_PAUSE: Duration = Duration::from_millis(500);

/// Configuration of the distributor.
#[derive(Clone, Debug)]
pub struct Options {
    /// Maximum bytes of a request body as sent.
    pub max_body_bytes: usize,
    /// Maximum bytes of a request body after decompression.
    pub max_decompressed_bytes: usize,
    /// Maximum bytes of all request bodies that are in memory at once.
    pub max_inflight_bytes: usize,
    /// Time limit for receiving a body. Each chunk must arrive within a tenth of this time.
    pub body_timeout: Duration,
    /// Time limit for an append, including retries after a failover.
    pub append_timeout: Duration,
    /// Ingest limits per tenant, and the number of partitions that each tenant writes to.
    pub limits: TenantLimits,
    /// Options that decide when a service's data is spread over more partitions.
    pub widths: ShardWidthOptions,
    /// The limits that the decoder applies to records.
    pub decode: DecodeOptions,
    /// How old a record may be.
    pub max_age: MaxAge,
    /// How high-availability Prometheus replicas are identified and elected.
    pub replicas: ReplicaOptions,
    /// An instance that pushes OTLP metrics gets a heartbeat (`up`) if its newest point is at most
    /// this old. `None` turns heartbeats off.
    pub heartbeats: Option<Duration>,
    /// The fields of log bodies that are copied into attributes.
    pub log_fields: Vec<String>,
    /// Options for span metrics. `None` turns them off.
    pub span_metrics: Option<CountingOptions>,
    /// Options for the service graph. `None` turns it off.
    pub service_graph: Option<ServiceGraphOptions>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            max_body_bytes: 64 << 20,
            max_decompressed_bytes: 64 << 20,
            max_inflight_bytes: 256 << 20,
            body_timeout: Duration::from_secs(100),
            append_timeout: Duration::from_secs(10),
            limits: TenantLimits::default(),
            widths: ShardWidthOptions::default(),
            decode: DecodeOptions::default(),
            max_age: MaxAge::default(),
            replicas: ReplicaOptions::default(),
            heartbeats: Some(Duration::from_secs(3600)),
            log_fields: Vec::new(),
            span_metrics: None,
            service_graph: None,
        }
    }
}

/// The maximum age of an incoming record by tenant and signal, in nanoseconds. Compaction would
/// drop older records, because they are past retention. `None` allows any age.
#[derive(Clone)]
pub struct MaxAge(Arc<AgeOf>);

type AgeOf = dyn Fn(&TenantId, Signal) -> Option<i64> + Send + Sync;

impl MaxAge {
    /// Uses this function to look up the maximum age.
    pub fn new(of: impl Fn(&TenantId, Signal) -> Option<i64> + Send + Sync + 'static) -> Self {
        MaxAge(Arc::new(of))
    }

    /// Returns the maximum age of a tenant's records.
    pub fn of(&self, tenant: &TenantId, signal: Signal) -> Option<i64> {
        self.0(tenant, signal)
    }
}

impl Default for MaxAge {
    fn default() -> Self {
        MaxAge::new(|_, _| None)
    }
}

impl fmt::Debug for MaxAge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MaxAge")
    }
}

/// An incoming write request.
pub(crate) struct Request {
    pub signal: Signal,
    pub tenant: TenantId,
    pub message: Message,
    pub encoding: Encoding,
    pub body: axum::body::Body,
    pub content_length: Option<u64>,
    /// Whether the body starts with gRPC's message prefix.
    pub framed: bool,
    /// The caller's idempotency key, which lets a retried request be stored only once. Without a
    /// key, the body's bytes identify the request.
    pub key: Option<Bytes>,
}

/// The type of message in a request body.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Message {
    /// An OTLP export request.
    Otlp(Format),
    /// A Prometheus remote write request.
    RemoteWrite(Version),
    /// Loki's log streams.
    Loki(Format),
    /// Jaeger's spans in protobuf.
    JaegerProtobuf,
    /// Jaeger's spans in Thrift.
    JaegerThrift,
    /// Zipkin's spans.
    Zipkin(Format),
}

impl Message {
    /// Decodes a request. Only remote write requests yield metadata and counts of written items.
    fn decode(
        self,
        signal: Signal,
        bytes: &[u8],
        options: &DecodeOptions,
    ) -> Result<Received, WireError> {
        let decoded = match self {
            Message::Otlp(format) => bonghwa_wire::decode_as(format, signal, bytes, options)?,
            Message::Loki(format) => bonghwa_wire::loki::decode(format, bytes, options)?,
            Message::JaegerProtobuf => bonghwa_wire::jaeger::decode_protobuf(bytes, options)?,
            Message::JaegerThrift => bonghwa_wire::jaeger::decode_thrift(bytes, options)?,
            Message::Zipkin(format) => bonghwa_wire::zipkin::decode(format, bytes, options)?,
            Message::RemoteWrite(version) => return remote_write::decode(version, bytes, options),
        };
        Ok(Received {
            decoded,
            written: Written::default(),
            metadata: Vec::new(),
            replica: None,
        })
    }

    /// Returns the compression that the protocol itself requires, in addition to any
    /// Content-Encoding.
    fn encoding(self) -> Encoding {
        if matches!(self, Message::Loki(Format::Protobuf)) {
            Encoding::Snappy
        } else {
            Encoding::Identity
        }
    }
}

/// The result of a write request: how many items were accepted or rejected, and why.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub rejected: u64,
    pub message: String,
    /// The counts of accepted remote write items.
    pub written: Written,
    /// A message, set if nothing was stored because another replica is elected.
    pub passed_over: Option<String>,
}

/// The reason why a whole write request failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReceiveError {
    #[error(transparent)]
    Body(#[from] BodyError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("{}", .0.message)]
    Limited(Limited),
    #[error(
        "the body is empty: send a message of remote write compressed with snappy, or see whether a proxy drops bodies"
    )]
    Empty,
    #[error("{0}")]
    Frame(String),
    #[error("no partition takes {0} now: the ring has no active one")]
    NoPartition(Signal),
    #[error(transparent)]
    Append(RpcError),
    #[error(
        "whether the samples of this replica are to be taken cannot be decided now ({0}): send them again"
    )]
    Election(RpcError),
}

/// The write path of one node.
pub struct Receiver {
    pub(crate) options: Options,
    pub(crate) inflight: Arc<Inflight>,
    /// Permits for decompressing large bodies. Only a few run at once, because the decompressed
    /// size is unknown in advance.
    large: Semaphore,
    pub(crate) labels: TenantLabels,
    limits: Limits,
    active: ActiveSeries,
    replicas: Replicas,
    pub(crate) described: MetadataCache,
    pub(crate) span_metrics: Option<Counting<span_metrics::Counts>>,
    pub(crate) service_graph: Option<ServiceGraph>,
    router: Router,
    pub(crate) view: Arc<ClusterView>,
    directory: Arc<dyn Directory>,
}

impl Receiver {
    /// Creates a receiver that finds partitions in `view` and their leaders in `directory`.
    pub fn new(
        options: Options,
        meta: Arc<dyn MetaClient>,
        view: Arc<ClusterView>,
        directory: Arc<dyn Directory>,
    ) -> Arc<Self> {
        Arc::new(Receiver {
            inflight: Inflight::new(options.max_inflight_bytes),
            large: Semaphore::new(std::thread::available_parallelism().map_or(2, usize::from)),
            labels: TenantLabels::default(),
            limits: Limits::new(options.limits.clone()),
            active: ActiveSeries::default(),
            replicas: Replicas::new(options.replicas.failover_after, meta, view.clone()),
            described: MetadataCache::default(),
            span_metrics: options.span_metrics.clone().map(Counting::new),
            service_graph: options.service_graph.clone().map(ServiceGraph::new),
            router: Router::new(options.widths, seam::now()),
            options,
            view,
            directory,
        })
    }

    /// Tells the receiver by how many bytes the process may still grow. Large requests that need
    /// more are refused.
    pub fn set_memory_room(&self, bytes: usize) {
        self.inflight.room.store(bytes, Ordering::Relaxed);
    }

    /// Handles a write request. After `Ok`, all records that were not rejected are durable and
    /// readable.
    pub(crate) async fn receive(&self, request: Request) -> Result<Outcome, ReceiveError> {
        let (signal, tenant, key) = (request.signal, request.tenant, request.key);
        let mut held = self.inflight.hold(&tenant);
        let limit = self.options.max_body_bytes
            + if request.framed {
                crate::grpc::PREFIX
            } else {
                0
            };
        let body = crate::body::read(
            request.body,
            request.content_length,
            limit,
            self.options.body_timeout,
            &mut held,
        )
        .await?;
        let (message, compressed) = if request.framed {
            crate::grpc::unframe(&body)?
        } else {
            (&body[..], true)
        };
        let encoding = if compressed {
            request.encoding
        } else {
            Encoding::Identity
        };
        // Reject an empty remote write body. A valid body is never empty, because snappy always
        // writes a length prefix.
        if message.is_empty() && matches!(request.message, Message::RemoteWrite(_)) {
            return Err(ReceiveError::Empty);
        }
        // Decoding a large body must not block the other requests on this thread. The threshold is
        // lower for compressed bodies, because they expand.
        let plain = [encoding, request.message.encoding()] == [Encoding::Identity; 2];
        let large = message.len() > if plain { 256 << 10 } else { 32 << 10 };
        // The decoded rows take about as much memory as the message. If its size is known, a
        // refusal need not wait for a permit.
        if plain {
            held.grow(message.len())?;
        }
        let rates = self.rates(&tenant);
        let mut decode = || {
            let limit = self.options.max_decompressed_bytes;
            let message = decompress(encoding, message, limit, &mut held)?;
            let message = decompress(request.message.encoding(), &message, limit, &mut held)?;
            if !plain {
                held.grow(message.len())?;
            }
            if !Limits::counts_items(signal) {
                self.admit(&tenant, signal, message.len())?;
            }
            metrics::RECEIVED_BYTES
                .with_label_values(&[&self.labels.of(&tenant), signal.as_str()])
                .inc_by(message.len() as u64);
            let replicas = rates
                .accept_ha_samples
                .then(|| self.options.replicas.labels.clone());
            let (now_ns, max_age_ns) =
                (seam::unix_nanos(), self.options.max_age.of(&tenant, signal));
            let labels = limits::of_labels(&rates, self.options.decode.labels);
            let options = DecodeOptions {
                now_ns,
                max_age_ns,
                replicas,
                labels,
                ..self.options.decode.clone()
            };
            let name = request_name(&tenant, signal, key.as_deref().unwrap_or(&message));
            let mut received = request.message.decode(signal, &message, &options)?;
            received
                .metadata
                .retain(|metadata| self.described.is_new(&tenant, metadata, seam::now()));
            Ok::<_, ReceiveError>((name, received))
        };
        let (name, received) = if large {
            // Acquiring a permit cannot fail, because the semaphore is never closed.
            let _turn = self.large.acquire().await;
            seam::in_place(decode)?
        } else {
            decode()?
        };
        drop(body);
        let Received {
            mut decoded,
            mut written,
            metadata,
            replica,
        } = received;
        if let Some(replica) = replica {
            let elected = self
                .replicas
                .elected(&tenant, &replica)
                .await
                .map_err(|error| match error.kind {
                    RpcErrorKind::Invalid => ReceiveError::Append(error),
                    _ => ReceiveError::Election(error),
                })?;
            if elected != replica.name {
                let rows = decoded.batch.rows() as u64;
                metrics::DEDUPLICATED
                    .with_label_values(&[&self.labels.of(&tenant)])
                    .inc_by(rows);
                let passed_over = Some(replicas::passed_over(&replica, &elected));
                return Ok(Outcome {
                    written,
                    passed_over,
                    ..Default::default()
                });
            }
        }
        if Limits::counts_items(signal) {
            let (cost, is_remote_write) = (
                decoded.batch.rows() + metadata.len(),
                matches!(request.message, Message::RemoteWrite(_)),
            );
            if let Err(limited) = self.admit(&tenant, signal, cost)
                && !(is_remote_write
                    && self
                        .limits
                        .admit_overdue(&tenant, name, cost as f64, seam::now()))
            {
                return Err(limited);
            }
        }
        self.active.keep(
            &tenant,
            rates.metrics_active_series,
            &mut decoded,
            &mut written,
            seam::now(),
        );
        let heartbeats = self
            .options
            .heartbeats
            .filter(|_| matches!(request.message, Message::Otlp(_)));
        let outcome = self.accept(&tenant, name, decoded, heartbeats).await?;
        if !metadata.is_empty() {
            // Append metadata as a separate request, so that it does not change the samples'
            // deduplication id. The metadata's id changes every hour, so that an identical request
            // can store it again.
            let arrival = seam::unix_nanos();
            let name = xxh3_128_with_seed(&name.to_le_bytes(), MetadataCache::period(arrival));
            self.append(
                &tenant,
                name,
                remote_write::metadata_batch(&metadata, arrival),
            )
            .await?;
            self.described.remember(&tenant, &metadata, seam::now());
        }
        Ok(Outcome { written, ..outcome })
    }

    /// Returns the limits that currently apply to a tenant.
    fn rates(&self, tenant: &TenantId) -> TenantRates {
        *self
            .limits
            .of(tenant, self.view.current().tenant_limits(tenant))
    }

    fn admit(&self, tenant: &TenantId, signal: Signal, cost: usize) -> Result<(), ReceiveError> {
        let catalog = self.view.current();
        let given = catalog.tenant_limits(tenant);
        self.limits
            .admit(tenant, given, signal, cost as f64, seam::now())
            .map_err(ReceiveError::Limited)
    }

    /// Counts and appends the decoded records. Adds heartbeats for senders whose points are recent
    /// enough.
    async fn accept(
        &self,
        tenant: &TenantId,
        name: u128,
        mut decoded: Decoded,
        heartbeats: Option<Duration>,
    ) -> Result<Outcome, ReceiveError> {
        let signal = decoded.batch.signal();
        for rejection in &decoded.reasons {
            let reason = rejection.reason.as_str();
            metrics::DISCARDED
                .with_label_values(&[&self.labels.of(tenant), signal.as_str(), reason])
                .inc_by(rejection.count);
        }
        if let in_1970 @ 1.. = decoded.in_1970() {
            metrics::IN_1970
                .with_label_values(&[&self.labels.of(tenant), signal.as_str()])
                .inc_by(in_1970);
        }
        let outcome = Outcome {
            rejected: decoded.rejected,
            message: decoded.message(),
            ..Default::default()
        };
        let rows = decoded.batch.rows() as u64;
        if rows > 0 {
            if let (Batch::Logs(logs), fields @ [_, ..]) =
                (&mut decoded.batch, &self.options.log_fields[..])
            {
                seam::in_place(|| crate::log_fields::promote(logs, fields));
            }
            let name = if decoded.rejected > 0 {
                name_of_kept(name, &decoded.batch)
            } else {
                name
            };
            let pieces = decoded.batch.heap_bytes().div_ceil(PIECE_BYTES);
            if let Some(max_age) = heartbeats {
                // Heartbeats are added by the server, so they affect neither the tenant's limits
                // nor deduplication ids.
                let max_age = i64::try_from(max_age.as_nanos()).unwrap_or(i64::MAX);
                heartbeat::add(&mut decoded.batch, seam::unix_nanos(), max_age);
            }
            let uncounted = self.uncounted(&decoded.batch);
            if pieces <= 1 {
                self.append(tenant, name, decoded.batch).await?;
            } else {
                // Include the accepted rows' timestamps in the deduplication id. A retry may reject
                // different rows and so get different chunks, which must not be dropped as
                // duplicates.
                let times = (0..rows as usize).map(|row| decoded.batch.times()[row] as u64);
                let name = times.fold(name, |name, time| {
                    xxh3_128_with_seed(&name.to_le_bytes(), time)
                });
                let all = Vec::from_iter(0..decoded.batch.rows() as u32);
                for (number, piece) in (1..).zip(all.chunks((rows as usize).div_ceil(pieces))) {
                    self.append_chunk(tenant, name ^ number, &decoded.batch, piece)
                        .await?;
                }
            }
            self.count_spans(tenant, uncounted);
            metrics::RECEIVED_ITEMS
                .with_label_values(&[&self.labels.of(tenant), signal.as_str()])
                .inc_by(rows);
        }
        Ok(outcome)
    }

    /// Appends some rows of a large request. Its earlier chunks can fill a small head, so it waits
    /// for their flush. The sender would otherwise have to send the whole request again.
    async fn append_chunk(
        &self,
        tenant: &TenantId,
        name: u128,
        batch: &Batch,
        rows: &[u32],
    ) -> Result<(), ReceiveError> {
        let deadline = seam::now() + self.options.append_timeout;
        loop {
            let chunk = seam::in_place(|| batch.take(rows));
            match self.append(tenant, name, chunk).await {
                Err(ReceiveError::Append(RpcError {
                    kind: RpcErrorKind::Overloaded { .. },
                    ..
                })) if seam::now() < deadline => seam::sleep(FLUSH_PAUSE).await,
                appended => return appended,
            }
        }
    }

    /// Appends all parts of a batch. If a partition was sealed meanwhile, its part is routed again
    /// with the newer ring.
    pub(crate) async fn append(
        &self,
        tenant: &TenantId,
        name: u128,
        batch: Batch,
    ) -> Result<(), ReceiveError> {
        let deadline = seam::now() + self.options.append_timeout;
        let signal = batch.signal();
        let mut left = vec![(name, batch)];
        loop {
            let catalog = self.view.current();
            let shard = self
                .limits
                .of(tenant, catalog.tenant_limits(tenant))
                .shuffle_shard as usize;
            let mut appends = Vec::new();
            for (name, batch) in left {
                let parts = self
                    .router
                    .split(&catalog, tenant, shard, batch, seam::now());
                let parts = parts.ok_or(ReceiveError::NoPartition(signal))?;
                appends.extend(
                    parts
                        .into_iter()
                        .map(|part| self.append_part(tenant, name, part, deadline)),
                );
            }
            // Wait for all appends, because a cancelled part might still be stored.
            let results = join_all(appends).await;
            left = Vec::new();
            let mut failed = None;
            for result in results {
                match result {
                    Ok(()) => {}
                    Err((name, batch, error)) if wants_newer_ring(&error) => {
                        left.push((name, batch));
                        failed = failed.or(Some((true, error)));
                    }
                    Err((_, _, error)) => failed = Some((false, error)),
                }
            }
            match failed {
                None => return Ok(()),
                Some((true, error)) => {
                    let left = deadline.saturating_duration_since(seam::now());
                    let newer = |newer: &Catalog| newer.version() > catalog.version();
                    self.view
                        .wait_for(left, newer)
                        .await
                        .map_err(|_| ReceiveError::Append(error))?;
                }
                Some((false, error)) => return Err(ReceiveError::Append(error)),
            }
        }
    }

    /// Sends a part to its partition's leader, with a deduplication id derived from the request's.
    /// The client retries unanswered calls, and the partition stores the part once. Returns the
    /// part if it was not stored.
    async fn append_part(
        &self,
        tenant: &TenantId,
        request: u128,
        part: Part,
        deadline: Instant,
    ) -> Result<(), (u128, Batch, RpcError)> {
        let name = part_name(request, &part);
        let batch = Arc::new(part.batch);
        let encoded = EncodedBatch::new(batch.clone()).named(BatchId::new(name));
        let append = async {
            let leader = self.directory.leader_of(&part.partition)?;
            leader.append(&part.partition, tenant, encoded).await
        };
        let result =
            match seam::timeout(deadline.saturating_duration_since(seam::now()), append).await {
                Ok(result) => result,
                Err(_) => {
                    let waited = self.options.append_timeout;
                    let message = format!(
                        "partition {} did not ack within {waited:?}; it may still",
                        part.partition
                    );
                    Err(RpcError::timeout(message))
                }
            };
        result
            .map(drop)
            .map_err(|error| (name, Arc::unwrap_or_clone(batch), error))
    }
}

/// Returns whether the append failed because the partition is leaving or has left the ring. In that
/// case, the data was not stored.
fn wants_newer_ring(error: &RpcError) -> bool {
    matches!(error.kind, RpcErrorKind::Sealed | RpcErrorKind::NotFound)
}

/// Returns the deduplication id of a request. A retry has the same bytes, so it gets the same id.
fn request_name(tenant: &TenantId, signal: Signal, key: &[u8]) -> u128 {
    let mut hasher = Xxh3::new();
    hasher.update(tenant.as_str().as_bytes());
    hasher.update(&[0, signal as u8]);
    hasher.update(key);
    hasher.digest128()
}

/// Returns the deduplication id of a partly rejected request. The id depends on the accepted rows,
/// because a retry may have different rows accepted, and must then not be dropped as a duplicate.
fn name_of_kept(name: u128, kept: &Batch) -> u128 {
    let series = if let Batch::Metrics(points) = kept {
        &points.series[..]
    } else {
        &[]
    };
    let marks = kept
        .times()
        .iter()
        .map(|time| *time as u64)
        .chain(series.iter().map(|[high, _]| *high));
    marks.fold(name, |name, mark| {
        xxh3_128_with_seed(&name.to_le_bytes(), mark)
    })
}

/// Returns the deduplication id of a part, from its request, rows and partition. A request is split
/// differently if the ring or a service's partition count changes, and those parts need different
/// ids.
fn part_name(request: u128, part: &Part) -> u128 {
    let mut hasher = Xxh3::new();
    hasher.update(&request.to_le_bytes());
    hasher.update(&part.rows.to_le_bytes());
    hasher.update(part.partition.as_bytes());
    hasher.digest128()
}
