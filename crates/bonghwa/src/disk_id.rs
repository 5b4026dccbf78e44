//! The id of a node with a disk. It lies beside the log, because the log's votes belong to it.
//!
//! A new log draws a new id, whatever the node's name. So a node that has lost its disk is a new
//! member, and cannot vote a second time in the name of the old one.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result};
use bonghwa_cluster::{node_id, seam};

use crate::identity::remember;
use crate::storage;

const FILE: &str = "node-id";
/// Every log has this file of RocksDB.
const OF_EVERY_LOG: &str = "CURRENT";

/// Returns the id of the log in this directory. A new log gets one.
pub fn of_log(directory: &Path, name: &str) -> Result<u64> {
    let path = directory.join(FILE);
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            let id = text.trim().parse();
            return id.with_context(|| format!("{} is damaged", path.display()));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    }
    // Releases before 0.2.0 derived the id from the name.
    if directory.join(OF_EVERY_LOG).exists() {
        return Ok(node_id(name));
    }

    let id = node_id(&format!("{name}/{}", seam::random()));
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
        let first = of_log(&log, "a").unwrap();
        std::fs::write(log.join(OF_EVERY_LOG), "").unwrap();
        assert_eq!(of_log(&log, "a").unwrap(), first);

        std::fs::remove_file(log.join(FILE)).unwrap();
        assert_eq!(of_log(&log, "a").unwrap(), node_id("a"), "a log of 0.1.0");

        std::fs::remove_dir_all(&log).unwrap();
        let second = of_log(&log, "a").unwrap();
        assert!(![first, node_id("a")].contains(&second));
    }
}
