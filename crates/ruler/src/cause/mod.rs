//! The likely cause of an alarm about one kind of error, or about one endpoint. Only statistically
//! clear findings are reported. They are correlations, so messages say "since" and never "because".
//!
//! `errors` reads the error's occurrences. `requests` samples the service's requests, `values`
//! looks inside their URLs, and `compare` finds the values in which the failing ones differ.
//! `changes` finds a new version, and a call that became slow.

mod changes;
mod compare;
mod errors;
mod requests;
mod values;

use bonghwa_alerting::{Alert, Labels, Locale, annotation, clip};

use crate::data::{Reader, literal};
use crate::error::Result;
use crate::errors::{ErrorGroup, OVERFLOW};
use crate::service::ServiceRows;
use crate::{HOUR, MINUTE, TimeRange};
use changes::Version;
use compare::Claim;
use errors::Errors;

const MAX_CAUSES: usize = 3;
/// The SQL condition that selects a service's entry spans, which represent its incoming requests.
const ENTRY_SPAN: &str = "kind IN ('server', 'consumer')";
/// The attributes of OpenTelemetry's event `feature_flag.evaluation`.
const FLAG_KEY: &str = "feature_flag.key";
const FLAG_RESULTS: [&str; 3] = [
    "feature_flag.result.variant",
    "feature_flag.result.value",
    "feature_flag.variant",
];

/// What an alert is about.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Symptom {
    /// One kind of error, in logs or spans.
    Errors,
    /// Requests that end with an error status.
    Failures,
    Latency,
}

impl Symptom {
    pub fn of(alert: &Alert) -> Option<Self> {
        match alert.annotation(annotation::INVESTIGATE) {
            _ if alert.service().is_empty() || alert.labels.contains_key(OVERFLOW) => None,
            "failures" => Some(Symptom::Failures),
            "errors" => Some(Symptom::Errors),
            "latency" => Some(Symptom::Latency),
            _ => None,
        }
    }
}

/// Looks up an error group by its id.
pub(crate) type FindGroup<'a> = &'a (dyn Fn(&str) -> Option<ErrorGroup> + Sync);

/// The search for the cause of one alert. Times are Unix milliseconds.
pub(crate) struct Case<'a> {
    /// The annotations that show one error, or one failed or slow request.
    pub example: Labels,
    reader: &'a Reader,
    service: ServiceRows,
    /// The SQL condition that selects the incoming requests that the alert is about.
    entry: String,
    symptom: Symptom,
    /// The error that the alert is about, if the symptom is `Errors`.
    errors: Errors,
    locale: Locale,
    /// One second before the first sign of the problem, to include the request that showed it.
    began: i64,
    now: i64,
}

impl<'a> Case<'a> {
    /// Finds when the problem began, and an example of it. `None` if the alert names no symptom.
    pub async fn open(
        reader: &'a Reader,
        alert: &Alert,
        groups: FindGroup<'_>,
        locale: Locale,
        now: i64,
    ) -> Result<Option<Self>> {
        let Some(symptom) = Symptom::of(alert) else {
            return Ok(None);
        };
        let entry = match alert.label("span_name") {
            "" => ENTRY_SPAN.into(),
            name => format!("{ENTRY_SPAN} AND name = {}", literal(name)),
        };
        // A user's rule on a rate reacts with a delay, and does not say when the problem began.
        let began = match alert.annotations.contains_key(annotation::BEGAN_AT) {
            true => alert.began_at() - 1000,
            false => alert.active_at - 2 * MINUTE,
        };
        let mut case = Case {
            example: Labels::new(),
            reader,
            service: ServiceRows::of(alert),
            entry,
            symptom,
            errors: Errors::default(),
            locale,
            began,
            now,
        };

        if symptom == Symptom::Errors && !case.read_errors(alert, groups).await? {
            case.symptom = Symptom::Failures;
        }
        let (only, order) = match case.symptom {
            Symptom::Errors => return Ok(Some(case)),
            Symptom::Failures => ("status_code = 'error'", "start_time"),
            Symptom::Latency => ("true", "duration_ns DESC"),
        };
        let query = format!(
            "SELECT trace_id FROM spans WHERE {} AND {only} ORDER BY {order} LIMIT 1",
            case.entry_spans(case.problem()),
        );
        let traces = reader.select(&query, |row| Ok(row.text("trace_id")?.to_owned()));
        case.example.extend(
            traces
                .await?
                .pop()
                .map(|id| (annotation::TRACE_ID.into(), id)),
        );
        Ok(Some(case))
    }

