#![no_main]

use bonghwa_scraper::parse::{Family, Format, Receiver, Sample, Wanted, parse};

/// Accepts everything.
struct Discard;

impl<'b> Receiver<'b> for Discard {
    fn family(&mut self, _: &Family<'b>) {}

    fn sample(&mut self, _: &Sample<'_, 'b>) -> Result<(), String> {
        Ok(())
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some((choice, body)) = bytes.split_first() else {
        return;
    };
    let formats = [Format::Text, Format::OpenMetrics, Format::Protobuf];
    let format = formats[usize::from(choice & 0x0f) % formats.len()];
    let wanted = Wanted {
        native: choice & 0x10 != 0,
        classic: choice & 0x20 != 0,
    };

    if let Err(error) = parse(body, format, wanted, &mut Discard) {
        assert!(!error.place.is_empty(), "{error}");
        assert!(!error.message.is_empty(), "{error}");
    }
});
