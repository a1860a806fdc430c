//! Reads and writes of an encrypted file at any offset.

use std::io;

use vfs::{File, LockKind, ZEROS};

use super::{
    BLOCK_BYTES, EncryptedFile,
    layout::{TRAILER_BYTES, clear_len, offset_of},
    write_over,
};

const BLOCK: u64 = BLOCK_BYTES as u64;
/// Maximum number of blocks that one read returns.
const READ_BLOCKS_MAX: u64 = 256;

/// A write to the raw file.
type RawWrite = fn(&dyn File, &[u8], u64) -> io::Result<()>;

impl EncryptedFile {
    /// The content of `block` in a file of `len` plaintext bytes; empty beyond the end.
    fn read_block(&self, block: u64, len: u64) -> io::Result<Vec<u8>> {
        let clear = len.saturating_sub(block * BLOCK).min(BLOCK) as usize;
        if clear == 0 {
            return Ok(Vec::new());
        }
        let mut bytes = self.raw.read_vec_at(clear + TRAILER_BYTES, offset_of(block))?;
        self.decrypt(block, &mut bytes, 0, &mut None)?;
        bytes.truncate(clear);
        Ok(bytes)
    }

    fn write_with(&self, mut buf: &[u8], mut offset: u64, write: RawWrite) -> io::Result<()> {
        if buf.is_empty() {
            return Ok(());
        }
        let len = self.extend_to(offset, write)?;
        while !buf.is_empty() {
            let block = offset / BLOCK;
            let inside = (offset % BLOCK) as usize;
            let mut merged;
            let (clear, taken) = if inside == 0 && buf.len() >= BLOCK_BYTES {
                let whole = buf.len() - buf.len() % BLOCK_BYTES;
                (&buf[..whole], whole)
            } else {
                let taken = buf.len().min(BLOCK_BYTES - inside);
                merged = self.read_block(block, len)?;
                merged.resize(merged.len().max(inside + taken), 0);
                merged[inside..inside + taken].copy_from_slice(&buf[..taken]);
                (&merged[..], taken)
            };
            let mut nonces = self.nonces(clear.len().div_ceil(BLOCK_BYTES) as u64)?;
            self.encrypt(&mut nonces, block, clear.chunks(BLOCK_BYTES), |stored, at| {
                write(&*self.raw, stored, at)
            })?;
            (buf, offset) = (&buf[taken..], offset + taken as u64);
        }
        Ok(())
    }

    /// Appends encrypted zeros while the file is shorter than `wanted`. Returns its length. Sparse holes
    /// cannot be used, because a block zeroed by damage would then be accepted as valid.
    fn extend_to(&self, wanted: u64, write: RawWrite) -> io::Result<u64> {
        let mut len = self.len()?;
        while len < wanted {
            let piece = (wanted - len).min(ZEROS.len() as u64);
            self.write_with(&ZEROS[..piece as usize], len, write)?;
            len += piece;
        }
        Ok(len)
    }
}

impl File for EncryptedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let len = self.len()?;
        let end = len.min(offset.saturating_add(buf.len() as u64));
        if end <= offset {
            return Ok(0);
        }
        let first = offset / BLOCK;
        let whole = (end.div_ceil(BLOCK).min(len / BLOCK) - first).min(READ_BLOCKS_MAX);
        let clear = match whole {
            0 => self.read_block(first, len)?,
            _ => self.read_blocks(first, whole as usize, |_| {})?,
        };
        let clear = &clear[(offset % BLOCK) as usize..];
        let count = clear.len().min(buf.len());
        buf[..count].copy_from_slice(&clear[..count]);
        Ok(count)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.write_with(buf, offset, write_over)
    }

    fn write_if_room_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.write_with(buf, offset, |raw, stored, at| raw.write_if_room_at(stored, at))
    }

    fn len(&self) -> io::Result<u64> {
        self.raw.len().map(clear_len)
    }

    fn set_len(&self, wanted: u64) -> io::Result<()> {
        let len = self.extend_to(wanted, write_over)?;
        if len == wanted {
            return Ok(());
        }
        let block = wanted / BLOCK;
        let rest = (wanted % BLOCK) as usize;
        let last = if rest == 0 { Vec::new() } else { self.read_block(block, len)? };
        self.set_blocks(block)?;
        self.write_all_at(&last[..rest], block * BLOCK)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.raw.sync_data()
    }

    fn try_lock(&self, kind: LockKind) -> io::Result<bool> {
        self.raw.try_lock(kind)
    }
}
