#![no_main]

use bonghwa_promql::{Query, notation};
use bonghwa_timeseries::anchored_regex;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let _ = (
        Query::parse(text).map(|query| query.format()),
        anchored_regex(text),
        notation::parse_series(text),
    );
});
