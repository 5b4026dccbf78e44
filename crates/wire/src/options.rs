//! The limits and options of the decoders.

use std::sync::Arc;

use bonghwa_model::prometheus_names::Strategy;

/// The labels that identify the Prometheus servers of a high-availability group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaLabels {
    /// The label that names the group. All its servers send the same value.
    pub cluster: String,
    /// The label that names one server in the group.
    pub replica: String,
}

impl Default for ReplicaLabels {
    fn default() -> Self {
        ReplicaLabels {
            cluster: "cluster".to_owned(),
            replica: "__replica__".to_owned(),
        }
    }
}

/// Limits on the number and length of attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttributeLimits {
    /// The maximum number of attributes. A record, resource or scope with more is rejected. Default
    /// 1,024.
    pub count: usize,
    /// Maximum bytes of a key. A record with a longer key is rejected. Default 1,024.
    pub key_bytes: usize,
    /// The maximum size of a value in bytes. Longer strings and byte strings are truncated, and
    /// counted in [`crate::Decoded::cut_values`]. A record with a longer array or map is rejected.
    /// A metric point with a longer value of any type is rejected. The default of 64 KiB is enough
    /// for stack traces.
    pub value_bytes: usize,
    /// The configuration keys that set the attribute limits, for error messages. Empty if a limit
    /// cannot be configured.
    pub settings: [&'static str; 3],
}

impl Default for AttributeLimits {
    fn default() -> Self {
        let settings = ["distributor.max_attributes", "", ""];
        AttributeLimits {
            count: 1024,
            key_bytes: 1024,
            value_bytes: 64 << 10,
            settings,
        }
    }
}

/// The options for decoding one request. The caller sets the current time and the tenant's limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodeOptions {
    /// The request's arrival time, in Unix nanoseconds.
    pub now_ns: i64,
    /// How far in the future a timestamp may be, in nanoseconds. Default 10 minutes.
    pub max_future_ns: i64,
    /// The maximum age of a record in nanoseconds, usually the tenant's retention. By default there
    /// is no limit.
    pub max_age_ns: Option<i64>,
    /// Limits for attributes of records, resources and scopes.
    pub attributes: AttributeLimits,
    /// Limits for metric point attributes and remote write labels, which identify a series.
    pub labels: AttributeLimits,
    /// The maximum size of a log body in bytes. A record with a longer body is rejected. Default
    /// 256 KiB.
    pub max_line_bytes: usize,
    /// Maximum nesting depth of a value. A scalar has depth 0. Default 32.
    pub max_depth: usize,
    /// The maximum number of buckets in a histogram, or of quantiles in a summary. Default 16,384.
    pub max_buckets: usize,
    /// The maximum number of distinct attribute keys in one request. A record that would exceed it
    /// is rejected. Default 32,768.
    pub max_keys: usize,
    /// Maximum number of records in one request. A request with more is refused. Default 1,000,000.
    pub max_records: usize,
    /// The maximum number of labels in a remote write request, counted once for each sample that
    /// has them. A request with more is refused. Default 16,777,216.
    pub max_entries: usize,
    /// Maximum number of distinct resources, and distinct scopes, in one request. A request with
    /// more is refused. Default 100,000.
    pub max_senders: usize,
    /// The maximum total size of a request's decoded text, in bytes. A request with more is
    /// refused. Default 256 MiB.
    pub max_text_bytes: usize,
    /// How metric names are translated for queries. A metric whose name would become empty is
    /// rejected.
    pub names: Strategy,
    /// The two labels that identify a Prometheus server in a high-availability group. If a remote
    /// write series has both, the decoder removes the replica label. Default: off.
    pub replicas: Option<Arc<ReplicaLabels>>,
}

impl Default for DecodeOptions {
    fn default() -> Self {
        DecodeOptions {
            now_ns: 0,
            max_future_ns: 600_000_000_000,
            max_age_ns: None,
            attributes: AttributeLimits::default(),
            labels: AttributeLimits::default(),
            max_line_bytes: 256 << 10,
            max_depth: 32,
            max_buckets: 16_384,
            max_keys: 32_768,
            max_records: 1_000_000,
            max_entries: 1 << 24,
            max_senders: 100_000,
            max_text_bytes: 256 << 20,
            names: Strategy::default(),
            replicas: None,
        }
    }
}
