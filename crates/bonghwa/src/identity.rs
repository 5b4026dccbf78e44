//! A node's identity: its name, and an incarnation number that distinguishes it from a copy of its
//! disk.
//!
//! The disk stores the name from the first start, because a host's name may change. It
//! also stores the incarnation that meta knows. Each start picks a new incarnation, writes it
//! beside the old one, registers, and then removes the old one. A crash in between leaves both, and
//! meta knows one of them. A copied disk holds an outdated incarnation.
//!
//! A copied or restored disk is refused. A second stateless node with the same name is not.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use bonghwa_cluster::{node_id, seam};
use parking_lot::Mutex;

use crate::config::Config;
use crate::storage;

/// The number of unfinished starts whose incarnations are kept.
const MAX_UNFINISHED: usize = 1_000;

/// The data directories that this process has locked. The locks last until it ends.
static LOCKED: Mutex<BTreeMap<PathBuf, File>> = Mutex::new(BTreeMap::new());

/// Who this node is in the cluster.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The id in the catalog, and for votes in the log.
    pub id: u64,
    /// The name that the data directory has known since its first start.
    pub name: String,
    /// Identifies this start of the process. 0 for a node without a disk.
    pub incarnation: u64,
    /// Earlier incarnations that meta may know. Empty on the first start.
    pub previous: Vec<u64>,
}

impl Identity {
    /// Returns the identity of a stateless node, which consists of its name only.
    pub fn without_disk(config: &Config) -> Self {
        let name = configured_name(config);
        Identity {
            id: node_id(&name),
            name,
            incarnation: 0,
            previous: Vec::new(),
        }
    }

    /// Reads the identity from the data directory, and stores a new incarnation there.
    pub fn of_disk(config: &Config) -> Result<Self> {
        lock_data_dir(config)?;
        let name = remembered_name(config)?;
        let path = config.data_dir.join("node-incarnation");
        let previous = incarnations(&path)?;
        let identity = Identity {
            id: crate::disk_id::of_log(config, &name)?,
            name,
            incarnation: seam::random() | 1,
            previous,
        };
        identity.write(&path, true)?;
        Ok(identity)
    }

    /// Removes the earlier incarnations, once meta knows the current one.
    pub fn registered(&self, config: &Config) -> Result<()> {
        if self.incarnation == 0 {
            return Ok(());
        }
        self.write(&config.data_dir.join("node-incarnation"), false)
    }

    fn write(&self, path: &Path, with_previous: bool) -> Result<()> {
        let mut text = format!("{:x}\n", self.incarnation);
        // Each unfinished start adds an incarnation. The oldest is the last one that was
        // registered for certain, so it always stays.
        let unfinished = self.previous.iter().take(MAX_UNFINISHED);
        let oldest = self.previous.iter().skip(MAX_UNFINISHED).next_back();
        for previous in unfinished.chain(oldest).filter(|_| with_previous) {
            text += &format!("{previous:x}\n");
        }
        remember(&text, path).with_context(|| format!("writing {}", path.display()))
    }
}

/// Creates the data directory and locks it. Call this before any change to the directory.
pub fn lock_data_dir(config: &Config) -> Result<()> {
    let directory = &config.data_dir;
    let shown = directory.display();
    let mut locked = LOCKED.lock();
    if locked.contains_key(directory) {
        return Ok(());
    }
    storage::create_directory(directory).with_context(|| format!("data_dir: creating {shown}"))?;
    // The directory itself is locked, because a new file would need space on a full disk.
    let file = File::open(directory).with_context(|| format!("data_dir: opening {shown}"))?;
    match file.try_lock() {
        Ok(()) => drop(locked.insert(directory.clone(), file)),
        Err(TryLockError::WouldBlock) => bail!(
            "data_dir is {shown}, and another process uses it: stop that process, or use another directory"
        ),
        // NFS cannot lock a directory. The log's own lock still refuses a second process.
        Err(TryLockError::Error(error)) => tracing::debug!(%error, "data_dir is not locked"),
    }
    Ok(())
}

