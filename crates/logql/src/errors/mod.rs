//! Tells which log lines and exceptions report the same error.
//!
//! An error is known by the type of its root cause and the application's top frames. Without such
//! frames, the [`Shape`] of its message counts.

mod frames;
mod stack;

use serde_json::Value;

use crate::Shape;
pub use frames::Frame;
use stack::Stack;

/// The version of the method. Raise it whenever a change gives an error another
/// [`Signature::key`], or stored errors would be reported as new.
pub const METHOD: u32 = 1;

/// The number of the application's frames that identify an error. With fewer, two callers of a
/// function that checks arguments would be one error.
const TOP_FRAMES: usize = 3;
/// A longer line is not parsed as JSON, because parsed JSON needs many times the memory.
const MAX_JSON_BYTES: usize = 256 << 10;

/// The fields in which logging libraries write a message, and a stack. Dots lead into objects.
const MESSAGE_FIELDS: [&str; 8] = [
    "message", "msg", "Message", "@mt", "@m", "event", "Body", "log",
];
const STACK_FIELDS: [&str; 11] = [
    "stack_trace",
    "stacktrace",
    "stack",
    "exc_info",
    "exception",
    "Exception",
    "@x",
    "err.stack",
    "error.stack",
    "error.stack_trace",
    "exception.stacktrace",
];

/// What a log record or a span says about an error. Missing parts are empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Report<'a> {
    /// The body of the log record.
    pub line: &'a str,
    /// The attribute `exception.type`.
    pub kind: &'a str,
    /// The attribute `exception.message`.
    pub message: &'a str,
    /// The attribute `exception.stacktrace`.
    pub stack: &'a str,
}

/// An error, reduced to its root cause.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Signature {
    /// A text that is equal for all reports of this error.
    pub key: String,
    /// The log message, without the JSON or logfmt around it.
    pub line: String,
    /// The type of the exception. It is empty if there is only a line.
    pub kind: String,
    /// The first line of the exception's message.
    pub message: String,
    /// The application's top frame.
    pub frame: Option<Frame>,
    /// Whether the report has a stack, even if all its frames belong to libraries.
    pub has_stack: bool,
}

impl Signature {
    /// Finds the error in a report. The cost is linear in the report's size.
    pub fn of(report: Report<'_>) -> Self {
        let (line, inner_stack) = unwrap(report.line);
        let stack = [report.stack, &inner_stack, &line]
            .into_iter()
            .find_map(Stack::parse);
        let has_stack = stack.is_some();
        let stack = stack.unwrap_or_default();

        let (kind, message) = match stack.kind {
            "" => (report.kind, report.message),
            kind => (kind, stack.message),
        };
        let kind = first_line(kind);
        let message = first_line(message);

        let mut frames = stack.frames;
        // The depth of a recursion depends on the input.
        frames.dedup_by(|outer, inner| outer.is_in_same_function(inner));
        frames.truncate(TOP_FRAMES);

        let mut key = type_key(kind);
        for frame in &frames {
            key += "\n";
            key += &frame.key();
        }
        if frames.first().is_none_or(Frame::is_anonymous) {
            // Nothing says where the exception is from, so the line must help to tell.
            let line = if frames.is_empty() { &*line } else { "" };
            for text in [message, line] {
                key += "\n";
                key += &Vec::from_iter(Shape::of(text).words()).join(" ");
            }
        }

        Signature {
            key,
            kind: kind.to_owned(),
            message: message.to_owned(),
            line,
            frame: frames.into_iter().next(),
            has_stack,
        }
    }
}

fn first_line(text: &str) -> &str {
    const MAX_BYTES: usize = 1000;
    let start = &text[..text.floor_char_boundary(MAX_BYTES)];
    start.lines().next().unwrap_or_default().trim()
}

/// Removes ids from the name of a type. Each part with a digit loses its digits and hex letters,
/// so `Http2Exception` stays apart from `Http2Timeout`.
fn type_key(kind: &str) -> String {
    let mut key = String::new();
    for part in kind.split(|c: char| !c.is_alphanumeric()) {
        let has_digit = part.contains(|c: char| c.is_ascii_digit());
        let is_hex = part.len() >= 4 && part.chars().all(|c| c.is_ascii_hexdigit());
        let varies = |c: &char| (has_digit || is_hex) && c.is_ascii_hexdigit();
        key.extend(part.chars().filter(|c| !varies(c)));
    }
    key
}

