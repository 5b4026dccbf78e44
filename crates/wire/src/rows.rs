//! Writes the attributes of records into a batch's columns.

use std::collections::HashMap;

use bonghwa_model::attributes::Attributes;
use bonghwa_model::batch::Common;
use bonghwa_model::refs::Ref;
use bonghwa_model::{Kind, Signal, json};

use crate::any::{self, Any};
use crate::cursor::{not_utf8, utf8};
use crate::decoded::Reason;
use crate::fault::{Fault, Result};
use crate::{AttributeLimits, DecodeOptions};

/// Writes the attributes of a request's records, and remembers their keys from one record to the
/// next.
pub(crate) struct Rows<'a> {
    pub options: &'a DecodeOptions,
    /// Whether to validate each string as UTF-8 at once, instead of all strings at the end (see
    /// [`Rows::text`]).
    pub strict: bool,
    /// Whether the attributes are labels of a metric series. If so, a record is rejected if it has
    /// an empty key or a value that is too long.
    labels: bool,
    limits: AttributeLimits,
    /// Whether the batch's text buffer contains binary values. If so, it cannot be validated as one
    /// UTF-8 string.
    pub recheck: bool,
    /// The number of values that were truncated to the length limit.
    pub cut_values: u64,
    /// The number of invalid ids that were dropped.
    pub dropped_ids: u64,
    /// The previous record's keys, by position. Most records have the same keys, so this saves hash
    /// lookups.
    sequence: Vec<(&'a [u8], u32)>,
    position: usize,
    ids: HashMap<&'a [u8], u32, foldhash::fast::RandomState>,
    /// For each key, the last record that had it. It is used to detect duplicate keys within a
    /// record.
    last_record: Vec<u64>,
    record: u64,
}

/// The state before a record was decoded. It is restored if the record is rejected.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    text: usize,
    cut_values: u64,
    dropped_ids: u64,
}

impl<'a> Rows<'a> {
    /// Creates the attribute writer for a new request.
    pub fn new(options: &'a DecodeOptions, signal: Signal, strict: bool) -> Self {
        let labels = signal == Signal::Metrics;
        Rows {
            options,
            strict,
            labels,
            limits: if labels {
                options.labels
            } else {
                options.attributes
            },
            recheck: false,
            cut_values: 0,
            dropped_ids: 0,
            sequence: Vec::new(),
            position: 0,
            ids: HashMap::default(),
            last_record: Vec::new(),
            record: 0,
        }
    }

    /// Starts a record, and returns a checkpoint to roll back to if the record is rejected.
    #[inline(always)]
    pub fn begin(&mut self, common: &Common) -> Mark {
        self.position = 0;
        self.record += 1;
        Mark {
            text: common.arena.len(),
            cut_values: self.cut_values,
            dropped_ids: self.dropped_ids,
        }
    }

    /// Removes the attributes and text of a rejected record from the batch.
    #[cold]
    pub fn undo(&mut self, mark: Mark, attributes: &mut Attributes, common: &mut Common) {
        attributes.abandon_row();
        common.arena.truncate(mark.text);
        self.cut_values = mark.cut_values;
        self.dropped_ids = mark.dropped_ids;
    }

    /// Copies a string into the batch's text buffer.
    ///
    /// Validating each short string as UTF-8 would be the largest cost of decoding. So the first
    /// pass only checks that no string begins inside a character. All text is then validated at
    /// once. If that fails, the request is decoded again, and each string is checked.
    #[inline(always)]
    pub fn text(&self, bytes: &[u8], common: &mut Common) -> Result<Ref> {
        if self.strict {
            utf8(bytes)?;
        } else if let Some(first) = bytes.first()
            && first & 0xc0 == 0x80
        {
            return Err(not_utf8(bytes));
        }
        Ok(common.arena.push(bytes))
    }

