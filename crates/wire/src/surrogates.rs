//! Repairs JSON that strict parsers reject. JavaScript can cut a string in the middle of an emoji,
//! which leaves an unpaired surrogate such as `\ud83d`.

use std::borrow::Cow;

/// Removes a byte-order mark from JSON, and replaces each unpaired surrogate with U+FFFD.
pub(crate) fn mended(json: &[u8]) -> Cow<'_, [u8]> {
    let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
    let unit = |at: usize| {
        u16::from_str_radix(
            str::from_utf8(json.get(at..at + 6)?.strip_prefix(b"\\u")?).ok()?,
            16,
        )
        .ok()
    };
    let (mut mended, mut at) = (Cow::Borrowed(json), 0);
    while let Some(found) = json.get(at..).and_then(|rest| memchr::memchr(b'\\', rest)) {
        at += found;
        match unit(at) {
            Some(0xd800..0xdc00) if matches!(unit(at + 6), Some(0xdc00..0xe000)) => at += 6,
            Some(0xd800..0xe000) => mended.to_mut()[at + 2..at + 6].copy_from_slice(b"fffd"),
            _ => {}
        }
        at += 2;
    }
    mended
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_lone_halves_are_replaced() {
        for (json, expected) in [
            (r"\ud83d\ude00 \uD83D", r"\ud83d\ude00 \ufffd"),
            (
                r"\ude00\ud83d\ud83d\ude00\u00e9",
                r"\ufffd\ufffd\ud83d\ude00\u00e9",
            ),
            (r"\\ud83d \\\ud83d\n \ud8 \", r"\\ud83d \\\ufffd\n \ud8 \"),
            ("\u{feff}{}", "{}"),
        ] {
            assert_eq!(
                super::mended(json.as_bytes()),
                expected.as_bytes(),
                "{json}"
            );
        }
    }
}
