//! Runs every test query in several parts, and compares the joined result with the normal one. Any
//! query can be split by series. A query can be split by time only if its steps are independent.

use std::path::PathBuf;

use bonghwa_promql::Query;
use bonghwa_timeseries::Params;

use crate::script::check::{in_parts, in_shares};
use crate::script::{Case, Command, Store, parse};

/// The minimum number of test cases whose query can be split by steps.
const CASES: usize = 1_000;

/// Converts a test case to a range query with several steps.
fn range(case: &Case) -> Params {
    match case.step {
        0 => Params::range(case.start - 120_000, case.start + 120_000, 60_000),
        step => Params::range(case.start, case.end, step),
    }
}

/// Runs `check` on every case, with the data loaded up to that case. Returns its messages.
fn each(mut check: impl FnMut(&Store, &Case) -> Vec<String>) -> Vec<String> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/corpus");
    let mut failures = vec![];
    for file in std::fs::read_dir(folder).unwrap() {
        let file = file.unwrap().path();
        let mut store = Store::default();
        for command in parse(&std::fs::read_to_string(&file).unwrap()).unwrap() {
            match command {
                Command::Clear => store = Store::default(),
                Command::Load(loaded) => store.load(loaded),
                Command::Eval(case) => {
                    let said = check(&store, &case).into_iter();
                    failures.extend(said.map(|error| {
                        format!("{}:{}: {}: {error}", file.display(), case.line, case.query)
                    }));
                }
            }
        }
    }
    failures
}

#[test]
#[ignore = "tier slow"]
fn every_divisible_case_is_the_same_in_parts() {
    let mut cases = 0;
    let failures = each(|store, case| {
        let params = range(case);
        let divisible = Query::parse(&case.query).is_ok_and(|query| query.is_divisible());
        if !divisible || params.end_ms == params.start_ms {
            return vec![];
        }
        cases += 1;
        let last = (params.end_ms - params.start_ms) / params.step_ms;
        // Split the query's time range in three ways: at every step, in the middle, and after the
        // first step.
        let cuts = [
            (1..=last.min(20)).collect(),
            vec![last.div_euclid(2).max(1)],
            vec![1],
        ];
        cuts.iter()
            .filter_map(|cuts| in_parts(store, &case.query, params.clone(), cuts).err())
            .collect()
    });
    println!("{cases} cases in parts, {} failures", failures.len());
    assert!(
        failures.is_empty(),
        "{}:\n{}",
        failures.len(),
        failures.join("\n")
    );
    assert!(cases >= CASES, "only {cases} cases of {CASES}");
}

#[test]
fn every_case_is_the_same_in_shares_of_the_series() {
    let failures = each(|store, case| {
        let at_once = [Params::instant(case.start), range(case)]
            .map(|params| in_shares(store, &case.query, params));
        at_once.into_iter().filter_map(Result::err).collect()
    });
    assert!(
        failures.is_empty(),
        "{}:\n{}",
        failures.len(),
        failures.join("\n")
    );
}
