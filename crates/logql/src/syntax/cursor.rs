//! Reads the tokens of a query, and enforces the limits on its size.

use bonghwa_timeseries::{ParseError, Span, unanchored_regex};
use regex::Regex;

use super::Result;
use crate::Range;

const MAX_BYTES: usize = 128 << 10;
const MAX_TOKENS: usize = 5_000;
/// The maximum nesting depth of a query. It limits recursion during parsing and evaluation.
const MAX_DEPTH: usize = 64;
const MAX_REGEXES: usize = 64;

const PAIRS: [&str; 11] = [
    "|=", "|~", "|>", "!=", "!~", "!>", "=~", "==", ">=", "<=", "--",
];

pub(super) struct Cursor<'a> {
    pub text: &'a str,
    /// The unread text of the query, starting at the next token.
    pub rest: &'a str,
    /// The position of the token that was read last.
    pub last: Span,
    /// The query text that was read so far, with normalized spacing.
    pub formatted: String,
    /// Whether the next token follows without a space in `formatted`.
    pub tight: bool,
    pub allows_all: bool,
    pub ranges: Vec<Range>,
    pub tokens: usize,
    pub depth: usize,
    pub regexes: usize,
}

/// Skips white space and comments.
pub(super) fn skip_space(mut text: &str) -> &str {
    while let Some(comment) = text.trim_start().strip_prefix('#') {
        text = comment.trim_start_matches(|c| c != '\n');
    }
    text.trim_start()
}

pub(super) fn is_name(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphabetic() || c == '_')
}

/// Returns the first token of a text. A string is represented by its opening quote.
fn token(text: &str) -> &str {
    let is_number = text
        .strip_prefix('.')
        .unwrap_or(text)
        .starts_with(|c: char| c.is_ascii_digit());
    let continues = |(at, c): &(usize, char)| match c {
        '.' => is_number,
        '+' | '-' => is_number && text[..*at].ends_with(['e', 'E']),
        _ => c.is_alphanumeric() || *c == '_',
    };
    match text.char_indices().find(|next| !continues(next)) {
        Some((0, c)) => PAIRS
            .into_iter()
            .find(|pair| text.starts_with(pair))
            .unwrap_or(&text[..c.len_utf8()]),
        Some((end, _)) => &text[..end],
        None => text,
    }
}

impl<'a> Cursor<'a> {
    pub fn new(text: &'a str) -> Result<Self> {
        let (last, formatted, allows_all, ranges, tokens, depth, regexes) = Default::default();
        if text.len() > MAX_BYTES {
            return Err(ParseError::new(
                text,
                last,
                format!("the query has more than {MAX_BYTES} bytes: shorten it"),
            ));
        }
        let rest = skip_space(text.trim_start_matches('\u{feff}'));
        Ok(Cursor {
            text,
            rest,
            last,
            formatted,
            tight: true,
            allows_all,
            ranges,
            tokens,
            depth,
            regexes,
        })
    }

    /// Runs `parse`, and fails if any query text is left over.
    pub fn whole<T>(&mut self, parse: fn(&mut Self) -> Result<T>) -> Result<T> {
        let parsed = parse(self)?;
        if self.rest.is_empty() {
            Ok(parsed)
        } else {
            Err(self.expected("the end of the query"))
        }
    }

