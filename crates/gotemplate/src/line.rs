//! The templates of LogQL's `line_format` and `label_format`, which run once for each log line.

use std::sync::{Arc, LazyLock};

use gotmpl::parse::{ActionNode, Expr, Node};

use crate::loki::LOKI;
use crate::rewrite::{self, Uses};
use crate::{Context, Error, MAIN, Value, object, run, text, trees};

/// A parsed template with Loki's functions.
#[derive(Clone)]
pub struct LineTemplate {
    template: Arc<gotmpl::Template>,
    /// Set if the template only joins literal text, labels and the log line. It then runs without
    /// the interpreter.
    pieces: Option<Arc<[Piece]>>,
    /// The sorted names of the labels that the template may read. `None` if it may read any label.
    labels: Option<Arc<[String]>>,
    reads_line: bool,
    reads_time: bool,
    reads_clock: bool,
}

enum Piece {
    Text(Arc<str>),
    Label(String),
    Line,
}

impl LineTemplate {
    /// Parses a template.
    pub fn parse(text: &str) -> Result<Self, Error> {
        static EMPTY: LazyLock<gotmpl::Template> = LazyLock::new(|| LOKI.registered());
        let trees = trees(text)?;
        let pieces = trees
            .last()
            .and_then(|(_, main)| main.nodes.iter().map(piece).collect());
        let (mut template, mut uses) = (EMPTY.clone(), Uses::default());
        for (name, mut tree) in trees {
            rewrite::template(&mut tree, LOKI, &mut uses)?;
            template = template.add_parse_tree(&name, tree);
        }
        Ok(LineTemplate {
            template: Arc::new(template),
            pieces,
            labels: (!uses.all_fields).then(|| uses.fields.into_iter().collect()),
            reads_line: uses.functions.contains("__line__"),
            reads_time: uses.functions.contains("__timestamp__"),
            reads_clock: uses.functions.contains("now"),
        })
    }

    /// Returns a superset of the labels that the template may read, or `None` if it may read all.
    pub fn labels(&self) -> Option<&[String]> {
        self.labels.as_deref()
    }

    /// Returns whether the template calls `__line__`.
    pub fn reads_line(&self) -> bool {
        self.reads_line
    }

    /// Returns whether the template calls `__timestamp__`.
    pub fn reads_time(&self) -> bool {
        self.reads_time
    }

    /// Returns whether the template calls `now`.
    pub fn reads_clock(&self) -> bool {
        self.reads_clock
    }

    /// Renders the template for one log line. A missing label is empty. If a name repeats, its last
    /// value counts.
    pub fn render(
        &self,
        line: &str,
        time_ns: i64,
        now_ns: i64,
        labels: &[(&str, &str)],
    ) -> Result<String, Error> {
        if let Some(pieces) = &self.pieces {
            return join(pieces, line, labels);
        }
        let is_read = |name| {
            self.labels()
                .is_none_or(|read| read.binary_search_by_key(&name, String::as_str).is_ok())
        };
        let data = object(
            labels
                .iter()
                .filter(|(name, _)| is_read(name))
                .map(|(name, value)| (*name, text(value))),
        );
        let line = run::Line {
            text: if self.reads_line {
                text(line)
            } else {
                Value::Nil
            },
            time: time_ns,
            now: now_ns,
        };
        run::within_budget(&Context::default(), Some(line), |out| {
            self.template.execute_template_fmt(out, MAIN, &data)
        })
    }
}

fn piece(node: &Node) -> Option<Piece> {
    match node {
        Node::Text(node) => Some(Piece::Text(node.text.clone())),
        Node::Action(ActionNode { pipe, .. })
            if pipe.decl.is_empty() && pipe.commands.len() == 1 =>
        {
            match &pipe.commands[0].args[..] {
                [Expr::Field(_, names)] if names.len() == 1 => {
                    Some(Piece::Label(names[0].to_string()))
                }
                [Expr::Identifier(_, name)] if name == "__line__" => Some(Piece::Line),
                _ => None,
            }
        }
        _ => None,
    }
}

fn join(pieces: &[Piece], line: &str, labels: &[(&str, &str)]) -> Result<String, Error> {
    pieces.iter().try_fold(String::new(), |out, piece| {
        let text = match piece {
            Piece::Text(text) => text,
            Piece::Label(wanted) => labels
                .iter()
                .rfind(|(name, _)| name == wanted)
                .map_or("", |(_, value)| value),
            Piece::Line => line,
        };
        if out.len() + text.len() > run::MAX_BYTES {
            Err(Error::Failed(run::too_long()))
        } else {
            Ok(out + text)
        }
    })
}

#[cfg(test)]
mod tests;
