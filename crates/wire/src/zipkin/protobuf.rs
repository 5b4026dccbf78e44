//! Reads the protobuf messages of `zipkin.proto3`.

use std::borrow::Cow;
use std::net::IpAddr;

use super::span::{Endpoint, ZipkinSpan};
use crate::cursor::Cursor;
use crate::fault::Result;
use crate::schema::{Field, Kind, Message, messages};
use crate::translate::{Budget, Request, Span, SpanKind, Terms, nanos, text, trace_id, within};

pub(super) static TERMS: Terms = Terms {
    trace_id: "trace_id",
    ..super::json::TERMS
};

/// The span kinds in the order of Zipkin's numbers.
const KINDS: [SpanKind; 5] = [
    SpanKind::Unspecified,
    SpanKind::Client,
    SpanKind::Server,
    SpanKind::Producer,
    SpanKind::Consumer,
];

messages! {
    list {
        spans = 1 Message(&super::span::MESSAGE), repeated;
    }
    span {
        trace_id = 1 Id;
        parent_id = 2 Id;
        id = 3 Id;
        kind = 4 Int64;
        name = 5 String;
        timestamp = 6 Fixed64;
        duration = 7 Uint64;
        local_endpoint = 8 Message(&super::endpoint::MESSAGE);
        remote_endpoint = 9 Message(&super::endpoint::MESSAGE);
        annotations = 10 Message(&super::annotation::MESSAGE), repeated;
        tags = 11 Message(&super::tag::MESSAGE), repeated;
        shared = 13 Bool;
    }
    endpoint {
        service_name = 1 String;
        ipv4 = 2 Bytes;
        ipv6 = 3 Bytes;
        port = 4 Int64;
    }
    annotation {
        timestamp = 1 Fixed64;
        value = 2 String;
    }
    tag {
        key = 1 String;
        value = 2 String;
    }
}

/// Reads a `ListOfSpans`.
pub(super) fn read(body: &[u8], request: &mut Request<'_>) -> Result<()> {
    let mut c = Cursor::new(body, &list::MESSAGE);
    while c.more() {
        match c.tag()? {
            list::spans => {
                let span = read_span(c.bytes()?, &mut request.budget);
                request.add(span)?;
            }
            _ => c.skip()?,
        }
    }
    Ok(())
}

fn read_span<'a>(bytes: &'a [u8], budget: &mut Budget<'_>) -> Result<Span<'a>> {
    let mut zipkin = ZipkinSpan::default();
    let mut c = Cursor::new(bytes, &span::MESSAGE);
    while c.more() {
        let span = &mut zipkin.span;
        match c.tag()? {
            span::trace_id => span.trace_id = within(&mut c, trace_id)?,
            span::parent_id => span.parent_id = u64::from_be_bytes(c.id()?),
            span::id => span.id = u64::from_be_bytes(c.id()?),
            span::kind => span.kind = KINDS[usize::from(c.enumeration(4)?)],
            span::name => span.name = within(&mut c, text)?.into(),
            span::timestamp => {
                span.start = nanos(c.fixed64()? as i64).map_err(|f| f.under("timestamp"))?
            }
            span::duration => {
                span.duration = nanos(c.varint()? as i64).map_err(|f| f.under("duration"))?
            }
            span::local_endpoint => zipkin.local = within(&mut c, read_endpoint)?,
            span::remote_endpoint => zipkin.remote = within(&mut c, read_endpoint)?,
            span::annotations => {
                budget.spend()?;
                within(&mut c, |bytes| read_annotation(bytes, &mut zipkin))?;
            }
            span::tags => within(&mut c, |bytes| read_tag(bytes, &mut zipkin, budget))?,
            span::shared => zipkin.shared = c.varint()? != 0,
            _ => c.skip()?,
        }
    }
    Ok(zipkin.finish())
}

fn read_endpoint(bytes: &[u8]) -> Result<Endpoint<'_>> {
    let mut endpoint = Endpoint::default();
    let mut c = Cursor::new(bytes, &endpoint::MESSAGE);
    while c.more() {
        match c.tag()? {
            endpoint::service_name => endpoint.service = within(&mut c, text)?.into(),
            endpoint::ipv4 => endpoint.ipv4 = address(c.bytes()?),
            endpoint::ipv6 => endpoint.ipv6 = address(c.bytes()?),
            endpoint::port => endpoint.port = c.varint()? as i64,
            _ => c.skip()?,
        }
    }
    Ok(endpoint)
}

/// Formats an IP address, or returns an empty string if its length is wrong. Go clients can send
/// IPv4 in 16 bytes.
fn address(bytes: &[u8]) -> Cow<'static, str> {
    let ip = <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
    ip.map(|ip| ip.to_canonical().to_string().into())
        .unwrap_or_default()
}

fn read_annotation(bytes: &[u8], zipkin: &mut ZipkinSpan<'_>) -> Result<()> {
    let (mut time, mut value) = (0, "");
    let mut c = Cursor::new(bytes, &annotation::MESSAGE);
    while c.more() {
        match c.tag()? {
            annotation::timestamp => {
                time = nanos(c.fixed64()? as i64).map_err(|f| f.under("timestamp"))?
            }
            annotation::value => value = within(&mut c, text)?,
            _ => c.skip()?,
        }
    }
    zipkin.annotate(time, value);
    Ok(())
}

fn read_tag<'a>(
    bytes: &'a [u8],
    zipkin: &mut ZipkinSpan<'a>,
    budget: &mut Budget<'_>,
) -> Result<()> {
    let (mut key, mut value) = ("", "");
    let mut c = Cursor::new(bytes, &tag::MESSAGE);
    while c.more() {
        match c.tag()? {
            tag::key => key = within(&mut c, text)?,
            tag::value => value = within(&mut c, text)?,
            _ => c.skip()?,
        }
    }
    zipkin.tag(key.into(), value.into(), budget)
}
