//! Line filters and label filters.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use bonghwa_gotemplate::units;
use bonghwa_timeseries::{BinaryOp, Matcher, float_op, number};
use memchr::memmem::Finder;
use regex::Regex;

use crate::needles::{self, Needles};
use crate::{LabelSet, Wanted};

/// A test of a line's text, such as `|= "a" or "b"`.
#[derive(Clone, Debug)]
pub struct LineFilter {
    pub(crate) negated: bool,
    pub(crate) any: Vec<TextTest>,
}

#[derive(Clone, Debug)]
pub(crate) enum TextTest {
    Contains(Box<Finder<'static>>),
    Regex(Regex),
    Ip(Addresses),
}

impl TextTest {
    pub fn contains(text: &str) -> Self {
        TextTest::Contains(Finder::new(text).into_owned().into())
    }
}

impl LineFilter {
    /// Creates a filter that keeps the lines which contain `value` or a backslash. A line with a
    /// backslash may hold the value in escaped form.
    pub fn may_yield(value: &str) -> Self {
        LineFilter {
            negated: false,
            any: [value, "\\"].map(TextTest::contains).into(),
        }
    }

    /// Returns whether a log line passes the filter.
    pub fn matches(&self, line: &str) -> bool {
        let passes = |test: &TextTest| match test {
            TextTest::Contains(finder) => finder.find(line.as_bytes()).is_some(),
            TextTest::Regex(regex) => regex.is_match(line),
            TextTest::Ip(addresses) => addresses.occur_in(line),
        };
        self.any.iter().any(passes) != self.negated
    }

    /// Returns the needles that a log line must contain to pass the filter.
    pub fn needles(&self) -> Needles {
        needles::either(self.any.iter().map(|test| match test {
            TextTest::Contains(finder) if !self.negated => {
                vec![vec![String::from_utf8_lossy(finder.needle()).into()]]
            }
            TextTest::Regex(regex) if !self.negated => needles::of_regex(regex.as_str()),
            _ => Vec::new(),
        }))
    }

    /// Returns the search strings of a plain substring filter, such as `|= "a" or "b"`. Other
    /// filters give `None`.
    pub fn texts(&self) -> Option<Vec<&Finder<'static>>> {
        let texts = self.any.iter().map(|test| match test {
            TextTest::Contains(finder) if !self.negated => Some(&**finder),
            _ => None,
        });
        texts.collect()
    }
}

/// A range of IP addresses.
#[derive(Clone, Debug)]
pub(crate) struct Addresses(RangeInclusive<IpAddr>);

impl Addresses {
    /// Reads one address, `FIRST-LAST` or `ADDRESS/BITS`.
    pub fn parse(text: &str) -> Option<Self> {
        let Some((address, bits)) = text.split_once('/') else {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            let (first, last): (IpAddr, IpAddr) = (first.parse().ok()?, last.parse().ok()?);
            return (first <= last && first.is_ipv4() == last.is_ipv4())
                .then_some(Addresses(first..=last));
        };
        Some(Addresses(
            match (address.parse().ok()?, bits.parse().ok()?) {
                (IpAddr::V4(address), bits @ ..=32) => {
                    let host = std::net::Ipv4Addr::from(u32::MAX.unbounded_shr(bits));
                    (address & !host).into()..=(address | host).into()
                }
                (IpAddr::V6(address), bits @ ..=128) => {
                    let host = std::net::Ipv6Addr::from(u128::MAX.unbounded_shr(bits));
                    (address & !host).into()..=(address | host).into()
                }
                _ => return None,
            },
        ))
    }

    fn occur_in(&self, text: &str) -> bool {
        let is_v6 = self.0.start().is_ipv6();
        let in_address = |c: char| {
            c.is_ascii_digit() || c == '.' || is_v6 && (c.is_ascii_hexdigit() || c == ':')
        };
        let holds = |word: &str| {
            word.parse()
                .is_ok_and(|address: IpAddr| self.0.contains(&address))
        };
        let mut words = text.split(|c| !in_address(c)).filter(|word| word.len() > 1);
        words.any(|word| holds(word.trim_matches('.')) || holds(word.trim_matches(':')))
    }
}

/// How a label's text becomes a number.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Unit {
    Number,
    Duration,
    Bytes,
}

impl Unit {
    pub fn read(self, text: &str) -> Result<f64, String> {
        let (value, expected) = match self {
            Unit::Number => (number::parse_float(text), "a number"),
            Unit::Duration => (units::duration_seconds(text), "a duration"),
            Unit::Bytes => (units::bytes(text), "a size"),
        };
        value.ok_or_else(|| format!("{text:?} is not {expected}"))
    }
}

/// A test of a line's labels.
#[derive(Clone, Debug)]
pub(crate) enum LabelFilter {
    Text(Matcher),
    Number {
        name: String,
        op: BinaryOp,
        unit: Unit,
        bound: f64,
    },
    Ip {
        name: String,
        negated: bool,
        addresses: Addresses,
    },
    All(Vec<LabelFilter>),
    Any(Vec<LabelFilter>),
}

impl LabelFilter {
    /// Returns whether a line passes the label filter. If a numeric filter cannot parse the label,
    /// the line passes and gets the label `__error__`.
    pub fn matches(&self, labels: &mut LabelSet) -> bool {
        match self {
            LabelFilter::Text(matcher) => matcher.matches(labels.get(&matcher.name)),
            LabelFilter::Number {
                name,
                op,
                unit,
                bound,
            } => match labels.find(name).map(|text| unit.read(text)) {
                None => false,
                Some(Ok(value)) => float_op(*op, value, *bound) == 1.0,
                Some(Err(details)) => {
                    labels.fail("LabelFilterErr", &details);
                    labels.unconverted = true;
                    true
                }
            },
            LabelFilter::Ip {
                name,
                negated,
                addresses,
            } => labels
                .find(name)
                .is_some_and(|value| addresses.occur_in(value) != *negated),
            LabelFilter::All(filters) => filters.iter().all(|filter| filter.matches(labels)),
            LabelFilter::Any(filters) => filters.iter().any(|filter| filter.matches(labels)),
        }
    }

    pub fn add_names(&self, wanted: &mut Wanted) {
        match self {
            LabelFilter::Text(Matcher { name, .. })
            | LabelFilter::Number { name, .. }
            | LabelFilter::Ip { name, .. } => {
                wanted.add(name);
            }
            LabelFilter::All(filters) | LabelFilter::Any(filters) => {
                filters.iter().for_each(|f| f.add_names(wanted))
            }
        }
    }
}
