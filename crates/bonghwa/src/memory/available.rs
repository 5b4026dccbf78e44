//! Reads the memory limit of the process' cgroup, and the memory of the machine.

use std::fmt;
use std::path::Path;
use std::sync::LazyLock;

/// Where the memory budget comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Key,
    Cgroup,
    Machine,
    /// The system has no `/proc`.
    Assumed,
}

/// The budget on a system that does not tell its memory. Every share is at its maximum with it.
const ASSUMED_BYTES: usize = 8 << 30;

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Source::Key => "memory.limit",
            Source::Cgroup => "the cgroup",
            Source::Machine => "the machine",
            Source::Assumed => "the default",
        })
    }
}

/// Returns the memory that this process could use when it started, in bytes.
pub fn available() -> (usize, Source) {
    static FOUND: LazyLock<(usize, Source)> = LazyLock::new(|| below(Path::new("/")));
    *FOUND
}

fn below(root: &Path) -> (usize, Source) {
    let total = size_in(&root.join("proc/meminfo"), "MemTotal:");
    let machine = total.map_or((ASSUMED_BYTES, Source::Assumed), |bytes| {
        (bytes, Source::Machine)
    });
    match cgroup(root) {
        Some(limit) if limit < machine.0 => (limit, Source::Cgroup),
        _ => machine,
    }
}

/// Reads a line such as `MemTotal: 4 kB` from a file in `/proc`, and returns bytes.
pub(super) fn size_in(file: &Path, name: &str) -> Option<usize> {
    let text = std::fs::read_to_string(file).ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: usize = total.trim().strip_suffix(" kB")?.parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// Returns the lowest limit of the process' cgroup and its ancestors. In a container the path may
/// not exist, and the container's own cgroup is then the last ancestor.
fn cgroup(root: &Path) -> Option<usize> {
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let mut limits = Vec::new();
    for line in groups.lines() {
        let (mount, files, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            // Above `memory.high`, the kernel nearly stops the process.
            ["0", "", group] => ("sys/fs/cgroup", &["memory.max", "memory.high"][..], group),
            [_, controllers, group] if controllers.split(',').any(|name| name == "memory") => (
                "sys/fs/cgroup/memory",
                &["memory.limit_in_bytes"][..],
                group,
            ),
            _ => continue,
        };
        for ancestor in Path::new(group.trim_start_matches('/')).ancestors() {
            for file in files {
                let text = std::fs::read_to_string(root.join(mount).join(ancestor).join(file));
                // Version 2 writes `max` if there is no limit.
                limits.extend(text.ok().and_then(|text| text.trim().parse::<usize>().ok()));
            }
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(groups: &str, limits: &[(&str, &str)]) -> (usize, Source) {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        };
        write("proc/meminfo", "MemTotal:       4 kB\nMemFree: 1 kB");
        write("proc/self/cgroup", groups);
        for (file, text) in limits {
            write(&format!("sys/fs/cgroup/{file}"), text);
        }
        below(root.path())
    }

    #[test]
    fn the_lowest_limit_counts() {
        let (unlimited, machine) = ("9223372036854771712", (4096, Source::Machine));
        assert_eq!(found("0::/", &[("memory.max", "max")]), machine);
        assert_eq!(
            found("0::/", &[("memory.max", "500")]),
            (500, Source::Cgroup)
        );
        let nested = [("a/b/memory.max", "900"), ("a/memory.high", "700")];
        assert_eq!(found("0::/a/b", &nested), (700, Source::Cgroup));

        let (groups, file) = ("4:memory:/docker/1f\n0::/", "memory/memory.limit_in_bytes");
        assert_eq!(found(groups, &[(file, unlimited)]), machine);
        assert_eq!(found(groups, &[(file, "600")]), (600, Source::Cgroup));
    }
}
