//! Formats numbers in a human-readable form, as Prometheus does.

/// Formats a number like Go's `%.4g`.
pub(crate) fn four_digits(value: f64) -> String {
    let scientific = format!("{value:.3e}");
    let Some((digits, Ok(exponent))) = scientific
        .split_once('e')
        .map(|(digits, e)| (digits, e.parse::<i32>()))
    else {
        return format!("{value:+}").replace("inf", "Inf");
    };
    match exponent {
        -4..4 => scientific.parse().unwrap_or(value).to_string(),
        _ => format!(
            "{}e{exponent:+03}",
            digits.trim_end_matches('0').trim_end_matches('.')
        ),
    }
}

/// Formats a number with a decimal prefix: `1.5k`, `20m`.
pub(crate) fn decimal(value: f64) -> String {
    match value.abs() < 1.0 {
        true => scaled(value, "munpfazy", "", |v| {
            (v != 0.0 && v.abs() < 1.0).then_some(v * 1000.0)
        }),
        false => scaled(value, "kMGTPEZY", "", |v| {
            (v.abs() >= 1000.0).then_some(v / 1000.0)
        }),
    }
}

/// Formats a number with a binary prefix: `1.5Mi`.
pub(crate) fn binary(value: f64) -> String {
    scaled(value, "kMGTPEZY", "i", |v| {
        (v.abs() >= 1024.0).then_some(v / 1024.0)
    })
}

fn scaled(value: f64, prefixes: &str, suffix: &str, step: fn(f64) -> Option<f64>) -> String {
    let steps = std::iter::successors(step(value).filter(|v| v.is_finite()), |v| step(*v));
    let last = steps.zip(prefixes.chars()).last();
    last.map_or_else(
        || four_digits(value),
        |(value, prefix)| format!("{}{prefix}{suffix}", four_digits(value)),
    )
}

/// Formats seconds as `1h 2m 3s`, `1.5s` or `20ms`.
pub fn duration(seconds: f64) -> String {
    if !seconds.is_finite() {
        return four_digits(seconds);
    }
    let whole = seconds.abs() as u64;
    if whole < 60 {
        return decimal(seconds) + "s";
    }
    let parts = [
        (whole / 86_400, 'd'),
        (whole / 3600 % 24, 'h'),
        (whole / 60 % 60, 'm'),
        (whole % 60, 's'),
    ];
    let parts: Vec<_> = parts
        .iter()
        .skip_while(|(n, _)| *n == 0)
        .map(|(n, unit)| format!("{n}{unit}"))
        .collect();
    format!(
        "{}{}",
        if seconds < 0.0 { "-" } else { "" },
        parts.join(" ")
    )
}
