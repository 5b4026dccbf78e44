//! What tables and attribute columns are called in SQL.

use bonghwa_block::AttributeScope;
use bonghwa_model::Signal;
use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

/// Returns the table of a signal.
pub(crate) fn table(signal: Signal) -> &'static str {
    match signal {
        Signal::Logs => "logs",
        Signal::Metrics => "metrics",
        Signal::Traces => "spans",
    }
}

/// Every name of a table, with its signal.
pub(crate) const TABLES: [(&str, Signal); 4] = [
    ("logs", Signal::Logs),
    ("metrics", Signal::Metrics),
    ("spans", Signal::Traces),
    ("traces", Signal::Traces),
];

/// Returns the signal for a table name, or `None` for any other name.
pub(crate) fn signal_of(name: &ObjectName) -> Option<Signal> {
    let last = name.0.last()?.as_ident()?;
    let name = normalized(last);
    TABLES
        .iter()
        .find(|(table, _)| *table == name)
        .map(|(_, signal)| *signal)
}

/// Returns an identifier as the planner compares it: unquoted ones are case-insensitive.
pub(crate) fn normalized(ident: &Ident) -> String {
    if ident.quote_style.is_some() {
        ident.value.clone()
    } else {
        ident.value.to_ascii_lowercase()
    }
}

/// Returns the attribute scope that a subscript on this column reads.
pub(crate) fn scope_of(column: &str) -> Option<AttributeScope> {
    match column {
        "attributes" => Some(AttributeScope::Record),
        "resource" => Some(AttributeScope::Resource),
        _ => None,
    }
}

/// Returns the column name of an attribute. It follows the query's spelling, so the result has the
/// header that the user expects.
pub(crate) fn attribute(scope: AttributeScope, key: &str) -> String {
    match scope {
        AttributeScope::Any => key.to_owned(),
        AttributeScope::Record => format!("attributes['{}']", key.replace('\'', "''")),
        AttributeScope::Resource => format!("resource['{}']", key.replace('\'', "''")),
    }
}
