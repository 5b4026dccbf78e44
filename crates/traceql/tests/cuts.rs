//! Damages each query in `tests/traceql` at every position. The parser must not panic on any
//! damaged query.
#![allow(clippy::unwrap_used)]

mod support;

#[test]
fn damaged_queries_are_answered() {
    let mut valid = 0;
    for file in
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/traceql")).unwrap()
    {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        for query in text
            .lines()
            .filter_map(|row| row.strip_prefix("valid ").or(row.strip_prefix("find ")))
        {
            for (at, c) in query.char_indices() {
                let (before, after) = (&query[..at], &query[at + c.len_utf8()..]);
                let damaged = [
                    before.into(),
                    [before, after].concat(),
                    [before, "봉", after].concat(),
                ];
                valid += damaged
                    .iter()
                    .filter(|text: &&String| support::check(text))
                    .count();
            }
        }
    }
    assert!(valid > 5_000, "{valid}");
}
