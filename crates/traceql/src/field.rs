//! The fields of a span that a query can name.

use std::fmt;

use crate::Type;

/// A field of a span.
#[derive(Clone, Debug, PartialEq)]
pub enum Field {
    /// A built-in field. OpenTelemetry defines it, or it is computed from the trace.
    Intrinsic(Intrinsic),
    /// An attribute, by its scope and key.
    Attribute(Scope, String),
    /// A field of the parent span. The number is that field's position in [`crate::Query::fields`].
    Parent(usize),
    /// All attributes of a scope, as the text of a JSON object.
    Attributes(Scope),
}

/// The part of the trace data that an attribute belongs to, such as the span or its resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Scope {
    /// The query names no scope. The attribute is looked up in the span first, and then in its
    /// resource.
    Unscoped,
    Span,
    Resource,
    Event,
    Link,
    Instrumentation,
}

/// A built-in field. [`INTRINSICS`] lists the names that queries use for these fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Intrinsic {
    Name,
    Status,
    StatusMessage,
    Kind,
    Duration,
    SpanId,
    ParentId,
    ChildCount,
    TraceId,
    TraceDuration,
    RootName,
    RootService,
    EventName,
    EventTime,
    LinkSpanId,
    LinkTraceId,
    ScopeName,
    ScopeVersion,
    NestedLeft,
    NestedRight,
    NestedParent,
}

/// Each intrinsic with its type and its names. Query results use the first name.
pub const INTRINSICS: [(Intrinsic, Type, &[&str]); 21] = [
    (Intrinsic::Name, Type::String, &["name", "span:name"]),
    (Intrinsic::Status, Type::Status, &["status", "span:status"]),
    (
        Intrinsic::StatusMessage,
        Type::String,
        &["statusMessage", "span:statusMessage"],
    ),
    (Intrinsic::Kind, Type::Kind, &["kind", "span:kind"]),
    (
        Intrinsic::Duration,
        Type::Number,
        &["duration", "span:duration"],
    ),
    (Intrinsic::SpanId, Type::String, &["span:id"]),
    (Intrinsic::ParentId, Type::String, &["span:parentID"]),
    (
        Intrinsic::ChildCount,
        Type::Number,
        &["span:childCount", "childCount"],
    ),
    (Intrinsic::TraceId, Type::String, &["trace:id"]),
    (
        Intrinsic::TraceDuration,
        Type::Number,
        &["traceDuration", "trace:duration"],
    ),
    (
        Intrinsic::RootName,
        Type::String,
        &["rootName", "trace:rootName"],
    ),
    (
        Intrinsic::RootService,
        Type::String,
        &["rootServiceName", "trace:rootService"],
    ),
    (Intrinsic::EventName, Type::String, &["event:name"]),
    (
        Intrinsic::EventTime,
        Type::Number,
        &["event:timeSinceStart"],
    ),
    (Intrinsic::LinkSpanId, Type::String, &["link:spanID"]),
    (Intrinsic::LinkTraceId, Type::String, &["link:traceID"]),
    (
        Intrinsic::ScopeName,
        Type::String,
        &["instrumentation:name"],
    ),
    (
        Intrinsic::ScopeVersion,
        Type::String,
        &["instrumentation:version"],
    ),
    (Intrinsic::NestedLeft, Type::Number, &["nestedSetLeft"]),
    (Intrinsic::NestedRight, Type::Number, &["nestedSetRight"]),
    (Intrinsic::NestedParent, Type::Number, &["nestedSetParent"]),
];

impl Scope {
    /// All scopes that have a name.
    pub const NAMED: [Scope; 5] = [
        Scope::Span,
        Scope::Resource,
        Scope::Event,
        Scope::Link,
        Scope::Instrumentation,
    ];

    /// Returns the scope's prefix in a query, such as `span` in `span.http.route`.
    pub fn name(self) -> &'static str {
        ["", "span", "resource", "event", "link", "instrumentation"][self as usize]
    }
}

impl Field {
    /// Returns whether the field's value depends on other spans of the trace.
    pub fn needs_trace(&self) -> bool {
        use Intrinsic::{
            ChildCount, NestedLeft, NestedParent, NestedRight, RootName, RootService, TraceDuration,
        };
        matches!(
            self,
            Field::Parent(_)
                | Field::Intrinsic(
                    ChildCount
                        | TraceDuration
                        | RootName
                        | RootService
                        | NestedLeft
                        | NestedRight
                        | NestedParent
                )
        )
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Field::Intrinsic(intrinsic) => f.write_str(INTRINSICS[*intrinsic as usize].2[0]),
            Field::Attribute(scope, key) => write!(f, "{}.{key}", scope.name()),
            Field::Attributes(scope) => f.write_str(scope.name()),
            Field::Parent(_) => f.write_str("parent"),
        }
    }
}
