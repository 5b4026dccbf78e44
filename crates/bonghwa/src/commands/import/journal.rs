//! Records which requests the server has stored in full, so that a repeated import skips them.
//!
//! The file has a header, and then lines `stored HASH` and `salt NUMBER`. It is not synced, because
//! a lost line only causes a request to be sent again.

use std::collections::HashSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use bonghwa_cluster::seam;

const HEADER: &str = "bonghwa import journal 1";

#[derive(Default)]
pub struct Journal {
    file: Option<File>,
    /// The hashes of the requests that earlier runs have stored.
    stored: HashSet<String>,
    /// The start of each idempotency key. The next run keeps it, so the server recognises an
    /// interrupted request.
    salt: String,
}

impl Journal {
    /// Opens or creates the file. Without a path, the journal records nothing.
    pub fn open(path: Option<&Path>) -> Result<Self> {
        let mut journal = Journal::default();
        if let Some(path) = path {
            journal
                .load(path)
                .with_context(|| format!("--journal {}", path.display()))?;
        }
        if journal.salt.is_empty() {
            journal.change_keys()?;
        }
        Ok(journal)
    }

    pub fn is_stored(&self, hash: &str) -> bool {
        self.stored.contains(hash)
    }

    pub fn mark_stored(&mut self, hash: &str) -> Result<()> {
        self.append(&format!("stored {hash}"))
    }

    pub fn idempotency_key(&self, hash: &str) -> String {
        format!("{}-{hash}", self.salt)
    }

    /// Gives all requests new keys. A partly rejected request needs one, or the server could drop
    /// it as a repeat.
    pub fn change_keys(&mut self) -> Result<()> {
        self.salt = seam::random().to_string();
        self.append(&format!("salt {}", self.salt))
    }

    fn load(&mut self, path: &Path) -> Result<()> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(path)?;
        let mut header = Vec::new();
        if (&file).take(HEADER.len() as u64).read_to_end(&mut header)? == 0 {
            file.write_all(HEADER.as_bytes())?;
        } else {
            ensure!(
                header == HEADER.as_bytes(),
                "the file is not a journal. Name a new file"
            );
        }
        for line in BufReader::new(&file).lines() {
            match line?.split_once(' ') {
                Some(("stored", hash)) => _ = self.stored.insert(hash.into()),
                Some(("salt", salt)) => self.salt = salt.into(),
                _ => {}
            }
        }
        self.file = Some(file);
        Ok(())
    }

    fn append(&mut self, line: &str) -> Result<()> {
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        // The line break comes first, so that a line that was cut off by a crash does not spoil the
        // next one.
        file.write_all(format!("\n{line}").as_bytes())
            .context("cannot write to --journal")
    }
}
