//! Decodes the labels of a remote write request. Each distinct label is validated, hashed and
//! stored only once, even if many series have it.

use bonghwa_model::batch::Common;
use bonghwa_model::heartbeat::SOURCE_LABEL;
use bonghwa_model::prometheus::{INSTANCE_LABEL, JOB_LABEL, NAME_LABEL};
use bonghwa_model::refs::Ref;

use crate::DecodeOptions;
use crate::any::{key_too_long, named, value_too_long};
use crate::cursor::shown_hex;
use crate::decoded::Reason;
use crate::fault::{Fault, Result};
use crate::series;

/// Says whether a label has a special meaning for the decoder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The label holds the metric's name.
    Name,
    /// The label `job`. It is stored as an attribute, and also gives the service's name.
    Job,
    /// The label `instance`. It is stored as an attribute, and also identifies the service's
    /// instance.
    Instance,
    /// The label has no special meaning, and is stored as an attribute.
    Attribute,
    /// The label names a high-availability group of Prometheus servers. It is also stored as an
    /// attribute.
    Cluster,
    /// The label names one server in a high-availability group. It is a normal attribute if the
    /// cluster label is missing.
    Replica,
    /// The label `bonghwa_source`, which marks heartbeats. Clients must not send it on the metric
    /// `up`.
    Source,
    /// The value is empty, so the label is ignored.
    Empty,
}

/// A label's name and value, shared by all series of the request that have this label.
pub(crate) struct Label<'a> {
    pub role: Role,
    /// The index of the label's name among the batch's keys. Set only if the label is stored as an
    /// attribute.
    pub key: u32,
    /// The location of the label's value in the batch. Set only if the label is stored as an
    /// attribute.
    pub stored: Ref,
    /// If the label is an attribute, this is its contribution to the series hash.
    pub hash: u128,
    pub name: &'a str,
    pub value: &'a str,
}

/// The distinct labels of a request.
#[derive(Default)]
pub(crate) struct Labels<'a> {
    known: Vec<Label<'a>>,
    /// The total size of the labels' names and values, in bytes.
    bytes: usize,
}

impl<'a> Labels<'a> {
    /// Returns the label at this index in the request's list of distinct labels.
    #[inline(always)]
    pub fn get(&self, number: u32) -> &Label<'a> {
        &self.known[number as usize]
    }

    /// Returns the index of the first `__name__` label among the given labels.
    pub fn metric_name(&self, numbers: &[u32]) -> Option<u32> {
        numbers
            .iter()
            .copied()
            .find(|number| self.get(*number).role == Role::Name)
    }

    /// Adds a new label and returns its index. If the batch already holds the label's value,
    /// `stored` points to it.
    pub fn add(
        &mut self,
        name: &'a [u8],
        value: &'a [u8],
        stored: Option<Ref>,
        common: &mut Common,
        options: &DecodeOptions,
    ) -> Result<u32> {
        // Limit the total text size. A small version 2 request can refer to the same long string
        // many times.
        self.bytes += name.len() + value.len();
        if self.bytes > options.max_text_bytes {
            let what = format!(
                "a request whose distinct labels have {} bytes of text",
                self.bytes
            );
            return Err(Fault::too_large(
                what,
                options.max_text_bytes,
                "max_text_bytes",
            ));
        }
        if name.is_empty() {
            let text = "has a label without a name: name it, or leave it out";
            return Err(Fault::rejected(Reason::InvalidLabel, "", text));
        }
        if name.len() > options.labels.key_bytes {
            return Err(key_too_long(name, &options.labels));
        }
        if value.len() > options.labels.value_bytes {
            return Err(named(value_too_long(value.len(), &options.labels), name));
        }
        let text = |bytes| text(bytes).map_err(|f| named(f, name));
        let (name, value) = (text(name)?, text(value)?);
        let role = match name {
            _ if value.is_empty() => Role::Empty,
            NAME_LABEL => Role::Name,
            JOB_LABEL => Role::Job,
            INSTANCE_LABEL => Role::Instance,
            SOURCE_LABEL => Role::Source,
            _ => match options.replicas.as_deref() {
                Some(labels) if name == labels.cluster => Role::Cluster,
                Some(labels) if name == labels.replica => Role::Replica,
                _ => Role::Attribute,
            },
        };
        let mut label = Label {
            role,
            key: 0,
            stored: Ref::EMPTY,
            hash: 0,
            name,
            value,
        };
        if !matches!(role, Role::Empty | Role::Name) {
            label.key = key(name, common, options)?;
            label.stored = stored.unwrap_or_else(|| common.arena.push(value.as_bytes()));
            label.hash = series::text(name, value);
        }
        self.known.push(label);
        Ok(self.known.len() as u32 - 1)
    }

    /// Formats a series as Prometheus does, truncated for an error message.
    #[cold]
    pub fn shown(&self, numbers: &[u32]) -> String {
        const MOST: usize = 200;
        let mut text = self
            .metric_name(numbers)
            .map_or("", |name| self.get(name).value)
            .to_owned();
        let labels = numbers
            .iter()
            .map(|n| self.get(*n))
            .filter(|label| label.role != Role::Name);
        for (i, label) in labels.enumerate() {
            text.push_str(if i == 0 { "{" } else { ", " });
            text.push_str(&format!("{}={:?}", label.name, label.value));
            if text.len() > MOST {
                return text.chars().take(MOST).chain("...".chars()).collect();
            }
        }
        if text.contains('{') {
            text.push('}');
        }
        text
    }
}

fn key(name: &str, common: &mut Common, options: &DecodeOptions) -> Result<u32> {
    if let Some(key) = common.keys.get(name) {
        return Ok(key);
    }
    if common.keys.names().len() >= options.max_keys {
        let limit = options.max_keys;
        let text =
            format!("is one name too many: a request may have {limit}; send smaller batches");
        return Err(named(
            Fault::rejected(Reason::TooManyKeys, "", text),
            name.as_bytes(),
        ));
    }
    Ok(common.keys.id(name))
}

/// Validates UTF-8.
#[inline]
pub(crate) fn text(bytes: &[u8]) -> Result<&str> {
    simdutf8::basic::from_utf8(bytes).map_err(|_| not_utf8(bytes))
}

#[cold]
fn not_utf8(bytes: &[u8]) -> Box<Fault> {
    let at = std::str::from_utf8(bytes)
        .err()
        .map_or(0, |e| e.valid_up_to());
    let text = format!(
        "is not UTF-8 from its byte {at} on ({}): send valid text",
        shown_hex(&bytes[at..])
    );
    Fault::rejected(Reason::InvalidUtf8, "", text)
}
