//! Measures the disk alone, because slow puts may be caused by it.

use std::{
    fs::File,
    os::unix::fs::FileExt,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;

const WRITES: u64 = 5_000;
const BYTES: u64 = 512;
/// About the interval between puts of the steady load.
const PAUSE: Duration = Duration::from_millis(2);

/// The longest time that one of [`WRITES`] small writes needed to become durable. They overwrite existing
/// space, like records of a log.
pub(crate) fn worst_sync(dir: &Path) -> Result<Duration> {
    let mut worst = Duration::ZERO;
    probe(dir, PAUSE, |number, took| {
        worst = worst.max(took);
        number + 1 < WRITES
    })?;
    Ok(worst)
}

/// Makes small synced writes while `goes_on` returns true. `goes_on` is called with the number and the
/// duration of each write.
pub(crate) fn probe(
    dir: &Path,
    pause: Duration,
    mut goes_on: impl FnMut(u64, Duration) -> bool,
) -> Result<()> {
    let path = dir.join("alone");
    let file = File::create(&path)?;
    // Fill the file with small writes. After one large write, the kernel would sync that whole range whenever
    // a part of it changes.
    (0..WRITES).try_for_each(|number| file.write_all_at(&[0; BYTES as usize], number * BYTES))?;
    file.sync_all()?;
    for number in 0.. {
        let begun = Instant::now();
        file.write_all_at(&[1; BYTES as usize], number % WRITES * BYTES)?;
        file.sync_data()?;
        if !goes_on(number, begun.elapsed()) {
            break;
        }
        thread::sleep(pause);
    }
    Ok(std::fs::remove_file(path)?)
}
