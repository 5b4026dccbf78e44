//! Reads the streams and log entries of a Loki push request, in protobuf or JSON.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::record::Entry;
use super::request::Request;
use super::{Pairs, labels};
use crate::cursor::Cursor;
use crate::fault::{Fault, Result};
use crate::raw_json::items;
use crate::schema::{Field, Kind, Message, messages};
use crate::{Reason, WireError};

/// The maximum size of a stream's labels, and of an entry's structured metadata. Loki has the same
/// limit for metadata.
const MAX_PAIRS_BYTES: usize = 64 << 10;

messages! {
    push {
        streams = 1 Message(&super::stream::MESSAGE), repeated;
    }
    stream {
        labels = 1 String;
        entries = 2 Message(&super::entry::MESSAGE), repeated;
    }
    entry {
        timestamp = 1 Message(&super::time::MESSAGE);
        line = 2 String;
        structured_metadata = 3 Message(&super::pair::MESSAGE), repeated;
    }
    time {
        seconds = 1 Int64;
        nanos = 2 Int64;
    }
    pair {
        name = 1 String;
        value = 2 String;
    }
}

/// Reads a `logproto.PushRequest`.
pub(super) fn protobuf(body: &[u8], request: &mut Request<'_>) -> Result<()> {
    fields(body, &push::MESSAGE, push::streams, |bytes| {
        let text = field(bytes, &stream::MESSAGE, stream::labels)?;
        request.stream(pairs(text, r#"{name="value"}"#, labels::parse));
        fields(bytes, &stream::MESSAGE, stream::entries, |bytes| {
            match protobuf_entry(bytes) {
                Err(fault) if !fault.is_rejection() => return Err(fault),
                entry => request.entry(entry),
            }
            Ok(())
        })
    })
}

fn protobuf_entry(bytes: &[u8]) -> Result<Entry<'_>> {
    let mut time = 0u64;
    let mut c = Cursor::new(
        field(bytes, &entry::MESSAGE, entry::timestamp)?,
        &time::MESSAGE,
    );
    while c.more() {
        match c.tag()? {
            time::seconds => time = time.saturating_add(c.varint()?.saturating_mul(1_000_000_000)),
            time::nanos => time = time.saturating_add(c.varint()?),
            _ => c.skip()?,
        }
    }
    let line = field(bytes, &entry::MESSAGE, entry::line)?;
    if bytes.len() - line.len() > MAX_PAIRS_BYTES {
        return Err(Fault::rejected(
            Reason::ValueTooLong,
            "structured_metadata",
            too_long(),
        ));
    }
    let mut metadata = Pairs::new();
    fields(
        bytes,
        &entry::MESSAGE,
        entry::structured_metadata,
        |bytes| {
            let text = |tag| {
                field(bytes, &pair::MESSAGE, tag)
                    .map(|text| String::from_utf8_lossy(text).into_owned())
            };
            metadata.push((text(pair::name)?, text(pair::value)?));
            Ok(())
        },
    )?;
    // Replace invalid UTF-8 instead of rejecting the line. Agents send raw file contents, and Loki
    // accepts them.
    Ok(Entry {
        time,
        line: String::from_utf8_lossy(line),
        metadata,
    })
}

/// Visits each value of a length-delimited field.
fn fields<'a>(
    bytes: &'a [u8],
    message: &'static Message,
    tag: u32,
    mut visit: impl FnMut(&'a [u8]) -> Result<()>,
) -> Result<()> {
    let mut c = Cursor::new(bytes, message);
    while c.more() {
        if c.tag()? == tag {
            visit(c.bytes()?).map_err(|fault| fault.under(c.name()))?
        } else {
            c.skip()?
        }
    }
    Ok(())
}

/// Returns the last value of a length-delimited field.
fn field<'a>(bytes: &'a [u8], message: &'static Message, tag: u32) -> Result<&'a [u8]> {
    let mut last: &[u8] = b"";
    fields(bytes, message, tag, |value| {
        last = value;
        Ok(())
    })?;
    Ok(last)
}

fn too_long() -> String {
    format!("has more than {MAX_PAIRS_BYTES} bytes: put long values into the line")
}

/// Parses labels or metadata, and enforces their size limit. The caller puts the field's name
/// before the error text.
fn pairs(
    text: &[u8],
    form: &str,
    parse: fn(&str) -> Option<Pairs>,
) -> std::result::Result<Pairs, String> {
    if text.len() > MAX_PAIRS_BYTES {
        return Err(too_long());
    }
    let text = String::from_utf8_lossy(text);
    parse(&text).ok_or_else(|| format!("is `{text:.100}`: write it as {form}"))
}

/// Reads a Loki push request in JSON.
pub(super) fn json(body: &[u8], request: &mut Request<'_>) -> std::result::Result<(), WireError> {
    #[derive(Deserialize)]
    struct Push<'a> {
        #[serde(borrow)]
        streams: &'a RawValue,
    }
    #[derive(Deserialize)]
    struct Stream<'a> {
        #[serde(borrow)]
        stream: Option<&'a RawValue>,
        #[serde(borrow)]
        values: &'a RawValue,
    }
    let body = crate::surrogates::mended(body);
    let text = String::from_utf8_lossy(&body);
    let read = serde_json::from_str(&text).and_then(|Push { streams }| {
        items(streams, |stream| {
            let Stream { stream, values } = serde_json::from_str(stream.get())?;
            request.stream(json_pairs(stream));
            items(values, |value| {
                request.entry(json_entry(value));
                Ok(())
            })?
        })?
    });
    read.map_err(|error| WireError::Push(format!("{:.200}", error.to_string())))
}

fn json_entry(value: &RawValue) -> Result<Entry<'_>> {
    #[derive(Deserialize)]
    struct Item<'a>(
        #[serde(borrow)] &'a RawValue,
        String,
        #[serde(borrow, default)] Option<&'a RawValue>,
    );
    let Item(time, line, metadata) = serde_json::from_str(value.get()).map_err(|_| {
        let text = format!(
            r#"is `{:.100}`: write it as ["Unix nanoseconds", "line"]"#,
            value.get()
        );
        Fault::rejected(Reason::MissingValue, "", text)
    })?;
    let time = time.get().trim_matches('"').parse().map_err(|_| {
        Fault::rejected(
            Reason::InvalidTimestamp,
            "timestamp",
            format!("is {:.40}: send Unix nanoseconds", time.get()),
        )
    })?;
    let metadata = json_pairs(metadata)
        .map_err(|text| Fault::rejected(Reason::InvalidLabel, "structured_metadata", text))?;
    Ok(Entry {
        time,
        line: line.into(),
        metadata,
    })
}

fn json_pairs(object: Option<&RawValue>) -> std::result::Result<Pairs, String> {
    pairs(
        object.map_or("{}", RawValue::get).as_bytes(),
        r#"{"name": "value"}"#,
        |text| {
            let object: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
            let as_text = |value: &RawValue| {
                serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned())
            };
            Some(
                object
                    .into_iter()
                    .map(|(name, value)| (name, as_text(value)))
                    .collect(),
            )
        },
    )
}
