//! What an alert's page shows of an instance that has ended: its last log lines and its memory.

use bonghwa_alerting::{annotation, clip, printable};
use maud::{Markup, html};

use super::telemetry::{Sections, period_until};
use crate::MINUTE;
use crate::data::literal;
use crate::error::Result;
use crate::rows::Row;

const LAST_LINES: usize = 10;
/// The metrics in which the SDKs of Java, Node, Python, Go and .NET report the memory in use.
const MEMORY: &str = "'jvm.memory.used', 'v8js.memory.heap.used', 'process.memory.usage', \
    'go.memory.used', 'dotnet.process.memory.working_set'";

impl Sections<'_> {
    pub(super) async fn instance(&self) -> Result<Markup> {
        let locale = self.locale;
        let heard = self.alert.began_at();
        let name = self.alert.annotations.get(annotation::INSTANCE);
        let own = match name.filter(|name| !name.is_empty()) {
            // Lines from a file have no instance, and may still be the ones that matter.
            Some(name) => format!(
                "coalesce(CAST(resource['service.instance.id'] AS TEXT), '') IN ('', {})",
                literal(name)
            ),
            None => "true".into(),
        };

        // The process may have lived until just before its next export.
        let end = self.period.to.min(heard + 5 * MINUTE);
        let query = format!(
            "SELECT time, severity_text, left(body, 500) AS line FROM logs WHERE {} AND {own} \
             ORDER BY time DESC LIMIT {LAST_LINES}",
            self.service.during("time", period_until(end)),
        );
        let read = |row: Row<'_>| {
            let time = locale.time(row.time("time")?, self.now);
            Ok(format!(
                "{time} {} {}",
                clip(row.text("severity_text")?, 10),
                row.text("line")?
            ))
        };
        let mut lines = self.reader.select(&query, read).await?;
        lines.reverse();

        let period = period_until(heard + MINUTE);
        let query = format!(
            "SELECT {} AS bar, max(bytes) / 1e6 AS megabytes FROM ( \
               SELECT time, sum(value) AS bytes FROM metrics WHERE name IN ({MEMORY}) AND {} AND {own} \
               AND value IS NOT NULL GROUP BY time, name, resource) GROUP BY 1",
            Self::bar_of("time", period),
            self.service.during("time", period),
        );
        let bar = |row: Row<'_>| Ok((row.int("bar")?, row.float("megabytes")?.round()));
        let memory = self.reader.select(&query, bar).await?;

        Ok(html! {
            @if let Some(name) = name {
                table {
                    @if !name.is_empty() { tr { th { (locale.pick("Instance", "인스턴스")) } td { (name) } } }
                    tr { th { (locale.pick("Last heard", "마지막 수신")) } td { (locale.time(heard, self.now)) } }
                }
            }
            @if !lines.is_empty() {
                h2 { (locale.pick("Last log lines", "마지막 로그")) }
                pre { (printable(&lines.join("\n"))) }
            }
            (self.graph(locale.pick("Memory in MB", "메모리 (MB)"), period, &memory))
        })
    }
}
