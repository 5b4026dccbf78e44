//! What an alert's page shows of the telemetry: a graph, error log lines, and a trace as a
//! waterfall.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_alerting::{Alert, Locale, annotation, clip};
use bonghwa_cluster::seam;
use bonghwa_promql::Query;
use bonghwa_timeseries::{METRIC_NAME, Params, Value};
use maud::{Markup, html};

use crate::cause::{ERROR_LINE, Symptom};
use crate::data::{Reader, Source, during, literal, millis, number};
use crate::{HOUR, MINUTE};

const BARS: i64 = 60;
const STEP: i64 = MINUTE / 2;
/// The time limit for a page's queries, so that the page opens even if they hang.
const PATIENCE: Duration = Duration::from_secs(5);

struct Sections<'a> {
    reader: &'a Reader,
    alert: &'a Alert,
    locale: Locale,
    /// The time range to show. It ends with the alert, so that an old link shows no new data.
    period: (i64, i64),
    now: i64,
}

pub(super) async fn sections(
    reader: &Reader,
    alert: &Alert,
    query: Option<Query>,
    locale: Locale,
    now: i64,
) -> Markup {
    let end = alert.ends_at.map_or(now, |end| end.min(now));
    let page = Sections {
        reader,
        alert,
        locale,
        period: (end - BARS * STEP, end),
        now,
    };
    let all = futures::future::try_join3(page.graph(query), page.lines(), page.trace());
    match seam::timeout(PATIENCE, all)
        .await
        .map_err(|error| error.to_string())
        .flatten()
    {
        Ok((graph, lines, trace)) => html! { (graph) (lines) (trace) },
        Err(error) => {
            tracing::warn!(error, "an alert's page lacks its telemetry");
            html! { p { (locale.pick("The telemetry cannot be read now.", "지금은 데이터를 읽을 수 없습니다.")) } }
        }
    }
}

impl Sections<'_> {
    /// Returns the SQL table and filter for the service's error logs, or `None` if the alert is not
    /// about errors.
    fn errors(&self) -> Option<String> {
        let logs = format!(
            "logs WHERE {ERROR_LINE} AND {}",
            during(self.alert.service(), "time", self.period)
        );
        (Symptom::of(self.alert) == Some(Symptom::Errors)).then_some(logs)
    }

    /// Returns the title of the graph, and the height of each bar.
    async fn bars(&self, query: Option<Query>) -> Result<(&'static str, Vec<(i64, f64)>), String> {
        let (from, to) = self.period;
        if let Some(errors) = self.errors() {
            let counts = self
                .reader
                .select(format!(
                    "SELECT ({} - {from}) / {STEP} AS bar, count(*) FROM {errors} GROUP BY 1",
                    millis("time")
                ))
                .await?;
            return Ok((
                self.locale.pick("Errors in 30 s", "30초당 오류"),
                counts
                    .iter()
                    .map(|[bar, count]| (number(bar), number(count)))
                    .collect(),
            ));
        }
        let Some(query) = query else {
            return Ok(Default::default());
        };
        let (Value::Matrix(all), _) = self
            .reader
            .promql(&Arc::new(query), Params::range(from + STEP, to, STEP))
            .await?
        else {
            return Ok(Default::default());
        };
        let own = all.into_iter().find(|series| {
            series
                .labels
                .iter()
                .all(|(name, value)| name == METRIC_NAME || self.alert.label(name) == value)
        });
        let points = own
            .into_iter()
            .flat_map(|series| series.floats)
            .filter(|(_, value)| value.is_finite());
        Ok((
            self.locale.pick("Value of the rule", "규칙의 값"),
            points
                .map(|(time, value)| ((time - from) / STEP - 1, value))
                .collect(),
        ))
    }

    async fn graph(&self, query: Option<Query>) -> Result<Markup, String> {
        let (title, bars) = self.bars(query).await?;
        let Some(top) = bars.iter().map(|(_, value)| value.abs()).reduce(f64::max) else {
            return Ok(Markup::default());
        };
        Ok(html! {
            h2 { (title) " " small { (self.locale.pick("up to ", "최대 ")) ((top * 1e3).round() / 1e3) } }
            svg viewBox={ "0 0 " (BARS) " 1" } preserveAspectRatio="none" role="img" aria-label=(title) {
                @for (bar, value) in bars {
                    @let height = if top > 0.0 { (value.abs() / top).max(0.02) } else { 1.0 };
                    rect x=(bar) y=(1.0 - height) width="0.8" height=(height) {}
                }
            }
            .ends { @for time in [self.period.0, self.period.1] { span { (self.locale.time(time, self.now)) } } }
        })
    }

    async fn lines(&self) -> Result<Markup, String> {
        let Some(errors) = self.errors() else {
            return Ok(Markup::default());
        };
        let query = format!(
            "SELECT {} AS ms, left(body, 700), trace_id FROM {errors} ORDER BY time DESC LIMIT 5",
            millis("time")
        );
        let lines = self.reader.select(query).await?;
        Ok(html! {
            h2 { (self.locale.pick("Newest errors", "최근 오류")) " " small { (self.alert.annotation(annotation::LOG_HISTORY)) } }
            @for [time, body, trace] in lines {
                small { (self.locale.time(number(&time), self.now)) " " (trace) }
                pre { (clip(&body, 600)) }
            }
        })
    }

    async fn trace(&self) -> Result<Markup, String> {
        let Some(id) = self.alert.annotations.get(annotation::TRACE_ID) else {
            return Ok(Markup::default());
        };
        let query = format!(
            "SELECT CAST(start_time AS BIGINT) AS began, duration_ns, service_name, name, status_code FROM spans \
             WHERE trace_id = {} AND start_time > '{}' ORDER BY 1, 2 DESC LIMIT 50",
            literal(id),
            bonghwa_alerting::rfc3339(self.alert.active_at - HOUR),
        );
        let spans = self.reader.select::<5>(query).await?;
        let Some(first) = spans.first().map(|[start, ..]| number::<f64>(start)) else {
            return Ok(Markup::default());
        };
        let whole = spans
            .iter()
            .map(|[start, took, ..]| number::<f64>(start) - first + number::<f64>(took))
            .fold(1.0, f64::max);
        Ok(html! {
            h2 { (self.locale.pick("Trace", "트레이스")) }
            p { small { (id) } }
            @for [start, took, service, name, status] in spans {
                @let (start, took, failed) = (number::<f64>(&start) - first, number::<f64>(&took), status == "error");
                .ends {
                    span { b { (clip(&service, 40)) } " " (clip(&name, 80)) @if failed { " ⚠" } }
                    span { (bonghwa_gotemplate::duration(took / 1e9)) }
                }
                .bar.error[failed] style=(format!("margin-left:{:.1}%;width:{:.1}%", 100.0 * start / whole, 100.0 * took / whole)) {}
            }
        })
    }
}
