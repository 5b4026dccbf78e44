#![no_main]

use std::io::Cursor;

use bonghwa_tsdb::{Index, Tombstones, chunk};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = chunk::decode(bytes, drop);
    let _ = Tombstones::read(Cursor::new(bytes));
    if let Ok(mut index) = Index::open(Cursor::new(bytes)) {
        for number in 0..index.series_count() {
            if let Ok(series) = index.series(number) {
                index.labels(&series).for_each(drop);
            }
        }
    }
});
