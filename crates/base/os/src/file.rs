//! Writing, reserving and locking files.

use std::{fs::File, io};

use rustix::{fs::FlockOperation, io::Errno};

/// Writes `parts` one after the other, beginning at `offset`.
///
/// # Errors
/// Fails like a single write. Some of the parts may already have been written.
#[cfg(target_os = "linux")]
pub fn write_parts_at(file: &File, parts: &[&[u8]], mut offset: u64) -> io::Result<()> {
    use std::io::IoSlice;
    /// Maximum number of parts in one call (`IOV_MAX`).
    const PARTS_MAX: usize = 1024;

    let mut slices: Vec<IoSlice<'_>> = parts.iter().map(|part| IoSlice::new(part)).collect();
    let mut left = &mut slices[..];
    IoSlice::advance_slices(&mut left, 0);
    while !left.is_empty() {
        let some = &left[..left.len().min(PARTS_MAX)];
        let written = rustix::io::retry_on_intr(|| rustix::io::pwritev(file, some, offset))?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        offset += written as u64;
        IoSlice::advance_slices(&mut left, written);
    }
    Ok(())
}

/// Writes `parts` one after the other, beginning at `offset`.
///
/// # Errors
/// Fails like a single write. Some of the parts may already have been written.
#[cfg(not(target_os = "linux"))]
pub fn write_parts_at(file: &File, parts: &[&[u8]], mut offset: u64) -> io::Result<()> {
    for part in parts {
        std::os::unix::fs::FileExt::write_all_at(file, part, offset)?;
        offset += part.len() as u64;
    }
    Ok(())
}

/// Writes `buf` at `offset`, bypassing the page cache where possible, so that the kernel need not allocate cache pages.
/// This waits for the disk, but makes nothing durable. No other thread may use `file` meanwhile.
///
/// # Errors
/// Fails like a single write. The beginning of `buf` may already have been written.
pub fn write_uncached_at(file: &File, buf: &[u8], offset: u64) -> io::Result<()> {
    use std::os::unix::fs::FileExt;

    // The parts are written in file order, so that a killed process leaves no gap.
    let head = (offset.next_multiple_of(BLOCK_BYTES as u64) - offset) as usize;
    let (head, rest) = buf.split_at(head.min(buf.len()));
    file.write_all_at(head, offset)?;
    let offset = offset + head.len() as u64;
    let written = write_blocks_direct(file, &rest[..rest.len() - rest.len() % BLOCK_BYTES], offset)?;
    file.write_all_at(&rest[written..], offset + written as u64)
}

/// Offsets, lengths and addresses of direct writes are multiples of this, which nearly all disks accept.
const BLOCK_BYTES: usize = 4096;

/// Writes blocks with `O_DIRECT`. Returns the number of bytes written, which is short or zero if the file system
/// refuses direct I/O.
#[cfg(target_os = "linux")]
fn write_blocks_direct(file: &File, blocks: &[u8], offset: u64) -> io::Result<usize> {
    use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
    /// Maximum size of the aligned copy.
    const PIECE_BYTES: usize = 4 << 20;

    let flags = fcntl_getfl(file)?;
    if blocks.is_empty() || fcntl_setfl(file, flags | OFlags::DIRECT).is_err() {
        return Ok(0);
    }
    let mut copy: Vec<u8> = Vec::with_capacity(blocks.len().min(PIECE_BYTES) + BLOCK_BYTES);
    let start = copy.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
    let mut written = 0;
    let result = loop {
        let piece = &blocks[written..blocks.len().min(written + PIECE_BYTES)];
        copy.resize(start, 0);
        copy.extend_from_slice(piece);
        let write = || rustix::io::pwrite(file, &copy[start..], offset + written as u64);
        match rustix::io::retry_on_intr(write) {
            Ok(bytes) if bytes == PIECE_BYTES && written + bytes < blocks.len() => written += bytes,
            Ok(bytes) => break Ok(written + bytes),
            // The disk has larger blocks.
            Err(Errno::INVAL) => break Ok(written),
            Err(error) => break Err(error.into()),
        }
    };
    fcntl_setfl(file, flags)?;
    result
}

#[cfg(not(target_os = "linux"))]
fn write_blocks_direct(_: &File, _blocks: &[u8], _offset: u64) -> io::Result<usize> {
    Ok(0)
}

