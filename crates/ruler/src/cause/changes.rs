//! Finds what changed when a problem began: a version, a feature flag, the error logs, or the
//! duration of a call.

use bonghwa_alerting::{annotation, clip};
use bonghwa_logql::Shape;

use super::compare::MIN_FAILURES;
use super::{Case, ERROR_LINE, FLAG_KEY, FLAG_RESULTS, Symptom};
use crate::data::{during, literal, millis, number};
use crate::{DAY, MINUTE};

/// A change is reported only if it happened within this time before the problem.
const RECENT: i64 = 30 * MINUTE;

/// The attributes of a resource that change with a release.
const RELEASED: [&str; 2] = ["service.version", "config.hash"];

/// A version of the service or its configuration, or the result of a flag, with the times of its
/// first and last record.
pub(super) struct Version {
    pub of: String,
    pub name: String,
    pub first: i64,
    last: i64,
}

impl Case<'_> {
    /// Returns the service, configuration and flag versions of the last day. They are grouped by
    /// what they are a version of, oldest first.
    pub(super) async fn versions(&self) -> Result<Vec<Version>, String> {
        let select = |of: &str, version: &str, (table, time): (&str, &str)| {
            let rows = during(self.service, time, (self.began - DAY, self.now));
            format!(
                "SELECT {of} AS what, {version} AS version, {time} AS seen FROM {table} WHERE {rows} AND {version} <> ''"
            )
        };
        let tables = [("logs", "time"), ("spans", "start_time")];
        let released = RELEASED.map(|key| {
            tables.map(|table| {
                select(
                    &literal(key),
                    &format!("CAST(resource['{key}'] AS TEXT)"),
                    table,
                )
            })
        });
        let result = FLAG_RESULTS
            .map(|key| format!("CAST(attributes['{key}'] AS TEXT)"))
            .join(", ");
        let flags = select(
            &format!("concat('flag.', attributes['{FLAG_KEY}'])"),
            &format!("coalesce({result})"),
            tables[0],
        );
        let (rows, first, last) = (
            released.concat().join(" UNION ALL "),
            millis("min(seen)"),
            millis("max(seen)"),
        );
        let query = format!(
            "SELECT what, version, {first} AS oldest, {last} AS newest FROM ({rows} UNION ALL {flags} \
             AND attributes['{FLAG_KEY}'] <> '') GROUP BY 1, 2 ORDER BY 1 DESC, 3 LIMIT 10000"
        );
        let version = |[of, name, first, last]: [String; 4]| Version {
            of,
            name,
            first: number(&first),
            last: number(&last),
        };
        Ok(self
            .reader
            .select(query)
            .await?
            .into_iter()
            .map(version)
            .collect())
    }

    /// Names each version that replaced all others just before the problem.
    pub(super) fn changes(&self, versions: &[Version]) -> impl Iterator<Item = String> {
        versions
            .chunk_by(|a, b| a.of == b.of)
            .filter_map(|versions| suspect(versions, self.began))
            .map(|new| {
                format!(
                    "{} = {}, {}",
                    clip(&new.of, 40),
                    clip(&new.name, 40),
                    self.locale.period(new.first, None, self.now)
                )
            })
    }

    /// Reports when log lines like the example first appeared. New lines count as a cause, and
    /// older ones as a remark.
    pub(super) async fn line_history(&self) -> Result<(Option<String>, Option<String>), String> {
        let Some(shape) = self
            .example
            .get(annotation::LOG_LINE)
            .and_then(|line| Shape::of(line))
        else {
            return Ok((None, None));
        };
        let [week, older] = [self.now, self.began - DAY]
            .map(|to| during(self.service, "time", (self.began - 7 * DAY, to)));
        let (first, pattern) = (millis("min(time)"), literal(&shape.pattern()));
        let query = format!(
            "SELECT {first}, count(*) FROM logs WHERE {week} AND {ERROR_LINE} AND body LIKE {pattern} HAVING count(*) > 0"
        );
        let Some([first, count]) = self.reader.select(query).await?.pop() else {
            return Ok((None, None));
        };
        let (since, shown) = (
            self.locale.period(number(&first), None, self.now),
            clip(&shape.shown(), 100),
        );
        // Report a line as new only if there is a day of earlier logs. Otherwise every line would
        // look new.
        let is_new = number::<i64>(&first) >= self.began - RECENT
            && number::<usize>(&count) >= MIN_FAILURES
            && !self
                .reader
                .select::<1>(format!("SELECT time FROM logs WHERE {older} LIMIT 1"))
                .await?
                .is_empty();
        Ok(match is_new {
            true => (
                None,
                Some(self.locale.pick(
                    format!("New log line {since}: {shown}"),
                    format!("{since} 새 로그: {shown}"),
                )),
            ),
            false => (
                Some(self.locale.pick(
                    format!("Lines like this {since}"),
                    format!("같은 형태의 로그: {since}"),
                )),
                None,
            ),
        })
    }

    /// Finds an outgoing call that has become at least three times slower, and that accounts for at
    /// least half of the added latency.
    pub(super) async fn slow_call(&self) -> Result<Option<String>, String> {
        if self.symptom != Symptom::Latency {
            return Ok(None);
        }
        let spans = during(
            self.service,
            "start_time",
            (self.hour_before().0, self.problem().1),
        );
        let (late, entry) = (
            during(self.service, "start_time", self.problem()),
            &self.entry,
        );
        let query = format!(
            "SELECT call, count(*) FILTER (WHERE late) AS calls, avg(took) FILTER (WHERE late) AS after, \
             avg(took) FILTER (WHERE NOT late) AS before FROM ( \
               SELECT CASE WHEN kind <> 'client' THEN NULL WHEN contains(name, concat(attributes['server.address'])) \
               THEN name ELSE concat_ws(' ', attributes['server.address'], name) END AS call, \
               duration_ns / 1e9 AS took, ({late}) AS late FROM spans WHERE {spans} AND (kind = 'client' OR {entry}) \
               AND trace_id IN (SELECT trace_id FROM spans WHERE {spans} AND {entry})) \
             GROUP BY call HAVING count(*) FILTER (WHERE NOT late) >= 20 AND count(*) FILTER (WHERE late) >= 20"
        );
        let rows = self.reader.select::<4>(query).await?;
        let added = |[_, calls, after, before]: &[String; 4]| {
            number::<f64>(calls) * (number::<f64>(after) - number::<f64>(before))
        };
        let total = rows
            .iter()
            .find(|[call, ..]| call.is_empty())
            .map(added)
            .filter(|total| *total > 0.0);
        let slower = rows.iter().filter(|[call, _, after, before]| {
            !call.is_empty() && number::<f64>(after) >= 3.0 * number::<f64>(before)
        });
        let worst = slower
            .max_by(|a, b| added(a).total_cmp(&added(b)))
            .filter(|row| total.is_some_and(|total| added(row) >= total / 2.0));
        Ok(worst.map(|[call, _, after, before]| {
            let (call, [after, before]) = (
                clip(call, 80),
                [after, before].map(|s| bonghwa_gotemplate::duration(number(s))),
            );
            self.locale.pick(
                format!("Calls to {call} take {after}, before {before}"),
                format!("{call} 호출 {after}, 이전 {before}"),
            )
        }))
    }
}

