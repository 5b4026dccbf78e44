//! Decodes row and resource attributes from promoted columns and from the JSON `rest` column.

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, BooleanArray, Float64Array, Int64Array, StringArray};
use bonghwa_model::attributes::Attributes;
use bonghwa_model::batch::Common;
use bonghwa_model::{Kind, Value, json};

use super::cells::{Cells, Texts};
use super::nested;
use crate::BlockError;
use crate::column::ValueType;
use crate::json_scan::{entries, unquote};
use crate::layout::Owner;
use crate::logical::missing;

pub(super) enum Column<'a> {
    Str(&'a StringArray),
    Int(&'a Int64Array),
    Double(&'a Float64Array),
    Bool(&'a BooleanArray),
}

/// The attribute columns of either the resource or the record.
pub(super) struct AttributeCells<'a> {
    pub columns: Vec<(&'a str, Column<'a>)>,
    rest: Texts<'a>,
    /// The id of each column's key in the output batch, once assigned.
    ids: Vec<Option<u32>>,
}

impl<'a> AttributeCells<'a> {
    pub fn new(cells: Cells<'a>, owner: Owner) -> Result<Self, BlockError> {
        let mut columns = Vec::new();
        for promoted in cells.layout.of(owner) {
            let Some(array) = cells.at(promoted.index) else {
                continue;
            };
            let column = match promoted.value_type {
                ValueType::String | ValueType::Variant => {
                    array.as_string_opt::<i32>().map(Column::Str)
                }
                ValueType::Int64 => array.as_primitive_opt::<Int64Type>().map(Column::Int),
                ValueType::Float64 => array.as_primitive_opt::<Float64Type>().map(Column::Double),
                ValueType::Boolean => array.as_boolean_opt().map(Column::Bool),
            };
            columns.push((
                &*promoted.key,
                column.ok_or_else(|| missing(&promoted.key))?,
            ));
        }
        Ok(AttributeCells {
            ids: vec![None; columns.len()],
            columns,
            rest: cells.texts(owner.rest())?,
        })
    }

    /// Returns the JSON text of the attributes that have no column.
    pub fn rest(&self, row: usize) -> &'a str {
        self.rest.get(row)
    }

    /// Appends a row's attributes to the output. The caller must end the row.
    pub fn push(&mut self, row: usize, common: &mut Common, attributes: &mut Attributes) {
        for ((key, column), id) in self.columns.iter().zip(&mut self.ids) {
            let Some((kind, bits)) = column.get(row, common) else {
                continue;
            };
            let id = *id.get_or_insert_with(|| common.keys.id(key));
            attributes.push(id, kind, bits);
        }
        for (key, value) in entries(self.rest(row)) {
            let (kind, bits) = rest_value(value, common);
            attributes.push(common.keys.id(&unquote(key)), kind, bits);
        }
    }

    /// Returns the attributes of a row as owned values.
    pub fn values(&self, row: usize) -> Vec<(String, Value)> {
        let own = self
            .columns
            .iter()
            .filter_map(|(key, column)| Some(((*key).to_owned(), column.value(row)?)));
        let rest = entries(self.rest(row))
            .map(|(key, value)| (unquote(key).into_owned(), nested::parse(value)));
        own.chain(rest).collect()
    }
}

impl Column<'_> {
    #[inline]
    fn get(&self, row: usize, common: &mut Common) -> Option<(Kind, u64)> {
        match self {
            Column::Str(v) => v
                .is_valid(row)
                .then(|| (Kind::Str, common.arena.push(v.value(row).as_bytes()).0)),
            Column::Int(v) => v.is_valid(row).then(|| (Kind::Int, v.value(row) as u64)),
            Column::Double(v) => v
                .is_valid(row)
                .then(|| (Kind::Double, v.value(row).to_bits())),
            Column::Bool(v) => v
                .is_valid(row)
                .then(|| (Kind::Bool, u64::from(v.value(row)))),
        }
    }

    fn value(&self, row: usize) -> Option<Value> {
        match self {
            Column::Str(v) => v.is_valid(row).then(|| Value::Str(v.value(row).to_owned())),
            Column::Int(v) => v.is_valid(row).then(|| Value::Int(v.value(row))),
            Column::Double(v) => v.is_valid(row).then(|| Value::Double(v.value(row))),
            Column::Bool(v) => v.is_valid(row).then(|| Value::Bool(v.value(row))),
        }
    }

    /// Appends bytes that distinguish the value from every other value and from null.
    pub fn identify(&self, row: usize, out: &mut Vec<u8>) {
        match self {
            Column::Str(v) if v.is_valid(row) => {
                out.extend_from_slice(&(v.value(row).len() as u64).to_le_bytes());
                out.extend_from_slice(v.value(row).as_bytes());
            }
            Column::Int(v) if v.is_valid(row) => {
                out.push(1);
                out.extend_from_slice(&v.value(row).to_le_bytes());
            }
            Column::Double(v) if v.is_valid(row) => {
                out.push(2);
                out.extend_from_slice(&v.value(row).to_bits().to_le_bytes());
            }
            Column::Bool(v) if v.is_valid(row) => {
                out.extend_from_slice(&[3, u8::from(v.value(row))])
            }
            _ => out.push(0xff),
        }
    }
}

/// Decodes a value of the `rest` column. Arrays and maps stay JSON text.
fn rest_value(text: &str, common: &mut Common) -> (Kind, u64) {
    match text.as_bytes().first() {
        Some(b'"') => (Kind::Str, common.arena.push(unquote(text).as_bytes()).0),
        Some(b't') => (Kind::Bool, 1),
        Some(b'f') => (Kind::Bool, 0),
        Some(b'[') => (Kind::Json, common.arena.push(text.as_bytes()).0),
        Some(b'{') => match marker(text) {
            Some(Value::Bytes(bytes)) => (Kind::Bytes, common.arena.push(&bytes).0),
            Some(Value::Double(value)) => (Kind::Double, value.to_bits()),
            _ => (Kind::Json, common.arena.push(text.as_bytes()).0),
        },
        Some(b'-' | b'0'..=b'9') => match nested::parse(text) {
            Value::Int(value) => (Kind::Int, value as u64),
            Value::Double(value) => (Kind::Double, value.to_bits()),
            _ => (Kind::Null, 0),
        },
        _ => (Kind::Null, 0),
    }
}

/// Decodes a single-key JSON object if it stands for a value that JSON cannot represent, such as
/// bytes or NaN.
fn marker(text: &str) -> Option<Value> {
    let may_be = ["{\"bytesValue\":", "{\"doubleValue\":"]
        .iter()
        .any(|start| text.starts_with(start));
    let value = may_be.then(|| nested::parse(text))?;
    let mut back = Vec::new();
    json::write_value(&mut back, &value);
    // Keep the original text unless the value encodes back to the same bytes.
    (back == text.as_bytes()).then_some(value)
}
