//! Reads the protobuf messages of `jaeger.api_v2`.

use super::span::{Reference, add_log, finish, resource, unknown_type};
use crate::DecodeOptions;
use crate::cursor::Cursor;
use crate::fault::Result;
use crate::schema::{Field, Kind, Message, messages};
use crate::translate::{Budget, Request, Span, Tags, Terms, Value, text, trace_id, within};

pub(super) static TERMS: Terms = Terms {
    trace_id: "trace_id",
    span_id: "span_id",
    start: "start_time",
    events: "logs",
    time_unit: "a Unix time",
};

messages! {
    post_spans {
        batch = 1 Message(&super::batch::MESSAGE);
    }
    batch {
        spans = 1 Message(&super::span::MESSAGE), repeated;
        process = 2 Message(&super::process::MESSAGE);
    }
    process {
        service_name = 1 String;
        tags = 2 Message(&super::tag::MESSAGE), repeated;
    }
    span {
        trace_id = 1 Id;
        span_id = 2 Id;
        operation_name = 3 String;
        references = 4 Message(&super::reference::MESSAGE), repeated;
        start_time = 6 Message(&super::time::MESSAGE);
        duration = 7 Message(&super::time::MESSAGE);
        tags = 8 Message(&super::tag::MESSAGE), repeated;
        logs = 9 Message(&super::log::MESSAGE), repeated;
        process = 10 Message(&super::process::MESSAGE);
    }
    reference {
        trace_id = 1 Id;
        span_id = 2 Id;
        ref_type = 3 Int64;
    }
    log {
        timestamp = 1 Message(&super::time::MESSAGE);
        fields = 2 Message(&super::tag::MESSAGE), repeated;
    }
    tag {
        key = 1 String;
        v_type = 2 Int64;
        v_str = 3 String;
        v_bool = 4 Bool;
        v_int64 = 5 Int64;
        v_float64 = 6 Double;
        v_binary = 7 Bytes;
    }
    time {
        seconds = 1 Int64;
        nanos = 2 Int64;
    }
}

/// Reads a `PostSpansRequest`.
pub(super) fn read(body: &[u8], request: &mut Request<'_>) -> Result<()> {
    let mut c = Cursor::new(body, &post_spans::MESSAGE);
    while c.more() {
        match c.tag()? {
            post_spans::batch => read_batch(c.bytes()?, request)?,
            _ => c.skip()?,
        }
    }
    Ok(())
}

fn read_batch(bytes: &[u8], request: &mut Request<'_>) -> Result<()> {
    let mut c = Cursor::new(bytes, &batch::MESSAGE);
    while c.more() {
        match c.tag()? {
            batch::process => {
                request.resource =
                    within(&mut c, |bytes| read_process(bytes, request.budget.options))?
            }
            batch::spans => {
                let span = read_span(c.bytes()?, &mut request.budget);
                request.add(span)?;
            }
            _ => c.skip()?,
        }
    }
    Ok(())
}

fn read_process(bytes: &[u8], options: &DecodeOptions) -> Result<Vec<u8>> {
    let (mut service, mut tags) = ("", Tags::default());
    let mut c = Cursor::new(bytes, &process::MESSAGE);
    while c.more() {
        match c.tag()? {
            process::service_name => service = within(&mut c, text)?,
            process::tags => within(&mut c, |bytes| read_tag(bytes, &mut tags, options))?,
            _ => c.skip()?,
        }
    }
    Ok(resource(service, tags))
}

fn read_span<'a>(bytes: &'a [u8], budget: &mut Budget<'_>) -> Result<Span<'a>> {
    let (mut span, mut references, options) = (Span::default(), Vec::new(), budget.options);
    let mut c = Cursor::new(bytes, &span::MESSAGE);
    while c.more() {
        match c.tag()? {
            span::trace_id => span.trace_id = within(&mut c, trace_id)?,
            span::span_id => span.id = u64::from_be_bytes(c.id()?),
            span::operation_name => span.name = within(&mut c, text)?.into(),
            span::start_time => span.start = within(&mut c, read_time)?,
            span::duration => span.duration = within(&mut c, read_time)?,
            span::tags => within(&mut c, |bytes| read_tag(bytes, &mut span.tags, options))?,
            span::process => {
                let resource = within(&mut c, |bytes| read_process(bytes, options))?;
                span.resource = (!resource.is_empty()).then_some(resource);
            }
            span::references => {
                budget.spend()?;
                references.push(within(&mut c, read_reference)?);
            }
            span::logs => {
                budget.spend()?;
                within(&mut c, |bytes| read_log(bytes, &mut span, options))?;
            }
            _ => c.skip()?,
        }
    }
    Ok(finish(span, references))
}

fn read_reference(bytes: &[u8]) -> Result<Reference> {
    let mut reference = Reference::default();
    let mut c = Cursor::new(bytes, &reference::MESSAGE);
    while c.more() {
        match c.tag()? {
            reference::trace_id => reference.trace_id = within(&mut c, trace_id)?,
            reference::span_id => reference.span_id = u64::from_be_bytes(c.id()?),
            reference::ref_type => reference.follows = c.varint()? != 0,
            _ => c.skip()?,
        }
    }
    Ok(reference)
}

fn read_log(bytes: &[u8], span: &mut Span<'_>, options: &DecodeOptions) -> Result<()> {
    let (mut time, mut fields) = (0, Tags::default());
    let mut c = Cursor::new(bytes, &log::MESSAGE);
    while c.more() {
        match c.tag()? {
            log::timestamp => time = within(&mut c, read_time)?,
            log::fields => within(&mut c, |bytes| read_tag(bytes, &mut fields, options))?,
            _ => c.skip()?,
        }
    }
    add_log(span, time, fields);
    Ok(())
}

fn read_tag<'a>(bytes: &'a [u8], tags: &mut Tags<'a>, options: &DecodeOptions) -> Result<()> {
    let (mut key, mut kind, mut string, mut boolean, mut int, mut double, mut binary) =
        Default::default();
    let mut c = Cursor::new(bytes, &tag::MESSAGE);
    while c.more() {
        match c.tag()? {
            tag::key => key = within(&mut c, text)?,
            tag::v_type => kind = c.varint()? as i64,
            tag::v_str => string = within(&mut c, text)?,
            tag::v_bool => boolean = c.varint()? != 0,
            tag::v_int64 => int = c.varint()? as i64,
            tag::v_float64 => double = c.double()?,
            tag::v_binary => binary = c.bytes()?,
            _ => c.skip()?,
        }
    }
    let value = match kind {
        0 => Value::Text(string.into()),
        1 => Value::Bool(boolean),
        2 => Value::Int(int),
        3 => Value::Double(double),
        4 => Value::Bytes(binary),
        other => return Err(unknown_type(key, other)),
    };
    tags.push(key.into(), value, options)
}

/// Reads a `Timestamp` or a `Duration` as nanoseconds.
fn read_time(bytes: &[u8]) -> Result<i64> {
    let (mut seconds, mut nanos) = (0, 0);
    let mut c = Cursor::new(bytes, &time::MESSAGE);
    while c.more() {
        match c.tag()? {
            time::seconds => seconds = c.varint()? as i64,
            time::nanos => nanos = c.varint()? as i32,
            _ => c.skip()?,
        }
    }
    Ok(seconds
        .saturating_mul(1_000_000_000)
        .saturating_add(nanos.into()))
}
