//! The file of a database, plaintext or encrypted (docs/format/encryption.md).
//!
//! An encrypted file has the same content, in blocks that are authenticated one by one. A checksum of the plaintext
//! would leak information, so the side file stores the page's *version* instead. The version is derived from the page's
//! nonces. It detects a stale page: one that authenticates, but is older than the last write to that position.

use std::{io, ops::Deref, path::Path, sync::Arc};

use cipher::{BLOCK_BYTES, EncryptedFile, KeyError, Nonces, Unauthentic};
use vfs::{Disk, File};

use crate::{
    error::BoltError,
    format::{PAGE_SIZE_MAX, PAGE_SIZE_MIN, PageId, Run},
    meta::{META_LEN, Meta, Stamp, stamp_of},
    sums::sum_of,
};

const BLOCK: u64 = BLOCK_BYTES as u64;

/// Dereferences to the plaintext.
pub(crate) enum PageFile {
    Clear(Arc<dyn File>),
    Encrypted(Box<EncryptedFile>),
}

impl Deref for PageFile {
    type Target = dyn File;

    fn deref(&self) -> &Self::Target {
        match self {
            PageFile::Clear(file) => &**file,
            PageFile::Encrypted(file) => &**file,
        }
    }
}

impl PageFile {
    /// `raw` must be encrypted if `disk` carries keys.
    pub(crate) fn new(
        disk: &dyn Disk,
        raw: Arc<dyn File>,
        path: &Path,
        writable: bool,
    ) -> Result<PageFile, BoltError> {
        let Some(keys) = cipher::keys_of(disk) else { return Ok(PageFile::Clear(raw)) };
        match EncryptedFile::new(Arc::clone(&raw), path, keys, writable) {
            Ok(file) => Ok(PageFile::Encrypted(Box::new(file))),
            Err(error) if Unauthentic::of(&error).is_some() && has_meta(&PageFile::Clear(raw)) => {
                Err(KeyError::NotEncrypted { path: path.to_owned() }.into())
            }
            Err(error) => Err(BoltError::io("opening the encrypted database")(error)),
        }
    }

    /// Replaces an `error` about missing meta pages if the real cause is that the file is encrypted and no
    /// keys were given.
    pub(crate) fn explain(&self, error: BoltError, path: &Path) -> BoltError {
        match self {
            PageFile::Clear(raw) if cipher::is_encrypted_file(&**raw).unwrap_or(false) => {
                KeyError::KeyRequired { path: path.to_owned() }.into()
            }
            PageFile::Clear(_) | PageFile::Encrypted(_) => error,
        }
    }

    pub(crate) fn encrypted(&self) -> Option<&EncryptedFile> {
        match self {
            PageFile::Clear(_) => None,
            PageFile::Encrypted(file) => Some(file),
        }
    }

    /// Refuses pages that would share a block: an interrupted write of one would destroy the other.
    pub(crate) fn check_page_size(&self, page_size: usize) -> Result<(), BoltError> {
        if self.encrypted().is_some() && page_size < BLOCK_BYTES {
            return Err(BoltError::Invalid { what: "an encrypted file needs pages of at least 4 KiB" });
        }
        Ok(())
    }

    /// Reads pages. For an encrypted file, also returns their versions.
    pub(crate) fn read_run(&self, run: Run, page_size: usize) -> io::Result<(Vec<u8>, Vec<u32>)> {
        let len = run.len as usize * page_size;
        let offset = run.start * page_size as u64;
        let Some(file) = self.encrypted() else { return Ok((self.read_vec_at(len, offset)?, Vec::new())) };
        let mut versions = Vec::with_capacity(len / BLOCK_BYTES);
        let bytes = file.read_blocks(offset / BLOCK, len / BLOCK_BYTES, |version| versions.push(version))?;
        Ok((bytes, page_versions(versions.into_iter(), page_size).collect()))
    }

    /// Like [`PageFile::read_run`], but fails with `WouldBlock` instead of waiting for the disk.
    pub(crate) fn read_cached_run(&self, run: Run, page_size: usize) -> io::Result<(Vec<u8>, Vec<u32>)> {
        let len = run.len as usize * page_size;
        let offset = run.start * page_size as u64;
        let Some(file) = self.encrypted() else { return Ok((self.read_cached_at(len, offset)?, Vec::new())) };
        file.check_cached(offset / BLOCK, len / BLOCK_BYTES)?;
        self.read_run(run, page_size)
    }

    /// The checksum or version of page `id` as it is on disk, in the form that the side file uses; `None`
    /// when the page is missing or unreadable.
    pub(crate) fn stored_sum(&self, id: PageId, page_size: usize) -> Result<Option<u32>, BoltError> {
        let is_lost = |error: &io::Error| {
            error.kind() == io::ErrorKind::UnexpectedEof
                || vfs::is_unreadable(error)
                || Unauthentic::of(error).is_some()
        };
        match self.read_run(Run { start: id, len: 1 }, page_size) {
            Ok((page, versions)) => Ok(Some(versions.first().copied().unwrap_or_else(|| sum_of(&page)))),
            Err(error) if is_lost(&error) => Ok(None),
            Err(error) => Err(BoltError::io("reading the database")(error)),
        }
    }

