//! Bad input gets a message that names the field. The valid spans are kept, and memory stays
//! bounded.

use anyhow::Result;
use bonghwa_testkit::{Server, Store};
use serde_json::{Value, json};

use super::Protocol::{self, JaegerGrpc, JaegerThrift, ZipkinJson, ZipkinProtobuf};
use super::{START, field, trace};

/// Encodes the header of a Thrift field that is a list of structs.
fn list(id: u8, length: i32) -> Vec<u8> {
    [[15, 0, id, 12], length.to_be_bytes()].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_span_is_named_and_the_others_are_kept() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let cases = [
        (
            "traceId",
            json!("xyz"),
            r#"is `"xyz"`: send at most 32 hex digits"#,
        ),
        ("traceId", json!("0"), "is missing or zero"),
        ("id", json!(null), "is missing or zero"),
        ("parentId", json!("1".repeat(17)), "at most 16 hex digits"),
        ("timestamp", json!(-1), "send Unix microseconds"),
        (
            "timestamp",
            json!(START * 1000),
            "out of range: send microseconds",
        ),
        (
            "timestamp",
            json!(START * 5),
            "send Unix microseconds, and check the sender's clock",
        ),
        ("duration", json!("long"), "send microseconds"),
        ("tags", json!([1]), "send an object"),
        (
            "tags",
            Value::from_iter((0..1025).map(|n| (n.to_string(), ""))),
            "distributor.max_attributes",
        ),
        ("annotations", json!("x"), "send an array"),
        ("binaryAnnotations", json!([]), "Zipkin v1"),
    ];
    for (number, (key, value, words)) in (1..).zip(cases) {
        let id = format!("{number}");
        // Grouping by service reorders the spans. The message must still have the original
        // position.
        let mut spans = ["c", "a", "b"].map(
            |name| json!({ "traceId": id, "id": name, "timestamp": START, "localEndpoint": { "serviceName": name } }),
        );
        spans[1][key] = value;
        let (status, message) = ZipkinJson
            .send(&server, &[], &serde_json::to_vec(&spans)?)
            .await?;
        assert!(
            message.starts_with(&format!("1 of 3 spans were rejected. spans[1].{key}")),
            "{message}"
        );
        assert!(
            status == 400 && message.contains(words),
            "{status} {message}"
        );
        assert_eq!(trace(&server, "default", &id).await?.len(), 2, "{message}");
    }
    for (protocol, name) in [
        (JaegerGrpc, "operation_name"),
        (JaegerThrift, "operationName"),
        (ZipkinProtobuf, "name"),
    ] {
        let mut body = protocol.recorded().to_vec();
        let at = body.windows(3).take_while(|bytes| bytes != b"GET").count();
        body[at] = 0xff;
        let (status, message) = protocol.send(&server, &[], &body).await?;
        assert_eq!(status, protocol.status(400, 3));
        assert!(
            message.contains(&format!("spans[0].{name} is not UTF-8")),
            "{message}"
        );
        assert_eq!(
            trace(&server, "default", &protocol.recorded_trace_id())
                .await?
                .len(),
            1
        );
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn false_lengths_deep_nesting_and_millions_of_items_cost_little_memory() -> Result<()> {
    const MANY: usize = 3_000_000;
    const TOO_MANY: &str = "the number of spans, events and links is over the limit";
    let mut server = Server::start(Store::Local).await?;
    let before = server.memory()?.peak;
    let in_thrift_span = |id| [list(2, 1), list(id, MANY as i32), vec![0; MANY + 2]].concat();
    let in_grpc_span = |item: Vec<u8>| field(1, &field(1, &item.repeat(MANY)));
    let cases = [
        (JaegerThrift, vec![], 400, "is cut short"),
        (JaegerThrift, vec![0], 400, "spans is missing"),
        (
            JaegerThrift,
            b"{\"spans\":[]}".into(),
            400,
            "Thrift's binary protocol",
        ),
        (
            JaegerThrift,
            JaegerThrift.recorded().repeat(2),
            400,
            "bytes after the batch",
        ),
        (
            JaegerThrift,
            list(2, i32::MAX),
            400,
            "spans announces a length of 2147483647",
        ),
        (
            JaegerThrift,
            [list(2, 1), list(10, -1)].concat(),
            400,
            "spans[0].tags announces a length of -1",
        ),
        (
            JaegerThrift,
            [12, 0, 9].repeat(MANY),
            400,
            "nested more than 64 levels",
        ),
        (
            JaegerThrift,
            [list(2, MANY as i32), vec![0; MANY + 1]].concat(),
            413,
            TOO_MANY,
        ),
        (JaegerThrift, in_thrift_span(6), 413, TOO_MANY),
        (
            JaegerThrift,
            in_thrift_span(10),
            400,
            "spans[0].traceIdLow is missing",
        ),
        (JaegerThrift, in_thrift_span(11), 413, TOO_MANY),
        (
            JaegerGrpc,
            vec![10, 255, 255, 255, 255, 15],
            3,
            "batch is cut short",
        ),
        (JaegerGrpc, in_grpc_span(field(4, b"")), 8, TOO_MANY),
        (JaegerGrpc, in_grpc_span(field(9, b"")), 8, TOO_MANY),
        (
            JaegerGrpc,
            in_grpc_span(field(8, &field(1, b"k"))),
            3,
            "spans[0].tags has more than 1024",
        ),
        (
            ZipkinProtobuf,
            field(1, &field(1, b"abc")),
            400,
            "spans[0].trace_id has 3 bytes",
        ),
        (
            ZipkinProtobuf,
            field(1, &field(10, b"").repeat(MANY)),
            413,
            TOO_MANY,
        ),
        (ZipkinJson, b"{}".into(), 400, "send a JSON array"),
        (
            ZipkinJson,
            ("[".repeat(MANY) + &"]".repeat(MANY)).into(),
            400,
            "send an object",
        ),
        (
            ZipkinJson,
            format!(r#"[{{"annotations":[{}{{}}]}}]"#, "{},".repeat(MANY)).into(),
            413,
            TOO_MANY,
        ),
    ];
    let truncated = Protocol::ALL.map(|p| {
        (
            p,
            p.recorded()[..p.recorded().len() - 9].to_vec(),
            p.status(400, 3),
            ": send",
        )
    });
    for (protocol, body, expected, words) in cases.into_iter().chain(truncated) {
        let (status, message) = protocol.send(&server, &[], &body).await?;
        assert!(
            status == expected && message.contains(words),
            "{protocol:?}, {words}: {status} {message}"
        );
    }
    let grown = (server.memory()?.peak - before) >> 20;
    println!("peak memory grew by {grown} MiB");
    assert!(grown < 300);
    assert_eq!(server.sql().integer("SELECT count(*) FROM spans").await?, 0);
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rate_limit_of_traces_applies() -> Result<()> {
    let mut server = Server::start_with(
        Store::Local,
        &[("BONGHWA_LIMITS__UNNAMED__TRACES_RATE", "1")],
    )
    .await?;
    // The first request uses up the rate limit's token bucket.
    ZipkinJson.send(&server, &[], ZipkinJson.recorded()).await?;
    for protocol in Protocol::ALL {
        assert_eq!(
            protocol.send(&server, &[], protocol.recorded()).await?.0,
            protocol.status(429, 8)
        );
    }
    server.stop().await
}
