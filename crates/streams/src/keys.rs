//! Maps label names to stored columns, using the attribute keys that the catalog lists.

use std::collections::{BTreeMap, BTreeSet};

use bonghwa_block::{AttributeScope, Column, Comparison, Op, Predicate, Scalar, ValueType};
use bonghwa_logql::Wanted;
use bonghwa_model::Kind;
use bonghwa_protocol::v1;
use bonghwa_timeseries::{MatchOp, Matcher};
use bonghwa_wire::loki::is_stream_label;

use crate::labels::{FIELDS, name_of};
use crate::level::level_key;
use crate::{ATTRIBUTES, LEVEL, RESOURCE, SCOPE, SERVICE};

/// If a query needs more attributes than this, they are read as one JSON object instead of separate
/// columns.
const MAX_COLUMNS: usize = 32;

/// The attribute keys and service names in the blocks and tails that a query reads. By default,
/// both are unknown.
#[derive(Clone, Default)]
pub struct Keys {
    keys: Vec<Key>,
    /// Whether the list of attribute keys is complete.
    is_complete: bool,
    services: Option<Vec<String>>,
}

#[derive(Clone)]
struct Key {
    scope: AttributeScope,
    key: String,
    label: String,
    kinds: u32,
}

impl Key {
    fn column(&self, value_type: ValueType) -> Column {
        Column::Attribute {
            scope: self.scope,
            key: self.key.as_str().into(),
            value_type,
        }
    }

    /// Returns whether the attribute may hold a map. Each member of a map becomes a separate label.
    fn is_nested(&self) -> bool {
        self.kinds & Kind::Json.bit() != 0
    }

    fn gives(&self, name: &str) -> bool {
        name.strip_prefix(&self.label)
            .is_some_and(|rest| rest.is_empty() || self.is_nested() && rest.starts_with('_'))
    }
}

