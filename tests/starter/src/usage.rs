//! The CPU time, memory and reads of a process, from Linux's `/proc`.

use std::{fs, io, time::Duration};

/// The unit of CPU times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

/// A kind of memory.
#[derive(Clone, Copy, Debug)]
pub enum Memory {
    /// What is resident now.
    Resident,
    /// The part of that which does not belong to files.
    Anonymous,
    /// The maximum that was resident since the start, or since [`reset_peak`].
    Peak,
}

/// The CPU time of a process with its threads so far, user and system.
///
/// # Errors
/// Fails if there is no such process.
pub fn cpu_time(pid: u32) -> io::Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The name is in parentheses, and may itself contain parentheses and spaces.
    let (_, after_name) = stat.rsplit_once(") ").ok_or_else(|| io::Error::other("stat has no name"))?;
    let ticks: Result<u32, _> = after_name.split(' ').skip(11).take(2).map(str::parse::<u32>).sum();
    Ok(TICK * ticks.map_err(io::Error::other)?)
}

/// The memory of a process, in bytes.
///
/// # Errors
/// Fails if the process has exited.
pub fn memory(pid: u32, kind: Memory) -> io::Result<u64> {
    let name = match kind {
        Memory::Resident => "VmRSS:",
        Memory::Anonymous => "RssAnon:",
        Memory::Peak => "VmHWM:",
    };
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_suffix(" kB"));
    let value = value.ok_or_else(|| io::Error::other(format!("process {pid} has no {name}")))?;
    Ok(value.trim().parse::<u64>().map_err(io::Error::other)? * 1024)
}

/// The bytes that a process has read from files so far, whether they were cached or not.
///
/// # Errors
/// Fails if the process has exited.
pub fn read_bytes(pid: u32) -> io::Result<u64> {
    let counts = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let value = counts.lines().find_map(|line| line.strip_prefix("rchar: "));
    value.unwrap_or_default().parse().map_err(io::Error::other)
}

/// Sets [`Memory::Peak`] to what is resident now.
///
/// # Errors
/// Fails if there is no such process.
pub fn reset_peak(pid: u32) -> io::Result<()> {
    fs::write(format!("/proc/{pid}/clear_refs"), "5")
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{hint::black_box, process, time::Instant};

    use super::*;

    #[test]
    fn work_shows_in_the_readings() {
        const BYTES: usize = 32 << 20;
        let pid = process::id();
        let before = cpu_time(pid).unwrap();
        let begun = Instant::now();
        while cpu_time(pid).unwrap() == before {
            assert!(begun.elapsed() < Duration::from_secs(30), "the CPU time stands still");
        }
        let _held = black_box(vec![1_u8; BYTES]);
        for kind in [Memory::Resident, Memory::Anonymous, Memory::Peak] {
            let bytes = memory(pid, kind).unwrap() as usize;
            assert!((BYTES..8 * BYTES).contains(&bytes), "{kind:?}: {bytes}");
        }
    }
}
