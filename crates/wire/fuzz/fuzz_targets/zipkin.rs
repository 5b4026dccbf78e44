#![no_main]

mod check;

use bonghwa_wire::{Format, zipkin};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    for format in [Format::Protobuf, Format::Json] {
        check::check(zipkin::decode(format, data, &check::options()));
    }
});