    /// Adds an attribute, a KeyValue message, to the current record. A duplicate key keeps its
    /// first position and its last value.
    #[inline(always)]
    pub fn add(
        &mut self,
        bytes: &'a [u8],
        attributes: &mut Attributes,
        common: &mut Common,
    ) -> Result<()> {
        if self.position >= self.limits.count {
            return Err(any::too_many(&self.limits));
        }
        let (key, value) = any::pair(bytes)?;
        let id = match self.sequence.get(self.position) {
            Some((known, id)) if *known == key => *id,
            _ => self.find(key, common)?,
        };
        self.position += 1;
        let (kind, bits) = match value {
            Any::Str(text) if text.len() <= self.limits.value_bytes => (
                Kind::Str,
                self.text(text, common).map_err(|f| any::named(f, key))?.0,
            ),
            Any::Int(v) => (Kind::Int, v as u64),
            Any::Double(v) => (Kind::Double, v.to_bits()),
            Any::Bool(v) => (Kind::Bool, u64::from(v)),
            other => self.rare(other, common).map_err(|f| any::named(f, key))?,
        };
        let last = &mut self.last_record[id as usize];
        if *last == self.record {
            replace(attributes, id, kind, bits);
        } else {
            *last = self.record;
            attributes.push(id, kind, bits);
        }
        Ok(())
    }

    /// Looks up a key in the hash map. This slow path runs if the previous record had another key
    /// at this position.
    #[inline(never)]
    fn find(&mut self, key: &'a [u8], common: &mut Common) -> Result<u32> {
        let id = match self.ids.get(key) {
            Some(id) => *id,
            None => self.insert(key, common)?,
        };
        if let Some(entry) = self.sequence.get_mut(self.position) {
            *entry = (key, id);
        } else {
            // Attribute keys are read in order, so appending caches this key at its position within
            // the record.
            self.sequence.push((key, id));
        }
        Ok(id)
    }

    fn insert(&mut self, key: &'a [u8], common: &mut Common) -> Result<u32> {
        if key.is_empty() && self.labels {
            let text =
                "is an attribute without a key, and would be a label without a name: name it";
            return Err(any::named(
                Fault::rejected(Reason::InvalidLabel, "", text),
                key,
            ));
        }
        if key.len() > self.limits.key_bytes {
            return Err(any::key_too_long(key, &self.limits));
        }
        if self.ids.len() >= self.options.max_keys {
            let limit = self.options.max_keys;
            let text = format!(
                "is one key too many: a request may have {limit}; use fewer keys, or send smaller batches"
            );
            return Err(any::named(
                Fault::rejected(Reason::TooManyKeys, "", text),
                key,
            ));
        }
        let id = common.keys.id(utf8(key).map_err(|f| any::named(f, key))?);
        self.ids.insert(key, id);
        self.last_record
            .resize(self.last_record.len().max(id as usize + 1), 0);
        Ok(id)
    }

    /// Handles the rare values: bytes, long strings, arrays, maps and empty values.
    #[inline(never)]
    fn rare(&mut self, value: Any<'_>, common: &mut Common) -> Result<(Kind, u64)> {
        let limit = self.limits.value_bytes;
        Ok(match value {
            Any::Str(bytes) | Any::Bytes(bytes) if self.labels && bytes.len() > limit => {
                return Err(any::value_too_long(bytes.len(), &self.limits));
            }
            Any::Str(text) => {
                utf8(text)?;
                let mut end = limit;
                while end > 0 && text[end] & 0xc0 == 0x80 {
                    end -= 1;
                }
                self.cut_values += 1;
                (Kind::Str, common.arena.push(&text[..end]).0)
            }
            Any::Bytes(bytes) => {
                if bytes.len() > limit {
                    self.cut_values += 1;
                }
                self.recheck |= !bytes.is_ascii();
                (
                    Kind::Bytes,
                    common.arena.push(&bytes[..bytes.len().min(limit)]).0,
                )
            }
            Any::Array(bytes) | Any::Map(bytes) if bytes.len() > limit => {
                return Err(any::value_too_long(bytes.len(), &self.limits));
            }
            Any::Array(_) | Any::Map(_) => {
                let value = any::owned(value, 0, self.options)?;
                (
                    Kind::Json,
                    common
                        .arena
                        .push_with(|out| json::write_value(out, &value))
                        .0,
                )
            }
            _ => (Kind::Null, 0),
        })
    }
}

#[cold]
fn replace(attributes: &mut Attributes, id: u32, kind: Kind, bits: u64) {
    let start = attributes.ends.last().copied().unwrap_or(0) as usize;
    if let Some(at) = attributes.keys[start..].iter().position(|k| *k == id) {
        attributes.kinds[start + at] = kind as u8;
        attributes.values[start + at] = bits;
    }
}
