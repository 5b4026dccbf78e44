//! Runs child processes pinned to CPU cores, and measures their CPU time and memory.

use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bonghwa_testkit::wait;
use rustix::fs::{Advice, fadvise};
use serde::Serialize;

/// The server's core. The sender has the other one.
pub const SERVER: &str = "0";
/// Both cores, for measuring the peak throughput.
pub const BOTH: &str = "0,1";
const SENDER: &str = "1";

/// The unit of CPU times in `/proc`. It is a hundredth of a second on every architecture.
const TICK: Duration = Duration::from_millis(10);
const STOP: Duration = Duration::from_secs(60);

/// Pins this process, the sender, to its core.
pub fn pin_sender() -> Result<()> {
    let cores = std::thread::available_parallelism()?.get();
    ensure!(
        cores >= 2,
        "the benchmark needs two cores: one for the server, one for the sender"
    );
    let pid = std::process::id().to_string();
    let output = Command::new("taskset")
        .args(["-a", "-c", "-p", SENDER, &pid])
        .output()
        .context("starting taskset")?;
    ensure!(
        output.status.success(),
        "taskset: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// The CPU time and memory that a process has used so far.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Usage {
    /// User and system time of all its threads.
    pub cpu: Duration,
    /// Current resident memory, in bytes.
    pub memory: u64,
    /// Peak resident memory, in bytes.
    pub peak: u64,
}

/// A program to start, with its arguments.
#[derive(Clone)]
pub struct Program {
    /// The name used in error messages.
    pub name: &'static str,
    pub file: PathBuf,
    pub args: Vec<OsString>,
    /// The cores to run on, in the format of `taskset -c`.
    pub cores: &'static str,
    /// The file that receives the program's stdout and stderr.
    pub log: PathBuf,
}

/// A running child process. Dropping this value kills that process only.
pub struct Process {
    program: Program,
    child: Child,
}

impl Process {
    pub fn start(program: Program) -> Result<Process> {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&program.log)?;
        // `taskset` replaces itself with the program, so the child's process id is the program's.
        let child = Command::new("taskset")
            .args(["-c", program.cores])
            .arg(&program.file)
            .args(&program.args)
            // These variables configure the benchmark tools. The server does not recognise them.
            .env_remove("BONGHWA_CACHE")
            .env_remove("BONGHWA_BIN")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", program.file.display()))?;
        Ok(Process { program, child })
    }

    pub fn usage(&self) -> Result<Usage> {
        let read = |file: &str| {
            let path = format!("/proc/{}/{file}", self.child.id());
            std::fs::read_to_string(path)
                .with_context(|| format!("{} does not run\n{}", self.program.name, self.log()))
        };
        let (memory, peak) = memory(&read("status")?)?;
        Ok(Usage {
            cpu: cpu(&read("stat")?)?,
            memory,
            peak,
        })
    }

    /// Polls `url` until it returns a success status.
    pub async fn ready(
        &mut self,
        http: &reqwest::Client,
        url: &str,
        within: Duration,
    ) -> Result<()> {
        let what = format!("{} becomes ready", self.program.name);
        let answer = wait::until(&what, within, || {
            let ended = self.child.try_wait();
            let request = http.get(url).send();
            async move {
                // Stop polling if the process has exited.
                if let Ok(Some(status)) = ended {
                    return Ok(Err(status));
                }
                match request.await {
                    Ok(answer) if answer.status().is_success() => Ok(Ok(())),
                    Ok(answer) => Err(answer.status().to_string()),
                    Err(error) => Err(error.to_string()),
                }
            }
        });
        match answer.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(status)) => bail!("{} ended with {status}\n{}", self.program.name, self.log()),
            Err(error) => Err(error.context(self.log())),
        }
    }

    /// Returns the resident memory once it is stable: five readings, one second apart, must be
    /// within 1 %.
    pub async fn settled_memory(&self, within: Duration) -> Result<u64> {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        let mut looks: Vec<u64> = vec![];
        for _ in 0..within.as_secs() {
            seconds.tick().await;
            looks.push(self.usage()?.memory);
            if let Some(last) = looks.last_chunk::<5>() {
                let (low, high) = last
                    .iter()
                    .fold((u64::MAX, 0), |(low, high), m| (low.min(*m), high.max(*m)));
                if high - low <= high / 100 {
                    return Ok(high);
                }
            }
        }
        bail!(
            "the memory of {} still moves after {within:?}: {looks:?}",
            self.program.name
        )
    }

    /// Waits for the process to exit by itself. Fails unless the exit status is success.
    pub async fn end(&mut self, within: Duration) -> Result<()> {
        let what = format!("{} ends", self.program.name);
        let status = wait::until(&what, within, || {
            let status = self.child.try_wait();
            async move {
                status
                    .map_err(|e| e.to_string())?
                    .ok_or_else(|| "it still runs".to_owned())
            }
        });
        let status = status.await.with_context(|| self.log())?;
        ensure!(
            status.success(),
            "{} ended with {status}\n{}",
            self.program.name,
            self.log()
        );
        Ok(())
    }

    /// Stops the process, evicts the files below `dir` from the page cache, and starts the program
    /// again.
    pub async fn restart_cold(&mut self, dir: &Path) -> Result<()> {
        // The id of a process that has ended may belong to another process by now.
        if self.child.try_wait()?.is_none() {
            self.terminate().await?;
        }
        for path in files(dir)? {
            let file = File::open(path)?;
            // The kernel does not evict dirty pages.
            file.sync_data()?;
            fadvise(&file, 0, None, Advice::DontNeed)?;
        }
        *self = Process::start(self.program.clone())?;
        Ok(())
    }

    /// Sends SIGTERM to the process and waits until it exits.
    pub async fn stop(mut self) -> Result<()> {
        self.terminate().await
    }

    async fn terminate(&mut self) -> Result<()> {
        // The standard library can only send SIGKILL.
        let pid = self.child.id().to_string();
        let sent = Command::new("sh")
            .args(["-c", "kill -TERM \"$0\"", &pid])
            .status()?;
        ensure!(sent.success(), "could not signal {}", self.program.name);
        let what = format!("{} ends after SIGTERM", self.program.name);
        let ended = wait::until(&what, STOP, || {
            let status = self.child.try_wait();
            async move {
                status
                    .map_err(|e| e.to_string())?
                    .ok_or_else(|| "it still runs".to_owned())
            }
        });
        ended.await.with_context(|| self.log()).map(drop)
    }

    /// Returns the last 30 lines of the process's output.
    fn log(&self) -> String {
        let text = std::fs::read(&self.program.log)
            .map(|b| String::from_utf8_lossy(&b).into_owned())
            .unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// User and system time from `/proc/PID/stat`.
pub fn cpu(stat: &str) -> Result<Duration> {
    // The second field is the program's name in parentheses. It may contain any character.
    let (_, fields) = stat
        .rsplit_once(')')
        .context("/proc/PID/stat has no name")?;
    let ticks = |nth: usize| -> Result<u32> {
        Ok(fields
            .split_whitespace()
            .nth(nth)
            .context("/proc/PID/stat is short")?
            .parse()?)
    };
    Ok(TICK * (ticks(11)? + ticks(12)?))
}

/// VmRSS and VmHWM from `/proc/PID/status`, in bytes.
pub fn memory(status: &str) -> Result<(u64, u64)> {
    let field = |name: &str| -> Result<u64> {
        let line = status
            .lines()
            .find(|l| l.starts_with(name))
            .with_context(|| format!("no {name}"))?;
        Ok(line
            .split_whitespace()
            .nth(1)
            .context("no number")?
            .parse::<u64>()?
            * 1024)
    };
    Ok((field("VmRSS:")?, field("VmHWM:")?))
}

/// A loopback port that nobody listens on.
pub fn free_port() -> Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?
        .local_addr()?
        .port())
}

/// Bytes of all files below a directory.
pub fn directory_size(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    for file in files(dir)? {
        match file.metadata() {
            Ok(metadata) => bytes += metadata.len(),
            // The server may merge and delete files while this function lists them.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| file.display().to_string()),
        }
    }
    Ok(bytes)
}

/// All files below a directory.
pub fn files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = vec![];
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(found),
        entries => entries.with_context(|| dir.display().to_string())?,
    };
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_found_behind_any_name() -> Result<()> {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 2 0 0 0 250 50 0 0 20 0 1 0 5 6 7";
        assert_eq!(cpu(stat)?, Duration::from_secs(3));
        Ok(())
    }

    #[test]
    fn memory_is_in_bytes() -> Result<()> {
        assert_eq!(
            memory("Name:\tx\nVmHWM:\t  20 kB\nVmRSS:\t  10 kB\n")?,
            (10_240, 20_480)
        );
        Ok(())
    }
}
