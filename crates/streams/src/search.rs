//! Plans and runs a log query. Cheap filters run first, on whole columns. The other stages then run
//! line by line.

use arrow_array::{Array, StringArray};
use bonghwa_block::{BlockError, Column, Predicate};
use bonghwa_logql::{LabelSet, Line, LineFilter, Pipeline, Pushdown, Selector, Wanted};
use bonghwa_timeseries::Matcher;
use memchr::memmem::Finder;

use crate::cells::{Cells, Classes, FEW};
use crate::labels::{LabelReader, OTLP_FIELDS, envelope};
use crate::{BODY, Keys, LEVEL, SCOPE, SERVICE, TIME, Table};

/// The number of log lines between two checks of whether the query must stop.
const CHECK_EVERY: usize = 16;

/// A callback that returns an error if the query must stop.
type Check<'a, E> = &'a dyn Fn() -> Result<(), E>;

/// The plan for running a log query on a given set of blocks and tails.
pub struct Search {
    /// The attribute keys and service names in the blocks and tails to search.
    pub keys: Keys,
    /// The predicate for pruning blocks and granules. Every row that the query selects satisfies
    /// it.
    pub predicate: Predicate,
    steps: Vec<Step>,
    rest: Pipeline,
    /// Whether the `json` stage may need the original JSON lines from which the distributor
    /// extracted log bodies.
    has_envelopes: bool,
    now: i64,
}

enum Step {
    Label(Matcher, Vec<Column>),
    Line(LineFilter),
}

/// The result of a pipeline for each row. Rows with identical input may share one result.
pub struct Outcomes<T> {
    /// For each row, the index of its result in `results`.
    pub of_row: Vec<u32>,
    /// The pipeline's results. `None` means that a filter dropped the line.
    pub results: Vec<Option<T>>,
}

impl Search {
    /// Plans a log query. `output` names the labels that the caller reads. `now` is the current
    /// time for templates.
    pub fn new(selector: &Selector, output: &Wanted, keys: Keys, now: i64) -> Self {
        let Pushdown {
            matchers,
            filters,
            parsed,
            rest,
        } = selector.pipeline.split(output);
        let (mut predicate, mut steps) = (Predicate::default(), Vec::new());
        let name = |matcher: &Matcher| Wanted::of([&matcher.name]);
        let of_streams = selector
            .matchers
            .iter()
            .map(|matcher| (matcher, keys.resource_columns(&name(matcher))));
        for (matcher, columns) in
            of_streams.chain(matchers.iter().map(|m| (m, keys.columns(&name(m)))))
        {
            let takes_all = keys
                .services()
                .is_some_and(|all| all.iter().all(|service| matcher.matches(service)));
            if !(takes_all && matcher.name == "service_name") {
                keys.push_down(matcher, &columns, &mut predicate);
                steps.push(Step::Label(matcher.clone(), columns));
            }
        }
        predicate
            .needles
            .extend(filters.iter().flat_map(LineFilter::needles));
        steps.extend(filters.into_iter().map(Step::Line));
        let has_envelopes =
            rest.parses_json() && !keys.resource_columns(&Wanted::of(["exporter"])).is_empty();
        for matcher in parsed
            .iter()
            .filter(|matcher| !has_envelopes && keys.columns(&name(matcher)) == [SCOPE])
        {
            // The filtered label is not stored, so its value must occur in the log body. Build
            // needles only from characters that JSON and logfmt do not escape.
            let plain = matcher
                .value
                .split(|c: char| !c.is_ascii_alphanumeric() && !"-_.: ".contains(c));
            predicate.needles.extend(
                plain
                    .filter(|text| text.len() > 4)
                    .map(|text| vec![text.to_owned()]),
            );
            steps.push(Step::Line(LineFilter::may_yield(&matcher.value)));
        }
        Search {
            keys,
            predicate,
            steps,
            rest,
            has_envelopes,
            now,
        }
    }

    /// Returns the columns to load for each filter that [`Search::narrow`] applies.
    pub fn steps(&self) -> Vec<Vec<Column>> {
        let columns = |step: &Step| {
            if let Step::Label(_, columns) = step {
                columns.clone()
            } else {
                vec![BODY]
            }
        };
        self.steps.iter().map(columns).collect()
    }

    /// Returns the pipeline stages that run line by line, after the filters on columns.
    pub fn rest(&self) -> &Pipeline {
        &self.rest
    }

