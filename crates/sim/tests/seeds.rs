//! A short simulation with fixed seeds, which differ from those of the long runs.
#![allow(clippy::unwrap_used)]

use std::process::{Command, Output};

fn sim(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(arguments)
        .output()
        .unwrap()
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
#[ignore = "tier slow"]
fn no_seed_violates_an_invariant() {
    let run = sim(&["--first", "1", "--seeds", "40", "--jobs", "2"]);
    assert!(run.status.success(), "{}", text(&run));
}

/// Returns the hash of a run. It covers every network call, object store request and fault, each
/// with its time.
fn event_hash(seed: &str) -> u64 {
    let run = sim(&["--quiet", "--seed", seed]);
    let printed = text(&run);
    assert!(run.status.success(), "{printed}");

    let mut words = printed.split(' ').skip_while(|word| *word != "hash");
    u64::from_str_radix(words.nth(1).unwrap(), 16).unwrap()
}

#[test]
#[ignore = "tier slow"]
fn a_seed_is_a_run() {
    let first = event_hash("3");
    assert_eq!(event_hash("3"), first);
    assert_ne!(event_hash("77"), first);
}

/// The invariant checks detect each injected bug.
#[test]
#[ignore = "tier slow"]
fn planted_bugs_are_found() {
    for bug in [
        "ack-before-quorum",
        "flush-twice",
        "commit-without-object",
        "lying-disk",
    ] {
        let run = sim(&[
            "--first", "1", "--seeds", "20", "--jobs", "2", "--stop", "--bug", bug,
        ]);
        assert!(
            !run.status.success(),
            "{bug} was not found:\n{}",
            text(&run)
        );
        assert!(text(&run).contains("VIOLATION"), "{bug}:\n{}", text(&run));
    }
}
