//! A second language gets limits, the results cache and sharing from `range`. Its query is a number
//! of seconds, and it counts the log lines of each service in that time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow_array::cast::AsArray;
use arrow_array::types::TimestampNanosecondType;
use bonghwa_block::{Column, Predicate, to_millis};
use bonghwa_model::{Signal, TenantSet};
use bonghwa_timeseries::plan::{Builder, Compile, Compiled, Grid, Node, RangeCall, Read, Window};
use bonghwa_timeseries::{Answer, Error, Function, Labels, Params, ParseError, Span, Type, Value};
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::data::{self, Log, SECOND, START};
use super::distributed::Queriers;
use super::ranges::{ask, minute, options};
use crate::range::language::{Language, Probe, Request, Selected};
use crate::range::slice::place;
use crate::storage::found::Found;
use crate::storage::{plan, scan};
use crate::{Caching, EngineOptions, QueryError, SeriesLimits};

struct Lines(String);

pub(super) fn parse(text: &str) -> Result<Box<dyn Language>, ParseError> {
    Ok(Box::new(Lines(text.into())))
}

impl Compile for Lines {
    fn text(&self) -> &str {
        &self.0
    }

    fn value_type(&self) -> Type {
        Type::Vector
    }

    fn is_divisible(&self) -> bool {
        true
    }

    fn compile(&self, builder: &mut Builder, grid: Grid) -> Result<Compiled, Error> {
        let (function, range_ms, span) = (
            Function::SumOverTime,
            self.0.parse::<i64>().unwrap() * 1000,
            Span::default(),
        );
        let call = RangeCall {
            function,
            params: vec![],
            range_ms,
            widening: None,
            arg_span: span,
            param_span: span,
        };
        let window = Window {
            grid,
            at: None,
            offset: 0,
            before: range_ms,
            after: 0,
        };
        let root = Node::Leaf(builder.add_leaf(vec![], span, window, Read::Range(call), range_ms));
        Ok(Compiled {
            root,
            is_ordered: false,
            slack_ms: 0,
            size: Some(1),
        })
    }
}

impl Language for Lines {
    fn name(&self) -> &'static str {
        "lines"
    }

    fn signal(&self) -> Signal {
        Signal::Logs
    }

    fn read<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Selected, QueryError>> {
        let Request {
            engine,
            source,
            view,
            selection,
            slice,
            held,
            ..
        } = request;
        let (min_time, max_time) = (
            selection.min_ms * 1_000_000,
            selection.max_ms * 1_000_000 + 999_999,
        );
        Box::pin(async move {
            let columns = vec![Column::Base("service_name"), Column::Base("time")];
            let predicate = Predicate {
                min_time,
                max_time,
                ..Default::default()
            };
            let plan = Arc::new(plan::plan(source, view, columns, predicate, true).await?);
            let mut counts: BTreeMap<Labels, BTreeMap<i64, f64>> = BTreeMap::new();
            for unit in &plan.units {
                for batch in scan::open(&plan, unit)
                    .await
                    .unwrap()
                    .try_collect::<Vec<_>>()
                    .await
                    .unwrap()
                {
                    let times = batch
                        .column(1)
                        .as_primitive::<TimestampNanosecondType>()
                        .values();
                    for (service, time) in batch
                        .column(0)
                        .as_string::<i32>()
                        .iter()
                        .flatten()
                        .zip(times)
                    {
                        let lines = counts
                            .entry(Labels::new([("service", service)]))
                            .or_default();
                        *lines.entry(to_millis(*time)).or_default() += 1.0;
                    }
                }
            }
            let mut series = Vec::new();
            for (labels, lines) in counts
                .into_iter()
                .filter(|(labels, _)| slice.holds(place(labels)))
            {
                held.check(held.add((1, lines.len() as u64)), 0, engine.bounds())?;
                let (times, values) = lines.into_iter().unzip();
                series.push((
                    labels,
                    Found {
                        times,
                        values,
                        ..Default::default()
                    },
                ));
            }
            Ok(Selected {
                series,
                divisible: true,
            })
        })
    }

    fn probe<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Probe, QueryError>> {
        Box::pin(async {
            Ok(Probe {
                series: vec![],
                rows: request.view.blocks[0].rows().rows,
            })
        })
    }
}

fn log(queriers: &Queriers, service: &str, minutes: std::ops::Range<i64>) {
    let lines = Vec::from_iter(minutes.map(|n| Log {
        time: START + n * 60 * SECOND,
        ..Default::default()
    }));
    queriers.cluster.append(data::logs(service, &lines));
}

/// Writes twelve hours of logs to blocks. Each minute, `cart` logs one line and `shop` two.
async fn filled(options: EngineOptions) -> Queriers {
    let queriers = Queriers::of_ranges([options.clone(), options]).await;
    for hour in 0..12 {
        for service in ["cart", "shop", "shop"] {
            log(&queriers, service, hour * 60..hour * 60 + 60);
        }
        queriers.cluster.flush(Signal::Logs, true).await.unwrap();
    }
    queriers
}

fn range() -> Params {
    Params::range(minute(10), minute(709), 60_000)
}

async fn count(queriers: &Queriers, params: Params) -> Result<Answer, QueryError> {
    let (tenants, query) = (TenantSet::default(), Arc::new(Lines("300".into())));
    Ok(queriers
        .first()
        .query(&tenants, query, params, Duration::MAX, Caching::Allowed)
        .await?
        .answer)
}

fn sums(answer: &Answer) -> Vec<(&str, f64)> {
    let Value::Matrix(series) = &answer.value else {
        panic!("{answer:?}")
    };
    series
        .iter()
        .map(|one| {
            (
                one.labels.get("service"),
                one.floats.iter().map(|(_, value)| value).sum(),
            )
        })
        .collect()
}

#[tokio::test]
async fn it_is_shared_and_cached() {
    let queriers = filled(options()).await;
    let first = count(&queriers, range()).await.unwrap();
    assert_eq!(sums(&first), [("cart", 3500.0), ("shop", 7000.0)]);
    assert!(queriers.second_took_part() && first.stats.samples > 1400);

    let again = count(&queriers, range()).await.unwrap();
    assert_eq!((sums(&again), again.stats.samples), (sums(&first), 0));
    assert_eq!(
        sums(&ask(queriers.first(), "300", range()).await.unwrap()),
        [("", 210_000.0)]
    );

    log(&queriers, "cart", 100..101);
    for _ in ["tail", "block"] {
        assert_eq!(
            sums(&count(&queriers, range()).await.unwrap()),
            [("cart", 3505.0), ("shop", 7000.0)]
        );
        queriers.cluster.flush(Signal::Logs, true).await;
    }
    // A query with one step cannot be split by time, so it is split by series.
    let step = count(&queriers, Params::range(minute(102), minute(102), 1))
        .await
        .unwrap();
    assert_eq!(sums(&step), [("cart", 6.0), ("shop", 10.0)]);
}

#[tokio::test]
async fn it_has_the_limits() {
    for (series, samples, key) in [
        (1, 10_000, "query.max_series"),
        (10, 1000, "query.max_samples"),
    ] {
        let queriers = filled(EngineOptions {
            series: SeriesLimits { series, samples },
            ..options()
        })
        .await;
        let error = count(&queriers, range()).await.unwrap_err();
        assert!(error.to_string().contains(key), "{error}");
    }
}
