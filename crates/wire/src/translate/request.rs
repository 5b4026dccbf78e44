//! Groups translated spans by resource and scope. Errors name a span by its position in the
//! original request.

use std::collections::BTreeMap;

use bonghwa_model::Signal;

use super::Span;
use crate::decoded::Tally;
use crate::encode::{bytes, nested};
use crate::fault::{Fault, Result};
use crate::schema::{resource_spans, scope_spans, traces_request};
use crate::{DecodeOptions, Decoded, Reason, WireError};

/// A protocol's names for the fields of a span, for error messages.
pub(crate) struct Terms {
    pub trace_id: &'static str,
    pub span_id: &'static str,
    pub start: &'static str,
    pub events: &'static str,
    /// What a sender must put into the start time.
    pub time_unit: &'static str,
}

/// Limits the total number of spans, events and links in a request.
pub(crate) struct Budget<'o> {
    pub options: &'o DecodeOptions,
    spent: usize,
}

impl Budget<'_> {
    /// Counts one span, event or link.
    pub fn spend(&mut self) -> Result<()> {
        self.spent += 1;
        check(
            self.spent,
            "the number of spans, events and links",
            self.options.max_records,
            "max_records",
        )
    }
}

/// The spans of one resource and scope.
#[derive(Default)]
struct Group {
    encoded: Vec<u8>,
    /// The position of each span in the original request.
    positions: Vec<usize>,
}

/// An OTLP request under construction.
pub(crate) struct Request<'o> {
    /// The encoded resource for spans that have none of their own. It is written once, however many
    /// spans use it.
    pub resource: Vec<u8>,
    pub budget: Budget<'o>,
    terms: &'static Terms,
    /// The key is the encoded resource and the encoded scope.
    groups: BTreeMap<(Option<Vec<u8>>, Vec<u8>), Group>,
    spans: usize,
    bytes: usize,
    tally: Tally,
}

impl<'o> Request<'o> {
    pub fn new(terms: &'static Terms, options: &'o DecodeOptions) -> Self {
        let (resource, groups, tally) = Default::default();
        Request {
            resource,
            budget: Budget { options, spent: 0 },
            terms,
            groups,
            spans: 0,
            bytes: 0,
            tally,
        }
    }

    /// Adds the next span, or counts its rejection. Fails if the error affects the whole request.
    pub fn add(&mut self, span: Result<Span<'_>>) -> Result<()> {
        self.budget.spend()?;
        let position = self.spans;
        self.spans += 1;
        let mut span = match span.and_then(|span| self.complete(span)) {
            Ok(span) => span,
            Err(fault) => {
                return self
                    .tally
                    .reject(fault.under(format_args!("spans[{position}]")), 1);
            }
        };
        let group = self
            .groups
            .entry((span.resource.take(), span.take_scope()))
            .or_insert_with_key(|key| {
                self.bytes += key.0.as_ref().map_or(0, Vec::len) + key.1.len();
                Group::default()
            });
        let before = group.encoded.len();
        nested(&mut group.encoded, scope_spans::spans, |out| {
            span.encode(out)
        });
        group.positions.push(position);
        self.bytes += group.encoded.len() - before;
        let options = self.budget.options;
        check(
            self.groups.len(),
            "the number of resources and scopes",
            options.max_senders,
            "max_senders",
        )?;
        check(
            self.bytes,
            "the size of the spans as OTLP",
            options.max_text_bytes,
            "max_text_bytes",
        )
    }

    /// Decodes the OTLP request that was built.
    pub fn decode(self) -> std::result::Result<Decoded, WireError> {
        let (mut out, mut positions) = (
            Vec::with_capacity(self.bytes + self.resource.len()),
            Vec::new(),
        );
        let mut groups = self.groups.into_iter().peekable();
        while let Some(resource) = groups.peek().map(|(key, _)| key.0.clone()) {
            let mut by_scope = Vec::new();
            nested(&mut out, traces_request::resource_spans, |out| {
                bytes(
                    out,
                    resource_spans::resource,
                    resource.as_ref().unwrap_or(&self.resource),
                );
                while let Some(((_, scope), group)) = groups.next_if(|(key, _)| key.0 == resource) {
                    nested(out, resource_spans::scope_spans, |out| {
                        bytes(out, scope_spans::scope, &scope);
                        out.extend(group.encoded);
                    });
                    by_scope.push(group.positions);
                }
            });
            positions.push(by_scope);
        }
        let mut decoded = crate::decode(Signal::Traces, &out, self.budget.options)?;
        for rejection in &mut decoded.reasons {
            if let Some(message) = self.terms.reword(&rejection.message, &positions) {
                rejection.message = message;
            }
        }
        decoded.rejected += self.tally.rejected;
        decoded.reasons.extend(self.tally.reasons);
        Ok(decoded)
    }

    /// Rejects a span that lacks a required field.
    fn complete<'a>(&self, span: Span<'a>) -> Result<Span<'a>> {
        let no_id = |field| {
            Err(Fault::rejected(
                Reason::InvalidId,
                field,
                "is missing or zero: send a random id",
            ))
        };
        match span {
            Span { trace_id: 0, .. } => no_id(self.terms.trace_id),
            Span { id: 0, .. } => no_id(self.terms.span_id),
            Span { start: ..=0, .. } => {
                let problem = format!("is missing or not positive: send {}", self.terms.time_unit);
                Err(Fault::rejected(
                    Reason::InvalidTimestamp,
                    self.terms.start,
                    problem,
                ))
            }
            span => Ok(span),
        }
    }
}

impl Terms {
    /// Rewrites a message of the OTLP decoder for the original protocol. `positions` is indexed by
    /// resource, scope and span.
    fn reword(&self, message: &str, positions: &[Vec<Vec<usize>>]) -> Option<String> {
        let mut rest = message;
        let [resource, scope, span] =
            ["resource_spans[", ".scope_spans[", ".spans["].map(|field| {
                let Some((index, after)) = rest
                    .strip_prefix(field)
                    .and_then(|text| text.split_once(']'))
                else {
                    return 0;
                };
                rest = after;
                index.parse().unwrap_or(0)
            });
        let position = positions.get(resource)?.get(scope)?.get(span)?;
        let renamed = [
            (
                ".start_time_unix_nano",
                format!(".{}, converted to nanoseconds,", self.start),
            ),
            (
                ".end_time_unix_nano",
                format!(".{} plus duration, converted to nanoseconds,", self.start),
            ),
            (".attributes", ".tags".to_owned()),
            (".events", format!(".{}", self.events)),
            ("", String::new()),
        ];
        let (field, rest) = renamed
            .iter()
            .find_map(|(otlp, field)| Some((field, rest.strip_prefix(otlp)?)))?;
        Some(format!(
            "spans[{position}]{field}{}",
            rest.replace("Unix nanoseconds", self.time_unit)
        ))
    }
}

fn check(amount: usize, what: &str, limit: usize, setting: &'static str) -> Result<()> {
    if amount > limit {
        Err(Fault::too_large(what, limit, setting))
    } else {
        Ok(())
    }
}
