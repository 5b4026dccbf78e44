//! Patterns such as `<ip> - <_> "<method> <path>"`, for the parser `pattern` and the filters `|>`
//! and `!>`.

/// A parsed LogQL pattern, in which literal text alternates with captures such as `<ip>`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pattern {
    start: String,
    captures: Vec<(String, String)>,
}

impl Pattern {
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut parts = text.split('<');
        let mut pattern = Pattern {
            start: parts.next().unwrap_or_default().into(),
            captures: Vec::new(),
        };
        for part in parts {
            let Some((name, literal)) = part.split_once('>').filter(|(name, _)| is_name(name))
            else {
                pattern
                    .captures
                    .last_mut()
                    .map_or(&mut pattern.start, |(_, literal)| literal)
                    .extend(["<", part]);
                continue;
            };
            if pattern
                .captures
                .last()
                .is_some_and(|(_, literal)| literal.is_empty())
            {
                return Err(format!(
                    "<{name}> directly follows another capture: put text between them"
                ));
            }
            if name != "_" && pattern.names().any(|known| known == name) {
                return Err(format!("the pattern has <{name}> twice: rename one"));
            }
            pattern.captures.push((name.into(), literal.into()));
        }
        Ok(pattern)
    }

    /// Returns the names of the named captures.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.captures
            .iter()
            .map(|(name, _)| name.as_str())
            .filter(|name| *name != "_")
    }

    /// Calls `each` with the name and text of each capture. If a literal is not found, the capture
    /// before it takes the rest of the line.
    pub fn extract(&self, line: &str, mut each: impl FnMut(&str, &str)) {
        let mut rest = line.strip_prefix(&self.start);
        for (name, literal) in &self.captures {
            let Some(text) = rest else { return };
            let parts = text.split_once(literal).filter(|_| !literal.is_empty());
            rest = parts.map(|(_, after)| after);
            if name != "_" {
                each(name, parts.map_or(text, |(before, _)| before));
            }
        }
    }

    /// Converts the pattern to a regular expression that must match the whole log line.
    pub fn to_regex(&self) -> String {
        let literals = [&self.start]
            .into_iter()
            .chain(self.captures.iter().map(|(_, literal)| literal));
        format!(
            "(?s)^{}$",
            Vec::from_iter(literals.map(|literal| regex::escape(literal))).join(".+")
        )
    }
}

fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| !c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}
