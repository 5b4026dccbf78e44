//! Deserializes YAML into structs. Errors name the wrong key and the most similar valid one.

use serde::de::DeserializeOwned;
use serde_yaml_ng::{Mapping, Value};

/// Deserializes the YAML value found at the key path `path`. An error message gives the full path
/// of the wrong key.
pub fn read<T: DeserializeOwned>(value: Value, path: &str) -> Result<T, String> {
    read_among(value, path, &[])
}

/// Like [`read`]. `others` lists further valid keys, for suggestions in errors.
pub fn read_among<T: DeserializeOwned>(
    value: Value,
    path: &str,
    others: &[&str],
) -> Result<T, String> {
    let value = match value {
        // A section is null if all its keys are commented out. Treat it as an empty section.
        Value::Null => Value::Mapping(Mapping::new()),
        // A key has a null value if the user commented its value out. Treat such a key as absent.
        Value::Mapping(all) => Value::Mapping(
            all.into_iter()
                .filter(|(_, value)| !value.is_null())
                .collect(),
        ),
        value => value,
    };
    serde_path_to_error::deserialize(value).map_err(|error| {
        let within = error.path().to_string();
        let key = if within == "." {
            path.to_owned()
        } else {
            join(path, &within)
        };
        let said = error.into_inner().to_string();
        match unknown(&said) {
            Some((name, known)) => {
                // serde's error path may or may not end with the unknown key. Strip the key to get
                // the section's path.
                let section = key
                    .strip_suffix(name)
                    .map_or(key.as_str(), |section| section.trim_end_matches('.'));
                let known = known.into_iter().chain(others.iter().copied());
                unknown_key(section, name, known)
            }
            None if key.is_empty() => said,
            None => format!("`{key}`: {said}"),
        }
    })
}

/// Returns the error message for an unknown key.
pub fn unknown_key<'a>(section: &str, name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let nearest = known
        .map(|known| (strsim::damerau_levenshtein(known, name), known))
        .min()
        .filter(|(distance, known)| *distance <= 1 + known.len() / 3);
    let key = join(section, name);
    match nearest {
        Some((_, nearest)) => format!(
            "unknown key `{key}`: did you mean `{}`?",
            join(section, nearest)
        ),
        None => format!("unknown key `{key}`"),
    }
}

/// Removes the given keys from a YAML section, and returns them with their values as a new mapping.
pub fn take(value: &mut Value, keys: &[&str]) -> Value {
    let mut taken = Mapping::new();
    if let Value::Mapping(all) = value {
        for key in keys {
            if let Some((key, value)) = all.remove_entry(*key) {
                taken.insert(key, value);
            }
        }
    }
    Value::Mapping(taken)
}

/// Returns the path of a key in a section.
pub fn join(section: &str, key: &str) -> String {
    match (section, key) {
        ("", key) => key.to_owned(),
        (section, "") => section.to_owned(),
        (section, key) if key.starts_with('[') => format!("{section}{key}"),
        (section, key) => format!("{section}.{key}"),
    }
}

/// Parses serde's "unknown field" error message. Returns the unknown key and the valid keys that
/// the message lists.
fn unknown(said: &str) -> Option<(&str, Vec<&str>)> {
    let (name, rest) = said.strip_prefix("unknown field `")?.split_once('`')?;
    Some((name, rest.split('`').skip(1).step_by(2).collect()))
}
