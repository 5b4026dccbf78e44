//! Translates a Zipkin span to OTLP, for both encodings.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::LazyLock;

use super::{embedded, shared};
use crate::fault::Result;
use crate::translate::{Budget, Span, SpanKind, Status, Tags, Value};

/// The tags that describe the resource in OpenTelemetry's conventions. A rule by prefix would also
/// move an application's own tags, such as `process.order_id`.
static RESOURCE_TAGS: LazyLock<HashSet<&str>> = LazyLock::new(|| {
    "service.name service.namespace service.instance.id service.version deployment.environment \
     deployment.environment.name telemetry.sdk.name telemetry.sdk.language telemetry.sdk.version telemetry.auto.version \
     telemetry.distro.name telemetry.distro.version host.id host.name host.type host.arch host.image.name host.image.id \
     host.image.version os.type os.description os.name os.version process.pid process.executable.name \
     process.executable.path process.command process.command_line process.command_args process.owner \
     process.runtime.name process.runtime.version process.runtime.description container.name container.id \
     container.runtime container.image.name container.image.tag cloud.provider cloud.account.id cloud.region \
     cloud.availability_zone cloud.platform faas.name faas.id faas.version faas.instance faas.max_memory device.id \
     device.model.identifier device.model.name k8s.cluster.name k8s.node.name k8s.node.uid k8s.namespace.name \
     k8s.pod.name k8s.pod.uid k8s.container.name k8s.replicaset.name k8s.replicaset.uid k8s.deployment.name \
     k8s.deployment.uid k8s.statefulset.name k8s.statefulset.uid k8s.daemonset.name k8s.daemonset.uid k8s.job.name \
     k8s.job.uid k8s.cronjob.name k8s.cronjob.uid"
        .split(' ')
        .collect()
});

/// One end of a call. Empty strings and port 0 are missing values.
#[derive(Default)]
pub(super) struct Endpoint<'a> {
    pub service: Cow<'a, str>,
    pub ipv4: Cow<'a, str>,
    pub ipv6: Cow<'a, str>,
    pub port: i64,
}

/// A span with the fields that only Zipkin has.
#[derive(Default)]
pub(super) struct ZipkinSpan<'a> {
    pub span: Span<'a>,
    pub local: Endpoint<'a>,
    pub remote: Endpoint<'a>,
    pub shared: bool,
    first_annotation: Option<i64>,
}

impl<'a> ZipkinSpan<'a> {
    /// Adds an annotation. `time` is in nanoseconds.
    pub fn annotate(&mut self, time: i64, value: &str) {
        self.first_annotation.get_or_insert(time);
        embedded::add_event(&mut self.span, time, value);
    }

    /// Adds a tag, or the link that it holds.
    pub fn tag(
        &mut self,
        key: Cow<'a, str>,
        value: Cow<'a, str>,
        budget: &mut Budget<'_>,
    ) -> Result<()> {
        if key.starts_with("otlp.link.") && embedded::add_link(&mut self.span, &value).is_some() {
            return budget.spend();
        }
        self.span.tags.push(key, Value::Text(value), budget.options)
    }

    /// Derives the remaining OTLP fields, after all fields of the span were read.
    pub fn finish(self) -> Span<'a> {
        let ZipkinSpan {
            mut span,
            local,
            remote,
            shared,
            first_annotation,
        } = self;
        if span.start == 0 {
            span.start = first_annotation.unwrap_or(0);
        }
        span.take_kind_and_status();
        if shared && span.id != 0 && span.kind != SpanKind::Client {
            (span.parent_id, span.id) = (span.id, shared::server_id(span.id, span.start));
        }
        // In Zipkin, this tag marks a failure whatever its value is.
        if let Some(error) = span.tags.text("error") {
            span.status = Some(Status::Error);
            if error == "true" {
                span.tags.remove("error");
            } else {
                span.status_message.get_or_insert(error);
            }
        }
        local.add_address(&mut span.tags, "net.host.ip", "net.host.port");
        remote.add_address(&mut span.tags, "net.peer.ip", "net.peer.port");
        if !remote.service.is_empty() {
            span.tags.set("peer.service", Value::Text(remote.service));
        }
        let resource = Tags(
            span.tags
                .0
                .extract_if(.., |(key, _)| RESOURCE_TAGS.contains(&**key))
                .collect(),
        );
        span.resource = Some(resource.into_resource(local.service));
        span
    }
}

impl<'a> Endpoint<'a> {
    fn add_address(&self, tags: &mut Tags<'a>, ip_key: &'static str, port_key: &'static str) {
        if let Some(ip) = [&self.ipv6, &self.ipv4]
            .into_iter()
            .find(|ip| !ip.is_empty())
        {
            tags.set(ip_key, Value::Text(ip.clone()));
        }
        if self.port > 0 {
            tags.set(port_key, Value::Int(self.port));
        }
    }
}
