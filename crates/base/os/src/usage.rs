//! The resource usage of this process. The figures come from `/proc`, and are missing on systems without it.

use std::{collections::BTreeMap, fs, path::Path};

use crate::process::Stat;

/// Kernel clock ticks per second in `/proc`, which are fixed on Linux.
pub const TICKS_PER_SECOND: u64 = 100;

/// Totals of the process.
#[derive(Clone, Copy, Debug)]
pub struct Totals {
    /// User and system CPU time.
    pub cpu_seconds: f64,
    /// When it started, in seconds since 1970.
    pub started: Option<f64>,
    /// Size of its address space.
    pub virtual_bytes: u64,
    /// How much of that is in memory.
    pub resident_bytes: u64,
}

/// The totals of this process.
pub fn totals() -> Option<Totals> {
    let stat = Stat::read(Path::new("/proc/self"))?;
    let seconds = |ticks: u64| ticks as f64 / TICKS_PER_SECOND as f64;
    Some(Totals {
        cpu_seconds: seconds(stat.number(14)? + stat.number(15)?),
        started: boot_time().zip(stat.number(22)).map(|(boot, ticks)| boot + seconds(ticks)),
        virtual_bytes: stat.number(23)?,
        resident_bytes: stat.number(24)? * rustix::param::page_size() as u64,
    })
}

fn boot_time() -> Option<f64> {
    let text = fs::read_to_string("/proc/stat").ok()?;
    text.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

/// Number of open file descriptors.
pub fn open_files() -> Option<u64> {
    // Since Linux 6.2, the directory's size is the number of descriptors. Reading the size is faster than listing the
    // directory.
    match fs::metadata("/proc/self/fd").map_or(0, |folder| folder.len()) {
        0 => Some(fs::read_dir("/proc/self/fd").or_else(|_| fs::read_dir("/dev/fd")).ok()?.count() as u64),
        count => Some(count),
    }
}

/// Bytes received and sent in this network namespace.
pub fn network_bytes() -> Option<(f64, f64)> {
    let text = fs::read_to_string("/proc/self/net/netstat").ok()?;
    let mut lines = text.lines().filter(|line| line.starts_with("IpExt:"));
    let names: Vec<&str> = lines.next()?.split_whitespace().collect();
    let values: Vec<&str> = lines.next()?.split_whitespace().collect();
    let value = |name: &str| values.get(names.iter().position(|n| *n == name)?)?.parse().ok();
    Some((value("InOctets")?, value("OutOctets")?))
}

/// A thread of this process.
#[derive(Clone, Debug)]
pub struct Thread {
    /// Its name.
    pub name: String,
    /// The kernel's letter for its state.
    pub state: String,
    /// Its user and system CPU time; see [`TICKS_PER_SECOND`].
    pub ticks: [i64; 2],
}

/// The threads of this process by id.
pub fn threads() -> BTreeMap<u64, Thread> {
    let entries = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let read = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        // A thread may exit at any time.
        let stat = Stat::read(&entry.path())?;
        let ticks = [stat.number(14)?.cast_signed(), stat.number(15)?.cast_signed()];
        Some((id, Thread { state: stat.state().to_owned(), name: stat.name, ticks }))
    };
    entries.filter_map(read).collect()
}

/// The kinds of resident memory with their sizes in bytes.
pub fn memory() -> impl Iterator<Item = (&'static str, i64)> {
    const KINDS: [(&str, &str); 3] =
        [("RssAnon:", "heap and stacks"), ("RssFile:", "mapped files"), ("RssShmem:", "shared memory")];
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    KINDS.into_iter().filter_map(move |(key, name)| {
        let line = status.lines().find_map(|line| line.strip_prefix(key))?;
        let kib: i64 = line.trim().trim_end_matches(" kB").parse().ok()?;
        Some((name, kib << 10))
    })
}
