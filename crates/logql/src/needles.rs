//! Finds the needles that a log line must contain to match a regular expression. They are looked up
//! in the gram index.

use regex_syntax::hir::{Class, Hir, HirKind};

/// Lists of needles. A log line must contain at least one needle from every list, ignoring ASCII
/// case.
pub type Needles = Vec<Vec<String>>;

/// Returns the needles of a pattern in the syntax of the `regex` crate.
pub fn of_regex(pattern: &str) -> Needles {
    regex_syntax::parse(pattern)
        .map(|tree| of_tree(&tree))
        .unwrap_or_default()
}

/// Returns the needles for a case-insensitive search for this string.
pub fn ignoring_case(text: &str) -> Needles {
    of_regex(&format!("(?i){}", regex::escape(text)))
}

/// Combines the needles of several filters that are joined by `or`.
pub fn either(alternatives: impl IntoIterator<Item = Needles>) -> Needles {
    let mut alternatives = Vec::from_iter(alternatives);
    if alternatives.len() == 1 {
        return alternatives.remove(0);
    }
    let longest = |needles: Needles| {
        needles
            .into_iter()
            .max_by_key(|texts| texts.iter().map(String::len).min())
    };
    let lists: Option<Needles> = alternatives.into_iter().map(longest).collect();
    lists.map(|lists| lists.concat()).into_iter().collect()
}

fn of_tree(tree: &Hir) -> Needles {
    match tree.kind() {
        HirKind::Capture(group) => of_tree(&group.sub),
        HirKind::Repetition(repeated) if repeated.min > 0 => of_tree(&repeated.sub),
        HirKind::Alternation(trees) => either(trees.iter().map(of_tree)),
        HirKind::Concat(trees) => {
            let of_run = |run: &[Hir]| match run.iter().map(literal).collect() {
                Some(text) => vec![vec![text]],
                None => of_tree(&run[0]),
            };
            trees
                .chunk_by(|a, b| literal(a).is_some() && literal(b).is_some())
                .flat_map(of_run)
                .collect()
        }
        _ => literal(tree).map(|text| vec![text]).into_iter().collect(),
    }
}

/// If a parsed regular expression matches only one string, ignoring ASCII case, returns that
/// string.
fn literal(tree: &Hir) -> Option<String> {
    match tree.kind() {
        HirKind::Literal(text) => String::from_utf8(text.0.to_vec()).ok(),
        HirKind::Class(Class::Unicode(class)) => {
            let letter = Some(class.ranges().first()?.start()).filter(char::is_ascii_alphabetic)?;
            let any_case = regex_syntax::parse(&format!("(?i){letter}")).ok()?;
            let mut members = class.iter().flat_map(|range| range.start()..=range.end());
            (any_case == *tree || members.all(|c| c.eq_ignore_ascii_case(&letter)))
                .then(|| letter.to_string())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_required_texts_are_needles() {
        for (pattern, expected) in [
            (r"order \d+ failed", "order & failed"),
            ("(?i)Disk full", "DISK FULL"),
            ("[Tt]imeouts?", "Timeout"),
            ("(refused|timed.out)+ twice", "refused|timed& twice"),
            ("(?i)größe", "GR&E"),
            ("(?i)결제 실패", "결제 실패"),
            ("refused|.", ""),
            ("(refused)*[ab]", ""),
        ] {
            assert_eq!(
                Vec::from_iter(super::of_regex(pattern).iter().map(|any| any.join("|"))).join("&"),
                expected
            );
        }
    }
}
