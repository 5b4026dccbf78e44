//! Runs commands, and prints the progress of a long task: each step with its start time.

use std::fs::File;
use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

const SIGN_OF_LIFE: Duration = Duration::from_secs(30);
const TICK: Duration = Duration::from_millis(100);

/// Starts the clock of [`say`] if it does not run yet. Returns when it started.
pub fn start_clock() -> Instant {
    static START: OnceLock<Instant> = OnceLock::new();
    *START.get_or_init(Instant::now)
}

/// Prints a line with the time since the start.
pub fn say(text: &str) {
    let seconds = start_clock().elapsed().as_secs();
    eprintln!("[{:2}:{:02}] {text}", seconds / 60, seconds % 60);
}

/// Runs a command whose output the person wants to see.
pub fn show(command: &mut Command) -> Result<()> {
    say(&line(command));
    let status = command.status().with_context(|| starting(command))?;
    ensure!(status.success(), "`{}` ended with {status}", line(command));
    Ok(())
}

/// Runs a command, and returns its standard output. Its standard error becomes the error's text,
/// unless the caller has directed it elsewhere.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| starting(command))?;
    ensure!(
        output.status.success(),
        "`{}` ended with {}\n{}",
        line(command),
        output.status,
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Runs a command whose output matters only if it fails.
pub fn quietly(what: &str, command: &mut Command) -> Result<()> {
    // Steps run side by side, so each one needs its own log.
    static STEPS: AtomicU32 = AtomicU32::new(0);
    let step = STEPS.fetch_add(1, Ordering::Relaxed);
    let log = std::env::temp_dir().join(format!("xtask-{}-{step}.log", std::process::id()));
    let file = File::create(&log)?;

    say(what);
    let began = Instant::now();
    command.stdin(Stdio::null());
    command.stdout(file.try_clone()?).stderr(file);
    let mut child = command.spawn().with_context(|| starting(command))?;

    let mut next = SIGN_OF_LIFE;
    let status = loop {
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if began.elapsed() >= next {
            say(&format!("  still {what}"));
            next += SIGN_OF_LIFE;
        }
        std::thread::sleep(TICK);
    };

    let output = std::fs::read(&log)?;
    std::fs::remove_file(&log)?;
    if !status.success() {
        std::io::stderr().write_all(&output)?;
        bail!("`{}` ended with {status}", line(command));
    }
    say(&format!(
        "  done in {} s: {what}",
        began.elapsed().as_secs()
    ));
    Ok(())
}

/// Returns a command as a person would type it.
pub fn line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    words.join(" ")
}

fn starting(command: &Command) -> String {
    format!("starting {}", command.get_program().display())
}
