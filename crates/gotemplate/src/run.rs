//! Holds the context of a running template, and enforces its work limit. This state is
//! thread-local, because template functions receive only their arguments.

use std::cell::RefCell;
use std::fmt;

use gotmpl::{TemplateError, Value};

use crate::{Context, Error};

/// The maximum size of the output and of each intermediate string.
pub(crate) const MAX_BYTES: usize = 1 << 20;
/// The work limit of a template, in steps. A step is one command, one list item, or 64 bytes of a
/// string. Reaching the limit takes about 0.2 seconds.
const MAX_STEPS: usize = 1_000_000;

/// The log line that a template formats. Times are Unix nanoseconds.
pub(crate) struct Line {
    pub text: Value,
    pub time: i64,
    pub now: i64,
}

#[derive(Default)]
struct Run {
    context: Context,
    line: Option<Line>,
    steps: usize,
    unanswered: Option<String>,
}

thread_local! {
    static RUN: RefCell<Run> = RefCell::default();
}

/// Output that refuses to grow beyond [`MAX_BYTES`].
#[derive(Default)]
pub(crate) struct Output {
    text: String,
    full: bool,
}

impl fmt::Write for Output {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.full = self.text.len() + text.len() > MAX_BYTES;
        if self.full {
            Err(fmt::Error)
        } else {
            self.text.write_str(text)
        }
    }
}

/// Executes a template, and fails if it exceeds the work limit.
pub(crate) fn within_budget(
    context: &Context,
    line: Option<Line>,
    execute: impl FnOnce(&mut Output) -> gotmpl::Result<()>,
) -> Result<String, Error> {
    RUN.set(Run {
        context: context.clone(),
        line,
        steps: 0,
        unanswered: None,
    });
    let mut out = Output::default();
    match (execute(&mut out), RUN.take().unanswered) {
        (Ok(()), _) => Ok(out.text),
        (Err(_), Some(query)) => Err(Error::Query(query)),
        (Err(_), None) if out.full => Err(Error::Failed(too_long())),
        (Err(TemplateError::Exec(message)), None) => Err(Error::Failed(message)),
        (Err(error), None) => Err(Error::Failed(error.to_string())),
    }
}

/// Counts steps against the template's work limit. Fails if the limit is exceeded.
pub(crate) fn spend(steps: usize) -> Result<(), String> {
    let spent = RUN.with_borrow_mut(|run| {
        run.steps += steps;
        run.steps
    });
    if spent > MAX_STEPS {
        return Err(format!(
            "the template did not end within {MAX_STEPS} steps: shorten its loops and its recursion"
        ));
    }
    Ok(())
}

/// Counts a string of this size against the template's work limit.
pub(crate) fn spend_bytes(bytes: usize) -> Result<(), String> {
    if bytes > MAX_BYTES {
        Err(too_long())
    } else {
        spend(1 + bytes / 64)
    }
}

pub(crate) fn too_long() -> String {
    format!("the template makes a text of more than {MAX_BYTES} bytes: print less")
}

/// Reads the context of the running template.
pub(crate) fn context<T>(read: impl FnOnce(&Context) -> T) -> T {
    RUN.with_borrow(|run| read(&run.context))
}

/// Reads the log line that the running template formats.
pub(crate) fn line(read: fn(&Line) -> Value) -> Result<Value, String> {
    RUN.with_borrow(|run| run.line.as_ref().map(read))
        .ok_or_else(|| "there is no log line".into())
}

/// Returns the result of a query. If it is not known yet, rendering stops and the caller must run
/// the query.
pub(crate) fn query(expression: &str) -> Result<Value, String> {
    context(|context| context.answers.get(expression).cloned()).ok_or_else(|| {
        RUN.with_borrow_mut(|run| run.unanswered = Some(expression.to_owned()));
        String::new()
    })
}
