//! A check that is shared by the fuzz target and by the test of damaged queries in `cuts.rs`.

use bonghwa_traceql::{Query, Span, Trace, Value};

/// Runs any text as a query on a small trace. Returns whether the query is valid.
pub fn check(text: &str) -> bool {
    let parsed = Query::parse(text)
        .inspect_err(|error| assert!(text.is_char_boundary(error.span.start), "{text}"));
    let Ok(query) = parsed else { return false };
    let values = [
        Value::Int(i64::MIN),
        Value::Int(2),
        Value::Text("a".into()),
        Value::Keyword("error"),
        Value::Nil,
    ];
    let span = |id: u64| {
        let values = values
            .iter()
            .cycle()
            .skip(id as usize)
            .take(query.fields.len())
            .cloned()
            .collect();
        Span {
            id,
            parent_id: id / 2,
            values,
            ..Span::default()
        }
    };
    let (trace, filter) = (Trace::new((1..8).map(span).collect()), query.candidates());
    let candidates = trace
        .spans
        .iter()
        .filter(|span| filter.holds(&|field| span.values[field].borrowed()))
        .count();
    let selected: usize = query
        .spansets(&trace)
        .iter()
        .map(|set| set.spans.len())
        .sum();
    // The filter for candidates must never hide a matching trace.
    assert!(
        if query.needs_traces() {
            candidates > 0 || selected == 0
        } else {
            candidates == selected
        },
        "{text}"
    );
    true
}
