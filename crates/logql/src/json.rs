//! Reads fields of JSON without building a tree. A raw value is the JSON text of a value, so
//! numbers stay as written.

use std::borrow::Cow;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::push_label_name;

/// Objects that are nested deeper than this are not flattened.
pub(crate) const MAX_DEPTH: usize = 32;

pub(crate) type Outcome = Result<(), Cow<'static, str>>;

#[derive(Deserialize)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

struct Members<'a, 'f>(&'f mut dyn FnMut(&str, &'a str));

impl<'a> Visitor<'a> for Members<'a, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((Key(key), value)) = map.next_entry::<Key<'a>, &'a RawValue>()? {
            self.0(&key, value.get());
        }
        Ok(())
    }
}

/// Calls `each` with the key and the raw value of each member of an object, up to the first error.
pub fn members<'a>(object: &'a str, each: &mut dyn FnMut(&str, &'a str)) -> Outcome {
    if !object.trim_ascii_start().starts_with('{') {
        return Err("the line is not a JSON object".into());
    }
    serde_json::Deserializer::from_str(object)
        .deserialize_map(Members(each))
        .map_err(|error| error.to_string().into())
}

/// Flattens a JSON member into labels, and calls `each` with the name and JSON text of each label.
/// `name` holds the prefix for the label names.
pub fn flatten(name: &mut String, key: &str, raw: &str, each: &mut dyn FnMut(&str, &str)) {
    flatten_to(MAX_DEPTH, name, key, raw, each);
}

fn flatten_to(
    depth: usize,
    name: &mut String,
    key: &str,
    raw: &str,
    each: &mut dyn FnMut(&str, &str),
) {
    let prefix = name.len();
    push_label_name(name, key);
    if raw.starts_with('{') && depth > 0 {
        let _already_checked = members(raw, &mut |key, raw| {
            flatten_to(depth - 1, name, key, raw, each)
        });
    } else if !name.is_empty() && raw != "null" {
        each(name, raw);
    }
    name.truncate(prefix);
}

/// Converts the JSON text of a value to a label value.
pub fn text(raw: &str) -> Cow<'_, str> {
    match raw
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    {
        Some(inner) if inner.contains('\\') => {
            serde_json::from_str(raw).map_or(inner.into(), Cow::Owned)
        }
        Some(inner) => inner.into(),
        None if raw == "null" => "".into(),
        None => raw.into(),
    }
}

/// The path to a value in JSON, such as `request.headers["User-Agent"]` or `servers[0]`.
#[derive(Clone, Debug)]
pub(crate) struct Path(Vec<Step>);

#[derive(Clone, Debug)]
enum Step {
    Key(String),
    Index(usize),
}

impl Path {
    pub fn parse(text: &str) -> Option<Path> {
        let (mut rest, mut steps) = (text.trim(), Vec::new());
        while !rest.is_empty() {
            let step;
            (step, rest) = if let Some(quoted) = rest.strip_prefix("[\"") {
                quoted
                    .split_once("\"]")
                    .map(|(key, rest)| (Step::Key(key.into()), rest))?
            } else if let Some(number) = rest.strip_prefix('[') {
                let (number, rest) = number.split_once(']')?;
                (Step::Index(number.trim().parse().ok()?), rest)
            } else {
                let key = if steps.is_empty() {
                    rest
                } else {
                    rest.strip_prefix('.')?
                };
                let end = key
                    .find(|c: char| !c.is_alphanumeric() && c != '_')
                    .unwrap_or(key.len());
                (end > 0).then(|| (Step::Key(key[..end].into()), &key[end..]))?
            };
            steps.push(step);
        }
        (1..=MAX_DEPTH)
            .contains(&steps.len())
            .then_some(Path(steps))
    }

    /// Returns the JSON text of the value at this path.
    pub fn find<'a>(&self, json: &'a str) -> Option<&'a str> {
        self.0.iter().try_fold(json, |raw, step| match step {
            Step::Index(at) => Some(
                serde_json::from_str::<Vec<&RawValue>>(raw)
                    .ok()?
                    .get(*at)?
                    .get(),
            ),
            Step::Key(wanted) => {
                let mut found = None;
                let _up_to_an_error = members(raw, &mut |key, raw| {
                    found = found.or((key == wanted).then_some(raw))
                });
                found
            }
        })
    }
}
