//! Parses fields, literals and the expressions over them.

use bonghwa_gotemplate::units::duration_seconds;
use bonghwa_model::spans::STATUS_CODES;
use bonghwa_timeseries::{BinaryOp, ParseError, unanchored_regex, unquote};

use super::Result;
use super::cursor::Cursor;
use crate::{Expr, Field, INTRINSICS, Intrinsic, Scope, Type, Value};

pub(super) type Typed = (Expr, Type);

/// The precedence of comparison operators. `&&` and `||` both have the lowest precedence, as in
/// Tempo.
pub(super) const COMPARISON: u8 = 4;
const UNARY: u8 = 7;
const MAX_REGEXES: usize = 64;

/// Returns the operator that a token names, and its precedence.
pub(super) fn operator(token: &str) -> Option<(BinaryOp, u8)> {
    match token {
        "&&" => Some((BinaryOp::And, 0)),
        "||" => Some((BinaryOp::Or, 0)),
        "=" | "=~" => Some((BinaryOp::Equal, COMPARISON)),
        "!~" => Some((BinaryOp::NotEqual, COMPARISON)),
        _ if token.starts_with(char::is_alphabetic) => None,
        _ => BinaryOp::find(token).map(|op| (op, op.precedence())),
    }
}

pub(super) fn literal(token: &str) -> Option<(Value<'static>, Type)> {
    Some(match token {
        "nil" => (Value::Nil, Type::Nil),
        "true" | "false" => (Value::Bool(token == "true"), Type::Boolean),
        "minInt" => (Value::Int(i64::MIN), Type::Number),
        "maxInt" => (Value::Int(i64::MAX), Type::Number),
        _ if token.starts_with(char::is_alphabetic) => (
            Value::keyword(token)?,
            if STATUS_CODES.contains(&token) {
                Type::Status
            } else {
                Type::Kind
            },
        ),
        _ => {
            let number = token
                .parse()
                .map(Value::Int)
                .or(token.parse().map(Value::Float))
                .ok();
            (
                number.or_else(|| {
                    Some(Value::Duration(
                        (duration_seconds(token)? * 1e9).round() as i64
                    ))
                })?,
                Type::Number,
            )
        }
    })
}

impl Type {
    pub(super) fn may_be(self, wanted: Type) -> bool {
        self == wanted || self == Type::Any
    }
}