/// Returns the newest version, if it replaced all others just before the problem. Versions that run
/// at the same time are compared instead.
fn suspect(versions: &[Version], began: i64) -> Option<&Version> {
    let (newest, older) = versions.split_last()?;
    // Use a shorter window if releases are frequent. Otherwise some release would be blamed for
    // every problem.
    let window = match older {
        [] => return None,
        [_] => RECENT,
        [_, second, ..] => {
            RECENT.min((newest.first - second.first) / (older.len() as i64 - 1) / 20)
        }
    };
    // `began` was set to one second before the first error, so add that second back.
    let first_error = began + 1000;
    ((0..=window).contains(&(first_error - newest.first))
        && older.iter().all(|version| version.last < first_error))
    .then_some(newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rare_and_recent_release_is_named() {
        for (minutes, began, named) in [
            (&[(0, 100), (100, 200)][..], 120, true),
            (&[(0, 100), (100, 200)], 140, false),
            (&[(0, 200), (100, 200)], 120, false),
            (&[(100, 200)], 101, false),
            (&[(0, 60), (60, 120), (120, 200)], 122, true),
            (&[(0, 60), (60, 120), (120, 200)], 125, false),
        ] {
            let version = |(first, last): &(i64, i64)| Version {
                of: String::new(),
                name: String::new(),
                first: first * MINUTE,
                last: last * MINUTE,
            };
            assert_eq!(
                suspect(&Vec::from_iter(minutes.iter().map(version)), began * MINUTE).is_some(),
                named,
                "{minutes:?} {began}"
            );
        }
    }
}
