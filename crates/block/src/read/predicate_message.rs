//! Encodes a [`Predicate`] for a leader or another querier.

use bonghwa_model::Signal;
use bonghwa_protocol::v1;
use bytes::Bytes;

use crate::{BlockError, Column, Comparison, Op, Predicate, Scalar};

type Result<T> = std::result::Result<T, BlockError>;

impl Predicate {
    /// Converts the predicate to a protobuf message.
    pub fn to_proto(&self) -> v1::ScanPredicate {
        let Predicate {
            min_time,
            max_time,
            services,
            metric_names,
            trace_ids,
            tokens,
            needles,
            comparisons,
        } = self;
        let ids = |ids: &Vec<[u8; 16]>| ids.iter().map(|id| Bytes::copy_from_slice(id)).collect();
        v1::ScanPredicate {
            min_time: *min_time,
            max_time: *max_time,
            services: services.clone().map(|names| v1::ScanServices { names }),
            trace_ids: trace_ids.as_ref().map(|trace_ids| v1::ScanTraceIds {
                ids: ids(trace_ids),
            }),
            metric_names: metric_names
                .clone()
                .map(|names| v1::ScanMetricNames { names }),
            tokens: tokens.clone(),
            needles: needles
                .iter()
                .map(|texts| v1::ScanNeedles {
                    texts: texts.clone(),
                })
                .collect(),
            comparisons: comparisons.iter().map(write_comparison).collect(),
        }
    }

    /// Reads a predicate from a protobuf message.
    pub fn from_proto(signal: Signal, predicate: v1::ScanPredicate) -> Result<Predicate> {
        let id = |id: Bytes| {
            <[u8; 16]>::try_from(id.as_ref()).map_err(|_| unreadable("a trace id has not 16 bytes"))
        };
        let ids = |ids: v1::ScanTraceIds| ids.ids.into_iter().map(id).collect::<Result<Vec<_>>>();
        let comparisons = predicate
            .comparisons
            .into_iter()
            .map(|comparison| read_comparison(signal, comparison));
        Ok(Predicate {
            min_time: predicate.min_time,
            max_time: predicate.max_time,
            services: predicate.services.map(|services| services.names),
            metric_names: predicate.metric_names.map(|metrics| metrics.names),
            trace_ids: predicate.trace_ids.map(ids).transpose()?,
            tokens: predicate.tokens,
            needles: predicate
                .needles
                .into_iter()
                .map(|needles| needles.texts)
                .collect(),
            comparisons: comparisons.collect::<Result<_>>()?,
        })
    }

    /// Reads the predicate from a tail request of any release.
    pub fn of_tail(signal: Signal, request: &v1::TailRequest) -> Result<Predicate> {
        if let Some(predicate) = &request.predicate {
            return Self::from_proto(signal, predicate.clone());
        }
        let [services, metric_names] = [&request.services, &request.metric_names]
            .map(|names| (!names.is_empty()).then(|| names.clone()));
        Ok(Predicate {
            min_time: request.min_time,
            max_time: request.max_time,
            services,
            metric_names,
            ..Default::default()
        })
    }
}

fn unreadable(why: &str) -> BlockError {
    BlockError::Request(format!("the filter cannot be read: {why}"))
}

const OPERATORS: [(Op, v1::ScanOperator); 6] = [
    (Op::Eq, v1::ScanOperator::Eq),
    (Op::NotEq, v1::ScanOperator::NotEq),
    (Op::Lt, v1::ScanOperator::Lt),
    (Op::Le, v1::ScanOperator::Le),
    (Op::Gt, v1::ScanOperator::Gt),
    (Op::Ge, v1::ScanOperator::Ge),
];

fn write_comparison(comparison: &Comparison) -> v1::ScanComparison {
    use v1::scan_comparison::Value;
    let operator = OPERATORS.iter().find(|(op, _)| *op == comparison.op);
    v1::ScanComparison {
        column: Some(comparison.column.to_proto()),
        operator: operator
            .map_or(v1::ScanOperator::Unspecified, |(_, operator)| *operator)
            .into(),
        value: Some(match &comparison.value {
            Scalar::String(text) => Value::Text(text.clone()),
            Scalar::Int64(integer) => Value::Integer(*integer),
            Scalar::Float64(float) => Value::Float(*float),
            Scalar::Boolean(boolean) => Value::Boolean(*boolean),
        }),
    }
}

fn read_comparison(signal: Signal, comparison: v1::ScanComparison) -> Result<Comparison> {
    use v1::scan_comparison::Value;
    let operator = OPERATORS
        .iter()
        .find(|(_, operator)| *operator == comparison.operator());
    let (op, _) = operator.ok_or_else(|| unreadable("it compares by an unknown operator"))?;
    let column = comparison
        .column
        .ok_or_else(|| unreadable("it compares no column"))?;
    let value = match comparison
        .value
        .ok_or_else(|| unreadable("it compares with no value"))?
    {
        Value::Text(text) => Scalar::String(text),
        Value::Integer(integer) => Scalar::Int64(integer),
        Value::Float(float) => Scalar::Float64(float),
        Value::Boolean(boolean) => Scalar::Boolean(boolean),
    };
    Ok(Comparison {
        column: Column::from_proto(signal, column)?,
        op: *op,
        value,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use prost::Message;

    use super::*;
    use crate::{AttributeScope, ValueType};

    #[test]
    fn predicates_come_back() {
        let column = Column::Attribute {
            scope: AttributeScope::Any,
            key: "a".into(),
            value_type: ValueType::Int64,
        };
        let values = [
            Scalar::String("x".into()),
            Scalar::Int64(i64::MIN),
            Scalar::Float64(-0.5),
            Scalar::Boolean(true),
            Scalar::Int64(7),
            Scalar::String(String::new()),
        ];
        let comparisons = OPERATORS
            .iter()
            .zip(values)
            .map(|((op, _), value)| Comparison {
                column: column.clone(),
                op: *op,
                value,
            });
        for predicate in [
            Predicate::default(),
            Predicate {
                min_time: -5,
                max_time: 7,
                metric_names: Some(vec!["http_requests_total".into()]),
                services: Some(Vec::new()),
                trace_ids: Some(vec![[1; 16], [2; 16]]),
                tokens: vec!["word".into()],
                needles: vec![vec!["either".into(), "or".into()]],
                comparisons: comparisons.collect(),
            },
        ] {
            let written = predicate.to_proto().encode_to_vec();
            let read = v1::ScanPredicate::decode(written.as_slice()).unwrap();
            assert_eq!(
                Predicate::from_proto(Signal::Logs, read).unwrap(),
                predicate
            );
        }
    }

    #[test]
    fn what_is_not_understood_is_told_of() {
        let unknown = v1::ScanComparison {
            operator: 99,
            ..Default::default()
        };
        assert!(
            read_comparison(Signal::Logs, unknown)
                .unwrap_err()
                .to_string()
                .contains("unknown operator")
        );
        let short = v1::ScanTraceIds {
            ids: vec![Bytes::from_static(b"short")],
        };
        let predicate = v1::ScanPredicate {
            trace_ids: Some(short),
            ..Default::default()
        };
        assert!(Predicate::from_proto(Signal::Logs, predicate).is_err());
    }
}
