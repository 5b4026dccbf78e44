//! Finds what changed when a problem began: a version, a feature flag, or the duration of a call.

use bonghwa_alerting::clip;

use super::{Case, FLAG_KEY, FLAG_RESULTS, Symptom};
use crate::data::literal;
use crate::error::Result;
use crate::rows::Row;
use crate::{DAY, HOUR, MINUTE, TimeRange};

/// A change is reported only if it happened within this time before the problem.
const RECENT: i64 = 30 * MINUTE;

/// The attributes of a resource that change with a release.
pub(super) const RELEASED: [&str; 2] = ["service.version", "config.hash"];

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
    pub(super) async fn versions(&self) -> Result<Vec<Version>> {
        let select = |of: &str, version: &str, (table, time): (&str, &str)| {
            let rows = self
                .service
                .during(time, TimeRange::new(self.began - DAY, self.now));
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
        let rows = released.concat().join(" UNION ALL ");
        let query = format!(
            "SELECT what, version, min(seen) AS oldest, max(seen) AS newest FROM ({rows} UNION ALL {flags} \
             AND attributes['{FLAG_KEY}'] <> '') GROUP BY 1, 2 ORDER BY 1 DESC, 3 LIMIT 10000"
        );
        let version = |row: Row<'_>| {
            Ok(Version {
                of: row.text("what")?.to_owned(),
                name: row.text("version")?.to_owned(),
                first: row.time("oldest")?,
                last: row.time("newest")?,
            })
        };
        self.reader.select(&query, version).await
    }

    /// Names each version that replaced all others just before the problem, if the problem is new
    /// or clearly worse with it.
    pub(super) async fn changes(&self, versions: &[Version]) -> Result<Vec<String>> {
        let mut changes = Vec::new();
        for versions in versions.chunk_by(|a, b| a.of == b.of) {
            if let Some(new) = suspect(versions, self.began)
                && self.is_new_or_worse(new).await?
            {
                let since = self.locale.period(new.first, None, self.now);
                changes.push(format!(
                    "{} = {}, {since}",
                    clip(&new.of, 40),
                    clip(&new.name, 40)
                ));
            }
        }
        Ok(changes)
    }

    /// Compares the problem with the worst minute of the hours before a version. Without requests
    /// in those hours, nothing is known, and the version is not blamed.
    pub(super) async fn is_new_or_worse(&self, new: &Version) -> Result<bool> {
        let (measure, factor) = match self.symptom {
            Symptom::Errors => return self.is_error_new_or_worse(new).await,
            Symptom::Failures => (
                "avg(CASE WHEN status_code = 'error' THEN 1.0 ELSE 0.0 END)",
                3.0,
            ),
            Symptom::Latency => ("approx_percentile_cont(duration_ns, 0.95)", 2.0),
        };
        let before = self.entry_spans(TimeRange::before(new.first, 6 * HOUR));
        let during = self.entry_spans(self.problem());
        let query = format!(
            "SELECT true AS is_before, CAST({measure} AS DOUBLE) AS badness FROM spans WHERE {before} \
               GROUP BY date_trunc('minute', start_time) \
             UNION ALL SELECT false AS is_before, CAST({measure} AS DOUBLE) AS badness FROM spans WHERE {during} \
               HAVING count(*) > 0"
        );
        let read = |row: Row<'_>| Ok((row.flag("is_before")?, row.float("badness")?));
        let rows = self.reader.select(&query, read).await?;

        let worst = |wanted: bool| {
            let own = rows.iter().filter(|(is_before, _)| *is_before == wanted);
            own.map(|(_, badness)| *badness).reduce(f64::max)
        };
        Ok(worst(true)
            .zip(worst(false))
            .is_some_and(|(before, now)| now > factor * before))
    }

    /// Finds an outgoing call that has become at least three times slower, and that accounts for at
    /// least half of the added latency.
    pub(super) async fn slow_call(&self) -> Result<Option<String>> {
        if self.symptom != Symptom::Latency {
            return Ok(None);
        }
        let spans = self
            .service
            .during("start_time", self.problem().starting_earlier(HOUR));
        let late = self.service.during("start_time", self.problem());
        let entry = &self.entry;
        let query = format!(
            "SELECT call, count(*) FILTER (WHERE late) AS calls, avg(took) FILTER (WHERE late) AS after, \
             avg(took) FILTER (WHERE NOT late) AS before FROM ( \
               SELECT CASE WHEN kind <> 'client' THEN NULL WHEN contains(name, concat(attributes['server.address'])) \
               THEN name ELSE concat_ws(' ', attributes['server.address'], name) END AS call, \
               duration_ns / 1e9 AS took, ({late}) AS late FROM spans WHERE {spans} AND (kind = 'client' OR {entry}) \
               AND trace_id IN (SELECT trace_id FROM spans WHERE {spans} AND {entry})) \
             GROUP BY call HAVING count(*) FILTER (WHERE NOT late) >= 20 AND count(*) FILTER (WHERE late) >= 20"
        );
        let read = |row: Row<'_>| {
            Ok(Calls {
                name: row.text("call")?.to_owned(),
                count: row.int("calls")? as f64,
                after: row.float("after")?,
                before: row.float("before")?,
            })
        };
        let mut calls = self.reader.select(&query, read).await?;

        // The row without a name stands for the requests themselves.
        let requests = calls.iter().find(|calls| calls.name.is_empty());
        let Some(total) = requests.map(Calls::added).filter(|total| *total > 0.0) else {
            return Ok(None);
        };
        calls.retain(|calls| {
            !calls.name.is_empty()
                && calls.after >= 3.0 * calls.before
                && calls.added() >= total / 2.0
        });
        let worst = calls.iter().max_by(|a, b| a.added().total_cmp(&b.added()));
        Ok(worst.map(|calls| {
            let call = clip(&calls.name, 80);
            let [after, before] = [calls.after, calls.before].map(bonghwa_gotemplate::duration);
            self.locale.pick(
                format!("Calls to {call} take {after}, before {before}"),
                format!("{call} 호출 {after}, 이전 {before}"),
            )
        }))
    }
}

/// The calls to one target, with their average seconds during and before the problem.
struct Calls {
    name: String,
    count: f64,
    after: f64,
    before: f64,
}

impl Calls {
    fn added(&self) -> f64 {
        self.count * (self.after - self.before)
    }
}

/// Returns the version that an attribute names. The oldest one is left out, because its start is
/// unknown.
pub(super) fn find_new<'a>(versions: &'a [Version], key: &str, value: &str) -> Option<&'a Version> {
    let mut newer = versions.iter().filter(|version| version.of == key).skip(1);
    newer.find(|version| version.name == value)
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
