//! Connects PromQL to the `range` module, which evaluates queries of any language.

use std::hash::BuildHasher;

use bonghwa_model::Signal;
use bonghwa_promql::Query;
use bonghwa_timeseries::{Labels, METRIC_NAME, ParseError, Selection};
use foldhash::fast::FixedState;
use futures::future::BoxFuture;

use super::series::{self, INFO_EVERY, Reading, TARGET_INFO, Taken, Wanted};
use crate::range::language::{Language, Margins, Probe, Request, Selected};
use crate::storage::found::{DAY_MS, Found};
use crate::{Engine, QueryError};

pub(crate) const NAME: &str = "promql";

pub(crate) fn parse(text: &str) -> Result<Box<dyn Language>, ParseError> {
    Ok(Box::new(Query::parse(text)?))
}

impl Language for Query {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signal(&self) -> Signal {
        Signal::Metrics
    }

    fn read<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Selected, QueryError>> {
        let Selection {
            ref matchers,
            max_ms,
            windows,
            changes_only,
            starts,
            ends,
            ..
        } = *request.selection;
        let samples = if changes_only {
            Taken::Changes
        } else {
            Taken::Values
        };
        let (range, slice) = ((first_ms(request.selection), max_ms), request.slice);
        let wanted = Wanted {
            matchers: matchers[..].into(),
            range,
            windows,
            samples,
            slice,
            starts,
            ends,
        };
        Box::pin(async move {
            let series = read(request, wanted).await?;
            // Deltas and heartbeats depend on the time range that is read. Deltas are summed from
            // its start, and the heartbeat interval is inferred from it.
            Ok(Selected {
                divisible: !series
                    .iter()
                    .any(|(_, found)| found.delta || found.heartbeats),
                series,
            })
        })
    }

    fn probe<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Probe, QueryError>> {
        let Selection {
            ref matchers,
            min_ms,
            max_ms,
            ..
        } = *request.selection;
        Box::pin(async move {
            // The query needs these labels anyway, and will find them in the series cache.
            let found = read(
                request,
                Wanted::new(matchers[..].into(), (min_ms, max_ms), Taken::Nothing),
            )
            .await?;
            Ok(Probe {
                rows: found.len() as u64,
                series: found.into_iter().map(|(labels, _)| labels).collect(),
            })
        })
    }

    fn margins(&self, engine: &Engine) -> Margins {
        // A silent instance is remembered for this long. Deltas are added up from midnight.
        let silence = i64::try_from(engine.metrics_options.push_up.forget_after.as_millis())
            .unwrap_or(i64::MAX);
        Margins {
            cached_ms: INFO_EVERY,
            read_ms: silence.max(DAY_MS).saturating_add(2 * INFO_EVERY),
        }
    }

    fn settings(&self, engine: &Engine) -> u64 {
        FixedState::with_seed(0).hash_one(format!("{:?}", engine.metrics_options))
    }
}

async fn read(request: Request<'_>, wanted: Wanted) -> Result<Vec<(Labels, Found)>, QueryError> {
    let Request {
        engine,
        source,
        view,
        held,
        lifetime,
        ..
    } = request;
    series::read(source, view, &wanted, &Reading::new(engine, held, lifetime)).await
}

/// Returns the first millisecond to read. `target_info` uses the first sample of each slot, so
/// whole slots are read.
fn first_ms(selection: &Selection) -> i64 {
    let mut names = selection
        .matchers
        .iter()
        .filter(|matcher| matcher.name == METRIC_NAME);
    let info = names.all(|matcher| matcher.matches(TARGET_INFO));
    if info {
        selection
            .min_ms
            .div_euclid(INFO_EVERY)
            .saturating_mul(INFO_EVERY)
    } else {
        selection.min_ms
    }
}
