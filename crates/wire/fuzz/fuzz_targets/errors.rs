//! Any text gives an error's signature, and the signature's key stays small.
#![no_main]

use bonghwa_logql::errors::{Report, Signature};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let (line, stack) = text.split_once('\0').unwrap_or((text, ""));
    let report = Report {
        line,
        stack,
        ..Report::default()
    };
    assert!(Signature::of(report).key.len() < 8 << 10);
});