    /// Returns the columns that [`Search::run`] reads.
    pub fn columns(&self, output: &Wanted) -> Vec<Column> {
        let mut columns = self.label_columns(output);
        columns.extend(self.rest.reads_line().then_some(BODY));
        columns.extend(
            self.rest
                .templates()
                .any(|template| template.reads_time())
                .then_some(TIME),
        );
        columns.extend(self.has_envelopes.then_some(Column::Base("body_type")));
        columns
    }

    /// Returns the stored columns that the filters need, plus those for `more`. Use it to fetch all
    /// columns in one read.
    pub fn all_columns(&self, more: Vec<Column>) -> Vec<Column> {
        let mut columns = [vec![TIME, SERVICE], self.steps().concat(), more].concat();
        columns.extend(columns.contains(&LEVEL).then_some(BODY));
        self.keys.stored(columns)
    }

    /// Applies the column filter with the index `step`, and drops the rows that fail it.
    pub fn narrow<E: From<BlockError>>(
        &self,
        step: usize,
        table: &mut Table,
        check: Check<'_, E>,
    ) -> Result<(), E> {
        let kept = match &self.steps[step] {
            Step::Label(matcher, columns) => match (
                &columns[..],
                columns.first().map(|first| table.cells(first)),
            ) {
                // Test each row directly. Grouping equal values first would not help, because ids
                // rarely repeat.
                (
                    [Column::Attribute { .. } | Column::Base("trace_id" | "span_id")],
                    Some(cells @ Cells::Texts(_)),
                ) if !matcher.is_costly() && !matcher.name.ends_with(bonghwa_logql::EXTRACTED) => {
                    let if_empty = matcher.matches("");
                    (0..table.rows())
                        .map(|row| cells.text(row))
                        .map(|text| {
                            if text.is_empty() {
                                if_empty
                            } else {
                                matcher.matches(text)
                            }
                        })
                        .collect()
                }
                _ => {
                    let test = |labels: &mut LabelSet| {
                        Ok(matcher.matches(labels.get(&matcher.name)).then_some(()))
                    };
                    table.by_labels(columns, check, test)?.passed()
                }
            },
            Step::Line(filter) => match (filter.texts(), table.cells(&BODY)) {
                (Some(texts), Cells::Texts(bodies)) => containing(bodies, &texts),
                (_, bodies) => {
                    // A regular expression is fastest on the first thread that uses it, so each
                    // call gets a copy.
                    let filter = filter.clone();
                    checked(0..table.rows(), check, |row| {
                        Ok(filter.matches(bodies.text(row)))
                    })?
                }
            },
        };
        Ok(table.retain(kept)?)
    }

    /// Runs the stages that work line by line, and calls `each` with the lines that pass. The text
    /// of a line is filled in only if [`Pipeline::reads_line`] is true.
    pub fn run<T, E>(
        &self,
        table: &Table,
        output: &Wanted,
        check: Check<'_, E>,
        mut each: impl FnMut(&mut Line) -> Result<T, E>,
    ) -> Result<Outcomes<T>, E> {
        let (wanted, columns, reads_line) = (
            self.rest.wanted(output),
            self.label_columns(output),
            self.rest.reads_line(),
        );
        let Classes { of_row, first_rows } = if reads_line {
            Classes::apart(table.rows())
        } else {
            table.classes(&columns)
        };
        let (mut reader, mut line) = (LabelReader::new(table, &columns), Line::default());
        let (body, times) = (table.texts(&BODY), table.times());
        let results = checked(first_rows.into_iter(), check, |row| {
            reader.read(row, &mut line.labels);
            if reads_line {
                body(row).clone_into(&mut line.text);
                line.time = times.get(row).copied().unwrap_or_default();
                line.envelope = (self.has_envelopes && line.labels.get("exporter") == "OTLP")
                    .then(|| envelope(table, row));
            }
            self.rest
                .run(&mut line, &wanted, self.now)
                .then(|| each(&mut line))
                .transpose()
        })?;
        Ok(Outcomes { of_row, results })
    }

