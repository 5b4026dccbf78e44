//! Suggests similar names for an unknown name.

use std::collections::BTreeSet;

use bonghwa_model::Signal;

/// Our columns, and what other systems call them.
const ELSEWHERE: [(&str, &str); 11] = [
    (
        "severity_text",
        "level lvl loglevel log_level detected_level severity",
    ),
    ("body", "message msg _msg line log text"),
    ("time", "timestamp @timestamp _timestamp _time ts date"),
    (
        "start_time",
        "timestamp @timestamp _timestamp _time ts time",
    ),
    ("service_name", "service app application job"),
    (
        "name",
        "operation operation_name span_name spanname metric metric_name __name__",
    ),
    ("duration_ns", "duration latency elapsed"),
    ("status_code", "status error"),
    ("scope_name", "logger logger_name"),
    (
        "attributes",
        "labels tags fields logattributes spanattributes",
    ),
    ("resource", "process resourceattributes resource_attributes"),
];

/// Returns the columns of these tables that other systems call by this name.
pub(crate) fn known_elsewhere(
    name: &str,
    tables: &BTreeSet<Signal>,
) -> impl Iterator<Item = &'static str> {
    let meant = ELSEWHERE.iter().filter(move |(_, names)| {
        names
            .split(' ')
            .any(|other| other.eq_ignore_ascii_case(name))
    });
    meant.map(|(ours, _)| *ours).filter(|ours| {
        tables
            .iter()
            .any(|table| bonghwa_block::base_column(*table, ours).is_ok())
    })
}

/// Returns up to five known names that resemble the unknown name, the most similar first.
pub(crate) fn names<'a>(unknown: &str, known: impl Iterator<Item = &'a str>) -> Vec<String> {
    let unknown = unknown.to_lowercase();
    // Skip attribute columns: they exist only because the query mentions them.
    let known = known.filter(|name| !name.ends_with("']"));
    let mut scored: Vec<(usize, &str)> = known
        .filter_map(|name| {
            let lower = name.to_lowercase();
            let distance = strsim::damerau_levenshtein(&unknown, &lower);
            let close = distance <= unknown.len().max(lower.len()).div_ceil(2);
            let within =
                unknown.len() > 2 && (lower.contains(&unknown) || unknown.contains(lower.as_str()));
            (close || within).then_some((distance, name))
        })
        .collect();
    scored.sort_unstable();
    scored.dedup();
    scored
        .into_iter()
        .take(5)
        .map(|(_, name)| name.to_owned())
        .collect()
}

/// Returns the error message for a column that does not exist.
pub(crate) fn no_column(name: &str, near: &[String]) -> String {
    let meant = match near {
        [] => ".".to_owned(),
        [one] => format!("; did you mean {one}?"),
        many => format!("; the nearest are {}.", many.join(", ")),
    };
    format!(
        "there is no column {name:?}{meant} Attributes are written attributes['key'], resource['key'], \
         or \"key\" where some record has it"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_first() {
        let known = [
            "time",
            "service_name",
            "severity_text",
            "severity_number",
            "body",
        ];
        assert_eq!(names("servce_name", known.into_iter())[0], "service_name");
        assert_eq!(
            names("severity", known.into_iter()),
            ["severity_text", "severity_number"]
        );
        assert!(names("zzzzzzzz", known.into_iter()).is_empty());
    }
}