/// Returns the message and the stack of a structured line. Any other line is its own message.
fn unwrap(line: &str) -> (String, String) {
    if line.starts_with('{')
        && line.len() <= MAX_JSON_BYTES
        && let Ok(json) = serde_json::from_str::<Value>(line)
    {
        let field = |name: &&str| {
            let nested = || name.split('.').try_fold(&json, |json, key| json.get(key));
            json.get(name).or_else(nested)?.as_str().map(str::to_owned)
        };
        // Without a known field, the keys would be masked as quoted text, and all lines be equal.
        let message = MESSAGE_FIELDS.iter().find_map(field);
        let message = message.unwrap_or_else(|| line.replace('"', ""));
        let stack = STACK_FIELDS.iter().find_map(field);
        return (message, stack.unwrap_or_default());
    }

    let first = line.lines().next().unwrap_or_default();
    let quoted = ["msg=\"", "message=\""].into_iter().find_map(|key| {
        let (before, rest) = first.split_once(key)?;
        let mut ends = rest.match_indices('"').map(|(at, _)| at);
        let end = ends.find(|at| !rest[..*at].ends_with('\\'))?;
        (before.is_empty() || before.ends_with(' ')).then(|| rest[..end].replace("\\\"", "\""))
    });
    (quoted.unwrap_or_else(|| line.to_owned()), String::new())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn of_line(line: &str) -> Signature {
        Signature::of(Report {
            line,
            ..Report::default()
        })
    }

    /// Each list has the reports of one fault.
    fn assert_groups<'a>(faults: impl IntoIterator<Item = Vec<&'a str>>) {
        let mut all = BTreeSet::new();
        for reports in faults {
            let keys = BTreeSet::from_iter(reports.iter().map(|line| of_line(line).key));
            assert_eq!(keys.len(), 1, "split: {keys:#?}");
            assert!(all.insert(keys), "merged: {reports:#?}");
        }
    }

    #[test]
    fn lines_are_grouped_by_their_message() {
        assert_groups([
            vec!["coupon 17 has expired", "coupon 9a-3 has expired"],
            vec!["payment database is unreachable"],
            vec![r#"{"msg":"no user 1","a":"x"}"#, r#"{"msg":"no user 2"}"#],
            vec![r#"{"msg":"no disk"}"#],
            vec![r#"{"what":"timeout"}"#],
            vec![r#"{"what":"refused"}"#],
            vec![
                r#"ts=1 msg="no \"a\" here" u=kim"#,
                r#"msg="no \"b\" here""#,
            ],
            vec![r#"ts=1 msg="too late""#],
            vec!["주문 17번 실패", "주문 4번 실패"],
            vec!["결제 실패"],
        ]);
    }

    #[test]
    fn recorded_panics_of_go_are_grouped_across_releases() {
        let recorded = include_str!("../../../../tests/story/team/recordings/panics.json");
        let mut panics: BTreeMap<String, Vec<String>> = serde_json::from_str(recorded).unwrap();
        // Both are the panic in `amount`. One ends the process, and a server recovers the other.
        let fatal = panics.remove("error").unwrap();
        panics.get_mut("handler").unwrap().extend(fatal);

        assert_groups(panics.values().map(|of_fault| {
            assert_ne!(of_fault[0], of_fault[1]);
            of_fault.iter().map(String::as_str).collect()
        }));
        for (fault, function) in [("map", "main.(*cart).add"), ("handler", "main.amount")] {
            let frame = of_line(&panics[fault][0]).frame.unwrap();
            assert_eq!(frame.function, function);
        }
    }

    /// These stacks follow the format of `Exception.ToString`. No .NET runtime wrote them.
    #[test]
    fn the_inner_exception_of_dotnet_counts() {
        let stack = |method: &str, state: u8, line: u8| {
            format!(
                "System.InvalidOperationException: order {line} failed\r
 ---> Npgsql.PostgresException (0x80004005): 22001: value too long\r
   at Npgsql.NpgsqlCommand.ExecuteNonQuery()\r
   at Shop.Store.<{method}>d__{state}.MoveNext() in C:\\src\\Store.cs:line {line}\r
   --- End of inner exception stack trace ---\r
   at Shop.Orders.Post(Order order) in C:\\src\\Orders.cs:line {line}\r
   at Microsoft.AspNetCore.Routing.EndpointMiddleware.Invoke(HttpContext context)"
            )
        };
        let stacks = [
            stack("Save", 3, 10),
            stack("Save", 4, 12),
            stack("Load", 3, 10),
        ];
        assert_groups([vec![&*stacks[0], &stacks[1]], vec![&stacks[2]]]);

        let error = of_line(&stacks[0]);
        assert_eq!(error.kind, "Npgsql.PostgresException");
        assert_eq!(error.message, "22001: value too long");
        assert_eq!(
            error.frame.unwrap().to_string(),
            "Shop.Store.Save (Store.cs:10)"
        );
    }

    #[test]
    fn a_huge_stack_with_a_cycle_of_causes_gives_a_small_key() {
        let cause = "Caused by: a.Loop: again\n\tat shop.A.b(A.java:1)\n\t... 9 more\n";
        let cycle = "Caused by: [CIRCULAR REFERENCE: a.First: x]";
        let stack = format!(
            "a.First: x\n\tat shop.A.a(A.java:2)\n{}{cycle}",
            cause.repeat(20_000)
        );
        assert!(stack.len() > 1 << 20);

        let error = of_line(&stack);
        assert_eq!(error.kind, "a.Loop");
        assert!(error.key.len() < 100, "{}", error.key);
    }

    #[test]
    fn ids_in_a_type_do_not_split_it() {
        let key = |kind| {
            let report = Report {
                kind,
                ..Report::default()
            };
            Signature::of(report).key
        };
        assert_eq!(key("a.Failure_17"), key("a.Failure_9f3c"));
        assert_eq!(key("Failure17"), key("Failure4"));
        assert_eq!(key("E-0a1b-fade"), key("E-77c1-0a0a"));
        assert_ne!(key("Http2Exception"), key("Http2Timeout"));
    }

    /// Stored groups depend on these keys. If one changes, raise `METHOD`.
    #[test]
    fn keys_are_stable() {
        let stack = "a.Late: x\n\tat shop.A.lambda$pay$0(A.java:2)\n\tat shop.A$1.run(A.java:9)";
        assert_eq!(of_line(stack).key, "aLate\nshop.A.pay\nshop.A.run");
        assert_eq!(of_line("no user 7").key, "\n\nno user");
        assert_eq!(METHOD, 1);
    }
}
