//! What an alert's page shows of the telemetry: graphs, the errors or the instance, and a trace as
//! a waterfall.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::{Alert, Locale, Site, annotation, clip, printable};
use bonghwa_cluster::seam;
use bonghwa_promql::Query;
use bonghwa_timeseries::{METRIC_NAME, Params, Value};
use maud::{Markup, html};

use crate::cause::Symptom;
use crate::data::{Reader, Source, literal};
use crate::error::Result;
use crate::errors::ErrorGroup;
use crate::rows::Row;
use crate::service::ServiceRows;
use crate::{HOUR, MINUTE, TimeRange};

const BARS: i64 = 60;
pub(super) const STEP: i64 = MINUTE / 2;
/// The time limit for a page's queries, so that the page opens even if they hang.
const PATIENCE: Duration = Duration::from_secs(5);

pub(super) struct Sections<'a> {
    pub reader: &'a Reader,
    pub alert: &'a Alert,
    pub service: ServiceRows,
    pub site: &'a Site,
    pub locale: Locale,
    /// The time range to show. It ends with the alert, so that an old link shows no new data.
    pub period: TimeRange,
    pub now: i64,
}

/// Returns the time of the graphs that end at `end`.
pub(super) fn period_until(end: i64) -> TimeRange {
    TimeRange::before(end, BARS * STEP)
}

