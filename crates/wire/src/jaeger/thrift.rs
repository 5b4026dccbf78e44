//! Reads the structs of `jaeger.thrift`. A field with an unknown id or an unexpected type is
//! skipped.

use super::span::{Reference, add_log, finish, resource, unknown_type};
use super::thrift_reader::{BOOL, DOUBLE, I32, I64, LIST, Reader, STRING, STRUCT};
use crate::DecodeOptions;
use crate::fault::{Fault, Result};
use crate::translate::{Budget, Request, Span, Tags, Terms, Value, nanos, text};

pub(super) static TERMS: Terms = Terms {
    trace_id: "traceIdLow",
    span_id: "spanId",
    start: "startTime",
    events: "logs",
    time_unit: "Unix microseconds",
};

/// Reads a `Batch`.
pub(super) fn read(body: &[u8], request: &mut Request<'_>) -> Result<()> {
    let (r, mut has_spans) = (&mut Reader(body), false);
    while let Some(field) = r.field()? {
        match field {
            (1, STRUCT) => {
                request.resource =
                    process(r, request.budget.options).map_err(|f| f.under("process"))?
            }
            (2, LIST) => {
                has_spans = true;
                spans(r, request)?;
            }
            (_, kind) => r.skip(kind)?,
        }
    }
    if !has_spans {
        return Err(Fault::malformed(r.0, "spans", "is missing"));
    }
    if !r.0.is_empty() {
        return Err(r.malformed(format!("has {} bytes after the batch", r.0.len())));
    }
    Ok(())
}

fn process(r: &mut Reader<'_>, options: &DecodeOptions) -> Result<Vec<u8>> {
    let (mut service, mut tags) = ("", Tags::default());
    while let Some(field) = r.field()? {
        match field {
            (1, STRING) => service = string(r, "serviceName")?,
            (2, LIST) => r.each("tags", |r| tag(r, &mut tags, options))?,
            (_, kind) => r.skip(kind)?,
        }
    }
    Ok(resource(service, tags))
}

fn spans(r: &mut Reader<'_>, request: &mut Request<'_>) -> Result<()> {
    for _ in 0..r.list().map_err(|f| f.under("spans"))? {
        let start = r.clone();
        let mut span = span(r, &mut request.budget);
        if span.as_ref().is_err_and(|fault| fault.is_rejection()) {
            // A struct has no length prefix. To find the next span, skip the rejected one from its
            // start.
            *r = start;
            span = r.skip(STRUCT).and(span);
        }
        request.add(span)?;
    }
    Ok(())
}

fn span<'a>(r: &mut Reader<'a>, budget: &mut Budget<'_>) -> Result<Span<'a>> {
    let (mut span, mut references, options) = (Span::default(), Vec::new(), budget.options);
    while let Some(field) = r.field()? {
        match field {
            (1, I64) => span.trace_id |= u128::from(r.u64()?),
            (2, I64) => span.trace_id |= u128::from(r.u64()?) << 64,
            (3, I64) => span.id = r.u64()?,
            (4, I64) => span.parent_id = r.u64()?,
            (5, STRING) => span.name = string(r, "operationName")?.into(),
            (6, LIST) => r.each("references", |r| {
                references.push(reference(r)?);
                budget.spend()
            })?,
            (8, I64) => span.start = time(r, "startTime")?,
            (9, I64) => span.duration = time(r, "duration")?,
            (10, LIST) => r.each("tags", |r| tag(r, &mut span.tags, options))?,
            (11, LIST) => r.each("logs", |r| {
                budget.spend().and_then(|()| log(r, &mut span, options))
            })?,
            (_, kind) => r.skip(kind)?,
        }
    }
    Ok(finish(span, references))
}

fn reference(r: &mut Reader<'_>) -> Result<Reference> {
    let mut reference = Reference::default();
    while let Some(field) = r.field()? {
        match field {
            (1, I32) => reference.follows = r.i32()? != 0,
            (2, I64) => reference.trace_id |= u128::from(r.u64()?),
            (3, I64) => reference.trace_id |= u128::from(r.u64()?) << 64,
            (4, I64) => reference.span_id = r.u64()?,
            (_, kind) => r.skip(kind)?,
        }
    }
    Ok(reference)
}

fn log(r: &mut Reader<'_>, span: &mut Span<'_>, options: &DecodeOptions) -> Result<()> {
    let (mut timestamp, mut fields) = (0, Tags::default());
    while let Some(field) = r.field()? {
        match field {
            (1, I64) => timestamp = time(r, "timestamp")?,
            (2, LIST) => r.each("fields", |r| tag(r, &mut fields, options))?,
            (_, kind) => r.skip(kind)?,
        }
    }
    add_log(span, timestamp, fields);
    Ok(())
}

fn tag<'a>(r: &mut Reader<'a>, tags: &mut Tags<'a>, options: &DecodeOptions) -> Result<()> {
    let (mut key, mut kind, mut text, mut double, mut boolean, mut long, mut binary) =
        Default::default();
    while let Some(field) = r.field()? {
        match field {
            (1, STRING) => key = string(r, "key")?,
            (2, I32) => kind = r.i32()?,
            (3, STRING) => text = string(r, "vStr")?,
            (4, DOUBLE) => double = f64::from_bits(r.u64()?),
            (5, BOOL) => boolean = r.array::<1>()? != [0],
            (6, I64) => long = r.i64()?,
            (7, STRING) => binary = r.bytes()?,
            (_, kind) => r.skip(kind)?,
        }
    }
    // Jaeger's protobuf numbers these types differently.
    let value = match kind {
        0 => Value::Text(text.into()),
        1 => Value::Double(double),
        2 => Value::Bool(boolean),
        3 => Value::Int(long),
        4 => Value::Bytes(binary),
        other => return Err(unknown_type(key, other.into())),
    };
    tags.push(key.into(), value, options)
}

fn string<'a>(r: &mut Reader<'a>, name: &str) -> Result<&'a str> {
    r.bytes().and_then(text).map_err(|fault| fault.under(name))
}

fn time(r: &mut Reader<'_>, name: &str) -> Result<i64> {
    r.i64().and_then(nanos).map_err(|fault| fault.under(name))
}
