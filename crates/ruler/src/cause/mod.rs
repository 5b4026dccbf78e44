//! The likely cause of an alarm about errors or latency. Only statistically clear findings are
//! reported. They are correlations, so messages say "since" and never "because".
//!
//! `requests` samples the service's requests, and `compare` finds the attributes in which the
//! failing ones differ. `changes` finds a new version, a new kind of log line, and a call that
//! became slow.

mod changes;
mod compare;
mod requests;

use bonghwa_alerting::{Alert, Labels, Locale, annotation, clip};

use crate::data::{Reader, during, literal, millis, number};
use crate::{HOUR, MINUTE};
use compare::Claim;

const MAX_CAUSES: usize = 3;
/// The SQL condition that selects error log lines.
pub(crate) const ERROR_LINE: &str = "severity_number >= 17";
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
    Errors,
    Latency,
}

impl Symptom {
    pub fn of(alert: &Alert) -> Option<Self> {
        match alert.annotation(annotation::INVESTIGATE) {
            _ if alert.service().is_empty() => None,
            "errors" => Some(Symptom::Errors),
            "latency" => Some(Symptom::Latency),
            _ => None,
        }
    }
}

/// The search for the cause of one alert. Times are Unix milliseconds.
pub(crate) struct Case<'a> {
    /// The newest error log line and its trace, or the slowest trace.
    pub example: Labels,
    reader: &'a Reader,
    service: &'a str,
    /// The SQL condition that selects the incoming requests that the alert is about.
    entry: String,
    symptom: Symptom,
    locale: Locale,
    began: i64,
    now: i64,
}

impl<'a> Case<'a> {
    /// Finds when the problem began, and an example of it.
    pub async fn open(
        reader: &'a Reader,
        alert: &'a Alert,
        locale: Locale,
        now: i64,
    ) -> Result<Self, String> {
        let (service, symptom) = (
            alert.service(),
            Symptom::of(alert).ok_or("the alert names no symptom")?,
        );
        let entry = match alert.label("span_name") {
            "" => ENTRY_SPAN.into(),
            name => format!("{ENTRY_SPAN} AND name = {}", literal(name)),
        };
        // Assume that the problem began two minutes before the alert, because a rule on a rate
        // reacts with a delay.
        let began = alert.active_at - 2 * MINUTE;
        let mut case = Case {
            example: Labels::new(),
            reader,
            service,
            entry,
            symptom,
            locale,
            began,
            now,
        };
        let query = match symptom {
            Symptom::Errors => format!(
                "SELECT left(first_value(body ORDER BY time DESC), 1000), first_value(trace_id ORDER BY time DESC), {} \
                 FROM logs WHERE {ERROR_LINE} AND {}",
                millis("min(time)"),
                during(
                    service,
                    "time",
                    (alert.active_at - 5 * MINUTE, now + MINUTE)
                ),
            ),
            Symptom::Latency => format!(
                "SELECT '', trace_id, NULL FROM spans WHERE {} AND {} ORDER BY duration_ns DESC LIMIT 1",
                case.entry,
                during(service, "start_time", case.problem()),
            ),
        };
        for [line, trace, first] in reader.select(query).await? {
            if !first.is_empty() {
                // Start one second before the first error line, to include the request that logged
                // it.
                case.began = number::<i64>(&first) - 1000;
            }
            case.example = [
                (annotation::LOG_LINE.into(), line),
                (annotation::TRACE_ID.into(), trace),
            ]
            .into();
            case.example.retain(|_, text| !text.is_empty());
        }
        Ok(case)
    }

    /// Returns the example and the causes, as annotations.
    pub async fn evidence(&self) -> Result<Labels, String> {
        let (versions, (line_history, new_line)) =
            (self.versions().await?, self.line_history().await?);
        let (during, before) = self.requests().await?;
        let claims = bonghwa_cluster::seam::in_place(|| compare::claims(&during, &before));
        let mut causes: Vec<String> = claims
            .iter()
            .map(|claim| self.sentence(claim, &versions))
            .collect();
        causes.extend(self.changes(&versions));
        causes.extend(self.slow_call().await?.into_iter().chain(new_line));
        let causes: Vec<String> = causes
            .iter()
            .take(MAX_CAUSES)
            .map(|cause| cause.replace(['\n', '\r'], " "))
            .collect();
        let found = [
            (annotation::CAUSE, causes.join("\n")),
            (annotation::LOG_HISTORY, line_history.unwrap_or_default()),
        ];
        let found = found
            .into_iter()
            .filter(|(_, text)| !text.is_empty())
            .map(|(name, text)| (name.to_owned(), text));
        Ok(self.example.clone().into_iter().chain(found).collect())
    }

    /// Returns the time range to investigate, which is at most the first hour of the problem.
    fn problem(&self) -> (i64, i64) {
        (
            self.began,
            self.now.clamp(self.began + 1, self.began + HOUR),
        )
    }

    fn hour_before(&self) -> (i64, i64) {
        (self.began - HOUR, self.began)
    }

    fn sentence(&self, claim: &Claim, versions: &[changes::Version]) -> String {
        let locale = self.locale;
        let condition = |(key, value): &(String, String)| {
            // Skip the oldest version, because its start time is unknown.
            let version = versions
                .iter()
                .filter(|version| version.of == *key)
                .skip(1)
                .find(|version| version.name == *value);
            let since = version
                .map(|version| format!(", {}", locale.period(version.first, None, self.now)));
            format!(
                "{} = {}{}",
                clip(key, 40),
                clip(value, 40),
                since.unwrap_or_default()
            )
        };
        let subject =
            Vec::from_iter(claim.values.iter().map(condition)).join(locale.pick(" and ", " 및 "));
        let [failing, rest] =
            [claim.failing_share, claim.other_share].map(|share| (share * 100.0).round());
        let (english, korean) = if self.symptom == Symptom::Errors {
            ("failures", "실패")
        } else {
            ("slow requests", "느린 요청")
        };
        match claim.traffic {
            Some(times) => locale.pick(
                format!("{subject}: {times:.0} × the requests, same failure rate"),
                format!("{subject}: 요청 {times:.0}배, 실패율은 그대로"),
            ),
            None => locale.pick(
                format!("{subject}: {failing} % of {english}, {rest} % of the rest"),
                format!("{subject}: {korean}의 {failing} %, 나머지의 {rest} %"),
            ),
        }
    }
}
