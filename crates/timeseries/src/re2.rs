//! Translates Prometheus' RE2 patterns for the `regex` crate, whose syntax differs slightly.

use std::iter::Peekable;
use std::str::Chars;

/// Rewrites a pattern so that it keeps its RE2 meaning. A `{` that starts no repetition is literal.
/// Classes such as `\d` are ASCII only. Brackets have no nested classes or set operators.
pub fn translated(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern.chars().peekable();
    while let Some(c) = rest.next() {
        match c {
            '\\' if rest.next_if_eq(&'Q').is_some() => quoted(&mut rest, &mut out),
            '\\' => escape(&mut rest, &mut out),
            '[' => class(&mut rest, &mut out),
            '{' if !begins_repetition(rest.clone()) => out.push_str("\\{"),
            _ => out.push(c),
        }
    }
    out
}

/// Translates the text after `\Q`, up to `\E` or the end.
fn quoted(rest: &mut Peekable<Chars>, out: &mut String) {
    while let Some(c) = rest
        .next()
        .filter(|c| *c != '\\' || rest.next_if_eq(&'E').is_none())
    {
        out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4])));
    }
}

/// Translates the text after a backslash.
fn escape(rest: &mut Peekable<Chars>, out: &mut String) {
    match rest.next() {
        // Octal. One digit alone, other than 0, would be a backreference.
        Some(first @ '0'..='7') if first == '0' || rest.peek().is_some_and(|c| c.is_digit(8)) => {
            let digits = [
                Some(first),
                rest.next_if(|c| c.is_digit(8)),
                rest.next_if(|c| c.is_digit(8)),
            ];
            let code = digits
                .into_iter()
                .filter_map(|digit| digit?.to_digit(8))
                .fold(0, |code, digit| code * 8 + digit);
            out.push_str(&format!("\\x{{{code:x}}}"));
        }
        // `\p{^Greek}` is `\P{Greek}`.
        Some(c @ ('p' | 'P')) if rest.clone().take(2).eq(['{', '^']) => {
            rest.nth(1);
            out.push_str(if c == 'p' { "\\P{" } else { "\\p{" });
            through('}', rest, out);
        }
        // The braces of `\p{Greek}` and `\x{10FFFF}` are not a repetition.
        Some(c @ ('p' | 'P' | 'x')) => {
            out.extend(['\\', c]);
            if rest.peek() == Some(&'{') {
                through('}', rest, out);
            }
        }
        // `\b` and `\B` are valid only outside brackets. Inside brackets, both RE2 and `regex`
        // reject them.
        Some(c @ ('b' | 'B')) => out.push_str(&format!("(?-u:\\{c})")),
        // In RE2 `\<` and `\>` are literals, not word boundaries.
        Some(c @ ('<' | '>')) => out.push(c),
        Some(c) => match ascii(c) {
            Some(class) => out.push_str(class),
            None => out.extend(['\\', c]),
        },
        None => out.push('\\'),
    }
}

fn ascii(letter: char) -> Option<&'static str> {
    Some(match letter {
        'd' => "[0-9]",
        'D' => "[^0-9]",
        's' => r"[\t\n\f\r ]",
        'S' => r"[^\t\n\f\r ]",
        'w' => "[0-9A-Za-z_]",
        'W' => "[^0-9A-Za-z_]",
        _ => return None,
    })
}

/// Translates the text after an opening bracket, up to the closing one.
fn class(rest: &mut Peekable<Chars>, out: &mut String) {
    out.push('[');
    if let Some(not) = rest.next_if_eq(&'^') {
        out.push(not);
    }
    // Whether the previous item can start a range.
    let mut begins = false;
    // A leading `]` is literal.
    if rest.next_if_eq(&']').is_some() {
        out.push_str("\\]");
        begins = true;
    }
    while let Some(c) = rest.next() {
        if c == '-' && begins && rest.peek().is_some_and(|next| *next != ']') {
            out.push('-');
            begins = false;
            if let Some(end) = rest.next() {
                in_class(end, rest, out);
            }
            continue;
        }
        if c == ']' {
            out.push(']');
            return;
        }
        // `\d` and `[:alpha:]` are classes, so they cannot start a range.
        begins = match (c, rest.peek()) {
            ('\\', Some(next)) => !matches!(next, 'd' | 'D' | 's' | 'S' | 'w' | 'W' | 'p' | 'P'),
            ('[', next) => next != Some(&':'),
            _ => true,
        };
        in_class(c, rest, out);
    }
}

