//! Files: contents and lengths, syncs, locks, and the faults of these calls.

use std::{io, ops::Range, path::Path};

use bytes::Bytes;
use rustix::io::Errno;

use crate::{SECTOR_BYTES, ZEROS};

use super::{Call, Fault, FileChange, Ino, Inode, LockKind, Ordered, State, apply_change, power_lost};

/// The sectors that contain a range of bytes.
fn sectors(offset: u64, len: usize) -> Range<u64> {
    let end = offset + len as u64;
    offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)
}

impl State {
    pub(in crate::sim) fn read(&mut self, ino: Ino, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let fault = self.begin(Call::Read)?;
        let wanted = match fault {
            Some(Fault::ShortRead { bytes }) => bytes.min(buf.len()),
            Some(Fault::ReadEio) => return Err(Errno::IO.into()),
            _ => buf.len(),
        };
        let file = self.file(ino)?;
        if sectors(offset, wanted).any(|sector| file.broken.contains(&sector)) {
            return Err(Errno::IO.into());
        }
        let n = file.live.read(&mut buf[..wanted], offset);
        if let Some(Fault::ReadBitFlip { bit }) = fault {
            flip(&mut buf[..n], bit);
        }
        Ok(n)
    }

    pub(in crate::sim) fn write(&mut self, ino: Ino, data: &[u8], offset: u64) -> io::Result<()> {
        let fault = self.begin(Call::Write)?;
        if !are_known_zeros(data) {
            self.markers.search(data);
        }
        check_end(offset.saturating_add(data.len() as u64))?;
        let len = self.file(ino)?.live.len();
        let (room, full) = self.room(len, offset, data.len());
        match fault {
            None if full => {
                self.issue_write(ino, &data[..room], offset)?;
                Err(Errno::NOSPC.into())
            }
            None => self.issue_write(ino, data, offset),
            Some(Fault::Crash) => {
                self.issue_write(ino, &data[..room], offset)?;
                self.end(true)
            }
            Some(Fault::Enospc) => {
                self.issue_write(ino, &data[..data.len() / 2], offset)?;
                Err(Errno::NOSPC.into())
            }
            Some(Fault::BitFlip { bit }) => {
                let mut wrong = data.to_vec();
                flip(&mut wrong, bit);
                self.issue_write(ino, &wrong, offset)
            }
            Some(Fault::LostWrite) => Ok(()),
            Some(Fault::MisdirectedWrite { forward }) => self.issue_write(ino, data, offset + forward),
            Some(_) => Err(Errno::IO.into()),
        }
    }

    /// How many of `wanted` bytes at `offset` fit into the capacity for a file with this length, and whether
    /// that is fewer than `wanted`.
    fn room(&self, len: u64, offset: u64, wanted: usize) -> (usize, bool) {
        let Some(capacity) = self.capacity else { return (wanted, false) };
        let end_max = len + capacity.saturating_sub(self.used());
        let room = (end_max.saturating_sub(offset)).min(wanted as u64) as usize;
        (room, room < wanted)
    }

    /// The total length of all files.
    pub(in crate::sim) fn used(&self) -> u64 {
        self.inodes.values().map(|i| if let Inode::File(f) = i { f.live.len() } else { 0 }).sum()
    }

