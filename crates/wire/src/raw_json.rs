//! Visits the contents of a JSON array or object one at a time, without collecting them in memory.
//!
//! The outer error of each function means that the JSON has another type. The inner error comes
//! from `visit`.

use std::borrow::Cow;
use std::fmt;

use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// A JSON string. It is copied only if it has escapes.
#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Text<'a>(#[serde(borrow)] pub Cow<'a, str>);

/// Visits the items of an array, until `visit` fails.
pub(crate) fn items<'a, E>(
    array: &'a RawValue,
    mut visit: impl FnMut(&'a RawValue) -> Result<(), E>,
) -> serde_json::Result<Result<(), E>> {
    let contents = Contents {
        expected: "an array",
        visit: |_, item| visit(item),
    };
    serde_json::Deserializer::from_str(array.get()).deserialize_seq(contents)
}

/// Visits the keys and values of an object, until `visit` fails.
pub(crate) fn members<'a, E>(
    object: &'a RawValue,
    visit: impl FnMut(Cow<'a, str>, &'a RawValue) -> Result<(), E>,
) -> serde_json::Result<Result<(), E>> {
    serde_json::Deserializer::from_str(object.get()).deserialize_map(Contents {
        expected: "an object",
        visit,
    })
}

/// Keeps reading after an error of `visit`, because serde expects to reach the closing bracket.
struct Contents<F> {
    expected: &'static str,
    visit: F,
}

impl<'a, E, F: FnMut(Cow<'a, str>, &'a RawValue) -> Result<(), E>> Visitor<'a> for Contents<F> {
    type Value = Result<(), E>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_seq<S: SeqAccess<'a>>(mut self, mut items: S) -> Result<Self::Value, S::Error> {
        let mut result = Ok(());
        while let Some(item) = items.next_element()? {
            result = result.and_then(|()| (self.visit)("".into(), item));
        }
        Ok(result)
    }

    fn visit_map<M: MapAccess<'a>>(mut self, mut members: M) -> Result<Self::Value, M::Error> {
        let mut result = Ok(());
        while let Some((Text(key), value)) = members.next_entry()? {
            result = result.and_then(|()| (self.visit)(key, value));
        }
        Ok(result)
    }
}