fn incarnations(path: &Path) -> Result<Vec<u64>> {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    };
    let parse = |line: &str| u64::from_str_radix(line, 16);
    text.lines()
        .map(parse)
        .collect::<Result<_, _>>()
        .with_context(|| format!("{} is damaged", path.display()))
}

/// Returns the name of a node that starts for the first time.
fn configured_name(config: &Config) -> String {
    if config.node_name.is_empty() {
        host_name()
    } else {
        config.node_name.clone()
    }
}

/// This machine's name.
pub fn host_name() -> String {
    // This file exists on Linux. On other systems, the configuration must name each node.
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if host.trim().is_empty() {
        "bonghwa".into()
    } else {
        host.trim().to_owned()
    }
}

/// Returns the name from the first start. The host name may have changed since, for example in a
/// recreated container.
fn remembered_name(config: &Config) -> Result<String> {
    let path = config.data_dir.join("node-name");
    let kept = match std::fs::read_to_string(&path) {
        Ok(kept) => kept.trim().to_owned(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    };
    if kept.is_empty() {
        let name = configured_name(config);
        remember(&name, &path).with_context(|| format!("writing {}", path.display()))?;
        return Ok(name);
    }
    if !config.node_name.is_empty() && config.node_name != kept {
        bail!(
            "node_name is {:?}, but {} belongs to node {kept:?}: use that name, or another data directory",
            config.node_name,
            config.data_dir.display()
        );
    }
    Ok(kept)
}

/// Writes a file atomically: a crash leaves either the old or the new content.
pub fn remember(text: &str, path: &Path) -> std::io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), storage::sync)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(data_dir: &Path) -> Config {
        Config {
            data_dir: data_dir.to_owned(),
            ..Config::default()
        }
    }

    #[test]
    fn a_name_outlives_the_hosts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node-name");
        let first = remembered_name(&config(dir.path())).unwrap();
        assert_eq!(
            (std::fs::read_to_string(&path).unwrap(), !first.is_empty()),
            (first.clone(), true)
        );

        std::fs::write(&path, "other-host\n").unwrap();
        assert_eq!(remembered_name(&config(dir.path())).unwrap(), "other-host");
        let named = Config {
            node_name: "third".into(),
            ..config(dir.path())
        };
        let error = remembered_name(&named).unwrap_err().to_string();
        assert!(
            error.contains("node_name is \"third\"") && error.contains("other-host"),
            "{error}"
        );
    }

    #[test]
    fn an_empty_name_is_none() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("node-name"), "").unwrap();
        let named = Config {
            node_name: "third".into(),
            ..config(dir.path())
        };
        assert_eq!(remembered_name(&named).unwrap(), "third");
        assert_eq!(remembered_name(&config(dir.path())).unwrap(), "third");
    }

    #[test]
    fn no_number_of_failed_starts_forgets_the_registered_incarnation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node-incarnation");
        std::fs::write(&path, "1\n".repeat(MAX_UNFINISHED) + "abc\n").unwrap();
        for _ in 0..3 {
            let previous = Identity::of_disk(&config(dir.path())).unwrap().previous;
            assert_eq!(previous.last(), Some(&0xabc));
            assert!(previous.len() <= MAX_UNFINISHED + 2);
        }
    }

    #[test]
    fn a_start_that_was_not_registered_forgets_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let first = Identity::of_disk(&config(dir.path())).unwrap();
        assert!(first.previous.is_empty());
        first.registered(&config(dir.path())).unwrap();
        let second = Identity::of_disk(&config(dir.path())).unwrap();
        let third = Identity::of_disk(&config(dir.path())).unwrap();
        assert_eq!(third.previous, [second.incarnation, first.incarnation]);
        third.registered(&config(dir.path())).unwrap();
        assert_eq!(
            Identity::of_disk(&config(dir.path())).unwrap().previous,
            [third.incarnation]
        );
    }
}
