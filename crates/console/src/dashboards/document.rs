//! A dashboard's JSON. The server reads only what the list shows, and keeps the text as it is.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::error::DashboardError;

/// The size limit of a dashboard's JSON.
pub(super) const MAX_BYTES: usize = 4 << 20;

/// A dashboard's id in URLs.
pub(super) struct Uid(String);

impl Uid {
    pub fn parse(text: &str) -> Result<Self, DashboardError> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
        if (1..=64).contains(&text.len()) && text.chars().all(is_plain) {
            return Ok(Uid(text.to_owned()));
        }
        Err(DashboardError::BadUid(text.chars().take(80).collect()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A dashboard that is valid JSON.
#[derive(Debug)]
pub(super) struct Document {
    pub json: Box<RawValue>,
    pub uid: Option<String>,
    pub title: String,
    pub tags: Vec<String>,
}

type Fields = BTreeMap<String, Box<RawValue>>;

impl Document {
    /// Reads a dashboard, or an answer of Grafana's API that has one under `dashboard`.
    pub fn parse(bytes: &[u8]) -> Result<Self, DashboardError> {
        if bytes.len() > MAX_BYTES {
            return Err(DashboardError::TooLarge);
        }
        if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
            return Err(DashboardError::BadJson(
                "it is UTF-16, and must be UTF-8".into(),
            ));
        }
        let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
        let bad = |error: serde_json::Error| DashboardError::BadJson(error.to_string());
        let mut json: Box<RawValue> = serde_json::from_slice(bytes).map_err(bad)?;
        let mut fields: Fields = serde_json::from_str(json.get()).map_err(bad)?;
        if !fields.contains_key("title")
            && let Some(inner) = fields.remove("dashboard")
        {
            fields = serde_json::from_str(inner.get()).map_err(bad)?;
            json = inner;
        }

        Ok(Document {
            json,
            uid: field(&fields, "uid"),
            title: field(&fields, "title").unwrap_or_default(),
            tags: field(&fields, "tags").unwrap_or_default(),
        })
    }
}

/// Exports have `null` in many places, so a field of another type counts as missing.
fn field<T: DeserializeOwned>(fields: &Fields, name: &str) -> Option<T> {
    serde_json::from_str(fields.get(name)?.get()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_keys_and_their_order_are_kept() {
        let plain = r#"{"title":"JVM","z":1.50,"uid":null,"tags":["java"],"a":{}}"#;
        let from_the_api = format!(r#"{{"meta":{{}},"dashboard":{plain}}}"#);
        for text in [plain, &format!("\u{feff}{plain}\r\n"), &from_the_api] {
            let document = Document::parse(text.as_bytes()).unwrap();
            assert_eq!(document.json.get(), plain);
            assert_eq!(
                (document.uid, &*document.title, document.tags),
                (None, "JVM", vec!["java".to_owned()])
            );
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        for (bytes, words) in [
            (&b"[]"[..], "no JSON object"),
            (b"{\"title\":", "line 1 column 9"),
            (b"\xff\xfe{\0}\0", "UTF-16"),
            (&vec![b' '; MAX_BYTES + 1], "more than 4 MiB"),
        ] {
            let error = Document::parse(bytes).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