    /// Up to `len` bytes from the start, with zeros for blocks that fail authentication. Also returns whether
    /// all blocks passed.
    pub(crate) fn read_start(&self, len: usize) -> io::Result<(Vec<u8>, bool)> {
        let mut bytes = vec![0; len];
        let mut filled = 0;
        let mut is_authentic = true;
        let piece = if self.encrypted().is_some() { BLOCK_BYTES } else { len };
        while filled < len {
            match self.read_at(&mut bytes[filled..len.min(filled + piece)], filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if Unauthentic::of(&error).is_some() => {
                    is_authentic = false;
                    filled = len.min(filled + piece);
                }
                Err(error) => return Err(error),
            }
        }
        bytes.truncate(filled);
        Ok((bytes, is_authentic))
    }

    /// The nonces for `pages` that are about to be written; `None` for an unencrypted file.
    pub(crate) fn nonces(&self, pages: u64, page_size: usize) -> Result<Option<Nonces>, BoltError> {
        let nonces = self.encrypted().map(|file| file.nonces(pages * page_size as u64 / BLOCK));
        nonces.transpose().map_err(BoltError::io("encrypting pages"))
    }

    /// Writes consecutive pages, with the next of `nonces`.
    pub(crate) fn write_pages(
        &self,
        nonces: Option<&mut Nonces>,
        pages: &[&[u8]],
        offset: u64,
    ) -> io::Result<()> {
        match self.encrypted().zip(nonces) {
            Some((file, nonces)) => file.write_blocks(
                nonces,
                offset / BLOCK,
                pages.iter().flat_map(|page| page.chunks(BLOCK_BYTES)),
            ),
            None => self.write_parts_at(pages, offset),
        }
    }

    /// Sets the length to a whole number of pages. New pages may be unreadable until they are written.
    pub(crate) fn resize(&self, len: u64) -> io::Result<()> {
        match self {
            PageFile::Clear(file) => file.set_len(len),
            PageFile::Encrypted(file) => file.set_blocks(len / BLOCK),
        }
    }
}

/// The versions of pages, derived from the versions of their blocks. A version is never 0, which the side
/// file uses for "unknown".
pub(crate) fn page_versions(
    mut blocks: impl Iterator<Item = u32>,
    page_size: usize,
) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let of_page = blocks.by_ref().take(page_size / BLOCK_BYTES);
        of_page.reduce(|sum, next| sum.wrapping_mul(31).wrapping_add(next)).map(|version| version.max(1))
    })
}

pub(crate) struct Newest {
    pub(crate) meta: Meta,
    pub(crate) slot: PageId,
    pub(crate) stamp: Option<Stamp>,
}

/// The valid meta page with the higher txid. The page size is taken from page 0. If page 0 is invalid, page 1
/// is looked for at every possible position, as in bbolt.
pub(crate) fn newest_meta(file: &PageFile) -> Result<Newest, BoltError> {
    let head = read_head(file)?;
    let at = |offset: usize| {
        let page = head.get(offset..).filter(|page| page.len() >= META_LEN)?;
        Some((Meta::decode(page), stamp_of(page)))
    };
    let Some((first, first_stamp)) = at(0) else {
        return Err(BoltError::Invalid { what: "the file is too short for a meta page" });
    };
    let sizes = (PAGE_SIZE_MIN.ilog2()..=PAGE_SIZE_MAX.ilog2()).map(|bits| 1_usize << bits);
    let second = sizes.filter_map(|size| {
        let (meta, stamp) = at(size)?;
        Some((meta.ok().filter(|meta| meta.page_size as usize == size)?, stamp))
    });
    let why = first.as_ref().err().copied();
    let first = first.ok().map(|meta| Newest { meta, slot: 0, stamp: first_stamp });
    let wanted_size = first.as_ref().map(|newest| newest.meta.page_size);
    let second = second
        .filter(|(meta, _)| wanted_size.is_none_or(|size| size == meta.page_size))
        .map(|(meta, stamp)| Newest { meta, slot: 1, stamp })
        .next();
    let newest = [first, second].into_iter().flatten().max_by_key(|newest| newest.meta.txid);
    newest.ok_or(BoltError::Invalid { what: why.unwrap_or("no valid meta page") })
}

/// The part of the file in which the meta pages can begin.
fn read_head(file: &PageFile) -> Result<Vec<u8>, BoltError> {
    match file.read_start(PAGE_SIZE_MAX + PAGE_SIZE_MIN) {
        Ok((head, _)) => Ok(head),
        Err(e) if vfs::is_unreadable(&e) => {
            Err(BoltError::Damaged { page: 0, what: "the disk cannot read the first pages" })
        }
        Err(e) => Err(BoltError::io("reading the meta pages")(e)),
    }
}

/// Whether `file` is a database that is not encrypted.
pub(crate) fn has_meta(file: &PageFile) -> bool {
    newest_meta(file).is_ok()
}