    fn label_columns(&self, output: &Wanted) -> Vec<Column> {
        let mut wanted = if self.has_envelopes {
            Wanted::All
        } else {
            self.rest.wanted(output)
        };
        if self.rest.reads_line() && (wanted.has("severity_text") || wanted.has("severity_number"))
        {
            // Also read the fields that show whether a record came from Loki's push API. The
            // severity of such a record was only inferred, so a parser stage may overwrite it.
            OTLP_FIELDS.iter().for_each(|name| wanted.add(name));
        }
        self.keys.columns(&wanted)
    }
}

impl Table {
    /// Calls `each` once for each distinct set of labels that these columns give.
    pub fn by_labels<T, E>(
        &self,
        columns: &[Column],
        check: Check<'_, E>,
        mut each: impl FnMut(&mut LabelSet) -> Result<Option<T>, E>,
    ) -> Result<Outcomes<T>, E> {
        let Classes { of_row, first_rows } = self.classes(columns);
        let (mut reader, mut labels) = (LabelReader::new(self, columns), LabelSet::default());
        let results = checked(first_rows.into_iter(), check, |row| {
            reader.read(row, &mut labels);
            each(&mut labels)
        })?;
        Ok(Outcomes { of_row, results })
    }
}

impl<T> Outcomes<T> {
    /// Returns, for each row, whether it passed the filters.
    pub fn passed(&self) -> Vec<bool> {
        let mut passing = (0..)
            .zip(&self.results)
            .filter(|(_, result)| result.is_some())
            .map(|(at, _)| at);
        match (passing.next(), passing.next()) {
            (Some(only), None) => self.of_row.iter().map(|at| *at == only).collect(),
            _ => self
                .of_row
                .iter()
                .map(|at| self.results[*at as usize].is_some())
                .collect(),
        }
    }

    /// Counts, for each pipeline result, the rows in the given range that share it.
    pub fn counts(&self, rows: std::ops::Range<usize>) -> Vec<u32> {
        let mut counts = vec![0; self.results.len()];
        match &mut counts[..] {
            [only] => *only = rows.len() as u32,
            few if few.len() <= FEW => (0..).zip(few).for_each(|(at, count)| {
                *count = self.of_row[rows.clone()]
                    .iter()
                    .map(|own| u32::from(*own == at))
                    .sum();
            }),
            counts => self.of_row[rows]
                .iter()
                .for_each(|at| counts[*at as usize] += 1),
        }
        counts
    }

    /// Returns the index and result of each row that passed the filters.
    pub fn rows(&self) -> impl Iterator<Item = (usize, &T)> {
        self.of_row
            .iter()
            .enumerate()
            .filter_map(|(row, at)| Some((row, self.results[*at as usize].as_ref()?)))
    }
}

fn checked<T, E>(
    rows: impl ExactSizeIterator<Item = usize>,
    check: Check<'_, E>,
    mut each: impl FnMut(usize) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    let mut results = Vec::with_capacity(rows.len());
    for row in rows {
        if results.len() % CHECK_EVERY == 0 {
            check()?;
        }
        results.push(each(row)?);
    }
    Ok(results)
}

/// Marks the log bodies that contain any of the search strings. For speed, it searches all bodies
/// as one buffer.
fn containing(bodies: &StringArray, texts: &[&Finder<'_>]) -> Vec<bool> {
    let (mut found, offsets) = (vec![false; bodies.len()], bodies.value_offsets());
    let all = &bodies.value_data()[..offsets[bodies.len()] as usize];
    for text in texts {
        let mut row = 0;
        while let Some(at) = text
            .find(&all[offsets[row] as usize..])
            .filter(|_| row < bodies.len())
        {
            let end = offsets[row] as usize + at + text.needle().len();
            // Find the log body in which the match ends. Ignore the match if it began in an earlier
            // body.
            row += offsets[row + 1..]
                .iter()
                .take_while(|next| (**next as usize) < end)
                .count();
            if offsets[row] as usize + text.needle().len() <= end {
                found[row] = true;
                row += 1;
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_found_only_inside_one_body() {
        let bodies = StringArray::from(vec!["ab", "a", "", "aab", "a", "b", "", "aba", "ba", ""])
            .slice(1, 9);
        for text in ["", "a", "ab", "aa", "aba", "ba", "baba", "c"] {
            let expected = Vec::from_iter(bodies.iter().flatten().map(|body| body.contains(text)));
            assert_eq!(
                containing(&bodies, &[&Finder::new(text)]),
                expected,
                "{text}"
            );
        }
    }
}
