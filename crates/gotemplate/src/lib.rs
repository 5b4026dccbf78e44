//! Go templates as Prometheus and Alertmanager ([`Template`]) and Loki ([`LineTemplate`]) run them.
//!
//! The crate `gotmpl` parses and executes templates. This crate rewrites the parsed tree
//! (`rewrite`) to add field access and methods (`members`), template functions (`functions`,
//! `humanize`, `loki`), and a work limit (`run`).

mod functions;
mod humanize;
mod layout;
mod line;
mod loki;
mod members;
mod rewrite;
mod run;
mod time;
pub mod units;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

pub use gotmpl::Value;
use gotmpl::parse::{ListNode, Parser, SmolStr};
pub use humanize::duration;
pub use line::LineTemplate;
pub use time::time;

/// The reason why a template could not be parsed or rendered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The template is invalid, or failed during rendering.
    #[error("{0}")]
    Failed(String),
    /// Rendering needs the result of a call to the `query` function. Put that result into
    /// [`Context::answers`], and render the template again.
    #[error("the query {0:?} was not answered")]
    Query(String),
}

/// The settings and query results that a template may use in addition to its data.
#[derive(Clone, Default)]
pub struct Context {
    /// Escapes each value that the template prints. The template's own text stays as it is.
    pub escape: Option<fn(&str) -> String>,
    /// The URL that the template function `externalURL` returns.
    pub external_url: Arc<str>,
    /// The time that the template function `now` returns, in Unix milliseconds.
    pub now: i64,
    /// The results of `query`, by expression.
    pub answers: Arc<BTreeMap<String, Value>>,
}

/// A parsed template, with the named templates that it may call.
#[derive(Clone)]
pub struct Template(gotmpl::Template);

/// The name under which the text outside of all `define`s is kept.
const MAIN: &str = "$main";

impl Template {
    /// Parses a template.
    pub fn parse(text: &str) -> Result<Self, Error> {
        static EMPTY: LazyLock<Template> =
            LazyLock::new(|| Template(functions::PROMETHEUS.registered()));
        EMPTY.with(text)
    }

    /// Parses a template that may call the named templates of this one.
    pub fn with(&self, text: &str) -> Result<Self, Error> {
        let mut all = self.0.clone();
        for (name, mut tree) in trees(text)? {
            rewrite::template(
                &mut tree,
                functions::PROMETHEUS,
                &mut rewrite::Uses::default(),
            )?;
            all = all.add_parse_tree(&name, tree);
        }
        Ok(Template(all))
    }

    /// Renders the template with this data.
    pub fn render(&self, data: &Value, context: &Context) -> Result<String, Error> {
        run::within_budget(context, None, |out| {
            self.0.execute_template_fmt(out, MAIN, data)
        })
    }
}

/// Parses a text into its named templates, followed by [`MAIN`].
fn trees(text: &str) -> Result<Vec<(SmolStr, ListNode)>, Error> {
    let parse = |text: &str| {
        Parser::new(text, "{{", "}}")
            .and_then(Parser::parse)
            .map_err(|e| Error::Failed(e.to_string()))
    };
    let (main, defined) = parse(text)?;
    // `gotmpl` does not report a missing or extra `end`. To detect both, append an action, and
    // check that it appears at the top level of the parsed tree.
    if parse(&format!("{text} {{{{0}}}}"))?.0.nodes.len()
        <= parse(&format!("{text} "))?.0.nodes.len()
    {
        return Err(Error::Failed(
            "each if, range, with and define needs exactly one {{end}}".into(),
        ));
    }
    Ok(defined
        .into_iter()
        .map(|d| (d.name, d.body))
        .chain([(MAIN.into(), main)])
        .collect())
}

/// Creates a template value from a string.
pub fn text(text: impl AsRef<str>) -> Value {
    Value::String(text.as_ref().into())
}

/// Creates a template value that acts as a Go struct or map.
pub fn object<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::Map(Arc::new(
        fields
            .into_iter()
            .map(|(name, value)| (name.into(), value))
            .collect(),
    ))
}

/// Creates a template value from labels or annotations.
pub fn labels(labels: &BTreeMap<String, String>) -> Value {
    object(
        labels
            .iter()
            .map(|(name, value)| (name.as_str(), text(value))),
    )
}

#[cfg(test)]
mod tests;
