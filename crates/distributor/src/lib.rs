//! The distributor receives writes in OTLP and the other protocols, and checks the limits. It
//! splits the data by tenant and service, and sends each part to the leader of its partition. It
//! acks a request after all those leaders have acked.
//!
//! A write passes through these functions in order: [`http::router`] (which includes
//! `remote_write`) or [`grpc::router`] -> `receive::Receiver::receive` ->
//! `limits::Limits::admit` -> `wire::decode` -> `route::Router::split` ->
//! `protocol::IngesterClient::append`.

mod active;
mod body;
mod counting;
mod derived;
pub mod grpc;
pub mod http;
mod jaeger_zipkin;
mod limits;
mod local;
mod log_fields;
mod loki;
mod metadata;
mod metrics;
mod receive;
mod remote_write;
mod replicas;
mod route;
mod service_graph;

pub use bonghwa_wire::service_graph::BUCKET_MILLIS as EDGE_BUCKET_MILLIS;
pub use bonghwa_wire::span_metrics::BUCKET_MILLIS as OPERATION_BUCKET_MILLIS;
pub use counting::CountingOptions;
pub use derived::{EDGE_SERIES, OPERATION_SERIES};
pub use limits::{NAMED_TENANT, TenantLimits};
pub use local::{Taken, WriteError};
pub use receive::{MaxAge, Options, Receiver};
pub use replicas::ReplicaOptions;
pub use service_graph::{GraphPeers, ServiceGraphOptions};
