//! One span on its way to OTLP, and the tags that mean the same in Jaeger and Zipkin.

use std::borrow::Cow;

use super::Tags;
use crate::encode::{bytes, fixed, nested, varint};
use crate::schema::{event, link, scope, span, status};

/// OTLP's span kinds, in the order of their numbers.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum SpanKind {
    #[default]
    Unspecified,
    Internal,
    Server,
    Client,
    Producer,
    Consumer,
}

impl SpanKind {
    /// Reads the name of a kind, in upper or lower case.
    pub fn parse(name: &str) -> Option<Self> {
        let kinds = [
            ("internal", Self::Internal),
            ("server", Self::Server),
            ("client", Self::Client),
            ("producer", Self::Producer),
            ("consumer", Self::Consumer),
        ];
        kinds
            .into_iter()
            .find_map(|(known, kind)| name.eq_ignore_ascii_case(known).then_some(kind))
    }
}

/// OTLP's status codes, in the order of their numbers.
#[derive(Clone, Copy, Default)]
pub(crate) enum Status {
    #[default]
    Unset,
    Ok,
    Error,
}

/// The fields of an OTLP span. Times are nanoseconds. An id of 0 is missing.
#[derive(Default)]
pub(crate) struct Span<'a> {
    pub trace_id: u128,
    pub id: u64,
    pub parent_id: u64,
    pub name: Cow<'a, str>,
    pub kind: SpanKind,
    pub start: i64,
    pub duration: i64,
    pub tags: Tags<'a>,
    /// `None` until a tag sets the status.
    pub status: Option<Status>,
    pub status_message: Option<Cow<'a, str>>,
    /// The encoded `Resource`. `None` stands for the resource of the whole request.
    pub resource: Option<Vec<u8>>,
    /// The encoded events and links.
    lists: Vec<u8>,
}

impl Span<'_> {
    /// Adds an event. `dropped` counts the attributes that the sender left out.
    pub fn event(&mut self, time: i64, name: &str, attributes: &Tags<'_>, dropped: u32) {
        nested(&mut self.lists, span::events, |out| {
            fixed(out, event::time_unix_nano, &time.max(0).to_le_bytes());
            bytes(out, event::name, name.as_bytes());
            attributes.encode(out, event::attributes);
            varint(out, event::dropped_attributes_count, dropped.into());
        });
    }

    /// Adds a link to another span.
    pub fn link(
        &mut self,
        trace_id: u128,
        span_id: u64,
        trace_state: &str,
        attributes: &Tags<'_>,
        dropped: u32,
    ) {
        nested(&mut self.lists, span::links, |out| {
            bytes(out, link::trace_id, &trace_id.to_be_bytes());
            bytes(out, link::span_id, &span_id.to_be_bytes());
            bytes(out, link::trace_state, trace_state.as_bytes());
            attributes.encode(out, link::attributes);
            varint(out, link::dropped_attributes_count, dropped.into());
        });
    }

    /// Moves `span.kind` and OpenTelemetry's status tags into their fields.
    pub fn take_kind_and_status(&mut self) {
        if self.kind == SpanKind::Unspecified
            && let Some(kind) = self
                .tags
                .text("span.kind")
                .and_then(|name| SpanKind::parse(&name))
        {
            self.kind = kind;
            self.tags.remove("span.kind");
        }
        self.status = self.tags.take("otel.status_code").map(|code| {
            match code.trim_start_matches("STATUS_CODE_") {
                code if code.eq_ignore_ascii_case("ok") => Status::Ok,
                code if code.eq_ignore_ascii_case("error") => Status::Error,
                _ => Status::Unset,
            }
        });
        self.status_message = self.tags.take("otel.status_description");
    }

    /// Removes the tags that name the instrumentation scope, and returns the encoded scope.
    pub(super) fn take_scope(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        for (field, key, older_key) in [
            (scope::name, "otel.scope.name", "otel.library.name"),
            (scope::version, "otel.scope.version", "otel.library.version"),
        ] {
            if let Some(text) = self.tags.take(key).or(self.tags.take(older_key)) {
                bytes(&mut out, field, text.as_bytes());
            }
        }
        out
    }

    /// Appends the fields of the OTLP `Span`.
    pub(super) fn encode(mut self, out: &mut Vec<u8>) {
        bytes(out, span::trace_id, &self.trace_id.to_be_bytes());
        bytes(out, span::span_id, &self.id.to_be_bytes());
        // Some clients mark a root span by making it its own parent.
        if self.parent_id != self.id {
            bytes(out, span::parent_span_id, &self.parent_id.to_be_bytes());
        }
        if let Some(state) = self.tags.take("w3c.tracestate") {
            bytes(out, span::trace_state, state.as_bytes());
        }
        bytes(out, span::name, self.name.as_bytes());
        varint(out, span::kind, self.kind as u64);
        fixed(out, span::start_time_unix_nano, &self.start.to_le_bytes());
        fixed(
            out,
            span::end_time_unix_nano,
            &self
                .start
                .saturating_add(self.duration)
                .max(0)
                .to_le_bytes(),
        );
        self.tags.encode(out, span::attributes);
        nested(out, span::status, |out| {
            varint(out, status::code, self.status.unwrap_or_default() as u64);
            bytes(
                out,
                status::message,
                self.status_message.unwrap_or_default().as_bytes(),
            );
        });
        out.append(&mut self.lists);
    }
}
