//! Parses LogQL. Regular expressions and templates are compiled during parsing, so their errors
//! point into the query.

mod cursor;
mod metric;
mod stages;

use bonghwa_gotemplate::units;
use bonghwa_timeseries::{Matcher, ParseError};

use crate::{Metric, Pipeline};
use cursor::Cursor;

type Result<T> = std::result::Result<T, ParseError>;

/// A parsed query.
pub enum Query {
    /// A log query, which returns log lines.
    Lines(Selector),
    /// A metric query, which returns numbers.
    Metric(Metric),
}

/// A stream selector and its pipeline.
#[derive(Clone, Default)]
pub struct Selector {
    /// The label matchers of the stream selector, such as `{app="shop"}`.
    pub matchers: Vec<Matcher>,
    /// The pipeline stages that follow the stream selector.
    pub pipeline: Pipeline,
}

impl Query {
    /// Parses a log query or a metric query.
    pub fn parse(text: &str) -> Result<Self> {
        Cursor::new(text)?.whole(Cursor::query)
    }
}

impl Selector {
    /// Parses a log query.
    pub fn parse(text: &str) -> Result<Self> {
        Cursor::new(text)?.whole(Cursor::selector)
    }

    /// Like `parse`, but allows matchers that select all streams, such as `{}`.
    pub fn parse_any(text: &str) -> Result<Self> {
        Cursor {
            allows_all: true,
            ..Cursor::new(text)?
        }
        .whole(Cursor::selector)
    }
}

impl Metric {
    /// Parses a metric query.
    pub fn parse(text: &str) -> Result<Self> {
        Cursor::new(text)?.whole(Cursor::metric)
    }
}

/// Returns a query with regular spacing, and without comments.
pub fn formatted(text: &str) -> Result<String> {
    let mut cursor = Cursor::new(text)?;
    cursor.whole(Cursor::query).map(|_| cursor.formatted)
}

/// Parses a duration such as `1d12h` or `1.5s` into seconds. It accepts years, weeks and days,
/// followed by Go's units.
pub fn duration_seconds(text: &str) -> Option<f64> {
    let (sign, mut rest) = text
        .strip_prefix('-')
        .map_or((1.0, text), |rest| (-1.0, rest));
    let mut days = None;
    for (unit, length) in [('y', 365.0), ('w', 7.0), ('d', 1.0)] {
        if let Some((count, after)) = rest.split_once(unit) {
            *days.get_or_insert(0.0) += f64::from(count.parse::<u32>().ok()?) * length;
            rest = after;
        }
    }
    let seconds = if rest.is_empty() && days.is_some() {
        0.0
    } else {
        units::duration_seconds(rest)?
    };
    Some(sign * (days.unwrap_or(0.0) * 86_400.0 + seconds))
}

impl Cursor<'_> {
    fn query(&mut self) -> Result<Query> {
        let mut ahead = self.rest;
        while let Some(inner) = ahead.strip_prefix('(') {
            ahead = cursor::skip_space(inner);
        }
        if ahead.starts_with('{') {
            self.selector().map(Query::Lines)
        } else {
            self.metric().map(Query::Metric)
        }
    }
}
