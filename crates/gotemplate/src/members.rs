//! Lets templates read fields, and call the methods of Alertmanager's types `Alerts`, `KV` and
//! `Pairs`.

use gotmpl::Value;

use crate::functions::{Arguments, Result};
use crate::{object, run, text, time};

/// Reads a field or calls a method. The arguments are the value, the member's name, and the
/// method's arguments.
pub(crate) fn member(arguments: Arguments<'_>) -> Result {
    let (value, name, rest) = (arguments.get(0)?, arguments.text(1)?, arguments.from(2));
    if let Some(field) = value.field(name) {
        return Ok(field.clone());
    }
    if let Some(result) = time::method(value, name, rest) {
        return result;
    }
    run::spend(value.len().unwrap_or(0))?;
    match (value, name) {
        (Value::List(alerts), "Firing" | "Resolved") => {
            let has_status = |alert: &&Value| {
                alert
                    .field("Status")
                    .and_then(Value::as_str)
                    .is_some_and(|status| status.eq_ignore_ascii_case(name))
            };
            Ok(Value::List(
                alerts.iter().filter(has_status).cloned().collect(),
            ))
        }
        (Value::List(pairs), "Names" | "Values") => Ok(column(pairs, name)),
        (Value::Map(map), "SortedPairs" | "Names" | "Values") => {
            let mut pairs: Vec<_> = map.iter().collect();
            pairs.sort_by_key(|(name, _)| &***name != "alertname");
            let pair = |(name, value): (_, &Value)| {
                object([("Name", text(name)), ("Value", value.clone())])
            };
            let pairs: Vec<Value> = pairs.into_iter().map(pair).collect();
            Ok(if name == "SortedPairs" {
                Value::List(pairs.into())
            } else {
                column(&pairs, name)
            })
        }
        (Value::Map(map), "Remove") => {
            let names = rest.list(0)?;
            let kept = map
                .iter()
                .filter(|(name, _)| names.iter().all(|removed| removed.as_str() != Some(name)));
            Ok(object(kept.map(|(name, value)| (&**name, value.clone()))))
        }
        // Prometheus and Alertmanager run templates with `missingkey=zero`: a missing label is
        // empty.
        (Value::Map(_) | Value::Nil, _) => Ok(text("")),
        _ => Err(format!(
            "a value of type {} has no member {name}",
            value.type_name()
        )),
    }
}

fn column(pairs: &[Value], plural: &str) -> Value {
    Value::List(
        pairs
            .iter()
            .filter_map(|pair| pair.field(plural.trim_end_matches('s')).cloned())
            .collect(),
    )
}