impl Cursor<'_> {
    /// Parses an expression. Stops at the first operator whose precedence is below `least`.
    pub fn expression(&mut self, least: u8) -> Result<Typed> {
        let mut left = self.operand()?;
        while let Some((token, (op, level))) =
            self.take(|t| Some(t).zip(operator(t).filter(|(_, level)| *level >= least)))
        {
            let (at, right) = (
                self.last,
                self.nested(|c| c.expression(level + u8::from(op != BinaryOp::Pow)))?,
            );
            let joined = if token.ends_with('~') {
                self.matches(left, op, right.0)
            } else {
                self.binary(left, op, right)
            };
            left = joined.map_err(|problem| ParseError::new(self.text, at, problem))?;
        }
        Ok(left)
    }

    fn matches(
        &mut self,
        (left, kind): Typed,
        op: BinaryOp,
        right: Expr,
    ) -> std::result::Result<Typed, String> {
        let (true, Expr::Constant(Value::Text(pattern))) = (kind.may_be(Type::String), right)
        else {
            return Err("this operator needs a text on its left, and a quoted regular expression on its right".into());
        };
        self.regexes += 1;
        if self.regexes > MAX_REGEXES {
            return Err("the query has more than 64 regular expressions: combine them".into());
        }
        // `unanchored_regex` is called only to reject a pattern that is too large.
        let regex = unanchored_regex(&pattern)
            .and_then(|_| bonghwa_timeseries::anchored_regex(&pattern))?;
        Ok((
            Expr::Matches(left.into(), regex, op == BinaryOp::Equal),
            Type::Boolean,
        ))
    }

    fn binary(
        &mut self,
        (left, a): Typed,
        op: BinaryOp,
        (mut right, b): Typed,
    ) -> std::result::Result<Typed, String> {
        let (both, is_equality) = (
            |wanted| a.may_be(wanted) && b.may_be(wanted),
            matches!(op, BinaryOp::Equal | BinaryOp::NotEqual),
        );
        if is_equality && (a == Type::Nil || b == Type::Nil) {
            let is_nil = Expr::IsNil(if a == Type::Nil { right } else { left }.into());
            return Ok((
                if op == BinaryOp::Equal {
                    is_nil
                } else {
                    Expr::Not(is_nil.into())
                },
                Type::Boolean,
            ));
        }
        let (fits, result) = match op {
            BinaryOp::And | BinaryOp::Or => (both(Type::Boolean), Type::Boolean),
            _ if is_equality => (both(a) || both(b), Type::Boolean),
            _ if op.is_comparison() => (both(Type::Number) || both(Type::String), Type::Boolean),
            _ => (both(Type::Number), Type::Number),
        };
        if !fits {
            let hint = "quote texts, but not numbers, durations, statuses and kinds";
            return Err(format!(
                "this operator does not work on the types {a:?} and {b:?}: {hint}"
            )
            .to_lowercase());
        }
        if let (Expr::Field(at), Expr::Constant(Value::Text(id)), None) =
            (&left, &mut right, &self.aggregates)
        {
            // Pad ids with leading zeros. Search results omit these zeros, and users paste ids from
            // there.
            match self.fields[*at] {
                Field::Intrinsic(Intrinsic::TraceId | Intrinsic::LinkTraceId) => {
                    *id = format!("{id:0>32}").to_lowercase().into()
                }
                Field::Intrinsic(
                    Intrinsic::SpanId | Intrinsic::ParentId | Intrinsic::LinkSpanId,
                ) if !id.is_empty() => {
                    *id = format!("{id:0>16}").to_lowercase().into();
                }
                _ => {}
            }
        }
        let joined = Expr::Binary(left.into(), op, right.into());
        let constant = (!joined.reads(&|_| true))
            .then(|| Expr::Constant(joined.evaluate(&|_| Value::Nil).owned()));
        Ok((constant.unwrap_or(joined), result))
    }

    fn operand(&mut self) -> Result<Typed> {
        if let Some(kind) = self.one_of(&[("!", Type::Boolean), ("-", Type::Number)]) {
            let (inner, own) = self.nested(|c| c.expression(UNARY))?;
            self.require(
                own.may_be(kind),
                "`!` needs a boolean, and `-` needs a number",
            )?;
            let negative = |inner: Expr| {
                Expr::Binary(
                    Expr::Constant(Value::Int(0)).into(),
                    BinaryOp::Sub,
                    inner.into(),
                )
            };
            return Ok((
                if kind == Type::Boolean {
                    Expr::Not(inner.into())
                } else {
                    negative(inner)
                },
                kind,
            ));
        }
        if let Some((value, kind)) = self.take(literal) {
            return Ok((Expr::Constant(value), kind));
        }
        match self.peek() {
            "(" => self.in_parentheses(|c| c.expression(0)),
            "\"" | "`" => Ok((
                Expr::Constant(Value::Text(self.string()?.into())),
                Type::String,
            )),
            _ if self.aggregates.is_some() => self.aggregate(),
            "nestedSetParent" if self.eat_root_test() => {
                let parent = Expr::Field(self.position_of(Field::Intrinsic(Intrinsic::ParentId)));
                Ok((
                    parent.join(BinaryOp::Equal, Expr::Constant(Value::Text("".into()))),
                    Type::Boolean,
                ))
            }
            _ => self.field().map(|(_, at, kind)| (Expr::Field(at), kind)),
        }
    }

    /// Consumes the condition `nestedSetParent < 0` if it comes next. Grafana's Traces Drilldown
    /// uses it in most queries to select root spans. The caller replaces it with a test for an
    /// empty parent id, which avoids loading the whole trace.
    fn eat_root_test(&mut self) -> bool {
        let (mut ahead, before) = (self.clone(), &self.text[self.last.start..self.last.end]);
        let is_test = matches!(before, "{" | "(" | "&&" | "||")
            && ["nestedSetParent", "<", "0"]
                .iter()
                .all(|token| ahead.eat(token))
            && matches!(ahead.peek(), "}" | ")" | "&&" | "||");
        if is_test {
            *self = ahead;
        }
        is_test
    }

    /// Parses a field. Returns the name that results show for it, its position in `Query::fields`,
    /// and its type.
    pub fn field(&mut self) -> Result<(String, usize, Type)> {
        let Some(rest) = self.rest.strip_prefix("parent.") else {
            return self
                .own_field()
                .map(|(field, kind)| (field.to_string(), self.position_of(field), kind));
        };
        // In `parent.http.route`, the dot after `parent` is also the start of the unscoped
        // attribute `.http.route`.
        let with_dot = &self.rest["parent".len()..];
        self.rest = rest;
        let (field, kind) = self.own_field().or_else(|_| {
            self.rest = with_dot;
            self.own_field()
        })?;
        let (name, own) = (
            format!("parent.{}", field.to_string().trim_start_matches('.')),
            self.position_of(field),
        );
        Ok((name, self.position_of(Field::Parent(own)), kind))
    }

    /// Parses a field that has no `parent.` prefix.
    pub fn own_field(&mut self) -> Result<(Field, Type)> {
        let mut scopes = [Scope::Unscoped].into_iter().chain(Scope::NAMED);
        let Some((scope, mut rest)) =
            scopes.find_map(|s| Some(s).zip(self.rest.strip_prefix(s.name())?.strip_prefix('.')))
        else {
            let intrinsic =
                self.take(|token| INTRINSICS.iter().find(|(.., names)| names.contains(&token)));
            let expected =
                "a value, an intrinsic such as duration, or an attribute such as span.http.route";
            return intrinsic
                .map(|(own, kind, _)| (Field::Intrinsic(*own), *kind))
                .ok_or_else(|| self.expected(expected));
        };
        let mut key = String::new();
        loop {
            let end = rest
                .find(|c: char| c.is_whitespace() || "\"{}()=~!<>&|^,".contains(c))
                .unwrap_or(rest.len());
            key += &rest[..end];
            rest = &rest[end..];
            let Some((quoted, after)) = unquote(rest) else {
                break;
            };
            key += &quoted;
            rest = after;
        }
        self.advance_to(rest);
        self.require(
            !key.is_empty(),
            "the attribute has no name: write it after the dot, and close its quotes",
        )?;
        Ok((Field::Attribute(scope, key), Type::Any))
    }
}
