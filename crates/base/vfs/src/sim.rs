//! A disk in memory that can lose power.
//!
//! The disk makes no random choices. The caller chooses what a crash keeps, which call fails, and which bit
//! is changed ([`CrashPlan`], [`Fault`]), so that a seed always reproduces the same run.
//!
//! The model is stricter than real file systems, because only syncs order changes:
//! - `write_all_at` and `set_len` are visible immediately, and durable after `sync_data` of the file.
//! - Created, renamed and deleted names are visible immediately, and durable after `sync_dir` of their
//!   directory. A rename is atomic. A durable name may refer to a file whose data was lost.
//! - A power loss keeps any subset of the changes that were not durable. Writes can be torn at sectors of 512
//!   bytes.
//! - After a failed sync, its changes stay visible, but later syncs never make them durable.
//! - Locks belong to the handle that took them, as on Linux.

mod content;
mod fault;
mod state;
#[cfg(test)]
mod tests;

use std::{
    fmt, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};

pub use fault::{CrashPlan, Fate, Fault, Unsynced};
use os::IgnorePoison;
use state::{Ino, State};

use crate::{DirEntry, Disk, File, LockKind, OpenMode};

/// A disk in memory. Clones access the same disk.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

impl SimDisk {
    /// Creates an empty disk with only the root directory. Relative paths start there.
    pub fn new() -> SimDisk {
        SimDisk::from_state(State::new())
    }

    fn from_state(state: State) -> SimDisk {
        SimDisk { state: Arc::new(Mutex::new(state)) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // After a panic the state is still consistent enough for tests that continue.
        self.state.lock().ignore_poison()
    }

    /// Number of modifying calls so far, which is also the number of the next call. It includes creating files, writes,
    /// syncs, changes of names and lengths, and failed calls, but not reads, locks and opening existing files.
    pub fn io_count(&self) -> u64 {
        self.lock().calls
    }

    /// Schedules a fault, which occurs once: at the first matching call whose number is at least `number`. A read
    /// shares the number of the next modifying call.
    pub fn fail_at(&self, number: u64, fault: Fault) {
        self.lock().faults.push((number, fault));
    }

    /// Number of reads so far, which is also the number of the next read.
    pub fn read_count(&self) -> u64 {
        self.lock().reads
    }

    /// Schedules a fault for the first read with at least this number.
    pub fn fail_read_at(&self, number: u64, fault: Fault) {
        self.lock().read_faults.push((number, fault));
    }

    /// Takes the faults that have occurred since the last call, in order.
    pub fn take_fired(&self) -> Vec<Fault> {
        std::mem::take(&mut self.lock().fired)
    }

    /// Removes all scheduled faults.
    pub fn clear_faults(&self) {
        let mut state = self.lock();
        state.faults.clear();
        state.read_faults.clear();
    }

    /// Whether [`Fault::Crash`] has occurred or [`SimDisk::kill`] was called.
    pub fn power_lost(&self) -> bool {
        self.lock().power_lost
    }

    /// Limits the total length of all files. Writes that exceed it store as much as possible and fail with
    /// `ENOSPC`.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock().capacity = bytes;
    }

    /// The total length of all files, in bytes.
    pub fn used(&self) -> u64 {
        self.lock().used()
    }

    /// Searches all later writes for `markers`, including writes that fail, are lost, or happen after a crash.
    pub fn look_for(&self, markers: &[&'static [u8]]) {
        self.lock().markers.wanted = markers.to_vec();
    }

    /// Takes the markers that were written since the last call, each once.
    pub fn take_found(&self) -> Vec<&'static [u8]> {
        std::mem::take(&mut self.lock().markers.found)
    }

    /// The changes that are not durable, in their order.
    pub fn unsynced(&self) -> Vec<Unsynced> {
        self.lock().unsynced()
    }

    /// The disk after a power loss at this moment, without locks and faults, and with everything durable.
    /// This disk is not changed, so that one run can be interrupted at many points.
    pub fn crash(&self, plan: CrashPlan) -> SimDisk {
        SimDisk::from_state(self.lock().crash(&plan))
    }

    /// The disk after this process was killed. All changes are visible, but unsynced changes are still not durable.
    /// This disk and its open files fail from now on.
    pub fn kill(&self) -> SimDisk {
        SimDisk::from_state(self.lock().kill())
    }

    /// Makes everything durable, for test setup. This does not count as a call.
    pub fn make_durable(&self) {
        self.lock().make_durable();
    }

    /// All files, sorted by path.
    pub fn files(&self) -> Vec<PathBuf> {
        self.lock().files()
    }

