//! Quotes texts and label names for queries and messages.

use std::borrow::Cow;

/// Returns a text in double quotes, as Go's `%q` writes it.
pub fn quote(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            '\u{7}' => quoted.push_str("\\a"),
            '\u{8}' => quoted.push_str("\\b"),
            '\u{b}' => quoted.push_str("\\v"),
            '\u{c}' => quoted.push_str("\\f"),
            c if (c as u32) < 0x20 || c as u32 == 0x7f => {
                quoted.push_str(&format!("\\x{:02x}", c as u32))
            }
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// Returns a label name, in quotes if it needs them.
pub fn quoted_label(name: &str) -> Cow<'_, str> {
    let plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let legal = !name.is_empty()
        && name.chars().all(plain)
        && !name.starts_with(|c: char| c.is_ascii_digit());
    if legal {
        name.into()
    } else {
        quote(name).into()
    }
}

/// Parses a string with Go's escapes. Also returns the text after it.
pub fn unquote(text: &str) -> Option<(String, &str)> {
    let mut rest = text.strip_prefix('"')?;
    let mut bytes = Vec::new();
    loop {
        let (plain, after) = rest.split_at(rest.find(['"', '\\'])?);
        bytes.extend(plain.bytes());
        if let Some(after) = after.strip_prefix('"') {
            return Some((String::from_utf8_lossy(&bytes).into_owned(), after));
        }
        let number = |from, to, radix| u32::from_str_radix(after.get(from..to)?, radix).ok();
        let rune = |to| Some(char::from_u32(number(2, to, 16)?)?.to_string().into_bytes());
        let (decoded, length) = match *after.as_bytes().get(1)? {
            b'u' => (rune(6)?, 6),
            b'U' => (rune(10)?, 10),
            b'x' => (vec![number(2, 4, 16)? as u8], 4),
            b'0'..=b'3' => (vec![number(1, 4, 8)? as u8], 4),
            letter => (
                vec![
                    b"\x07\x08\x0c\n\r\t\x0b\\\""
                        [b"abfnrtv\\\"".iter().position(|l| *l == letter)?],
                ],
                2,
            ),
        };
        bytes.extend(decoded);
        rest = &after[length..];
    }
}
