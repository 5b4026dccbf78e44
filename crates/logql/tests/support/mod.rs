//! The check that the fuzz target and the seeded test share.

use bonghwa_logql::{Fields, Line, Query, Shape, Wanted, formatted};
use bonghwa_timeseries::{Evaluation, Params};

/// Runs an arbitrary string as a LogQL query on an arbitrary log line. Returns whether the query is
/// valid.
pub fn check(query: &str, text: &str) -> bool {
    let mut line = Line {
        text: text.into(),
        ..Line::default()
    };
    Fields::default().add(&line);
    if let Some(pattern) = Shape::logql(text) {
        let filter = Query::parse(&format!(
            "{{a=`b`}} |> {}",
            bonghwa_timeseries::quote(&pattern)
        ));
        assert!(
            matches!(filter, Ok(Query::Lines(s)) if s.pipeline.run(&mut line, &Wanted::All, 0)),
            "{pattern} {text}"
        );
    }
    match Query::parse(query) {
        Ok(Query::Lines(selector)) => {
            // Labels that no filter reads must not decide whether a line passes.
            let passes = selector.pipeline.run(
                &mut line.clone(),
                &selector.pipeline.wanted(&Wanted::NONE),
                0,
            );
            assert_eq!(
                selector.pipeline.run(&mut line, &Wanted::All, 0),
                passes,
                "{query} {text}"
            );
        }
        Ok(Query::Metric(metric)) => {
            drop(Evaluation::new(&metric, Params::instant(0)).map(|e| e.finish(Vec::new())))
        }
        Err(error) => {
            assert!(
                query.get(error.span.start..error.span.end).is_some(),
                "{query}"
            );
            return false;
        }
    }
    let once = formatted(query).unwrap_or_default();
    assert_eq!(formatted(&once), Ok(once), "{query}");
    true
}
