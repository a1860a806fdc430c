//! Prepares the part of a segment that the next batches will use.
//!
//! A sync is about a third cheaper when the batch overwrites blocks that were written before. Otherwise, it
//! must also write one or two metadata blocks for the file's length and extents. So the log writes zeros
//! ahead of small batches. For large batches, the zeros would cost more than they save. Space is allocated in
//! any case, because the file then has few extents.

use vfs::{File, ZEROS};

use crate::limits::{ALLOCATED_AHEAD_BYTES, ZEROS_AHEAD_BYTES, ZEROS_FOR_BATCHES_MAX, ZEROS_WRITE_BYTES};

/// How far the last segment is prepared. All values are in bytes.
#[derive(Debug, Default)]
pub(crate) struct Ahead {
    /// Mean size of the last batches.
    batch: u64,
    /// End of the zeros, if it is after the last record.
    zeros: u64,
    /// End of the allocated space.
    allocated: u64,
}

impl Ahead {
    /// Begins a segment whose file has a length of `len`.
    pub(crate) fn begin(&mut self, len: u64) {
        (self.zeros, self.allocated) = (0, len);
    }

    /// Called before a batch of `batch` bytes is written at `start`. A failure, such as a full disk, does not
    /// matter. The first part of a segment is never prepared, because many logs in tests are short. Nothing is
    /// prepared beyond `full`, the size of a segment, because the file would then have to be truncated when the
    /// next segment begins, which costs another sync.
    pub(crate) fn prepare(&mut self, file: &dyn File, start: u64, batch: u64, full: u64) {
        self.batch = (self.batch * 15 + batch) / 16;
        let end = start + batch;
        if !(ZEROS_AHEAD_BYTES..full).contains(&end) {
            return;
        }
        let zeros = (end + ZEROS_AHEAD_BYTES).next_multiple_of(ZEROS_WRITE_BYTES).min(full);
        if zeros > self.allocated {
            self.allocated = (zeros + ALLOCATED_AHEAD_BYTES).min(full);
            let _ = file.allocate(start, self.allocated - start);
        }
        if self.batch <= ZEROS_FOR_BATCHES_MAX && end > self.zeros {
            self.zeros = zeros;
            let _ = write_zeros(file, end, zeros);
        }
    }
}

fn write_zeros(file: &dyn File, mut at: u64, end: u64) -> std::io::Result<()> {
    while at < end {
        let next = (at + 1).next_multiple_of(ZEROS_WRITE_BYTES).min(end);
        file.write_if_room_at(&ZEROS[..(next - at) as usize], at)?;
        at = next;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use vfs::{Disk, OpenMode, SimDisk};

    use super::*;

    /// Writes batches like the log, and returns the number of writes of zeros.
    fn run(batch: u64) -> u64 {
        let disk = SimDisk::new();
        let file = disk.open(Path::new("/f"), OpenMode::Create).unwrap();
        let mut ahead = Ahead::default();
        let mut end = 0;
        let mut zeros = 0;
        ahead.begin(0);
        while end < 8 << 20 {
            let calls = disk.io_count();
            ahead.prepare(&*file, end, batch, u64::MAX);
            // Some of these I/O calls may be allocations.
            zeros += disk.io_count() - calls;
            file.write_all_at(&vec![1; batch as usize], end).unwrap();
            end += batch;
            let len = file.len().unwrap();
            assert!(end < ZEROS_AHEAD_BYTES || len > end, "{end} of {len}");
        }
        let contents = disk.contents(Path::new("/f")).unwrap();
        assert!(contents[..end as usize].iter().all(|byte| *byte == 1), "records are not overwritten");
        assert!(contents[end as usize..].iter().all(|byte| *byte == 0));
        zeros
    }

    #[test]
    fn small_batches_get_zeros_and_large_ones_only_space() {
        let small = run(1000);
        let large = run(30_000);
        assert!((480..540).contains(&small), "{small} writes of 16 KiB for 8 MiB");
        // The first batches raise the mean.
        assert!(large <= 20, "{large}");
    }

    #[test]
    fn a_full_disk_does_not_matter() {
        let disk = SimDisk::new();
        let file = disk.open(Path::new("/f"), OpenMode::Create).unwrap();
        disk.set_capacity(Some(1000));
        for batch in [1000, 1 << 20] {
            Ahead::default().prepare(&*file, 1 << 20, batch, u64::MAX);
        }
        assert_eq!(file.len().unwrap(), 0);
    }
}
