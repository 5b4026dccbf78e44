//! What commands print. These macros replace the standard ones in the whole crate, so that every
//! command gets two guards:
//!
//! - Control characters are escaped, because a message may quote telemetry or a file.
//! - A reader such as `head` may close the output. The command then finishes its work in silence,
//!   and keeps its exit code.

use std::fmt::{Arguments, Write as _};
use std::io::{ErrorKind, Write};

macro_rules! print {
    ($($part:tt)*) => { $crate::output::to_stdout(format_args!($($part)*), "") };
}

macro_rules! println {
    () => { $crate::output::to_stdout(format_args!(""), "\n") };
    ($($part:tt)*) => { $crate::output::to_stdout(format_args!($($part)*), "\n") };
}

macro_rules! eprintln {
    ($($part:tt)*) => { $crate::output::to_stderr(format_args!($($part)*)) };
}

/// Ends the process if the output fails for another reason than a reader that left.
pub fn to_stdout(text: Arguments<'_>, end: &str) {
    let mut out = std::io::stdout().lock();
    let text = escaped(text) + end;
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    if let Err(error) = written
        && error.kind() != ErrorKind::BrokenPipe
    {
        eprintln!("bonghwa: the output cannot be written: {error}");
        std::process::exit(1);
    }
}

pub fn to_stderr(line: Arguments<'_>) {
    // There is no other place to report this error.
    let _ = std::io::stderr().write_all((escaped(line) + "\n").as_bytes());
}

/// Escapes as JSON does, so that printed JSON stays valid.
fn escaped(text: Arguments<'_>) -> String {
    let mut shown = String::new();
    for character in text.to_string().chars() {
        if character.is_control() && !matches!(character, '\n' | '\t') {
            let _infallible = write!(shown, "\\u{:04x}", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_line_breaks_and_tabs_reach_the_terminal() {
        assert_eq!(
            escaped(format_args!("봉화\t\x1b[2J\r\u{9b}\n")),
            "봉화\t\\u001b[2J\\u000d\\u009b\n"
        );
    }
}
