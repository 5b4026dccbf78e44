//! Lists the names and values of attributes, for the suggestions in Grafana's query editor.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bonghwa_logql::json;
use bonghwa_model::{Signal, TenantSet};
use bonghwa_protocol::v1;
use bonghwa_traceql::{Field, Query, Scope, Trace, Value};
use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::scan::{Sink, Store, Wanted};
use super::spans::Spans;
use super::traces::TraceSink;
use crate::admission::charge::Charge;
use crate::{Engine, MetricsAnswer, QueryError};

/// A list is made from at most this many matching spans, starting with the newest blocks.
const MAX_SPANS: usize = 500_000;
/// A field that needs whole traces is listed from this many of the newest traces.
const MAX_TRACES: usize = 1_000;

/// A request for the distinct values of a field.
#[derive(Clone)]
pub struct TagQuery {
    /// The field. For [`Field::Attributes`], the result is the keys.
    pub field: Field,
    /// Only the candidate spans of this query count.
    pub filter: Query,
    /// The start times of the spans, in Unix nanoseconds.
    pub time: RangeInclusive<i64>,
    /// The maximum number of values.
    pub limit: usize,
}

/// Values as text, each with the name of its type.
pub type Tags = BTreeSet<(String, &'static str)>;

struct Distinct {
    /// The fields of the filter, followed by the listed field.
    fields: Vec<Field>,
    tags: Tags,
    limit: usize,
    spans: usize,
    charge: Charge,
}

impl Engine {
    /// Lists the values of a field.
    pub fn tags(
        self: &Arc<Self>,
        tenants: &TenantSet,
        query: TagQuery,
    ) -> BoxFuture<'_, Result<MetricsAnswer<Tags>, QueryError>> {
        self.ask(
            tenants.clone(),
            Duration::MAX,
            move |engine, tenants, missing, lifetime| {
                let TagQuery {
                    field,
                    filter: mut query,
                    time,
                    limit,
                } = query.clone();
                Box::pin(async move {
                    let views = engine
                        .views(&tenants, &[Signal::Traces].into(), &lifetime)
                        .await?;
                    missing.note(&views);
                    let (store, filter) = (engine.spans_in(&views, &lifetime), query.candidates());
                    if let Some(listed) = store.listed(&field, &time).filter(|_| filter.is_true()) {
                        return Ok(listed
                            .into_iter()
                            .take(limit)
                            .map(|text| (text.clone(), "string"))
                            .collect());
                    }
                    query.fields.push(field.clone());
                    let distinct = Distinct {
                        fields: query.fields.clone(),
                        tags: Tags::new(),
                        limit,
                        spans: 0,
                        charge: store.charge(),
                    };
                    let sink = Arc::new(Mutex::new(distinct));
                    if field.needs_trace() {
                        store.each_trace(&query, time, sink.clone()).await?;
                    } else {
                        store
                            .scan(
                                Wanted {
                                    fields: &query.fields,
                                    filter,
                                    time,
                                    trace_ids: None,
                                },
                                sink.clone(),
                            )
                            .await?;
                    }
                    Ok(std::mem::take(&mut sink.lock().tags))
                })
            },
        )
    }
}

impl Store<'_> {
    /// Returns the values of a field from the catalog, if it lists them.
    fn listed(&self, field: &Field, time: &RangeInclusive<i64>) -> Option<BTreeSet<&String>> {
        let (all, mut listed) = (
            self.tenants.iter().flat_map(|(_, view)| view.rows()),
            BTreeSet::new(),
        );
        for rows in
            all.filter(|rows| rows.min_time <= *time.end() && rows.max_time >= *time.start())
        {
            let keys = |scope| {
                rows.attributes
                    .iter()
                    .filter(move |one| one.scope() == scope)
                    .map(|one| &one.key)
            };
            match field {
                Field::Attributes(Scope::Span) => listed.extend(keys(v1::AttributeScope::Record)),
                Field::Attributes(Scope::Resource) => {
                    listed.extend(keys(v1::AttributeScope::Resource))
                }
                Field::Attribute(Scope::Resource, key)
                    if key == "service.name" && !rows.services.is_empty() =>
                {
                    listed.extend(&rows.services);
                }
                _ => return None,
            }
        }
        // The catalog still lists the values of deleted spans.
        self.tenants
            .iter()
            .all(|(_, view)| view.deletes.is_empty())
            .then_some(listed)
    }
}

impl Distinct {
    fn add(&mut self, value: &Value<'_>) -> Result<(), QueryError> {
        let mut texts = Vec::new();
        match (value, self.fields.last()) {
            (Value::Nil, _) => {}
            (Value::Array(items) | Value::Each(items), _) => {
                return items.iter().try_for_each(|item| self.add(item));
            }
            (Value::Text(object), Some(Field::Attributes(_))) => {
                let _empty_without_attributes =
                    json::members(object, &mut |key, _| texts.push(key.to_owned()));
            }
            _ => texts.push(value.to_string()),
        }
        for text in texts {
            let bytes = text.len();
            if bytes > 0
                && self.tags.len() < self.limit
                && self.tags.insert((text, value.type_name()))
            {
                self.charge.add(1_024 + 3 * bytes)?;
            }
        }
        Ok(())
    }
}

impl Sink for Distinct {
    fn reads(&self, field: usize) -> bool {
        field == self.fields.len() - 1
    }

    fn reads_trace_ids(&self) -> bool {
        false
    }

    fn take(&mut self, spans: &Spans<'_>) -> Result<Vec<(usize, usize)>, QueryError> {
        self.spans += spans.rows().len();
        for row in spans.classes(|field| self.reads(field)).first_rows {
            self.add(&spans.value(self.fields.len() - 1, row))?;
        }
        Ok(Vec::new())
    }

    fn oldest(&self) -> i64 {
        if self.tags.len() < self.limit && self.spans < MAX_SPANS {
            i64::MIN
        } else {
            i64::MAX
        }
    }
}

impl TraceSink for Distinct {
    fn take(&mut self, _: u128, trace: &Trace) -> Result<(), QueryError> {
        (0..trace.spans.len())
            .try_for_each(|at| self.add(&trace.value(&self.fields, at, self.fields.len() - 1)))
    }

    fn first_round(&self) -> Option<usize> {
        Some(MAX_TRACES)
    }

    fn wants_older(&self, _: i64) -> bool {
        false
    }
}
