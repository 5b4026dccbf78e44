//! Each field of a Jaeger or Zipkin span must be stored in the matching OTLP field.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context, Result};
use bonghwa_testkit::{Server, Store, wait};
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use super::Protocol::{self, JaegerGrpc, JaegerThrift, ZipkinJson, ZipkinProtobuf};
use super::{START, field, trace};

fn expected(protocol: Protocol) -> [String; 2] {
    let (root, child, link) = match protocol {
        // These exporters repeat the resource in the tags of each span.
        JaegerGrpc | JaegerThrift => (
            "bool=Bool(true) double=Double(1.5) host.name='web-1' int=Int(-7) service.name='shop' text='é'",
            "host.name='web-1' service.name='shop'",
            " link ab/cd [opentracing.ref_type='follows_from']",
        ),
        ZipkinJson | ZipkinProtobuf => (
            "bool='true' double='1.5' int='-7' net.host.ip='127.0.0.9' net.host.port=Int(80) text='é'",
            "error='declined' net.host.ip='127.0.0.9' net.host.port=Int(80)",
            "",
        ),
    };
    // The Thrift exporter sends no process tags.
    let host = if protocol == JaegerThrift {
        ""
    } else {
        "host.name='web-1' "
    };
    let sender = format!("resource [{host}service.name='shop'] cart 1.2");
    [
        format!("f000000000000001<0 GET /주문 Server 0..2500000000 Ok() [{root}] {sender}"),
        format!(
            "f000000000000002<f000000000000001 charge Client 500000000..2000000000 Error(declined) [{child}] \
             event 1500000000 retry [attempt=Int(2)]{link} {sender}"
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn real_requests_are_stored_once_and_survive_a_crash() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    for protocol in Protocol::ALL.repeat(2) {
        protocol.store(&server, &[], protocol.recorded()).await?;
    }
    for protocol in [JaegerThrift, ZipkinJson, ZipkinProtobuf] {
        let mut gzip = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(protocol.recorded())?;
        protocol
            .store(
                &server,
                &[("content-encoding", "gzip"), ("x-scope-orgid", "b")],
                &gzip.finish()?,
            )
            .await?;
        assert_eq!(
            trace(&server, "b", &protocol.recorded_trace_id()).await?,
            expected(protocol),
            "{protocol:?}"
        );
    }
    server.kill9()?;
    server.restart().await?;
    for protocol in Protocol::ALL {
        assert_eq!(
            trace(&server, "default", &protocol.recorded_trace_id()).await?,
            expected(protocol),
            "{protocol:?}"
        );
    }
    assert_eq!(server.sql().integer("SELECT count(*) FROM spans").await?, 8);
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn zipkin_conventions_are_translated() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let annotated =
        |value: &str| json!({ "annotations": [{ "timestamp": START + 1, "value": value }] });
    let cases = [
        (
            json!({ "parentId": "1", "kind": null, "tags": null }),
            "1<0 Unspecified 0..0 Unset() [] resource []",
        ),
        (
            json!({ "kind": "PRODUCER", "duration": -2 }),
            "Producer 0..-2000",
        ),
        (json!({ "timestamp": 1.7e15, "duration": "3" }), " 0..3000"),
        (
            json!({ "timestamp": null, "annotations": [{ "timestamp": START + 4 }] }),
            " 4000..4000",
        ),
        (
            json!({ "tags": { "span.kind": "internal", "w3c.tracestate": "a=b" } }),
            "Internal 0..0 Unset() a=b []",
        ),
        (
            json!({ "tags": { "error": true, "n": 5, "": "x" } }),
            "Error() [n='5']",
        ),
        (
            json!({ "tags": { "otel.status_code": "STATUS_CODE_ERROR", "otel.status_description": "x" } }),
            "Error(x) []",
        ),
        (
            json!({ "tags": { "process.pid": "1", "process.step": "2" } }),
            "[process.step='2'] resource [process.pid='1']",
        ),
        (
            json!({ "tags": { "otlp.link.0": r#"ab|cd|a=b|{"k":"|"}|0"# } }),
            "[] link ab/cd a=b [k='|']",
        ),
        (
            json!({ "tags": { "otlp.link.0": "none" } }),
            "[otlp.link.0='none']",
        ),
        (
            json!({ "remoteEndpoint": { "serviceName": "db", "ipv6": "::1", "port": 5432 } }),
            "[net.peer.ip='::1' net.peer.port=Int(5432) peer.service='db']",
        ),
        (
            annotated(r#"retry|{"n":1.5}|0"#),
            "event 1000 retry [n=Double(1.5)]",
        ),
        (
            annotated(r#""retry":{"n":true}"#),
            "event 1000 retry [n=Bool(true)]",
        ),
        (annotated("a|b|c"), "event 1000 a|b|c []"),
    ];
    for (number, (mut span, expected)) in (1..).zip(cases) {
        let id = format!("{number:016x}");
        for (key, value) in [
            ("traceId", json!(id)),
            ("id", json!("1")),
            ("timestamp", json!(START)),
        ] {
            span.as_object_mut()
                .context("no object")?
                .entry(key)
                .or_insert(value);
        }
        ZipkinJson
            .store(&server, &[], format!("[{span}]").as_bytes())
            .await?;
        let found = trace(&server, "default", &id).await?.concat();
        assert!(found.contains(expected), "{span} became {found}");
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn jaeger_conventions_are_translated() -> Result<()> {
    let mut server = Server::start(Store::Local).await?;
    let pair = |key: &str, value: &[u8]| [field(1, key.as_bytes()), field(3, value)].concat();
    let tag = |key, value| field(8, &pair(key, value));
    let ids = |trace: u64, span: u64| {
        [
            field(1, &trace.to_be_bytes()),
            field(2, &span.to_be_bytes()),
        ]
        .concat()
    };
    let reference = |trace, span, kind| field(4, &[ids(trace, span), vec![0x18, kind]].concat());
    let start = prost::Message::encode_to_vec(&(START / 1_000_000));
    // The trace id of each case is its position in this list, starting at 1.
    let cases = [
        (
            vec![reference(1, 7, 1), reference(1, 8, 0)],
            "1<8 Unspecified 0..0 Unset() [] link 1/7",
        ),
        (
            vec![reference(9, 7, 0), reference(2, 8, 1)],
            "1<8 Unspecified 0..0 Unset() [] link 9/7 [opentracing.ref_type='child_of']",
        ),
        (vec![], "resource [host.name='h' service.name='batch']"),
        (
            vec![field(10, &field(1, b"own"))],
            "resource [service.name='own']",
        ),
        (
            vec![tag("span.kind", b"server"), tag("http.status_code", b"404")],
            "Server 0..0 Unset()",
        ),
        (
            vec![tag("span.kind", b"client"), tag("http.status_code", b"404")],
            "Client 0..0 Error()",
        ),
        (
            vec![
                tag("http.status_code", b"503"),
                tag("http.status_message", b"busy"),
            ],
            "Error(busy)",
        ),
        (
            vec![
                tag("http.status_code", b"503"),
                tag("otel.status_code", b"OK"),
            ],
            "Ok()",
        ),
        (
            vec![tag("error", b"true"), tag("cut", b"a\xec\xa3")],
            "Error() [cut='a']",
        ),
        (
            vec![field(
                8,
                &[field(1, b"b"), vec![0x10, 4], field(7, &[255])].concat(),
            )],
            "[b=Bytes([255])]",
        ),
        (
            vec![field(
                9,
                &[
                    field(1, &start),
                    field(2, &pair("event", b"e")),
                    field(2, &pair("message", b"m")),
                ]
                .concat(),
            )],
            "event 0 e [message='m']",
        ),
    ];
    let process = field(
        2,
        &[field(1, b"batch"), field(2, &pair("hostname", b"h"))].concat(),
    );
    let spans = (1..)
        .zip(&cases)
        .flat_map(|(id, case)| field(1, &[ids(id, 1), field(6, &start), case.0.concat()].concat()));
    JaegerGrpc
        .store(
            &server,
            &[],
            &field(1, &Vec::from_iter(spans.chain(process))),
        )
        .await?;
    for (id, (_, expected)) in (1..).zip(cases) {
        let found = trace(&server, "default", &format!("{id:x}"))
            .await?
            .concat();
        assert!(found.contains(expected), "{found} lacks {expected}");
    }
    server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_span_becomes_the_child_of_its_client_and_an_edge_of_the_service_graph()
-> Result<()> {
    let environment = [
        ("BONGHWA_METRICS__SERVICE_GRAPH__ENABLED", "true"),
        ("BONGHWA_METRICS__SERVICE_GRAPH__INTERVAL", "1s"),
        ("BONGHWA_METRICS__SPAN_METRICS__ENABLED", "true"),
        ("BONGHWA_METRICS__SPAN_METRICS__INTERVAL", "1s"),
    ];
    let mut server = Server::start_with(Store::Local, &environment).await?;
    let span = |offset: u64, service: &str, id: &str, parent: &str, kind: &str| {
        json!({ "traceId": "a", "id": id, "parentId": parent, "kind": kind, "shared": kind == "SERVER",
                "timestamp": START + offset, "localEndpoint": { "serviceName": service } })
    };
    for spans in [
        json!([
            span(2, "back", "3", "2", ""),
            span(1, "back", "2", "1", "SERVER"),
            span(3, "front", "4", "2", "")
        ]),
        json!([span(0, "front", "2", "1", "CLIENT")]),
    ] {
        ZipkinJson
            .store(&server, &[], spans.to_string().as_bytes())
            .await?;
    }
    let lines = trace(&server, "default", "a").await?;
    let ids = Vec::from_iter(
        lines
            .iter()
            .filter_map(|line| line.split(' ').next()?.split_once('<')),
    );
    let new = ids[1].0;
    assert_ne!(new, "2");
    assert_eq!(ids, [("2", "1"), (new, "2"), ("3", new), ("4", "2")]);
    for (query, count) in [
        (
            r#"traces_service_graph_request_total{client="front",server="back"}"#,
            "1",
        ),
        ("sum(traces_spanmetrics_calls_total)", "4"),
    ] {
        wait::until(query, Duration::from_secs(30), || async {
            let request = server
                .http()
                .get(server.url("/api/v1/query"))
                .query(&[("query", query)]);
            let answer: Value = async { request.send().await?.json().await }
                .await
                .map_err(|e| e.to_string())?;
            if answer["data"]["result"][0]["value"][1] == count {
                Ok(())
            } else {
                Err(answer.to_string())
            }
        })
        .await?;
    }
    server.stop().await
}
