//! Prints a syntax tree on one line.

use std::fmt::{self, Display, Write};

use bonghwa_timeseries::{METRIC_NAME, MatchOp, quote, quoted_label};

use super::ast::{
    AggregateOp, At, BinaryOp, Card, Duration, Expr, Grouping, Kind, Matching, Modifiers, Selector,
};
use super::literal::format_duration;

/// Returns whether a metric name can be written unquoted, before the braces of a selector.
fn is_plain_metric(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == ':';
    !name.is_empty() && name.chars().all(plain) && !name.starts_with(|c: char| c.is_ascii_digit())
}

pub(super) fn label_list(labels: &[String]) -> String {
    labels
        .iter()
        .map(|l| quoted_label(l))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Converts a duration from seconds to milliseconds.
pub(super) fn literal_ms(seconds: f64) -> i64 {
    (seconds * 1000.0).round() as i64
}

impl Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Literal(seconds) => f.write_str(&format_duration(literal_ms(*seconds))),
            Self::Step => f.write_str("step()"),
            Self::Range => f.write_str("range()"),
            Self::Negate(inner) => write!(f, "-{inner}"),
            Self::Plus(inner) => write!(f, "+{inner}"),
            Self::Paren(inner) => write!(f, "({inner})"),
            Self::Arithmetic(op, a, b) => match &**b {
                // In `5m * 2`, print the 2 as a number, not as a duration.
                Self::Literal(factor) if !matches!(op, BinaryOp::Add | BinaryOp::Sub) => {
                    write!(
                        f,
                        "{a} {} {}",
                        op.as_str(),
                        bonghwa_timeseries::number::format(*factor)
                    )
                }
                b => write!(f, "{a} {} {b}", op.as_str()),
            },
            Self::MinOf(a, b) => write!(f, "min_of({a}, {b})"),
            Self::MaxOf(a, b) => write!(f, "max_of({a}, {b})"),
        }
    }
}

impl Modifiers {
    fn write_widening(&self, f: &mut impl Write) -> fmt::Result {
        self.widening
            .map_or(Ok(()), |widening| write!(f, " {}", widening.as_str()))
    }
}

/// Prints `@` and `offset`, with a space before each.
impl Display for Modifiers {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self.at {
            Some(At::Time(ms)) => write!(f, " @ {}.{:03}", Sign(ms), ms.unsigned_abs() % 1000)?,
            Some(At::Start) => f.write_str(" @ start()")?,
            Some(At::End) => f.write_str(" @ end()")?,
            None => {}
        }
        match &self.offset {
            // Arithmetic in an `offset` needs parentheses.
            Some(offset @ Duration::Arithmetic(..)) => write!(f, " offset ({offset})"),
            Some(offset) => write!(f, " offset {offset}"),
            None => Ok(()),
        }
    }
}

/// Cut the milliseconds off, but keep the minus sign of a time such as -0.5 s.
struct Sign(i64);

impl Display for Sign {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(
            f,
            "{}{}",
            if self.0 < 0 { "-" } else { "" },
            self.0.unsigned_abs() / 1000
        )
    }
}

impl Selector {
    /// Writes the name and matchers, without range or modifiers.
    fn write_series(&self, f: &mut impl Write) -> fmt::Result {
        let plain = self.name.as_deref().is_some_and(is_plain_metric);
        let mut parts = vec![];
        for (i, matcher) in self.matchers.iter().enumerate() {
            let named = self.name.is_some() && i + 1 == self.matchers.len();
            if named && plain {
                continue;
            }
            // A name that is not valid before the braces is quoted inside them.
            if matcher.name == METRIC_NAME
                && matcher.op == MatchOp::Equal
                && !matcher.value.is_empty()
            {
                parts.insert(0, quote(&matcher.value));
            } else {
                parts.push(matcher.to_string());
            }
        }
        if let Some(name) = self.name.as_deref().filter(|_| plain) {
            f.write_str(name)?;
            if parts.is_empty() {
                return Ok(());
            }
        }
        write!(f, "{{{}}}", parts.join(","))
    }
}

impl Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.write_series(f)?;
        self.modifiers.write_widening(f)?;
        write!(f, "{}", self.modifiers)
    }
}

