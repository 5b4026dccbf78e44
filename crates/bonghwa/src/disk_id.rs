//! The id of a node with a disk. It lies beside the log, because the log's votes belong to it.
//!
//! A new log draws a new id, whatever the node's name. So a node that has lost its disk is a new
//! member, and cannot vote a second time in the name of the old one.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result};
use bonghwa_cluster::{node_id, seam};
use bonghwa_protocol::RemoteOptions;

use crate::config::Config;
use crate::identity::remember;
use crate::{node, storage};

const FILE: &str = "node-id";
/// Every log has this file of RocksDB.
const OF_EVERY_LOG: &str = "CURRENT";

/// Returns the id of the log in the data directory. A new log gets one.
pub fn of_log(config: &Config, name: &str) -> Result<u64> {
    read_or_draw(&config.data_dir.join("log"), name, || has_entries(config))
}

fn has_entries(config: &Config) -> Result<bool> {
    let (host, _) = node::open_log(config, 0, &RemoteOptions::default())?;
    for group in host.store().group_names()? {
        if host.has_entries(&group)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn read_or_draw(
    directory: &Path,
    name: &str,
    has_entries: impl Fn() -> Result<bool>,
) -> Result<u64> {
    let path = directory.join(FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            let id = text.trim().parse();
            return id.with_context(|| format!("{} is damaged", path.display()));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    }

    // Releases before 0.2.0 derived the id from the name. They also left an empty log on a new
    // disk.
    let id = if directory.join(OF_EVERY_LOG).exists() && has_entries()? {
        node_id(name)
    } else {
        node_id(&format!("{name}/{}", seam::random()))
    };
    storage::create_directory(directory)
        .and_then(|()| remember(&id.to_string(), &path))
        .with_context(|| format!("writing {}", path.display()))?;
    Ok(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_keeps_its_id_and_a_new_log_gets_another() {
        let disk = tempfile::tempdir().unwrap();
        let log = disk.path().join("log");
        let of_log = |log: &Path, name| read_or_draw(log, name, || Ok(true));
        let first = of_log(&log, "a").unwrap();
        std::fs::write(log.join(OF_EVERY_LOG), "").unwrap();
        assert_eq!(of_log(&log, "a").unwrap(), first);

        std::fs::remove_file(log.join(FILE)).unwrap();
        assert_eq!(of_log(&log, "a").unwrap(), node_id("a"), "a log of 0.1.0");

        std::fs::remove_file(log.join(FILE)).unwrap();
        let of_empty_log = read_or_draw(&log, "a", || Ok(false)).unwrap();
        assert_ne!(
            of_empty_log,
            node_id("a"),
            "0.1.0 has started on a new disk"
        );

        std::fs::remove_dir_all(&log).unwrap();
        let second = of_log(&log, "a").unwrap();
        assert!(![first, node_id("a")].contains(&second));
    }
}