    /// The free capacity. `path` must exist, and the power must be on.
    pub(in crate::sim) fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        if self.power_lost {
            return Err(power_lost());
        }
        self.find(path)?;
        Ok(self.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(self.used())))
    }

    fn issue_write(&mut self, ino: Ino, data: &[u8], offset: u64) -> io::Result<()> {
        if data.is_empty() {
            return Ok(());
        }
        self.issue_change(ino, FileChange::Write { offset, data: kept(data) })
    }

    fn issue_change(&mut self, ino: Ino, change: FileChange) -> io::Result<()> {
        let order = self.order();
        let file = self.file(ino)?;
        if let FileChange::Write { offset, data } = &change {
            for sector in sectors(*offset, data.len()) {
                let whole = sector * SECTOR_BYTES >= *offset
                    && (sector + 1) * SECTOR_BYTES <= offset + data.len() as u64;
                // To write a part of a sector, the rest must be read first.
                if !file.broken.is_empty() && file.broken.contains(&sector) && !whole {
                    return Err(Errno::IO.into());
                }
                file.broken.remove(&sector);
            }
        }
        apply_change(&mut file.live, &change);
        file.pending.push(Ordered { order, change, given_up: false });
        Ok(())
    }

    pub(in crate::sim) fn len(&mut self, ino: Ino) -> io::Result<u64> {
        if self.power_lost {
            return Err(power_lost());
        }
        Ok(self.file(ino)?.live.len())
    }

    pub(in crate::sim) fn set_len(&mut self, ino: Ino, len: u64) -> io::Result<()> {
        let crash = self.begin_other()?;
        check_end(len)?;
        let old = self.file(ino)?.live.len();
        let (_, full) = self.room(old, old, len.saturating_sub(old) as usize);
        if full {
            return Err(Errno::NOSPC.into());
        }
        self.issue_change(ino, FileChange::SetLen(len))?;
        self.end(crash)
    }

    pub(in crate::sim) fn sync(&mut self, ino: Ino) -> io::Result<()> {
        let fault = self.begin(Call::Sync)?;
        let file = self.file(ino)?;
        match fault {
            Some(Fault::Crash) => self.end(true),
            Some(fault) => {
                file.pending.iter_mut().for_each(|p| p.given_up = true);
                Err(if fault == Fault::Enospc { Errno::NOSPC } else { Errno::IO }.into())
            }
            None => {
                let (lost, due) = std::mem::take(&mut file.pending).into_iter().partition(|p| p.given_up);
                file.pending = lost;
                for pending in due {
                    apply_change(&mut file.durable, &pending.change);
                    supersede(&mut file.pending, &pending.change);
                }
                Ok(())
            }
        }
    }

    pub(in crate::sim) fn try_lock(&mut self, ino: Ino, handle: u64, kind: LockKind) -> io::Result<bool> {
        if self.power_lost {
            return Err(power_lost());
        }
        let slot = match kind {
            LockKind::Flock | LockKind::SharedFlock => 0,
            LockKind::OpenFileDescription => 1,
        };
        let lock = &mut self.file(ino)?.locks[slot];
        Ok(*lock.get_or_insert(handle) == handle)
    }
}

/// Removes from `given_up`, the changes of a failed sync, whatever a newer durable change has replaced.
/// After a crash, an old unsynced write may survive, but never in place of a newer synced write.
fn supersede(given_up: &mut Vec<Ordered<FileChange>>, newer: &FileChange) {
    let mut rest = Vec::with_capacity(given_up.len());
    for Ordered { order, change, given_up } in given_up.drain(..) {
        let mut keep = |change| rest.push(Ordered { order, change, given_up });
        match (change, newer) {
            (FileChange::Write { offset, data }, newer) => {
                let end = offset + data.len() as u64;
                let (from, to) = match newer {
                    FileChange::Write { offset, data } => (*offset, offset + data.len() as u64),
                    FileChange::SetLen(len) => (*len, u64::MAX),
                };
                let before = end.min(from);
                let after = offset.max(to);
                if before > offset {
                    keep(FileChange::Write { offset, data: data.slice(..(before - offset) as usize) });
                }
                if after < end {
                    keep(FileChange::Write { offset: after, data: data.slice((after - offset) as usize..) });
                }
            }
            (FileChange::SetLen(_), FileChange::SetLen(_)) => {}
            (FileChange::SetLen(len), FileChange::Write { offset, data }) => {
                if offset + data.len() as u64 <= len {
                    keep(FileChange::SetLen(len));
                }
            }
        }
    }
    *given_up = rest;
}

/// Keeps the data of a write until it is durable.
fn kept(data: &[u8]) -> Bytes {
    if are_known_zeros(data) {
        Bytes::from_static(&ZEROS[..data.len()])
    } else {
        Bytes::copy_from_slice(data)
    }
}

/// Whether the data belongs to [`ZEROS`].
pub(super) fn are_known_zeros(data: &[u8]) -> bool {
    let all = ZEROS.as_ptr_range();
    let some = data.as_ptr_range();
    all.start <= some.start && some.end <= all.end
}

fn flip(bytes: &mut [u8], bit: u64) {
    if let Some(bits) = std::num::NonZeroU64::new(bytes.len() as u64 * 8) {
        let bit = bit % bits;
        bytes[(bit / 8) as usize] ^= 1 << (bit % 8);
    }
}

/// Offsets are signed in the kernel, so files must end below 2^63.
fn check_end(end: u64) -> io::Result<()> {
    if i64::try_from(end).is_ok() { Ok(()) } else { Err(Errno::FBIG.into()) }
}
