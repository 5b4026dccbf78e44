//! Durations and sizes as Go programs write them.

/// Parses a duration such as `-1h2.5s` like Go's `time.ParseDuration`, and returns its seconds.
pub fn duration_seconds(text: &str) -> Option<f64> {
    let in_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if matches!(rest, "" | "0") {
        return rest.parse().ok();
    }
    let mut nanos = 0_i128;
    while !rest.is_empty() {
        let (number, after) = split_while(rest, in_number);
        let (unit, after) = split_while(after, |c| !in_number(c));
        let unit = match unit {
            "ns" => 1,
            "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if fraction.contains('.') {
            return None;
        }
        let whole: u64 = if whole.is_empty() && !fraction.is_empty() {
            0
        } else {
            whole.parse().ok()?
        };
        let fraction = fraction
            .bytes()
            .rfold(0, |sum, digit| (sum + i64::from(digit - b'0') * unit) / 10);
        nanos = nanos.checked_add(i128::from(whole) * i128::from(unit) + i128::from(fraction))?;
        rest = after;
    }
    Some(i64::try_from(if text.starts_with('-') { -nanos } else { nanos }).ok()? as f64 / 1e9)
}

/// Parses a size such as `1,024 kB` or `1.5GiB` like go-humanize's `ParseBytes`, and returns its
/// whole bytes.
pub fn bytes(text: &str) -> Option<f64> {
    let (number, unit) = split_while(text, |c| c.is_ascii_digit() || c == '.' || c == ',');
    let number: f64 = number
        .parse()
        .or_else(|_| number.replace(',', "").parse())
        .ok()?;
    let power = |prefix: &u8| {
        Some(
            b"kmgtpe"
                .iter()
                .position(|known| known.eq_ignore_ascii_case(prefix))? as u32
                + 1,
        )
    };
    let unit = unit.trim();
    let unit = match unit.strip_suffix(['b', 'B']).unwrap_or(unit).as_bytes() {
        [] => 1,
        [prefix] => 1000_u64.pow(power(prefix)?),
        [prefix, b'i' | b'I'] => 1024_u64.pow(power(prefix)?),
        _ => return None,
    };
    Some((number * unit as f64).trunc()).filter(|bytes| *bytes < u64::MAX as f64)
}

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !belongs(c)).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        for (text, seconds) in [
            ("-0", 0.0),
            ("-1h2.5s", -3602.5),
            ("+.5m", 30.0),
            ("1.µs", 1e-6),
            ("1.9ns", 1e-9),
        ] {
            assert_eq!(duration_seconds(text), Some(seconds), "{text}");
        }
        for text in [
            "", "-", "1", "s", ".s", "1d", "1 s", "1.2.3s", "1s2", "1e3s", "--1s", "2562048h",
        ] {
            assert_eq!(duration_seconds(text), None, "{text}");
        }
    }

    #[test]
    fn sizes() {
        for (text, size) in [
            ("42", 42.0),
            ("1.9B", 1.0),
            ("1,024 kB ", 1_024_000.0),
            ("1.5KI", 1536.0),
            ("2e", 2e18),
        ] {
            assert_eq!(bytes(text), Some(size), "{text}");
        }
        for text in ["", "kB", "-1", " 1", "1iB", "1 bytes", "1e3", "16EiB"] {
            assert_eq!(bytes(text), None, "{text}");
        }
    }
}