    /// Returns the example and the causes, as annotations.
    pub async fn evidence(&self) -> Result<Labels> {
        let versions = self.versions().await?;
        let (during, before) = self.requests().await?;
        let mut claims = bonghwa_cluster::seam::in_place(|| compare::claims(&during, &before));
        if claims.is_empty() {
            claims.extend(compare::quoted(&during, &self.errors.messages()));
        }

        let mut causes = Vec::new();
        'claims: for claim in &claims {
            for (key, value) in &claim.values {
                let is_innocent = match changes::find_new(&versions, key, value) {
                    Some(version) => !self.is_new_or_worse(version).await?,
                    // Nobody can roll back the oldest known release.
                    None => changes::RELEASED.contains(&&**key),
                };
                if is_innocent {
                    continue 'claims;
                }
            }
            causes.push(self.sentence(claim, &versions));
        }
        causes.extend(self.changes(&versions).await?);
        causes.extend(self.slow_call().await?);
        causes.truncate(MAX_CAUSES);

        let mut evidence = self.example.clone();
        let lines = Vec::from_iter(causes.iter().map(|cause| cause.replace(['\n', '\r'], " ")));
        evidence.extend((!lines.is_empty()).then(|| (annotation::CAUSE.into(), lines.join("\n"))));
        Ok(evidence)
    }

    /// Returns the SQL condition for the alert's requests in a period.
    fn entry_spans(&self, period: TimeRange) -> String {
        format!(
            "{} AND {}",
            self.service.during("start_time", period),
            self.entry
        )
    }

    /// Returns the time range to investigate, which is at most the first hour of the problem.
    fn problem(&self) -> TimeRange {
        TimeRange::new(
            self.began,
            self.now.clamp(self.began + 1, self.began + HOUR),
        )
    }

    fn hour_before(&self) -> TimeRange {
        TimeRange::before(self.began, HOUR)
    }

    fn sentence(&self, claim: &Claim, versions: &[Version]) -> String {
        let locale = self.locale;
        let condition = |(key, value): &(String, String)| {
            let version = changes::find_new(versions, key, value);
            let since =
                version.map(|new| format!(", {}", locale.period(new.first, None, self.now)));
            let key = key.trim_start_matches(values::PARAMETER);
            format!(
                "{} = {}{}",
                clip(key, 40),
                clip(value, 40),
                since.unwrap_or_default()
            )
        };
        let conditions = Vec::from_iter(claim.values.iter().map(condition));
        let subject = conditions.join(locale.pick(" and ", " 및 "));

        let [failing, rest] =
            [claim.failing_share, claim.other_share].map(|share| (share * 100.0).round());
        let (english, korean) = match self.symptom {
            Symptom::Errors | Symptom::Failures => ("failures", "실패 요청"),
            Symptom::Latency => ("slow requests", "느린 요청"),
        };
        match claim.traffic {
            Some(times) => locale.pick(
                format!("{subject}: {times:.0} × the requests, same failure rate"),
                format!("{subject}: 요청 {times:.0}배, 실패율은 그대로"),
            ),
            None => locale.pick(
                format!("{subject}: {failing} % of {english}, {rest} % of the rest"),
                format!("{subject}: {korean}의 {failing}%, 정상 요청의 {rest}%"),
            ),
        }
    }
}
