//! Any program that listens on a port, as a process.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use tempfile::NamedTempFile;

use crate::server::{CommandLine, Process};
use crate::{ports, wait};

/// A running program. It is killed when it is dropped.
pub struct Program {
    process: Process,
    _log: NamedTempFile,
}

impl Program {
    /// Returns a `HOST:PORT` that nobody listens on.
    pub fn address() -> Result<String> {
        Ok(format!("127.0.0.1:{}", ports::free()?))
    }

    /// Starts a program, and waits until it listens on an address.
    pub async fn start(program: PathBuf, args: &[String], address: &str) -> Result<Self> {
        let log = NamedTempFile::new()?;
        let mut running = Program {
            process: Process {
                child: None,
                log: log.path().into(),
            },
            _log: log,
        };
        running.process.spawn(&CommandLine {
            program,
            args: args.iter().map(Into::into).collect(),
            env: vec![],
        })?;
        let listens = wait::until("the program listens", Duration::from_secs(120), || {
            std::future::ready(match running.process.check_alive() {
                Ok(()) => std::net::TcpStream::connect(address)
                    .map(|_| Ok(()))
                    .map_err(|error| error.to_string()),
                exit => Ok(exit),
            })
        });
        listens
            .await
            .with_context(|| running.process.log_tail())??;
        Ok(running)
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
    }
}
