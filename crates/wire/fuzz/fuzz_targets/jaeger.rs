#![no_main]

mod check;

use bonghwa_wire::jaeger;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    check::check(jaeger::decode_protobuf(data, &check::options()));
    check::check(jaeger::decode_thrift(data, &check::options()));
});
