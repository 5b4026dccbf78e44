//! One request to Loki's or Tempo's API. Both read times and limits alike, and send errors as plain
//! text. All times are Unix nanoseconds.

use std::ops::RangeInclusive;
use std::time::Duration;

use axum::extract::{FromRequest, Request};
use axum::response::{IntoResponse, Response};
use bonghwa_cluster::seam;
use bonghwa_logql::duration_seconds;
use bonghwa_model::TenantSet;
use bonghwa_query::{AnswerMemory, MetricsAnswer, QueryError, Scanned};
use bonghwa_timeseries::ParseError;
use chrono::DateTime;

use crate::error::ApiError;
use crate::partial::Partial;
use crate::prometheus::params::{Params, invalid};
use crate::prometheus::query::MOST_POINTS;
use crate::{Querier, request};

pub(crate) const MILLI: i64 = 1_000_000;
pub(crate) const SECOND: i64 = 1_000 * MILLI;
pub(crate) const HOUR: i64 = 3_600 * SECOND;
/// The maximum number of lines in an answer.
pub(crate) const MAX_LINES: usize = 100_000;
/// Time parameters are capped at this value, in the year 2116, so that time arithmetic cannot
/// overflow.
const LATEST: i64 = i64::MAX / 2;

pub(crate) type Result<T = Response> = std::result::Result<T, Refusal>;

/// An error that is sent as plain text.
pub(crate) struct Refusal(ApiError);

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Refusal(error)
    }
}

impl From<QueryError> for Refusal {
    fn from(error: QueryError) -> Self {
        Refusal(error.into())
    }
}

impl From<ParseError> for Refusal {
    fn from(
        ParseError {
            line,
            column,
            message,
            ..
        }: ParseError,
    ) -> Self {
        Refusal(ApiError::bad(format!(
            "parse error at line {line}, col {column}: {message}"
        )))
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        self.0.into_text()
    }
}

pub(crate) fn wrong(name: &str, problem: impl Into<String>) -> Refusal {
    invalid(name, problem.into()).into()
}

pub(crate) struct Call {
    pub querier: Querier,
    pub params: Params,
    pub tenants: TenantSet,
    pub now: i64,
    /// Describes the data that this request's queries could not reach.
    pub partial: Partial,
    /// How much the last query read, how long it waited, and how long it ran.
    pub cost: (Scanned, Duration, Duration),
    /// The memory of the last query, which stays reserved while the response is written.
    pub memory: Option<AnswerMemory>,
}

impl FromRequest<Querier> for Call {
    type Rejection = Refusal;

    async fn from_request(request: Request, querier: &Querier) -> Result<Self> {
        let params = Params::read(request).await?;
        let (tenants, partial) = (
            request::tenants(&params.headers)?,
            Partial {
                missing: vec![],
                stale: querier.stale(),
            },
        );
        Ok(Call {
            querier: querier.clone(),
            params,
            tenants,
            now: seam::unix_nanos(),
            partial,
            cost: Default::default(),
            memory: None,
        })
    }
}

impl Call {
    /// Reads an optional parameter.
    pub fn read<T>(
        &self,
        name: &str,
        expected: &str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>> {
        let value = |text| {
            read(text).ok_or_else(|| wrong(name, format!("cannot parse {text:?}: send {expected}")))
        };
        self.params.get(name).map(value).transpose()
    }

    pub fn time(&self, name: &str) -> Result<Option<i64>> {
        self.read(name, "Unix nanoseconds, Unix seconds or RFC 3339", |text| {
            Some(time(text)?.clamp(0, LATEST))
        })
    }

    pub fn duration(&self, name: &str) -> Result<Option<i64>> {
        self.read(
            name,
            "seconds, or a duration such as 5m, that is not negative",
            |text| {
                let nanos = text.parse().ok().or_else(|| duration_seconds(text))? * 1e9;
                (0.0..LATEST as f64)
                    .contains(&nanos)
                    .then_some(nanos.round() as i64)
            },
        )
    }

    /// Reads a parameter that limits the number of results. If it is missing or 0, the default
    /// applies.
    pub fn limit(&self, name: &str, default: usize) -> Result<usize> {
        let limit = self.read(name, "a whole number up to 100000", |text| {
            text.parse().ok().filter(|n| *n <= MAX_LINES)
        })?;
        Ok(limit.filter(|limit| *limit > 0).unwrap_or(default))
    }

    /// Reads the time range from the parameters `start`, `end` and `since`. The default is the last
    /// `length` nanoseconds.
    pub fn range(&self, length: i64) -> Result<RangeInclusive<i64>> {
        let end = self.time("end")?.unwrap_or(self.now);
        let start = self
            .time("start")?
            .unwrap_or(end.min(self.now) - self.duration("since")?.unwrap_or(length));
        if end < start {
            Err(wrong("end", "end timestamp must not be before start time"))
        } else {
            Ok(start..=end)
        }
    }

    pub fn step(&self, time: &RangeInclusive<i64>) -> Result<i64> {
        let length = time.end() - time.start();
        match self
            .duration("step")?
            .unwrap_or((length / SECOND / 250).max(1) * SECOND)
        {
            ..MILLI => Err(wrong("step", "it must be at least 1ms")),
            step if length / step > MOST_POINTS => Err(wrong(
                "step",
                "exceeded maximum resolution of 11,000 points per time series: send a longer step",
            )),
            step => Ok(step),
        }
    }

    /// Records a query's statistics and unreachable partitions for the response, and returns the
    /// query's result.
    pub fn noted<T>(&mut self, scanned: Scanned, answer: MetricsAnswer<T>) -> T {
        self.cost = (scanned, answer.took.0, answer.took.1);
        self.memory = Some(answer.memory);
        self.partial.missing.extend(answer.missing);
        self.partial.missing.sort();
        self.partial.missing.dedup();
        answer.answer
    }

    /// Reserves memory for the response, on top of the memory of the last query.
    pub fn reserve(&self, bytes: usize) -> Result<()> {
        let reserved = self.memory.as_ref().map(|memory| memory.reserve(bytes));
        Ok(reserved.unwrap_or(Ok(()))?)
    }

    /// Builds a JSON response without the usual `status` and `data` wrapper.
    pub fn json(&self, body: serde_json::Value) -> Result {
        self.json_text(body.to_string())
    }

    pub fn json_text(&self, body: String) -> Result {
        Ok((
            self.partial.header(),
            [(http::header::CONTENT_TYPE, "application/json")],
            body,
        )
            .into_response())
    }

    /// Answers with the version of Loki or Tempo that Bonghwa stands in for.
    pub fn build_info(&self, version: &str) -> Result {
        let revision = concat!("bonghwa-", env!("CARGO_PKG_VERSION"));
        let unknown = ["branch", "buildUser", "buildDate", "goVersion"].map(|key| (key, ""));
        self.json(
            [("version", version), ("revision", revision)]
                .into_iter()
                .chain(unknown)
                .collect(),
        )
    }
}

/// Parses a time. As in Loki, a number with a fraction or at most ten digits is seconds. Other
/// numbers are nanoseconds.
fn time(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let (seconds, nanos) = match whole.parse::<i64>() {
        Ok(nanos) if text.len() > 10 && whole == text => return Some(nanos),
        Ok(seconds) => (seconds, format!("{fraction:0<9.9}").parse().ok()?),
        Err(_) => DateTime::parse_from_rfc3339(text)
            .map(|time| (time.timestamp(), time.timestamp_subsec_nanos()))
            .ok()?,
    };
    Some(seconds.saturating_mul(SECOND).saturating_add(nanos.into()))
}
