//! The endpoints `query`, `query_range` and `context`.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bonghwa_cluster::seam;
use bonghwa_logql::{Category, Line, Metric, Query, Selector};
use bonghwa_query::{Direction, LinesQuery, QueryError};
use bonghwa_timeseries::{Matcher, Params, quote};

use crate::call::{Call, HOUR, MAX_LINES, MILLI, Result, wrong};
use crate::prometheus::query::caching;

const DEFAULT_LINES: usize = 100;

pub(super) async fn instant(call: Call) -> Result {
    let time = call.time("time")?.unwrap_or(call.now);
    match Query::parse(call.params.query()?)? {
        Query::Lines(selector) => lines(call, selector, time - HOUR..=time).await,
        // Round the query time up to a millisecond, so that the newest log line is still counted.
        Query::Metric(metric) => {
            evaluate(call, metric, Params::instant((time + MILLI - 1) / MILLI)).await
        }
    }
}

pub(super) async fn range(call: Call) -> Result {
    match Query::parse(call.params.query()?)? {
        Query::Lines(selector) => {
            call.range_of_lines()
                .map(|time| lines(call, selector, time))?
                .await
        }
        Query::Metric(metric) => {
            let time = call.range(HOUR)?;
            let params = Params::range(
                time.start() / MILLI,
                time.end() / MILLI,
                call.step(&time)? / MILLI,
            );
            evaluate(call, metric, params).await
        }
    }
}

async fn evaluate(mut call: Call, metric: Metric, params: Params) -> Result {
    let (time, caching) = (params.start_ms, caching(&call.params.headers));
    let (answer, scanned) = call
        .querier
        .engine
        .logql(&call.tenants, metric.into(), params, caching)
        .await?;
    let value = call.noted(scanned, answer).value;
    call.answer_series(value, time).await
}

/// Answers a log query with one page of lines. The cursor for the next page holds the last line's
/// timestamp, and how many lines with that timestamp were already returned.
async fn lines(mut call: Call, selector: Selector, time: RangeInclusive<i64>) -> Result {
    let direction = call.read("direction", "forward or backward", |text| {
        match &*text.to_lowercase() {
            "forward" => Some(Direction::Forward),
            "backward" => Some(Direction::Backward),
            _ => None,
        }
    })?;
    let (direction, limit) = (
        direction.unwrap_or(Direction::Backward),
        call.limit("limit", DEFAULT_LINES)?,
    );
    let mut query = LinesQuery {
        selector: selector.into(),
        time,
        direction,
        limit,
    };
    if let Some(interval) = call.duration("interval")?.filter(|interval| *interval > 0) {
        let timeout = call.querier.engine.timeout();
        let lines = seam::timeout(timeout, spaced(&mut call, query, interval))
            .await
            .map_err(|_| QueryError::Timeout(timeout))??;
        return call.answer_lines(lines, None).await;
    }
    let cursor = call.read("cursor", "the cursor of the previous page", |text| {
        let (time, count) = text.split_once('-')?;
        Some((
            time.parse::<i64>().ok()?,
            count.parse::<u32>().ok()? as usize,
        ))
    })?;
    if let Some((time, seen)) = cursor {
        start_at(&mut query, time);
        query.limit += seen;
    }
    let mut lines = call.lines(query).await?;
    let seen = cursor.map_or(0, |(time, seen)| {
        lines
            .iter()
            .take(seen)
            .filter(|line| line.time == time)
            .count()
    });
    lines.truncate(seen + limit);
    let last = lines.get(seen + limit - 1).map(|last| last.time);
    let next = last.map(|last| {
        format!(
            "{last}-{}",
            lines.iter().filter(|line| line.time == last).count()
        )
    });
    call.answer_lines(lines.split_off(seen), next).await
}

fn start_at(query: &mut LinesQuery, time: i64) {
    let (start, end) = query.time.clone().into_inner();
    query.time = if query.direction == Direction::Forward {
        time.max(start)..=end
    } else {
        start..=time.min(end)
    };
}

/// Runs a log query, and skips lines so that the returned ones are at least `interval` nanoseconds
/// apart.
async fn spaced(call: &mut Call, mut query: LinesQuery, interval: i64) -> Result<Vec<Line>> {
    // The response collects lines from several queries, so it needs a memory limit of its own.
    const MAX_BYTES: usize = 64 << 20;
    let (mut lines, mut bytes) = (Vec::new(), 0);
    let interval = if query.direction == Direction::Forward {
        interval
    } else {
        -interval
    };
    loop {
        let page = call
            .lines(LinesQuery {
                limit: DEFAULT_LINES,
                ..query.clone()
            })
            .await?;
        let is_last = page.len() < DEFAULT_LINES;
        for line in page {
            if query.time.contains(&line.time) && lines.len() < query.limit {
                start_at(&mut query, line.time + interval);
                bytes += line.text.len() + line.labels.bytes();
                lines.push(line);
            }
        }
        // Each page is a new query, so the lines so far are reserved again, with their copy.
        call.reserve(2 * bytes)?;
        if bytes > MAX_BYTES {
            return Err(wrong(
                "limit",
                "with `interval`, the lines may have 64 MiB: ask for fewer",
            ));
        }
        if is_last || lines.len() == query.limit {
            return Ok(lines);
        }
    }
}

/// Finds the newest line that a query selects, and returns the lines before and after it. If the
/// line has a trace id, they come from the same trace, across all services. Otherwise they come
/// from the same stream.
pub(super) async fn context(mut call: Call) -> Result {
    let (selector, limit) = (
        Selector::parse(call.params.query()?)?.into(),
        call.limit("limit", 10)?,
    );
    let newest = LinesQuery {
        selector,
        time: call.range_of_lines()?,
        direction: Direction::Backward,
        limit: 1,
    };
    let Some(Line {
        time, labels, text, ..
    }) = call.lines(newest).await?.pop()
    else {
        return call.answer_lines(Vec::new(), None).await;
    };
    let selector = Arc::new(
        match labels
            .iter()
            .find(|(name, id, _)| *name == "trace_id" && !id.is_empty())
        {
            Some((_, id, Category::Parsed)) => {
                Selector::parse_any(&format!("{{}} |= {}", quote(id)))?
            }
            Some((_, id, _)) => Selector::parse_any(&format!("{{}} | trace_id={}", quote(id)))?,
            None => {
                let matchers = labels
                    .of(&[Category::Stream])
                    .map(|(name, value)| Matcher::equal(name, value))
                    .collect();
                Selector {
                    matchers,
                    ..Selector::default()
                }
            }
        },
    );
    let around = |time, direction, limit| LinesQuery {
        selector: selector.clone(),
        time,
        direction,
        limit,
    };
    let mut lines = call
        .lines(around(time - HOUR..=time - 1, Direction::Backward, limit))
        .await?;
    lines.reverse();
    // Many log lines may have the same timestamp as the line that was found, so fetch them
    // separately.
    lines.extend(
        call.lines(around(time..=time, Direction::Forward, MAX_LINES))
            .await?,
    );
    let end = lines
        .iter()
        .rposition(|line| line.time == time && line.text == text)
        .map_or(lines.len(), |at| at + 1);
    lines.extend(
        call.lines(around(time + 1..=time + HOUR, Direction::Forward, limit))
            .await?,
    );
    lines.truncate(end + limit);
    call.answer_lines(lines.split_off(end.saturating_sub(limit + 1)), None)
        .await
}