/// Returns the matching clauses that follow `bool`, each with a leading space.
pub(super) fn matching_clauses(matching: &Matching) -> String {
    let mut text = String::new();
    let grouped = matches!(matching.card, Card::ManyToOne | Card::OneToMany);
    if matching.on || !matching.labels.is_empty() || grouped {
        let word = if matching.on { "on" } else { "ignoring" };
        text.push_str(&format!(" {word} ({})", label_list(&matching.labels)));
    }
    if grouped {
        let side = if matching.card == Card::ManyToOne {
            "left"
        } else {
            "right"
        };
        text.push_str(&format!(
            " group_{side} ({})",
            label_list(&matching.include)
        ));
    }
    let number = bonghwa_timeseries::number::format;
    match (matching.fill_left, matching.fill_right) {
        (Some(left), Some(right)) if left.to_bits() == right.to_bits() => {
            text.push_str(&format!(" fill ({})", number(left)));
        }
        (left, right) => {
            if let Some(left) = left {
                text.push_str(&format!(" fill_left ({})", number(left)));
            }
            if let Some(right) = right {
                text.push_str(&format!(" fill_right ({})", number(right)));
            }
        }
    }
    text
}

/// Formats an aggregation up to its opening parenthesis: `sum by (job) `.
pub(super) fn aggregate_head(op: AggregateOp, grouping: &Grouping) -> String {
    let labels = label_list(&grouping.labels);
    match (grouping.without, grouping.labels.is_empty()) {
        (true, _) => format!("{} without ({labels}) ", op.as_str()),
        (false, false) => format!("{} by ({labels}) ", op.as_str()),
        (false, true) => op.as_str().to_owned(),
    }
}

/// Prints a number, as a duration if it was written as one. Infinity gets no plus sign, because
/// `+Inf ^ 2` would parse as `+(Inf ^ 2)`.
pub(super) fn number(value: f64, duration: bool) -> String {
    if value == f64::INFINITY {
        "Inf".into()
    } else if duration {
        format_duration(literal_ms(value))
    } else {
        bonghwa_timeseries::number::format(value)
    }
}

/// Returns the range and step of a subquery: `[1h:5m]`.
pub(super) fn subquery_range(range: &Duration, step: Option<&Duration>) -> String {
    step.map_or_else(|| format!("[{range}:]"), |step| format!("[{range}:{step}]"))
}

impl Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let kept = |keep: bool| if keep { " keep_metric_names" } else { "" };
        match &self.kind {
            Kind::Number { value, duration } => f.write_str(&number(*value, *duration)),
            Kind::String(text) => f.write_str(&quote(text)),
            Kind::Selector(selector) => write!(f, "{selector}"),
            Kind::Range { selector, range } => {
                selector.write_series(f)?;
                write!(f, "[{range}]")?;
                selector.modifiers.write_widening(f)?;
                write!(f, "{}", selector.modifiers)
            }
            Kind::Subquery {
                expr,
                range,
                step,
                modifiers,
            } => {
                write!(
                    f,
                    "{expr}{}{modifiers}",
                    subquery_range(range, step.as_ref())
                )
            }
            Kind::Call {
                function,
                args,
                keep_names,
            } => {
                let args: Vec<String> = args.iter().map(ToString::to_string).collect();
                write!(
                    f,
                    "{}({}){}",
                    function.name(),
                    args.join(", "),
                    kept(*keep_names)
                )
            }
            Kind::Aggregate {
                op,
                param,
                expr,
                grouping,
            } => {
                f.write_str(&aggregate_head(*op, grouping))?;
                match param {
                    Some(param) => write!(f, "({param}, {expr})"),
                    None => write!(f, "({expr})"),
                }
            }
            Kind::Binary {
                op,
                left,
                right,
                return_bool,
                matching,
                ..
            } => {
                let return_bool = if *return_bool { " bool" } else { "" };
                write!(
                    f,
                    "{left} {}{return_bool}{} {right}",
                    op.as_str(),
                    matching_clauses(matching)
                )
            }
            Kind::Unary { negative, expr } => {
                write!(f, "{}{expr}", if *negative { "-" } else { "+" })
            }
            Kind::Paren(inner) => write!(f, "({inner}){}", kept(inner.keeps_names())),
        }
    }
}

impl Expr {
    /// Returns whether the expression is a binary operation with `keep_metric_names`. That keyword
    /// is printed after the parentheses around the operation.
    pub(super) fn keeps_names(&self) -> bool {
        matches!(
            self.kind,
            Kind::Binary {
                keep_names: true,
                ..
            }
        )
    }
}