pub(super) async fn sections(
    reader: &Reader,
    alert: &Alert,
    group: Option<&ErrorGroup>,
    query: Option<Query>,
    site: &Site,
    now: i64,
) -> Markup {
    let page = Sections {
        reader,
        alert,
        service: ServiceRows::of(alert),
        site,
        locale: site.locale,
        period: period_until(alert.ends_at.map_or(now, |end| end.min(now))),
        now,
    };
    let subject = async {
        match (Symptom::of(alert), query) {
            (symptom, _) if group.is_some() || symptom == Some(Symptom::Errors) => {
                page.errors(group).await
            }
            _ if matches!(
                alert.label("alertname"),
                "ServiceDown" | "InstanceLost" | "CrashLoop"
            ) =>
            {
                page.instance().await
            }
            (_, Some(query)) => page.rule_graph(query).await,
            (Some(symptom), None) => page.request_graph(symptom).await,
            (None, None) => Ok(Markup::default()),
        }
    };

    let error =
        match seam::timeout(PATIENCE, futures::future::try_join(subject, page.trace())).await {
            Ok(Ok((subject, trace))) => return html! { (subject) (trace) },
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
    tracing::warn!(error, "an alert's page lacks its telemetry");
    let told = [
        annotation::LOG_LINE,
        annotation::EXCEPTION,
        annotation::FRAME,
    ];
    html! {
        @for text in told.iter().filter_map(|name| alert.annotations.get(*name)) { pre { (printable(text)) } }
        p { (site.locale.pick("The telemetry cannot be read now.", "지금은 데이터를 읽을 수 없습니다.")) }
    }
}

/// One span of a waterfall. Times are nanoseconds.
struct Span {
    start: i64,
    took: i64,
    service: String,
    name: String,
    has_failed: bool,
}

impl Sections<'_> {
    /// Draws a bar for each time in Unix milliseconds.
    pub fn graph(&self, title: &str, period: TimeRange, bars: &[(i64, f64)]) -> Markup {
        let Some(top) = bars.iter().map(|(_, value)| value.abs()).reduce(f64::max) else {
            return Markup::default();
        };
        html! {
            h2 { (title) @if top > 0.0 { " " small { (self.locale.pick("up to ", "최대 ")) ((top * 1e3).round() / 1e3) } } }
            svg viewBox={ "0 0 " (BARS) " 1" } preserveAspectRatio="none" role="img" aria-label=(title) {
                @for (time, value) in bars {
                    @let height = if top > 0.0 { (value.abs() / top).max(0.02) } else { 1.0 };
                    rect x=((time - period.from) / STEP) y=(1.0 - height) width="0.8" height=(height) {}
                }
            }
            .ends { @for time in [period.from, period.to] { span { (self.locale.time(time, self.now)) } } }
        }
    }

    /// Returns the SQL for the start of a row's bar, in Unix milliseconds.
    pub fn bar_of(column: &str, TimeRange { from, .. }: TimeRange) -> String {
        format!("(CAST({column} AS BIGINT) / 1000000 - {from}) / {STEP} * {STEP} + {from}")
    }

    async fn rule_graph(&self, query: Query) -> Result<Markup> {
        let TimeRange { from, to } = self.period;
        let query = Arc::new(query);
        let answer = self
            .reader
            .promql(&query, Params::range(from + STEP, to, STEP))
            .await;
        let (Value::Matrix(all), _) = answer? else {
            return Ok(Markup::default());
        };

        let own = all.into_iter().find(|series| {
            let mut labels = series.labels.iter();
            labels.all(|(name, value)| name == METRIC_NAME || self.alert.label(name) == value)
        });
        let points = own.into_iter().flat_map(|series| series.floats);
        let finite = points.filter(|(_, value)| value.is_finite());
        let bars = Vec::from_iter(finite.map(|(time, value)| (time - STEP, value)));
        // A rule such as `up == 0` has no value to show.
        let title = match bars.iter().all(|(_, value)| *value == 0.0) {
            true => self.locale.pick("When the rule held", "조건이 충족된 시간"),
            false => self.locale.pick("Value of the rule", "규칙의 값"),
        };
        Ok(self.graph(title, self.period, &bars))
    }

    async fn request_graph(&self, symptom: Symptom) -> Result<Markup> {
        let (title, measure) = match symptom {
            Symptom::Latency => (
                self.locale.pick("p95 in seconds", "p95 (초)"),
                "approx_percentile_cont(duration_ns / 1e9, 0.95)",
            ),
            _ => (
                self.locale
                    .pick("Failed requests in 30 s", "30초당 실패 요청"),
                "count(*) FILTER (WHERE status_code = 'error')",
            ),
        };
        let query = format!(
            "SELECT {} AS bar, CAST({measure} AS DOUBLE) AS height FROM spans \
             WHERE {} AND kind IN ('server', 'consumer') AND name = {} GROUP BY 1",
            Self::bar_of("start_time", self.period),
            self.service.during("start_time", self.period),
            literal(self.alert.label("span_name")),
        );
        let bars = self
            .reader
            .select(&query, |row| Ok((row.int("bar")?, row.float("height")?)));
        Ok(self.graph(title, self.period, &bars.await?))
    }

    async fn trace(&self) -> Result<Markup> {
        let Some(id) = self.alert.annotations.get(annotation::TRACE_ID) else {
            return Ok(Markup::default());
        };
        let query = format!(
            "SELECT start_time, duration_ns, service_name, name, status_code FROM spans \
             WHERE trace_id = {} AND start_time > '{}' ORDER BY 1, 2 DESC LIMIT 50",
            literal(id),
            bonghwa_alerting::rfc3339(self.alert.began_at() - HOUR),
        );
        let read = |row: Row<'_>| {
            Ok(Span {
                start: row.int("start_time")?,
                took: row.int("duration_ns")?,
                service: clip(row.text("service_name")?, 40),
                name: clip(row.text("name")?, 80),
                has_failed: row.text("status_code")? == "error",
            })
        };
        let spans = self.reader.select(&query, read).await?;

        let first = spans.first().map_or(0, |span| span.start);
        let ends = spans
            .iter()
            .map(|span| (span.start - first).saturating_add(span.took));
        let whole = ends.fold(1, i64::max);
        let percent = |nanos: i64| 100.0 * nanos as f64 / whole as f64;
        Ok(html! {
            h2 #trace { (self.locale.pick("Trace", "트레이스")) }
            p { small { (id) } }
            @if spans.is_empty() { p { (self.locale.pick("Its spans are not stored.", "저장된 스팬이 없습니다.")) } }
            @for span in &spans {
                .ends {
                    span { b { (span.service) } " " (span.name) @if span.has_failed { " ⚠" } }
                    span { (bonghwa_gotemplate::duration(span.took as f64 / 1e9)) }
                }
                .bar.error[span.has_failed] style=(format!("margin-left:{:.1}%;width:{:.1}%", percent(span.start - first), percent(span.took))) {}
            }
        })
    }
}
