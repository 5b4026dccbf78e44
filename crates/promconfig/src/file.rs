//! Reads text files in the encodings that editors use.

use std::path::Path;

/// Reads a file in UTF-8, or in UTF-16 with a byte-order mark. The error does not name the file.
pub fn read(path: &Path) -> Result<String, String> {
    decode(&std::fs::read(path).map_err(|error| format!("it cannot be read: {error}"))?)
}

/// Returns the text of a file's bytes, without a byte-order mark.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16(&units).map_err(|_| "it is damaged UTF-16: save it as UTF-8".to_owned())
    };
    match bytes {
        [0, 1..=255, 0, 1..=255, ..] | [1..=255, 0, 1..=255, 0, ..] => {
            Err("it is UTF-16 without a byte-order mark: save it as UTF-8".into())
        }
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            str::from_utf8(rest).map(str::to_owned).map_err(|error| {
                let line = rest[..error.valid_up_to()]
                    .split(|byte| *byte == b'\n')
                    .count();
                format!("line {line} is not UTF-8: save the file as UTF-8")
            })
        }
    }
}

/// Finds the first line with a common mistake of editing or pasting, to explain a YAML error.
pub fn likely_cause(text: &str) -> Option<String> {
    (1..).zip(text.lines()).find_map(|(number, line)| {
        let cause = match line.trim_start_matches(' ').chars().next()? {
            '\t' => "is indented with a tab: use spaces",
            '\u{a0}' => "is indented with a no-break space: use spaces",
            _ if line.contains(":\u{a0}") => "has a no-break space after its colon: use a space",
            _ if line.starts_with("```") => "is a Markdown fence: remove it",
            _ => return None,
        };
        Some(format!("line {number} {cause}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_or_the_cause_is_named() {
        let units = || "\u{feff}a: 봉화".encode_utf16();
        let little: Vec<u8> = units().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = units().flat_map(u16::to_be_bytes).collect();
        for bytes in [
            &little,
            &big,
            "\u{feff}a: 봉화".as_bytes(),
            "a: 봉화".as_bytes(),
        ] {
            assert_eq!(decode(bytes).unwrap(), "a: 봉화");
        }
        assert!(
            decode(b"a: 1\nb: \xe9")
                .unwrap_err()
                .starts_with("line 2 is not UTF-8")
        );
        assert!(
            crate::yaml("a:\u{a0}1\nb: 1")
                .unwrap_err()
                .contains("line 1 has a no-break space")
        );
        assert!(
            crate::yaml("```yaml\na: 1\n```")
                .unwrap_err()
                .contains("line 1 is a Markdown fence")
        );
        assert!(
            crate::yaml("a:\n\tb: 1")
                .unwrap_err()
                .contains("line 2 is indented with a tab")
        );
        assert!(
            crate::yaml("a:\n\u{a0}\u{a0}b: 1")
                .unwrap_err()
                .contains("line 2 is indented with a no-break space")
        );
    }
}
