//! The dashboards of a directory. It is read for each request, so a change shows at once.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::UNIX_EPOCH;

use serde::Serialize;

use super::document::{Document, MAX_BYTES, Uid};

/// The `*.json` files of a directory.
#[derive(Default)]
pub(super) struct Directory {
    /// The dashboards by uid. A file without one gets its own name.
    pub dashboards: BTreeMap<String, DashboardFile>,
    pub problems: Vec<Problem>,
}

pub(super) struct DashboardFile {
    pub name: String,
    pub document: Document,
    pub modified_unix_ms: i64,
}

/// A file that is left out.
#[derive(Serialize)]
pub(super) struct Problem {
    file: String,
    message: String,
}

impl Directory {
    pub fn read(path: &Path) -> Self {
        let mut directory = Directory::default();
        let names = file_names(path).unwrap_or_else(|error| {
            directory.leave_out(".", format!("console.dashboards cannot be read: {error}"));
            Vec::new()
        });
        for name in names {
            if let Err(error) = directory.add(path, &name) {
                directory.leave_out(&name, error.to_string());
            }
        }
        directory
    }

    fn add(&mut self, directory: &Path, name: &str) -> io::Result<()> {
        let file = File::open(directory.join(name))?;
        let modified = file.metadata()?.modified()?.duration_since(UNIX_EPOCH);
        let mut bytes = Vec::new();
        file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        let document = Document::parse(&bytes).map_err(io::Error::other)?;

        let stem = name.trim_end_matches(".json");
        let uid = document.uid.as_deref().filter(|uid| !uid.is_empty());
        let uid = Uid::parse(uid.unwrap_or(stem)).map_err(io::Error::other)?;
        if let Some(other) = self.dashboards.get(uid.as_str()) {
            return Err(io::Error::other(format!(
                "{} has the same uid: change one",
                other.name
            )));
        }
        let file = DashboardFile {
            name: name.to_owned(),
            document,
            modified_unix_ms: modified.map_or(0, |time| time.as_millis() as i64),
        };
        self.dashboards.insert(uid.as_str().to_owned(), file);
        Ok(())
    }

    fn leave_out(&mut self, file: &str, message: String) {
        let file = file.to_owned();
        self.problems.push(Problem { file, message });
    }
}

/// Returns the sorted names. Hidden files belong to editors and to Kubernetes.
fn file_names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.ends_with(".json") && !name.starts_with('.'));
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_file_is_reported_and_the_rest_is_kept() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("a.json", r#"{"uid":"jvm","title":"JVM"}"#),
            ("b.json", r#"{"uid":"jvm","title":"Copy"}"#),
            ("broken.json", "{"),
            ("nodes.json", r#"{"uid":null,"title":"Nodes"}"#),
            (".nodes.json", "{"),
            ("notes.txt", ""),
        ] {
            std::fs::write(folder.path().join(name), text).unwrap();
        }

        let directory = Directory::read(folder.path());
        assert_eq!(
            Vec::from_iter(directory.dashboards.keys()),
            ["jvm", "nodes"]
        );
        let left_out = directory.problems.iter().map(|problem| &problem.file);
        assert_eq!(Vec::from_iter(left_out), ["b.json", "broken.json"]);
        assert_eq!(
            Directory::read(&folder.path().join("gone")).problems.len(),
            1
        );
    }
}