/// Fills `buf` from the page cache. Returns `false` if some of the data would have to come from the disk; the kernel
/// then starts reading that data. `None` if the system cannot tell, or the file is too short.
#[cfg(target_os = "linux")]
pub fn read_cached_at(file: &File, buf: &mut [u8], mut offset: u64) -> Option<bool> {
    use rustix::io::{ReadWriteFlags, preadv2};

    let mut rest = buf;
    while !rest.is_empty() {
        match preadv2(file, &mut [io::IoSliceMut::new(rest)], offset, ReadWriteFlags::NOWAIT) {
            Err(Errno::AGAIN) => return Some(false),
            Ok(0) | Err(_) => return None,
            Ok(read) => (rest, offset) = (&mut rest[read..], offset + read as u64),
        }
    }
    Some(true)
}

/// Returns `None`: this system cannot report what is in its page cache.
#[cfg(not(target_os = "linux"))]
pub fn read_cached_at(_: &File, _buf: &mut [u8], _offset: u64) -> Option<bool> {
    None
}

/// Drops the first `len` bytes of a file from the page cache, or all of it if `len` is 0. Data that is not synced stays.
/// This is only advice, and only Linux takes it.
pub fn forget_cached(file: &File, len: u64) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, std::num::NonZeroU64::new(len), rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = (file, len);
}

/// Preallocates disk space for a byte range, and extends the file to cover that range. Returns whether the space is
/// reserved.
///
/// # Errors
/// Fails if the disk is full.
#[cfg(target_os = "linux")]
pub fn allocate(file: &File, offset: u64, len: u64) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt;

    use rustix::fs::{FallocateFlags, fallocate};

    match rustix::io::retry_on_intr(|| fallocate(file, FallocateFlags::empty(), offset, len)) {
        Ok(()) => {}
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => return Ok(false),
        Err(error) => return Err(error.into()),
    }
    // Some file systems, such as ZFS, only extend the file. `blocks()` counts units of 512 bytes.
    Ok(file.metadata()?.blocks() * 512 >= offset + len)
}

/// Returns `false`: on these systems, space can only be reserved by writing to it.
///
/// # Errors
/// Never fails.
#[cfg(not(target_os = "linux"))]
pub fn allocate(_: &File, _offset: u64, _len: u64) -> io::Result<bool> {
    Ok(false)
}

/// Locks a file with `flock`. Returns `false` if a conflicting lock is held.
///
/// # Errors
/// Fails if the file system has no locks.
pub fn try_flock(file: &File, is_shared: bool) -> io::Result<bool> {
    let operation = if is_shared {
        FlockOperation::NonBlockingLockShared
    } else {
        FlockOperation::NonBlockingLockExclusive
    };
    match rustix::fs::flock(file, operation) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Takes an open file description (OFD) write lock on the whole file. Classic POSIX locks belong to the process, and
/// are released as soon as any descriptor of the file is closed. Where OFD locks are unavailable, `flock` is used, as
/// in etcd (contract/semantics.md 14.21).
///
/// # Errors
/// Like [`try_flock`].
pub fn try_lock_description(file: &File) -> io::Result<bool> {
    #[cfg(target_os = "linux")]
    {
        use nix::errno::Errno;

        match set_description_lock(file, nix::libc::F_WRLCK) {
            Ok(_) => return Ok(true),
            Err(Errno::EAGAIN | Errno::EACCES) => return Ok(false),
            // The kernel or the file system does not support OFD locks.
            Err(Errno::EINVAL) => {}
            Err(error) => return Err(error.into()),
        }
    }
    try_flock(file, false)
}

/// Releases both kinds of locks. Closing the file does not while another thread starts a process, which has a copy of
/// every descriptor until it executes its program.
pub fn unlock(file: &File) {
    // After a failure, the lock ends with the last descriptor.
    #[cfg(target_os = "linux")]
    let _ = set_description_lock(file, nix::libc::F_UNLCK);
    let _ = rustix::fs::flock(file, FlockOperation::Unlock);
}

#[cfg(target_os = "linux")]
fn set_description_lock(file: &File, kind: nix::libc::c_int) -> nix::Result<nix::libc::c_int> {
    use nix::{fcntl, libc};

    let whole_file = libc::flock {
        l_type: kind as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    fcntl::fcntl(file, fcntl::FcntlArg::F_OFD_SETLK(&whole_file))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Both devices refuse `O_DIRECT`. Ordinary writes always succeed on `/dev/null` and fail on `/dev/full`.
    #[test]
    fn blocks_are_written_normally_where_direct_writes_are_refused() {
        let open = |path| File::options().write(true).open(path).unwrap();
        let blocks = [1; 2 * BLOCK_BYTES];
        assert_eq!(write_blocks_direct(&open("/dev/full"), &blocks, 0).unwrap(), 0);
        let error = write_uncached_at(&open("/dev/full"), &blocks, 0).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        write_uncached_at(&open("/dev/null"), &blocks, 0).unwrap();
    }
}
