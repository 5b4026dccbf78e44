//! Finds the root cause in a stack trace of Java, .NET, Node, Python or Go.

use super::frames::{self, Frame};

/// An exception keeps at most this many of the application's frames while it is parsed.
const MAX_FRAMES: usize = 64;

/// One exception.
#[derive(Default)]
pub(super) struct Stack<'a> {
    pub kind: &'a str,
    pub message: &'a str,
    /// The application's frames, the innermost first.
    pub frames: Vec<Frame>,
}

impl<'a> Stack<'a> {
    /// Returns the root cause, or `None` if the text has no stack. If the root cause has no frame
    /// of the application, it gets those of the nearest exception that wraps it.
    pub fn parse(text: &'a str) -> Option<Self> {
        if !text.contains('\n') {
            return None;
        }
        python(text)
            .or_else(|| outermost_first(text))
            .or_else(|| go(text))
    }

    /// Reads `Type: message`. Text before the type, such as a log line's time, is dropped.
    fn from_header(header: &'a str) -> Self {
        let (kind, message) = header.split_once(": ").unwrap_or((header, ""));
        // .NET and Node put a code in brackets after the type.
        let kind = kind
            .trim_end_matches(':')
            .split(" (0x")
            .next()
            .unwrap_or(kind);
        let kind = match kind.strip_suffix(']') {
            Some(coded) => coded.rsplit_once(" [").map_or(kind, |(kind, _)| kind),
            None => kind,
        };
        Stack {
            kind: kind.split_whitespace().next_back().unwrap_or_default(),
            message,
            frames: Vec::new(),
        }
    }

    fn push(&mut self, frame: Option<Frame>) {
        let is_repeated = |frame: &Frame| {
            let last = self.frames.last();
            last.is_some_and(|last| last.is_in_same_function(frame))
        };
        if let Some(frame) = frame
            && self.frames.len() < MAX_FRAMES
            && !is_repeated(&frame)
        {
            self.frames.push(frame);
        }
    }
}

/// Parses the stacks of Java, .NET and Node. Their frames begin with `at`, and causes follow the
/// exception that wraps them.
fn outermost_first(text: &str) -> Option<Stack<'_>> {
    let mut current = Stack::default();
    let mut wrapper_frames = Vec::new();
    // Java omits the frames that a cause shares with its wrapper, so all frames are counted.
    let mut positions: Vec<usize> = Vec::new();
    let mut wrapper_positions: Vec<usize> = Vec::new();
    let mut depth: usize = 0;
    let mut wrapper_depth: usize = 0;
    let mut has_frames = false;
    let mut is_suppressed = false;

    for line in text.lines() {
        let trimmed = line.trim();
        is_suppressed = trimmed.starts_with("Suppressed: ")
            || is_suppressed && line.starts_with(char::is_whitespace);
        if is_suppressed {
            continue;
        }

        if let Some(frame) = trimmed.strip_prefix("at ").filter(|_| trimmed != line) {
            current.push(frames::after_at(frame));
            positions.resize(current.frames.len(), depth);
            depth += 1;
            has_frames = true;
        } else if let Some(shared) = shared_frames(trimmed) {
            let first_shared = wrapper_depth.saturating_sub(shared);
            for (frame, position) in wrapper_frames.iter().zip(&wrapper_positions) {
                if let Some(offset) = position.checked_sub(first_shared) {
                    current.push(Some(Frame::clone(frame)));
                    positions.resize(current.frames.len(), depth + offset);
                }
            }
            depth += shared.min(wrapper_depth).min(text.len());
        } else if let Some(header) = cause(trimmed) {
            let wrapper = std::mem::replace(&mut current, Stack::from_header(header));
            if !wrapper.frames.is_empty() {
                wrapper_frames = wrapper.frames;
                wrapper_positions = std::mem::take(&mut positions);
                wrapper_depth = depth.min(text.len());
            }
            depth = 0;
        } else if !has_frames && !names_exception(current.kind) {
            // A log message may come before the exception's own first line.
            let header = Stack::from_header(trimmed);
            if current.kind.is_empty() || names_exception(header.kind) {
                current = header;
            }
        }
    }

    if current.frames.is_empty() {
        current.frames = wrapper_frames;
    }
    has_frames.then_some(current)
}

fn names_exception(kind: &str) -> bool {
    let endings = ["Exception", "Error", "Throwable"];
    endings.iter().any(|ending| kind.ends_with(ending))
}

/// Returns the first line of a cause, without the words that introduce it.
fn cause(line: &str) -> Option<&str> {
    let introductions = ["Caused by: ", "caused by: ", "[cause]: ", "---> "];
    let header = introductions
        .iter()
        .find_map(|words| line.strip_prefix(words))?;
    (!header.starts_with("[CIRCULAR")).then_some(header)
}

/// Reads Java's `... 12 more`, and Logback's `... 12 common frames omitted`.
fn shared_frames(line: &str) -> Option<usize> {
    let (count, _) = line.strip_prefix("... ")?.split_once(' ')?;
    count.parse().ok()
}

/// Parses Python's tracebacks. The root cause comes first, and the innermost frame last.
fn python(text: &str) -> Option<Stack<'_>> {
    let mut root: Option<Stack<'_>> = None;
    for traceback in text.split("Traceback (most recent call last):").skip(1) {
        let lines = traceback.lines().skip(1);
        let body = Vec::from_iter(lines.clone().take_while(|line| line.starts_with(' ')));
        let header = lines.clone().nth(body.len()).unwrap_or_default();

        let root = root.get_or_insert_with(|| Stack::from_header(header));
        // A traceback ends at the handler, so the wrapping exceptions have the outer frames.
        for line in body.iter().rev() {
            root.push(frames::python(line));
        }
    }
    root
}

/// Parses the first goroutine of a panic. Each frame has a line for the function, and one for the
/// file.
fn go(text: &str) -> Option<Stack<'_>> {
    let is_goroutine = |line: &str| line.starts_with("goroutine ") && line.ends_with("]:");
    let start = text.lines().position(is_goroutine)?;

    let header = text.lines().take(start).find(|line| line.contains("panic"));
    let message = header.and_then(|line| line[line.find("panic")?..].split_once(": "));
    let mut stack = Stack {
        kind: "panic",
        message: message.map_or("", |(_, message)| message),
        frames: Vec::new(),
    };

    let mut lines = text.lines().skip(start + 1);
    while let (Some(function), Some(file)) = (lines.next(), lines.next()) {
        if !file.starts_with('\t') || function.starts_with("created by ") {
            break;
        }
        // The frames above `panic` belong to the handler that recovered.
        if function.starts_with("panic(") {
            stack.frames.clear();
        }
        stack.push(frames::go(function, file));
    }
    Some(stack)
}
