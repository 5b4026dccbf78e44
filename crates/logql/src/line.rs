//! A log line and its labels, on their way through a pipeline. Both reuse their buffers from line
//! to line.

use std::ops::Range;

pub(crate) const ERROR: &str = "__error__";
pub(crate) const ERROR_DETAILS: &str = "__error_details__";
/// The suffix of a label whose name was already taken.
pub const EXTRACTED: &str = "_extracted";

const MAX_LABELS: usize = 2_000;
const MAX_LABEL_BYTES: usize = 2 << 20;

/// A log line.
#[derive(Clone, Debug, Default)]
pub struct Line {
    /// The time in Unix nanoseconds.
    pub time: i64,
    /// The text of the line.
    pub text: String,
    /// The line's stream labels, structured metadata and parsed labels.
    pub labels: LabelSet,
    /// The original JSON line, if the distributor extracted the log body from it. The `json` stage
    /// parses this original.
    pub envelope: Option<String>,
    /// The number that LogQL's `unwrap` stage read from a label.
    pub value: f64,
}

/// Where a label comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Category {
    /// A label of the stream.
    Stream,
    /// Structured metadata.
    Metadata,
    /// Structured metadata that Bonghwa adds but Loki does not. It is visible only to queries that
    /// name the label.
    Hidden,
    /// A stage of the pipeline set the label.
    Parsed,
}

/// The labels of a line.
#[derive(Clone, Debug, Default)]
pub struct LabelSet {
    buffer: String,
    labels: Vec<(Range<usize>, Range<usize>, Category)>,
    pub(crate) unconverted: bool,
}

impl LabelSet {
    /// Removes all labels.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.labels.clear();
        self.unconverted = false;
    }

    /// Returns whether a numeric filter let the line pass because a label was not a number.
    pub fn is_unconverted(&self) -> bool {
        self.unconverted
    }

    /// Returns the name, value and category of each label.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str, Category)> + Clone {
        let text = |range: &Range<usize>| &self.buffer[range.clone()];
        self.labels
            .iter()
            .map(move |(name, value, category)| (text(name), text(value), *category))
    }

    /// Returns the labels in the given categories, for example only the stream labels.
    pub fn of<'a>(
        &'a self,
        categories: &'a [Category],
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.iter()
            .filter(|label| categories.contains(&label.2))
            .map(|(name, value, _)| (name, value))
    }

    /// Returns a label's value, if the line has the label.
    pub fn find(&self, name: &str) -> Option<&str> {
        Some(&self.buffer[self.labels[self.position(name)?].1.clone()])
    }

    /// Returns a label's value. A missing label is empty.
    pub fn get(&self, name: &str) -> &str {
        self.find(name).unwrap_or_default()
    }

    /// Sets a label, or replaces it.
    pub fn set(&mut self, name: &str, value: &str, category: Category) {
        if let Some(at) = self.position(name) {
            self.labels.swap_remove(at);
        }
        self.push(name, value, category);
    }

    /// Adds a label. If a stored label has the same name, the new name gets the suffix
    /// `_extracted`. If a parsed label has the same name and is not empty, the new label is
    /// ignored.
    pub fn add(&mut self, name: &str, value: &str, category: Category) {
        match self.position(name).map(|at| &self.labels[at]) {
            None => self.push(name, value, category),
            Some((_, old, Category::Parsed)) if old.is_empty() => self.set(name, value, category),
            Some((_, _, Category::Hidden)) => self.set(name, value, category),
            Some((_, _, Category::Parsed)) => {}
            Some(_) if name.ends_with(EXTRACTED) => {}
            Some(_) => self.add(&[name, EXTRACTED].concat(), value, category),
        }
    }

    /// Sorts the labels by name.
    pub fn sort(&mut self) {
        self.labels
            .sort_unstable_by_key(|(name, ..)| &self.buffer.as_bytes()[name.clone()]);
    }

    /// Returns the memory that the labels take, in bytes.
    pub fn bytes(&self) -> usize {
        self.buffer.len() + size_of_val(&self.labels[..])
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&str, &str, Category) -> bool) {
        let text = |range: &Range<usize>| &self.buffer[range.clone()];
        self.labels
            .retain(|(name, value, category)| keep(text(name), text(value), *category));
    }

    /// Sets `__error__` and its details, unless an earlier stage has failed.
    pub(crate) fn fail(&mut self, error: &str, details: &str) {
        if self.find(ERROR).is_none() {
            self.retain(|name, _, _| name != ERROR_DETAILS);
            self.append(ERROR, error, Category::Parsed);
            self.append(
                ERROR_DETAILS,
                &details[..details.floor_char_boundary(500)],
                Category::Parsed,
            );
        }
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.labels
            .iter()
            .position(|(own, ..)| &self.buffer.as_bytes()[own.clone()] == name.as_bytes())
    }

    fn push(&mut self, name: &str, value: &str, category: Category) {
        if self.labels.len() >= MAX_LABELS || self.buffer.len() > MAX_LABEL_BYTES {
            return self.fail(
                "LabelLimitErr",
                "a line may have 2000 labels of 2 MiB: name the fields to extract",
            );
        }
        self.append(name, value, category);
    }

    fn append(&mut self, name: &str, value: &str, category: Category) {
        let (start, middle) = (self.buffer.len(), self.buffer.len() + name.len());
        self.buffer.extend([name, value]);
        self.labels
            .push((start..middle, middle..self.buffer.len(), category));
    }
}

/// The labels that can affect the result of a query. Others are neither read nor parsed.
#[derive(Clone, Debug, PartialEq)]
pub enum Wanted {
    /// Any label can affect the result.
    All,
    /// Only the labels with these names can affect the query's result.
    Only(Vec<String>),
}

impl Wanted {
    /// No label affects the result.
    pub const NONE: Wanted = Wanted::Only(Vec::new());

    /// Creates a set with the given label names.
    pub fn of(names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut wanted = Self::NONE;
        names.into_iter().for_each(|name| wanted.add(name.as_ref()));
        wanted
    }

    /// Returns whether a label can affect the query's result.
    pub fn has(&self, name: &str) -> bool {
        match self {
            Wanted::All => true,
            Wanted::Only(names) => names.iter().any(|own| own == name),
        }
    }

    /// Marks a label as needed. For `x_extracted` it also marks `x`, because parsers rename `x`
    /// when that name is taken.
    pub fn add(&mut self, name: &str) {
        for name in [name, name.strip_suffix(EXTRACTED).unwrap_or(name)] {
            if let (false, Wanted::Only(names)) = (self.has(name), &mut *self) {
                names.push(name.to_owned());
            }
        }
    }
}

/// Appends a key to a label name. Characters that a name cannot have become `_`.
pub fn push_label_name(name: &mut String, key: &str) {
    let key = key.trim_ascii();
    if !key.is_empty() && (!name.is_empty() || key.starts_with(|c: char| c.is_ascii_digit())) {
        name.push('_');
    }
    if key
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    {
        return name.push_str(key);
    }
    name.extend(
        key.chars()
            .map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }),
    );
}
