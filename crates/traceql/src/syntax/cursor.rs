//! Reads the tokens of a query, and enforces the limits on its size.

use bonghwa_timeseries::{ParseError, Span, unquote};

use super::Result;
use crate::Field;
use crate::spansets::Aggregate;

const MAX_BYTES: usize = 128 << 10;
/// The maximum number of tokens. It bounds the stack depth, because parsing and evaluation recurse
/// once for each operator and parenthesis.
const MAX_TOKENS: usize = 2_000;
const MAX_DEPTH: usize = 64;

/// The operators that have more than one character. Longer ones come first, so that `!>>` is not
/// read as `!>`.
const SYMBOLS: &str = "!>> !<< &>> &<< >> << !> !< !~ &> &< &~ && || != =~ >= <=";

#[derive(Clone, Default)]
pub(super) struct Cursor<'a> {
    pub text: &'a str,
    /// The unread text, which starts at the next token.
    pub rest: &'a str,
    /// The position of the token that was read last.
    pub last: Span,
    pub fields: Vec<Field>,
    /// While a stage such as `count() > 2` is parsed, this holds its aggregates.
    pub aggregates: Option<Vec<Aggregate>>,
    pub regexes: usize,
    /// The number of `by()` stages and aggregates so far.
    pub set_attributes: usize,
    tokens: usize,
    depth: usize,
}

fn skip_space_and_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        text = match (
            text.strip_prefix("//"),
            text.strip_prefix("/*")
                .and_then(|rest| rest.split_once("*/")),
        ) {
            (Some(line), _) => line.trim_start_matches(|c| c != '\n'),
            (_, Some((_, rest))) => rest,
            _ => return text,
        };
    }
}

impl<'a> Cursor<'a> {
    pub fn new(text: &'a str) -> Result<Self> {
        let cursor = Cursor {
            text,
            rest: skip_space_and_comments(text.trim_start_matches('\u{feff}')),
            ..Self::default()
        };
        cursor.require(
            text.len() <= MAX_BYTES,
            "the query has more than 128 KiB: shorten it",
        )?;
        Ok(cursor)
    }

    pub fn end(&self) -> Result<()> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(self.expected("the end of the query"))
        }
    }

    /// Returns the next word, number or operator without consuming it. For a string, returns only
    /// the opening quote.
    pub fn peek(&self) -> &'a str {
        let text = self.rest;
        let is_number = text
            .strip_prefix('.')
            .unwrap_or(text)
            .starts_with(|c: char| c.is_ascii_digit());
        let continues = |(at, c): &(usize, char)| match c {
            '.' => is_number,
            '+' | '-' => is_number && text[..*at].ends_with(['e', 'E']),
            _ => c.is_alphanumeric() || matches!(c, '_' | ':'),
        };
        match text.char_indices().find(|next| !continues(next)) {
            Some((0, c)) => SYMBOLS
                .split(' ')
                .find(|symbol| text.starts_with(symbol))
                .unwrap_or(&text[..c.len_utf8()]),
            Some((end, _)) => &text[..end],
            None => text,
        }
    }

    /// Reads the next token if `read` accepts it.
    pub fn take<T>(&mut self, read: impl FnOnce(&'a str) -> Option<T>) -> Option<T> {
        let token = Some(self.peek()).filter(|_| self.tokens < MAX_TOKENS)?;
        read(token).inspect(|_| self.advance_to(&self.rest[token.len()..]))
    }

    /// Consumes the next token if `table` lists it, and returns the value that the table gives for
    /// it.
    pub fn one_of<T: Clone>(&mut self, table: &[(&str, T)]) -> Option<T> {
        self.take(|token| Some(table.iter().find(|(name, _)| *name == token)?.1.clone()))
    }

    pub fn eat(&mut self, token: &str) -> bool {
        self.one_of(&[(token, ())]).is_some()
    }

    pub fn expect(&mut self, token: &str) -> Result<()> {
        if self.eat(token) {
            Ok(())
        } else {
            Err(self.expected(&format!("`{token}`")))
        }
    }

    /// Reads a string in backticks, or in double quotes with Go's escapes.
    pub fn string(&mut self) -> Result<String> {
        let raw = self
            .rest
            .strip_prefix('`')
            .and_then(|rest| rest.split_once('`'))
            .map(|(text, rest)| (text.into(), rest));
        let (text, rest) = raw
            .or_else(|| unquote(self.rest))
            .ok_or_else(|| self.expected("a closed string with valid escapes"))?;
        self.advance_to(rest);
        Ok(text)
    }

    /// Reads one or more items with commas between them.
    pub fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub fn in_parentheses<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        let parsed = self.nested(parse)?;
        self.expect(")").map(|()| parsed)
    }

    pub fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        self.require(
            self.depth <= MAX_DEPTH,
            "the query is nested more than 64 levels deep: simplify it",
        )?;
        parse(self).inspect(|_| self.depth -= 1)
    }

    /// Returns the position of a field in the query's list, and adds the field if it is new.
    pub fn position_of(&mut self, field: Field) -> usize {
        self.fields
            .iter()
            .position(|known| *known == field)
            .unwrap_or_else(|| {
                self.fields.push(field);
                self.fields.len() - 1
            })
    }

    /// Returns an error that points at the last token if `condition` is false.
    pub fn require(&self, condition: bool, problem: &str) -> Result<()> {
        if condition {
            Ok(())
        } else {
            Err(ParseError::new(self.text, self.last, problem))
        }
    }

    /// Returns an error about the next token.
    pub fn expected(&self, what: &str) -> ParseError {
        let message = match self.peek() {
            _ if self.tokens >= MAX_TOKENS => {
                format!("the query has more than {MAX_TOKENS} tokens: shorten it")
            }
            "" => format!("syntax error: unexpected end of the query, expecting {what}"),
            token => format!("syntax error: unexpected `{token:.40}`, expecting {what}"),
        };
        let start = self.text.len() - self.rest.len();
        ParseError::new(
            self.text,
            Span::new(start, start + self.peek().len()),
            message,
        )
    }

    /// Consumes one token. `rest` is the text that follows it.
    pub fn advance_to(&mut self, rest: &'a str) {
        self.last = Span::new(
            self.text.len() - self.rest.len(),
            self.text.len() - rest.len(),
        );
        self.rest = skip_space_and_comments(rest);
        self.tokens += 1;
    }
}