    /// The contents of a file.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn contents(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.lock().contents(path)
    }

    /// Changes the stored contents of a file directly. The change is visible, durable, and not counted.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn damage(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        self.lock().damage(path, change)
    }

    /// Flips a stored bit, counted from the start of the file.
    ///
    /// # Errors
    /// Fails if the file does not exist or is too short.
    pub fn flip_bit(&self, path: &Path, bit: u64) -> io::Result<()> {
        self.damage_within(path, bit / 8, |byte| *byte ^= 1 << (bit % 8))
    }

    /// Fills a stored sector of 512 bytes with zeros, but not beyond the end of the file.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn zero_sector(&self, path: &Path, sector: u64) -> io::Result<()> {
        self.damage(path, |bytes| {
            let len = bytes.len();
            let start = ((sector * content::SECTOR_LEN) as usize).min(len);
            bytes[start..(start + content::SECTOR_LEN as usize).min(len)].fill(0);
        })
    }

    /// Reads up to `len` stored bytes at `offset`.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn peek(&self, path: &Path, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.lock().peek(path, offset, len)
    }

    /// Overwrites stored bytes directly, but not beyond the end of the file. The change is visible, durable, and not
    /// counted. Earlier unsynced writes to the same place stay unsynced.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn poke(&self, path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.lock().poke(path, offset, bytes)
    }

    /// Makes the [`SECTOR_BYTES`](crate::SECTOR_BYTES) around `offset` unreadable until all of them are
    /// overwritten.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn break_sector(&self, path: &Path, offset: u64) -> io::Result<()> {
        self.lock().break_sector(path, offset)
    }

    /// The end of the last written data in a file, overestimated by up to 4 KiB. Extending a file does not
    /// count as writing.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn stored_end(&self, path: &Path) -> io::Result<u64> {
        self.lock().stored_end(path)
    }

    /// Scheduled faults that have not occurred.
    pub fn faults_left(&self) -> Vec<Fault> {
        let state = self.lock();
        state.faults.iter().chain(&state.read_faults).map(|(_, fault)| *fault).collect()
    }

    /// Truncates the stored file to `len` bytes.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn truncate(&self, path: &Path, len: u64) -> io::Result<()> {
        self.damage(path, |bytes| bytes.truncate(len as usize))
    }

    fn damage_within(&self, path: &Path, offset: u64, change: impl FnOnce(&mut u8)) -> io::Result<()> {
        let mut inside = false;
        self.damage(path, |bytes| {
            if let Some(byte) = bytes.get_mut(offset as usize) {
                change(byte);
                inside = true;
            }
        })?;
        if inside { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

impl Default for SimDisk {
    fn default() -> Self {
        SimDisk::new()
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        f.debug_struct("SimDisk").field("files", &state.files()).field("io_count", &state.calls).finish()
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let (ino, handle) = self.lock().open(path, mode)?;
        let writable = mode != OpenMode::Read;
        Ok(Arc::new(SimFile { disk: self.clone(), ino, handle, writable }))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let state = self.lock();
        if state.power_lost {
            return Err(io::Error::other("power lost"));
        }
        match state.find(path) {
            Ok(_) => Ok(true),
            Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
            Err(e) => Err(e),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let entries = self.lock().list(dir)?;
        Ok(entries.into_iter().map(|(name, is_dir)| DirEntry { name, is_dir }).collect())
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.lock().create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.lock().rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.lock().remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.lock().remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.lock().sync_dir(dir)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.lock().free_bytes(path)
    }
}

/// An open file description.
struct SimFile {
    disk: SimDisk,
    ino: Ino,
    handle: u64,
    writable: bool,
}

impl SimFile {
    fn check_writable(&self) -> io::Result<()> {
        if self.writable { Ok(()) } else { Err(rustix::io::Errno::BADF.into()) }
    }
}

impl File for SimFile {
    /// Every third block of 4 KiB counts as not cached.
    fn read_cached_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        if (offset >> 12).is_multiple_of(3) {
            Err(io::ErrorKind::WouldBlock.into())
        } else {
            self.read_vec_at(len, offset)
        }
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.disk.lock().read(self.ino, buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.check_writable()?;
        self.disk.lock().write(self.ino, buf, offset)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<bool> {
        // This disk charges file lengths against its capacity, so extending the file reserves the space.
        let end = offset + len;
        if end > self.len()? {
            self.set_len(end)?;
        }
        Ok(true)
    }

    fn len(&self) -> io::Result<u64> {
        self.disk.lock().len(self.ino)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        self.disk.lock().set_len(self.ino, len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.lock().sync(self.ino)
    }

    fn try_lock(&self, kind: LockKind) -> io::Result<bool> {
        self.disk.lock().try_lock(self.ino, self.handle, kind)
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        self.disk.lock().close(self.ino, self.handle);
    }
}
