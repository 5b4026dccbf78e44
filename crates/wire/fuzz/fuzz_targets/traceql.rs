#![no_main]

#[path = "../../../traceql/tests/support/mod.rs"]
mod support;

libfuzzer_sys::fuzz_target!(|text: &str| {
    support::check(text);
});
