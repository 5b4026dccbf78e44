#![no_main]

#[path = "../../../logql/tests/support/mod.rs"]
mod support;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let (query, line) = text.split_once('\n').unwrap_or((text, ""));
    support::check(query, line);
});
