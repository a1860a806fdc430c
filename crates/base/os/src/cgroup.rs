//! The memory limit that the process's control group imposes, as in containers and systemd units.

use std::{fs, path::Path};

/// Values at or above this mean no limit. Version 1 of control groups has no other way to express that.
const UNLIMITED: u64 = 1 << 60;

/// The memory limit of this process in bytes; `None` if there is none.
pub fn limit() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    lowest(&groups, Path::new("/sys/fs/cgroup"))
}

/// The lowest limit of the process's groups (`groups`, in the format of `/proc/self/cgroup`) and their
/// parents.
fn lowest(groups: &str, root: &Path) -> Option<u64> {
    let limits = groups.lines().filter_map(|line| {
        let mut parts = line.splitn(3, ':').skip(1);
        let controllers = parts.next()?;
        let path = parts.next()?;
        let (root, files): (_, &[&str]) = match controllers {
            // Above `memory.high`, the kernel slows the process down until it hardly runs.
            "" => (root.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                (root.join("memory"), &["memory.limit_in_bytes"])
            }
            _ => return None,
        };
        // In a container, the path may refer to the host's hierarchy. The root is then the container's own group.
        let around = Path::new(path.trim_start_matches('/')).ancestors();
        let paths = around.flat_map(|group| files.iter().map(move |file| group.join(file)));
        paths.filter_map(|path| fs::read_to_string(root.join(path)).ok()?.trim().parse().ok()).min()
    });
    limits.min().filter(|bytes| *bytes < UNLIMITED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_limit_applies() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("a.slice/memory.max", "1000\n");
        write("a.slice/b.service/memory.max", "max\n");
        write("a.slice/b.service/memory.high", "max\n");
        write("a.slice/d.service/memory.high", "700\n");
        write("memory/c/memory.limit_in_bytes", "500\n");
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        for (groups, bytes) in [
            ("0::/a.slice/b.service\n", Some(1000)),
            ("0::/a.slice/d.service\n", Some(700)),
            ("0::/\n", None),
            ("5:cpu,memory:/c\n0::/a.slice\n", Some(500)),
            ("5:memory:/\n", None),
            ("nonsense", None),
        ] {
            assert_eq!(lowest(groups, root.path()), bytes, "{groups}");
        }
    }
}
