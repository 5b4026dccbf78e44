//! Spans in the protocols of Jaeger and Zipkin, through a real server. `record.py` made the
//! requests in `recorded/`.

mod bad_input;
mod fields;
mod overrides;
mod search;

use anyhow::Result;
use bonghwa_testkit::{Server, grpc};
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{Span, TracesData};
use prost::Message;

/// The start of the test traces, in Unix microseconds.
const START: u64 = 1_700_000_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Protocol {
    JaegerGrpc,
    JaegerThrift,
    ZipkinJson,
    ZipkinProtobuf,
}

impl Protocol {
    const ALL: [Self; 4] = [
        Self::JaegerGrpc,
        Self::JaegerThrift,
        Self::ZipkinJson,
        Self::ZipkinProtobuf,
    ];

    fn recorded(self) -> &'static [u8] {
        match self {
            Self::JaegerGrpc => include_bytes!("recorded/jaeger.pb"),
            Self::JaegerThrift => include_bytes!("recorded/jaeger.thrift"),
            Self::ZipkinJson => include_bytes!("recorded/zipkin.json"),
            Self::ZipkinProtobuf => include_bytes!("recorded/zipkin.pb"),
        }
    }

    fn recorded_trace_id(self) -> String {
        format!("f100000000000000820000000000000{}", self as u8)
    }

    /// Picks the status that applies to this protocol.
    fn status(self, http: u16, grpc: u16) -> u16 {
        if self == Self::JaegerGrpc { grpc } else { http }
    }

    /// Returns the HTTP or gRPC status, and the error message.
    async fn send(
        self,
        server: &Server,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<(u16, String)> {
        let (path, content_type) = match self {
            Self::JaegerGrpc => {
                let path = "/jaeger.api_v2.CollectorService/PostSpans";
                let outcome = grpc::call(&server.otlp_grpc(), path, headers, body).await?;
                return Ok((outcome.status, outcome.message));
            }
            Self::JaegerThrift => ("/api/traces?format=jaeger.thrift", "application/x-thrift"),
            Self::ZipkinJson => ("/api/v2/spans", "application/json"),
            Self::ZipkinProtobuf => ("/api/v2/spans", "application/x-protobuf"),
        };
        let request = server
            .http()
            .post(server.otlp_http() + path)
            .header("content-type", content_type);
        let answer = bonghwa_tests::callers::with_headers(request, headers)
            .body(body.to_vec())
            .send()
            .await?;
        Ok((answer.status().as_u16(), answer.text().await?))
    }

    /// Sends a request that must succeed.
    async fn store(self, server: &Server, headers: &[(&str, &str)], body: &[u8]) -> Result<()> {
        assert_eq!(
            self.send(server, headers, body).await?,
            (self.status(202, 0), String::new()),
            "{self:?}"
        );
        Ok(())
    }
}

/// Encodes a length-delimited protobuf field.
fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &content.to_vec(), &mut out);
    out
}

/// Returns one line with all fields for each span of a trace, in the order of their start times.
async fn trace(server: &Server, tenant: &str, id: &str) -> Result<Vec<String>> {
    let request = server
        .http()
        .get(server.url(&format!("/api/traces/{id}")))
        .header("x-scope-orgid", tenant);
    let body = request
        .header("accept", "application/protobuf")
        .send()
        .await?
        .error_for_status()?
        .bytes()
        .await?;
    let mut lines = Vec::new();
    for outer in TracesData::decode(body)?.resource_spans {
        let resource = pairs(&outer.resource.unwrap_or_default().attributes);
        for scoped in outer.scope_spans {
            let scope = scoped
                .scope
                .map(|scope| format!("{} {}", scope.name, scope.version))
                .unwrap_or_default();
            for span in &scoped.spans {
                lines.push((
                    span.start_time_unix_nano,
                    format!("{} resource {resource} {scope}", line(span)),
                ));
            }
        }
    }
    lines.sort();
    Ok(lines
        .into_iter()
        .map(|(_, line)| Vec::from_iter(line.split_whitespace()).join(" "))
        .collect())
}

/// Formats a span as one line. Times are nanoseconds since [`START`]. `2<1` means span 2 with
/// parent span 1.
fn line(span: &Span) -> String {
    let time = |nanos: u64| nanos as i64 - START as i64 * 1000;
    let hex = |id: &[u8]| {
        format!(
            "{:x}",
            id.iter().fold(0, |id, byte| id << 8 | u128::from(*byte))
        )
    };
    let status = span.status.clone().unwrap_or_default();
    let mut line = format!(
        "{}<{} {} {:?}",
        hex(&span.span_id),
        hex(&span.parent_span_id),
        span.name,
        span.kind()
    );
    line += &format!(
        " {}..{}",
        time(span.start_time_unix_nano),
        time(span.end_time_unix_nano)
    );
    line += &format!(
        " {:?}({}) {} {}",
        status.code(),
        status.message,
        span.trace_state,
        pairs(&span.attributes)
    );
    for event in &span.events {
        line += &format!(
            " event {} {} {}",
            time(event.time_unix_nano),
            event.name,
            pairs(&event.attributes)
        );
    }
    for link in &span.links {
        let (trace_id, span_id) = (hex(&link.trace_id), hex(&link.span_id));
        line += &format!(
            " link {trace_id}/{span_id} {} {}",
            link.trace_state,
            pairs(&link.attributes)
        );
    }
    line
}

fn pairs(attributes: &[KeyValue]) -> String {
    let mut pairs = Vec::from_iter(attributes.iter().map(|pair| {
        match pair.value.clone().and_then(|any| any.value) {
            Some(Value::StringValue(text)) => format!("{}='{text}'", pair.key),
            Some(other) => format!("{}={other:?}", pair.key).replace("Value(", "("),
            None => pair.key.clone(),
        }
    }));
    pairs.sort();
    format!("[{}]", pairs.join(" "))
}
