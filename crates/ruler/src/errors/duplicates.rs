//! Finds reports of a failure that was already reported: by a span, or by another line further
//! down the call stack.

use std::collections::HashMap;

use bonghwa_alerting::clip;
use xxhash_rust::xxh3::xxh3_64;

use super::Occurrence;

/// The number of requests in one generation. The memory is at most about 10 MB for both.
const GENERATION: usize = 5_000;
const FAILURES_PER_REQUEST: usize = 4;
/// A shorter message may be part of an unrelated line by chance.
const MIN_MESSAGE: usize = 8;

/// The failures of recent requests.
#[derive(Default)]
pub(crate) struct Duplicates {
    recent: HashMap<u64, Vec<Failure>>,
    older: HashMap<u64, Vec<Failure>>,
}

/// The first report of a failure.
struct Failure {
    id: String,
    is_exception: bool,
    /// The exception's message, or else the line.
    text: String,
    /// A hash of the stack's first line. A span may lack the cause that a line has.
    headline: Option<u64>,
    /// The application's function that threw.
    function: Option<String>,
    /// A hash of the line's constant words. A span has none.
    statement: Option<u64>,
}

/// The earlier report of a failure.
pub(crate) struct Earlier {
    pub id: String,
    /// Whether both reports have the same exception, so that their ids mean the same error.
    pub is_same_exception: bool,
}

impl Duplicates {
    /// Returns the earlier report of this failure. Without one, it remembers this report.
    pub fn check(&mut self, error: &Occurrence) -> Option<Earlier> {
        let failure = Failure::of(error);
        let service = &error.service.name;
        let request = match &*error.trace_id {
            "" if !failure.is_exception => return None,
            // Without a trace, only the time says that two exceptions belong together.
            "" => format!("{service} {}", error.time / 1000),
            trace => format!("{service} {trace}"),
        };
        let request = xxh3_64(request.as_bytes());

        let known = [&self.recent, &self.older].map(|requests| requests.get(&request));
        let earlier = known
            .into_iter()
            .flatten()
            .flatten()
            .find(|earlier| earlier.is_repeated_by(&failure));
        let has_trace = !error.trace_id.is_empty();
        if let Some(earlier) = earlier {
            // The same statement twice is a loop, and each round is a failure of its own.
            let is_loop = failure.statement.is_some() && failure.statement == earlier.statement;
            return (!is_loop && (has_trace || earlier.id == failure.id)).then(|| Earlier {
                id: earlier.id.clone(),
                is_same_exception: earlier.function.is_some()
                    && earlier.function == failure.function,
            });
        }

        if self.recent.len() >= GENERATION {
            self.older = std::mem::take(&mut self.recent);
        }
        let failures = self.recent.entry(request).or_default();
        if failures.len() < FAILURES_PER_REQUEST {
            failures.push(failure);
        }
        None
    }
}

impl Failure {
    fn of(error: &Occurrence) -> Self {
        let signature = &error.signature;
        let is_exception = !signature.kind.is_empty();
        let text = if is_exception {
            &signature.message
        } else {
            &signature.line
        };
        let headline = error
            .stack
            .lines()
            .next()
            .filter(|line| line.contains(": "));
        let statement = || {
            let shape = bonghwa_logql::Shape::of(&signature.line);
            xxh3_64(String::from_iter(shape.words()).as_bytes())
        };
        Failure {
            id: error.id.clone(),
            is_exception,
            text: clip(text, 200),
            headline: headline.map(|line| xxh3_64(line.as_bytes())),
            function: signature.frame.as_ref().map(|frame| frame.function.clone()),
            statement: (!error.is_span).then(statement),
        }
    }

    fn is_repeated_by(&self, later: &Failure) -> bool {
        let quotes = |line: &Failure, exception: &Failure| {
            exception.text.len() >= MIN_MESSAGE && line.text.contains(&exception.text)
        };
        match (self.is_exception, later.is_exception) {
            (true, true) => {
                self.id == later.id
                    || !self.text.is_empty() && self.text == later.text
                    || self.headline.is_some() && self.headline == later.headline
            }
            (true, false) => quotes(later, self),
            (false, true) => quotes(self, later),
            (false, false) => false,
        }
    }
}

#[cfg(test)]
impl Duplicates {
    pub fn requests(&self) -> usize {
        self.recent.len() + self.older.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_counts_once_but_other_errors_of_its_request_count_too() {
        let stack = "a.BadError: no rate for x\n\tat shop.A.b(A.java:1)";
        let mut duplicates = Duplicates::default();
        for (trace, line, is_span, is_duplicate) in [
            ("1", &*format!("refund failed\n{stack}"), false, false),
            ("1", &format!("request failed\n{stack}"), false, true),
            ("1", stack, true, true),
            ("1", "gave up: no rate for x", false, true),
            ("1", &format!("refund failed\n{stack}"), false, false),
            ("1", "coupon 17 has expired", false, false),
            ("1", "coupon 17 has expired", false, false),
            ("2", stack, true, false),
        ] {
            let error = Occurrence {
                trace_id: trace.into(),
                is_span,
                ..Occurrence::line("shop", line, 0)
            };
            assert_eq!(duplicates.check(&error).is_some(), is_duplicate, "{line}");
        }
    }
}
