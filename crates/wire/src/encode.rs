//! Writes OTLP's protobuf, for the protocols that are translated to OTLP.

use serde_json::Value;

use crate::response::{put_bytes, put_varint};
use crate::schema::{any_value, array_value, key_value, kvlist};

/// Appends JSON values as a repeated `KeyValue` field.
pub(crate) fn attributes<'a>(
    out: &mut Vec<u8>,
    tag: u32,
    pairs: impl IntoIterator<Item = (&'a String, &'a Value)>,
) {
    for (key, value) in pairs {
        let mut pair = Vec::new();
        bytes(&mut pair, key_value::key, key.as_bytes());
        bytes(&mut pair, key_value::value, &any(value));
        bytes(out, tag, &pair);
    }
}

/// Returns an encoded `AnyValue`.
pub(crate) fn any(value: &Value) -> Vec<u8> {
    let (mut out, mut inner) = (Vec::new(), Vec::new());
    match value {
        Value::Null => {}
        Value::Bool(value) => varint(&mut out, any_value::bool_value, u64::from(*value)),
        Value::String(text) => bytes(&mut out, any_value::string_value, text.as_bytes()),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => varint(&mut out, any_value::int_value, integer as u64),
            None => fixed(
                &mut out,
                any_value::double_value,
                &number.as_f64().unwrap_or(f64::NAN).to_le_bytes(),
            ),
        },
        Value::Array(items) => {
            items
                .iter()
                .for_each(|item| bytes(&mut inner, array_value::values, &any(item)));
            bytes(&mut out, any_value::array_value, &inner);
        }
        Value::Object(pairs) => {
            attributes(&mut inner, kvlist::values, pairs);
            bytes(&mut out, any_value::kvlist_value, &inner);
        }
    }
    out
}

/// Appends a length-delimited field.
pub(crate) fn bytes(out: &mut Vec<u8>, tag: u32, value: &[u8]) {
    put_bytes(out, tag >> 3, value);
}

/// Appends a field of four or eight bytes.
pub(crate) fn fixed(out: &mut Vec<u8>, tag: u32, value: &[u8]) {
    put_varint(out, tag.into());
    out.extend(value);
}

/// Appends an integer field.
pub(crate) fn varint(out: &mut Vec<u8>, tag: u32, value: u64) {
    put_varint(out, tag.into());
    put_varint(out, value);
}

/// Appends a message whose fields `write` appends.
pub(crate) fn nested(out: &mut Vec<u8>, tag: u32, write: impl FnOnce(&mut Vec<u8>)) {
    put_varint(out, tag.into());
    let start = out.len();
    write(out);
    // The length is known only now. Append it, and move it before the message.
    let end = out.len();
    put_varint(out, (end - start) as u64);
    let prefix = out.len() - end;
    out[start..].rotate_right(prefix);
}
