//! Splices test queries and log lines at random, and checks that the parsers never panic on them.
#![allow(clippy::unwrap_used)]

mod support;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

fn spliced(rng: &mut StdRng, texts: &[&str]) -> String {
    let [one, other] = [(); 2].map(|()| *texts.choose(rng).unwrap());
    let [a, b] =
        [one, other].map(|text| text.floor_char_boundary(rng.random_range(0..=text.len())));
    let [c, d] = [(one, a), (other, b)]
        .map(|(text, at)| text.floor_char_boundary(at + rng.random_range(0..5)));
    [
        &one[..a],
        &other[b..d],
        ["", "", "", "봉"].choose(rng).unwrap(),
        &one[c..],
    ]
    .concat()
}

#[test]
fn spliced_queries_and_lines_are_answered() {
    let files =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/logql")).unwrap();
    let mut files =
        Vec::from_iter(files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()));
    files.sort();
    let (mut queries, mut lines) = (Vec::new(), Vec::new());
    for (command, rest) in files
        .iter()
        .flat_map(|file| file.lines())
        .filter_map(|row| row.split_once(' '))
    {
        if command.is_empty() {
            &mut lines
        } else {
            &mut queries
        }
        .push(rest.trim_start_matches(|c| c < 'A'));
    }
    let rng = &mut StdRng::seed_from_u64(21);
    let valid = (0..10_000)
        .filter(|_| support::check(&spliced(rng, &queries), &spliced(rng, &lines)))
        .count();
    assert!(valid > 1_000, "{valid}");
}