impl Keys {
    /// Collects the attribute keys and service names from the metadata of blocks and tails.
    pub fn new<'a>(all: impl Iterator<Item = &'a v1::TenantRows>) -> Self {
        let (mut kinds, mut services, mut is_complete) =
            (BTreeMap::new(), Some(BTreeSet::new()), true);
        for rows in all {
            is_complete &= rows.attributes_complete;
            // The catalog stores an empty list of services if there were too many to list.
            services = services.filter(|_| !rows.services.is_empty());
            services
                .iter_mut()
                .for_each(|services| services.extend(&rows.services));
            for attribute in &rows.attributes {
                let of_resource = attribute.scope() == v1::AttributeScope::Resource;
                let scope = if of_resource {
                    AttributeScope::Resource
                } else {
                    AttributeScope::Record
                };
                *kinds.entry((scope, &attribute.key)).or_default() |= attribute.kinds;
            }
        }
        let keys = kinds.into_iter().map(|((scope, key), kinds)| Key {
            scope,
            key: key.clone(),
            label: name_of(key),
            kinds,
        });
        let keys = keys
            .filter(|key| key.scope == AttributeScope::Record || key.label != "service_name")
            .collect();
        Keys {
            keys,
            is_complete,
            services: services.map(|all| all.into_iter().cloned().collect()),
        }
    }

    /// Returns the service names, or `None` if there were too many for the catalog to list.
    pub fn services(&self) -> Option<&[String]> {
        self.services.as_deref()
    }

    /// Returns the names of all stream labels, if the catalog shows them.
    pub fn stream_labels(&self) -> Option<BTreeSet<&str>> {
        let keys = self
            .keys
            .iter()
            .filter(|key| key.scope == AttributeScope::Resource && is_stream_label(&key.key));
        let names = keys.map(|key| (!key.is_nested()).then_some(key.label.as_str()));
        names
            .chain([self.is_complete.then_some("service_name")])
            .collect()
    }

    /// Returns the columns for the wanted labels that come from resource attributes. Stream
    /// selectors match only such labels.
    pub fn resource_columns(&self, wanted: &Wanted) -> Vec<Column> {
        match wanted {
            Wanted::Only(names) if names == &["service_name"] => vec![SERVICE],
            _ => wanted
                .has("service_name")
                .then_some(SERVICE)
                .into_iter()
                .chain(self.named(RESOURCE, wanted))
                .collect(),
        }
    }

    /// Returns the columns for the wanted stream labels and structured metadata. If two columns
    /// give the same label name, the earlier column has priority.
    pub fn columns(&self, wanted: &Wanted) -> Vec<Column> {
        let mut columns = [
            self.resource_columns(wanted),
            self.named(ATTRIBUTES, wanted),
        ]
        .concat();
        columns.extend(
            FIELDS
                .iter()
                .filter(|(name, _)| wanted.has(name))
                .map(|(_, column)| Column::Base(column)),
        );
        // The catalog does not list the attributes of OTLP scopes, so read them if a wanted label
        // is unknown.
        let all_known =
            matches!(wanted, Wanted::Only(names) if names.iter().all(|name| self.knows(name)));
        columns.extend((!all_known).then_some(SCOPE));
        columns
    }

    /// Returns the columns from which [`LEVEL`] is computed, apart from the body.
    pub fn level_columns(&self) -> Vec<Column> {
        let attributes = [RESOURCE, ATTRIBUTES]
            .map(|all| self.attributes(all, |key| level_key(&key.label).is_some()));
        attributes
            .into_iter()
            .flatten()
            .chain(["severity_text", "severity_number"].map(Column::Base))
            .collect()
    }

    /// Replaces the computed column [`LEVEL`] with the stored columns that it needs, and removes
    /// duplicates.
    pub fn stored(&self, columns: impl IntoIterator<Item = Column>) -> Vec<Column> {
        let mut stored = Vec::new();
        for column in columns.into_iter().flat_map(|column| {
            if column == LEVEL {
                self.level_columns()
            } else {
                vec![column]
            }
        }) {
            stored.extend((!stored.contains(&column)).then_some(column));
        }
        stored
    }

    /// Turns a label matcher into conditions for pruning, and adds them to `predicate`. `columns`
    /// hold the label.
    pub(crate) fn push_down(
        &self,
        matcher: &Matcher,
        columns: &[Column],
        predicate: &mut Predicate,
    ) {
        let value =
            Some(&matcher.value).filter(|value| matcher.op == MatchOp::Equal && !value.is_empty());
        let key_of = |column: &Column| {
            self.keys
                .iter()
                .find(|key| key.column(ValueType::String) == *column)
        };
        let is_only =
            |column: &Column, kind: Kind| key_of(column).filter(|key| key.kinds == kind.bit());
        match (columns, value) {
            ([], _) if !matcher.matches("") => predicate.services = Some(Vec::new()),
            ([Column::Base("service_name")], _) if matcher.name == "service_name" => {
                let known = predicate.services.take().or_else(|| self.services.clone());
                predicate.services = known.or(value.map(|service| vec![service.clone()]));
                predicate
                    .services
                    .iter_mut()
                    .for_each(|services| services.retain(|name| matcher.matches(name)));
            }
            ([Column::Base("trace_id")], Some(id)) => {
                predicate.trace_ids = Some(
                    u128::from_str_radix(id, 16)
                        .map(u128::to_be_bytes)
                        .into_iter()
                        .collect(),
                );
            }
            ([Column::Base("trace_id")], None)
                if matcher.op == MatchOp::Regex && !matcher.value.contains('+') =>
            {
                // Grafana shortens 64-bit ids, so its link to logs lists both spellings.
                let ids = matcher
                    .value
                    .split('|')
                    .map(|id| u128::from_str_radix(id, 16).map(u128::to_be_bytes));
                predicate.trace_ids = ids
                    .collect::<Result<_, _>>()
                    .ok()
                    .or(predicate.trace_ids.take());
            }
            (
                [
                    column @ (Column::Attribute { .. }
                    | Column::Base("severity_text" | "event_name")),
                ],
                Some(text),
            ) => {
                let (column, value) = match is_only(column, Kind::Int).zip(text.parse().ok()) {
                    Some((key, number)) => (key.column(ValueType::Int64), Scalar::Int64(number)),
                    None => (column.clone(), Scalar::String(text.clone())),
                };
                predicate.comparisons.push(Comparison {
                    column,
                    op: Op::Eq,
                    value,
                });
            }
            (_, Some(text))
                if columns
                    .iter()
                    .all(|column| is_only(column, Kind::Str).is_some()) =>
            {
                predicate
                    .tokens
                    .extend(bonghwa_block::tokens(text).map(str::to_owned));
            }
            _ => {}
        }
    }

    fn knows(&self, name: &str) -> bool {
        matches!(name, "service_name" | "__error__")
            || FIELDS.iter().any(|(field, _)| *field == name)
            || self.keys.iter().any(|key| key.label == name)
    }

    fn named(&self, all: Column, wanted: &Wanted) -> Vec<Column> {
        match wanted {
            Wanted::All => vec![all],
            Wanted::Only(names) if names.is_empty() => Vec::new(),
            Wanted::Only(names) => {
                self.attributes(all, |key| names.iter().any(|name| key.gives(name)))
            }
        }
    }

    /// Returns one column per wanted attribute. If the attributes are too many, nested or not all
    /// known, returns only `all`, the JSON column with every attribute.
    fn attributes(&self, all: Column, is_wanted: impl Fn(&Key) -> bool) -> Vec<Column> {
        let scope = if all == RESOURCE {
            AttributeScope::Resource
        } else {
            AttributeScope::Record
        };
        let keys = Vec::from_iter(
            self.keys
                .iter()
                .filter(|key| key.scope == scope && is_wanted(key)),
        );
        if !self.is_complete || keys.len() > MAX_COLUMNS || keys.iter().any(|key| key.is_nested()) {
            return vec![all];
        }
        keys.iter()
            .map(|key| key.column(ValueType::String))
            .collect()
    }
}