    pub fn peek(&self) -> &'a str {
        token(self.rest)
    }

    /// Returns the token after the next one.
    pub fn peek_second(&self) -> &'a str {
        token(skip_space(&self.rest[self.peek().len()..]))
    }

    /// Reads the next token if `read` accepts it.
    pub fn take<T>(&mut self, read: impl FnOnce(&'a str) -> Option<T>) -> Option<T> {
        let token = Some(self.peek()).filter(|_| self.tokens < MAX_TOKENS)?;
        read(token).inspect(|_| self.advance(token.len()))
    }

    /// Reads the next token if it is in a table, and returns its value. Case is ignored.
    pub fn one_of<T: Copy>(&mut self, table: &[(&str, T)]) -> Option<T> {
        self.take(|token| {
            Some(
                table
                    .iter()
                    .find(|(name, _)| name.eq_ignore_ascii_case(token))?
                    .1,
            )
        })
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

    /// Makes the next token follow without a space in the formatted query.
    pub fn tight(&mut self) -> &mut Self {
        self.tight = true;
        self
    }

    pub fn name(&mut self) -> Result<String> {
        self.take(|token| is_name(token).then(|| token.to_owned()))
            .ok_or_else(|| self.expected("a label name"))
    }

    /// Reads a string in backticks, or in double quotes with Go's escapes.
    pub fn string(&mut self) -> Result<String> {
        let read = match self.peek() {
            "`" => self.rest[1..]
                .split_once('`')
                .map(|(text, rest)| (text.to_owned(), rest)),
            "\"" => bonghwa_timeseries::unquote(self.rest),
            _ => return Err(self.expected("a string in double quotes or backticks")),
        };
        self.advance(self.rest.len() - read.as_ref().map_or(0, |(_, rest)| rest.len()));
        let problem = "the string has no end, or an unknown escape: close it, and double each \\ or use backticks";
        read.map(|(text, _)| text)
            .ok_or_else(|| self.wrong(problem))
    }

    /// Reads a number with an optional sign. `read` parses the digits and any unit after the sign.
    pub fn signed<T>(
        &mut self,
        what: &str,
        read: fn(&str) -> Option<(f64, T)>,
    ) -> Result<(f64, T)> {
        let sign = self.one_of(&[("-", -1.0), ("+", 1.0)]);
        self.tight |= sign.is_some();
        let number = self.take(|token| read(token).filter(|_| !is_name(token)));
        number
            .map(|(value, unit)| (value * sign.unwrap_or(1.0), unit))
            .ok_or_else(|| self.expected(what))
    }

    pub fn number(&mut self) -> Result<f64> {
        Ok(self
            .signed("a number", |token| Some((token.parse().ok()?, ())))?
            .0)
    }

    /// Reads one or more items with a separator between them.
    pub fn list<T>(
        &mut self,
        separator: &str,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub fn in_parentheses<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        self.deepen()?;
        let parsed = parse(self)?;
        self.depth -= 1;
        self.expect(")").map(|()| parsed)
    }

    pub fn deepen(&mut self) -> Result<()> {
        self.depth += 1;
        self.require(
            self.depth <= MAX_DEPTH,
            "the query has more than 64 operators and nested parentheses: split it",
        )
    }

    /// Compiles a regular expression that came from the last token.
    pub fn regex(&mut self, pattern: &str) -> Result<Regex> {
        self.regexes += 1;
        self.require(
            self.regexes <= MAX_REGEXES,
            "the query has more than 64 regular expressions: combine them",
        )?;
        unanchored_regex(pattern).map_err(|problem| self.wrong(problem))
    }

    /// Fails at the last token unless a condition holds.
    pub fn require(&self, condition: bool, problem: &str) -> Result<()> {
        if condition {
            Ok(())
        } else {
            Err(self.wrong(problem))
        }
    }

    /// Returns an error about the last token.
    pub fn wrong(&self, problem: impl ToString) -> ParseError {
        ParseError::new(self.text, self.last, problem.to_string())
    }

    /// Returns an error about the next token.
    pub fn expected(&self, what: &str) -> ParseError {
        let message = match self.peek() {
            _ if self.tokens >= MAX_TOKENS => {
                format!("the query has more than {MAX_TOKENS} tokens: shorten it")
            }
            "" => format!("syntax error: unexpected end of the query, expecting {what}"),
            "\"" | "`" => format!("syntax error: unexpected string, expecting {what}"),
            "." => format!(
                "syntax error: unexpected `.`, expecting {what}: a label name has _ in place of a dot"
            ),
            token => format!("syntax error: unexpected `{token:.40}`, expecting {what}"),
        };
        let start = self.text.len() - self.rest.len();
        ParseError::new(
            self.text,
            Span::new(start, start + self.peek().len()),
            message,
        )
    }

    fn advance(&mut self, length: usize) {
        let (start, token) = (self.text.len() - self.rest.len(), &self.rest[..length]);
        let space = if self.tight || matches!(token, ")" | "}" | "[" | "]" | ",") {
            ""
        } else {
            " "
        };
        self.formatted.extend([space, token]);
        self.tight = matches!(token, "(" | "{" | "[" | "--");
        self.last = Span::new(start, start + length);
        self.rest = skip_space(&self.rest[length..]);
        self.tokens += 1;
    }
}
