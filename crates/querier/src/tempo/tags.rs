//! The endpoints that list the names and values of attributes.

use std::collections::BTreeSet;

use axum::extract::Path;
use bonghwa_query::{Scanned, TagQuery, Tags};
use bonghwa_traceql::{Field, INTRINSICS, Query, Scope};
use serde_json::{Value as Json, json};

use crate::call::{Call, HOUR, Result, wrong};

const INTRINSIC: &str = "intrinsic";

/// Parses a query that may be incomplete, because the user is still typing it. If the query is
/// invalid, this splits it at `&&` and uses only the valid conditions.
fn filter(text: &str) -> Result<Query> {
    let inside = text
        .trim()
        .strip_prefix('{')
        .and_then(|rest| rest.split('}').next())
        .filter(|_| !text.contains("||"));
    let filters = inside
        .unwrap_or_default()
        .split("&&")
        .take(16)
        .map(|condition| format!("{{{condition}}}"));
    let complete = filters.filter(|filter| Query::parse(filter).is_ok());
    Ok(Query::parse(text)
        .or_else(|_| Query::parse(&complete.fold("{}".to_owned(), |all, one| all + "|" + &one)))?)
}

async fn tags(call: &mut Call, field: Field) -> Result<Tags> {
    let filter = filter(call.params.get("q").unwrap_or("{}"))?;
    let query = TagQuery {
        field,
        filter,
        time: call.range(6 * HOUR)?,
        limit: call.limit("limit", 5_000)?,
    };
    let found = call.querier.engine.tags(&call.tenants, query).await?;
    Ok(call.noted(Scanned::default(), found))
}

/// Returns each requested scope with the names of its attributes.
async fn names(call: &mut Call) -> Result<Vec<(&'static str, Vec<String>)>> {
    let wanted = call
        .params
        .get("scope")
        .filter(|scope| !matches!(*scope, "all" | "none"))
        .map(String::from);
    let (is_wanted, mut scopes) = (
        |name: &str| wanted.as_ref().is_none_or(|wanted| wanted == name),
        Vec::new(),
    );
    for scope in Scope::NAMED {
        if is_wanted(scope.name()) {
            scopes.push((
                scope.name(),
                tags(call, Field::Attributes(scope))
                    .await?
                    .into_iter()
                    .map(|(key, _)| key)
                    .collect(),
            ));
        }
    }
    if is_wanted(INTRINSIC) {
        scopes.push((
            INTRINSIC,
            INTRINSICS
                .iter()
                .flat_map(|(.., names)| names.iter().map(ToString::to_string))
                .collect(),
        ));
    }
    if scopes.is_empty() {
        return Err(wrong(
            "scope",
            "send span, resource, event, link, instrumentation or intrinsic",
        ));
    }
    Ok(scopes)
}

pub(super) async fn names_v1(mut call: Call) -> Result {
    let scopes = names(&mut call).await?;
    let shown = scopes
        .iter()
        .filter(|(scope, _)| *scope != INTRINSIC || scopes.len() == 1);
    call.json(json!({ "tagNames": BTreeSet::from_iter(shown.flat_map(|(_, names)| names)) }))
}

pub(super) async fn names_v2(mut call: Call) -> Result {
    let scopes = names(&mut call)
        .await?
        .into_iter()
        .filter(|(_, tags)| !tags.is_empty());
    call.json(json!({ "scopes": Json::from_iter(scopes.map(|(name, tags)| json!({ "name": name, "tags": tags }))) }))
}

pub(super) async fn values_v1(Path(name): Path<String>, mut call: Call) -> Result {
    let intrinsic = Field::parse(&name)
        .ok()
        .filter(|field| matches!(field, Field::Intrinsic(_)));
    let values = tags(
        &mut call,
        intrinsic.unwrap_or(Field::Attribute(Scope::Unscoped, name)),
    )
    .await?;
    call.json(
        json!({ "tagValues": BTreeSet::from_iter(values.into_iter().map(|(value, _)| value)) }),
    )
}

pub(super) async fn values_v2(Path(name): Path<String>, mut call: Call) -> Result {
    let values = tags(&mut call, Field::parse(&name)?).await?.into_iter();
    call.json(
        json!({ "tagValues": Json::from_iter(values.map(|(value, kind)| json!({ "type": kind, "value": value }))) }),
    )
}
