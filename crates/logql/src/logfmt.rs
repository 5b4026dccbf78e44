//! Reads the `key=value` pairs of logfmt.

use std::borrow::Cow;

use crate::json;

type Pair<'a> = (&'a str, Cow<'a, str>);

/// Returns the pairs of a line. A key that stands alone has an empty value. After an error, reading
/// goes on with the next word.
pub fn pairs(mut rest: &str) -> impl Iterator<Item = Result<Pair<'_>, &'static str>> {
    std::iter::from_fn(move || {
        rest = &rest[rest.bytes().position(|byte| byte > b' ')?..];
        Some(pair(&mut rest).inspect_err(|_| rest = rest.trim_start_matches(|c| c > ' ')))
    })
}

fn pair<'a>(rest: &mut &'a str) -> Result<Pair<'a>, &'static str> {
    let (key, mut value) = (word(rest), "");
    if key.is_empty() {
        return Err("logfmt syntax error: a key is missing");
    }
    if let Some(after) = rest.strip_prefix('=') {
        *rest = after;
        if after.starts_with('"') {
            let (end, all) = (quoted_length(after), std::mem::take(rest));
            (value, *rest) =
                all.split_at(end.ok_or("logfmt syntax error: unterminated quoted value")?);
            return Ok((key, json::text(value)));
        }
        value = word(rest);
    }
    if rest.starts_with(['=', '"']) {
        Err("logfmt syntax error: unexpected '=' or '\"'")
    } else {
        Ok((key, value.into()))
    }
}

fn word<'a>(rest: &mut &'a str) -> &'a str {
    let end = rest
        .bytes()
        .position(|byte| matches!(byte, 0..=b' ' | b'=' | b'"'))
        .unwrap_or(rest.len());
    let word = &rest[..end];
    *rest = &rest[end..];
    word
}

/// Returns the length of the quoted string at the start of a text, with both quotes.
fn quoted_length(text: &str) -> Option<usize> {
    let mut at = 1;
    loop {
        match text.as_bytes().get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}