/// Translates one item within brackets.
fn in_class(c: char, rest: &mut Peekable<Chars>, out: &mut String) {
    match c {
        '\\' if !matches!(rest.peek(), Some('b' | 'B')) => escape(rest, out),
        // `[:alpha:]` means the same in RE2 and `regex`.
        '[' if rest.peek() == Some(&':') => {
            out.push('[');
            through(']', rest, out);
        }
        '[' | '&' | '~' | '-' => out.extend(['\\', c]),
        _ => out.push(c),
    }
}

/// Copies characters up to and including `last`.
fn through(last: char, rest: &mut Peekable<Chars>, out: &mut String) {
    for c in rest {
        out.push(c);
        if c == last {
            return;
        }
    }
}

/// Returns whether `{` is followed by `n}`, `n,}` or `n,m}`.
fn begins_repetition(mut rest: Peekable<Chars>) -> bool {
    let digits = |rest: &mut Peekable<Chars>| {
        let mut any = false;
        while rest.next_if(char::is_ascii_digit).is_some() {
            any = true;
        }
        any
    };
    if !digits(&mut rest) {
        return false;
    }
    if rest.next_if_eq(&',').is_some() {
        digits(&mut rest);
    }
    rest.next() == Some('}')
}

/// Returns whether the pattern has two repetition operators in a row, as in `a**`. RE2 rejects such
/// patterns.
pub(crate) fn repeats_twice(pattern: &str) -> bool {
    // Count consecutive repetition operators. A `?` after the first one makes it lazy.
    let (mut operators, mut lazy, mut escaped, mut class) = (0, false, false, false);
    for c in pattern.chars() {
        match c {
            _ if escaped => (escaped, operators, lazy) = (false, 0, false),
            '\\' => escaped = true,
            '[' => class = true,
            ']' => (class, operators, lazy) = (false, 0, false),
            '?' if !class && operators == 1 && !lazy => lazy = true,
            '*' | '+' | '?' if !class => {
                operators += 1;
                if operators > 1 {
                    return true;
                }
            }
            _ => (operators, lazy) = (0, false),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use crate::matcher::anchored;

    #[test]
    fn patterns_mean_what_they_mean_to_prometheus() -> Result<(), String> {
        let cases = [
            ("/users/{id}/.*", "/users/{id}/x", true),
            ("/users/{id}/.*", "/users/7/x", false),
            ("{", "{", true),
            (r"\Q10.0.0.1\E(.*)", "10.0.0.1:80", true),
            (r"\Q1.1\E", "1x1", false),
            (r"a\Q**[\d", r"a**[\d", true),
            (r"\Qab\E+", "abb", true),
            (r"\141\0\12[\060-\071]\1018", "a\0\n5A8", true),
            (r"\p{^Greek}\P{^Greek}", "aα", true),
            (r"\A\_\ \/\a\v\z", "_ /\x07\x0b", true),
            (r"(?P<a>x)(?<b>y)(?i)(?U:z+)[[:^digit:]]", "xyZa", true),
            ("a{,2}", "a{,2}", true),
            ("a{2}", "aa", true),
            ("a{1,2}b{1,}", "aabbb", true),
            (r"a\{2\}", "a{2}", true),
            ("[{]x{2,y", "{x{2,y", true),
            (r"\d+", "42", true),
            (r"\d+", "٤٢", false),
            (r"\D", "٤", true),
            (r"\w+", "é", false),
            (r"[\w.-]+", "a.b-c_1", true),
            (r"[^\w]", "é", true),
            (r"\s", "\u{a0}", false),
            (r"\S", "\u{a0}", true),
            (r".*\bab\b.*", "éabé", true),
            (r"\pL\p{Greek}\x{41}", "éαA", true),
            ("[[a]+", "[a", true),
            ("[a&&b]+", "a&b", true),
            ("[]a]+", "]a", true),
            ("[[:alpha:]_]+", "ab_", true),
            (r"a\Bb", "ab", true),
            ("[+--]+", "+,-", true),
            ("[+--]", ".", false),
            ("[!--]", "%", true),
            ("[--a]", "A", true),
            ("[--a]", "b", false),
            ("[a-]+", "a-", true),
            ("[-a]+", "a-", true),
            ("[^-a]", "-", false),
            ("[a-z-9]+", "b-9", true),
            ("[a-z-9]", ".", false),
            (r"[\d-z]+", "7-z", true),
            (r"[\--a]", "A", true),
            ("[a-c]", "b", true),
            (r"\<nil\>", "<nil>", true),
            (r"\<nil\>", "nil", false),
        ];
        for (pattern, value, expected) in cases {
            let regex = anchored(pattern).map_err(|error| format!("{pattern}: {error}"))?;
            assert_eq!(regex.matches(value), expected, "{pattern} of {value}");
        }
        for wrong in [r"\1", r"\8", "a**", "[", "a)", r"\", "(", "[a"] {
            assert!(anchored(wrong).is_err(), "{wrong}");
        }
        Ok(())
    }
}
