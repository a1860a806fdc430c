//! A file that is encrypted in blocks of 4 KiB, each with its own nonce and tag.
//!
//! A write changes only the bytes of the blocks that it covers. A power loss can make those blocks unreadable, but no
//! others, which is all that a copy-on-write database needs. A write to a part of a block rewrites the whole block;
//! such writes are used only for files that are useless until they are complete.

mod bytes;
mod layout;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, RwLock},
};

use os::IgnorePoison;
use vfs::{File, SECTOR_BYTES};

pub use layout::BLOCK_BYTES;
use layout::{
    FIRST_PACKED, HEADER_BYTES, HEADER_OFFSETS, Header, MAGIC, SLOT_BYTES, STRIDE, TRAILER_BYTES, Trailer,
    offset_of, raw_len,
};

use crate::{
    aead::{Cipher, NONCE_BYTES},
    error::{KeyError, Unauthentic},
    keys::Keys,
    random::draw,
};

/// Maximum number of encrypted blocks that are buffered for one disk write.
const PIECE_BLOCKS: usize = 60;

/// Whether the raw `file` has the header of an encrypted file.
///
/// # Errors
/// When the disk fails.
pub fn is_encrypted_file(file: &dyn File) -> io::Result<bool> {
    Ok(read_headers(file)?.iter().any(Option::is_some))
}

/// The plaintext of an encrypted file. It may have many readers, but one writer at a time.
///
/// Errors about damage contain an [`Unauthentic`], and those about keys a [`KeyError`].
pub struct EncryptedFile {
    raw: Arc<dyn File>,
    path: PathBuf,
    keys: Arc<Keys>,
    id: [u8; 16],
    /// Keyed by data key number.
    ciphers: RwLock<Vec<(u32, Arc<Cipher>)>>,
    /// Counts up from a random 96-bit number; `None` in a read-only file.
    next_nonce: Option<Mutex<u128>>,
}

/// Unused nonces for blocks that are about to be written.
pub struct Nonces {
    data_key: u32,
    cipher: Arc<Cipher>,
    unused: std::ops::Range<u128>,
}

impl Nonces {
    /// The versions that the blocks will have, in the order of their writes.
    pub fn versions(&self) -> impl Iterator<Item = u32> + '_ {
        self.unused.clone().map(|number| version_of(nonce_of(number)))
    }
}

impl EncryptedFile {
    /// Opens the raw file at `path`. If it is `writable`, an empty file gets a header, which is synced.
    ///
    /// # Errors
    /// [`Unauthentic::Header`]; [`KeyError::Ring`] when the file belongs to another key ring; any disk error.
    pub fn new(
        raw: Arc<dyn File>,
        path: &Path,
        keys: Arc<Keys>,
        writable: bool,
    ) -> io::Result<EncryptedFile> {
        let found = read_headers(&*raw)?;
        let header = match found {
            [Some(header), _] | [_, Some(header)] => header,
            [None, None] if is_blank(&*raw)? => Header { ring: keys.ring_id(), file: draw(keys.random())? },
            [None, None] => return Err(Unauthentic::Header.into()),
        };
        if header.ring != keys.ring_id() {
            let what = "the file was encrypted with another key ring".to_owned();
            return Err(io::Error::other(KeyError::Ring { path: path.to_owned(), what }));
        }
        let mut next_nonce = None;
        if writable {
            // Also rewrite the header if the file has no blocks yet: an earlier process may have written a
            // header and failed to sync it.
            if found != [Some(header); 2] || raw.len()? <= SLOT_BYTES {
                for offset in HEADER_OFFSETS {
                    write_over(&*raw, &header.encode(), offset)?;
                }
                raw.sync_data()?;
            }
            next_nonce = Some(Mutex::new(u128::from_le_bytes(draw(keys.random())?) >> 32));
        }
        let path = path.to_owned();
        let ciphers = RwLock::default();
        Ok(EncryptedFile { raw, path, keys, id: header.file, ciphers, next_nonce })
    }

    /// The keys of the file.
    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Reads `count` whole blocks. `each` gets the version of every block: 32 bits that differ between two
    /// writes of a block, and reveal nothing about its content.
    ///
    /// # Errors
    /// `UnexpectedEof`; [`Unauthentic::Block`]; [`KeyError::Ring`] when a block's data key is newer than any
    /// key in the ring.
    pub fn read_blocks(&self, first: u64, count: usize, mut each: impl FnMut(u32)) -> io::Result<Vec<u8>> {
        let mut cipher = None;
        if count == 1 {
            // Read into a stack buffer: the result may be cached, and leaving room for the trailer in it
            // would make the allocation a quarter larger.
            let mut stored = [0; STRIDE];
            self.raw.read_exact_at(&mut stored, offset_of(first))?;
            each(self.decrypt(first, &mut stored, 0, &mut cipher)?);
            return Ok(stored[..BLOCK_BYTES].to_vec());
        }
        let start = offset_of(first);
        let len = raw_len(first + count as u64).saturating_sub(start);
        let mut bytes = self.raw.read_vec_at(len as usize, start)?;
        for (position, block) in (first..).take(count).enumerate() {
            let to = position * BLOCK_BYTES;
            let from = (offset_of(block) - start) as usize;
            each(self.decrypt(block, &mut bytes[to..from + STRIDE], from - to, &mut cipher)?);
        }
        bytes.truncate(count * BLOCK_BYTES);
        Ok(bytes)
    }

    /// Checks that `count` blocks can be read without waiting for the disk.
    ///
    /// # Errors
    /// As [`File::read_cached_at`].
    pub fn check_cached(&self, first: u64, count: usize) -> io::Result<()> {
        let start = offset_of(first);
        let len = raw_len(first + count as u64).saturating_sub(start);
        self.raw.read_cached_at(len as usize, start).map(drop)
    }

    /// The numbers of the data keys of `count` blocks, unverified. `None` for a block without a valid trailer,
    /// and for one that the disk cannot read.
    ///
    /// # Errors
    /// On any other disk error.
    pub fn data_keys(&self, first: u64, count: usize) -> io::Result<Vec<Option<u32>>> {
        let start = offset_of(first);
        let len = raw_len(first + count as u64).saturating_sub(start);
        let key_in = |bytes: &[u8], block: u64| {
            let stored = &bytes[(offset_of(block) - start) as usize..][..STRIDE];
            Trailer::decode(stored).map(|trailer| trailer.data_key)
        };
        match self.raw.read_vec_at(len as usize, start) {
            Ok(bytes) => Ok((first..).take(count).map(|block| key_in(&bytes, block)).collect()),
            Err(error) if !is_missing(&error) => Err(error),
            Err(_) if count == 1 => Ok(vec![None]),
            Err(_) => (first..).take(count).map(|block| Ok(self.data_keys(block, 1)?[0])).collect(),
        }
    }

    /// Takes nonces for `count` blocks, with the current data key.
    ///
    /// # Errors
    /// When the file is not open for writing.
    pub fn nonces(&self, count: u64) -> io::Result<Nonces> {
        let Some(next) = &self.next_nonce else {
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, "the file is open read-only"));
        };
        let data_key = self.keys.current();
        let cipher = self.cipher(data_key).ok_or_else(|| io::Error::other("the current key is unknown"))?;
        let mut next = next.lock().ignore_poison();
        let first = *next;
        *next += u128::from(count);
        Ok(Nonces { data_key, cipher, unused: first..*next })
    }

    /// Writes consecutive `blocks`, all of full length, except for the last of the file. Blocks that are
    /// skipped before them remain unreadable.
    ///
    /// # Errors
    /// When the disk fails, or there are more blocks than nonces.
    pub fn write_blocks<'a>(
        &self,
        nonces: &mut Nonces,
        first: u64,
        blocks: impl IntoIterator<Item = &'a [u8]>,
    ) -> io::Result<()> {
        self.encrypt(nonces, first, blocks, |stored, offset| write_over(&*self.raw, stored, offset))
    }

    /// Makes the file exactly `count` blocks long. New blocks are unreadable until they are written.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn set_blocks(&self, count: u64) -> io::Result<()> {
        self.raw.set_len(raw_len(count))
    }

    /// Writes the stored bytes of `count` blocks again. Unlike re-encrypting them, this cannot be torn by a power loss.
    ///
    /// # Errors
    /// Like [`EncryptedFile::read_blocks`]. A block that cannot be read is not written, nor are later ones.
    pub fn write_again(&self, first: u64, count: u64) -> io::Result<()> {
        for block in first..first + count {
            let stored = self.raw.read_vec_at(STRIDE, offset_of(block))?;
            self.decrypt(block, &mut stored.clone(), 0, &mut None)?;
            self.raw.write_all_at(&stored, offset_of(block))?;
        }
        Ok(())
    }

    fn encrypt<'a>(
        &self,
        nonces: &mut Nonces,
        first: u64,
        blocks: impl IntoIterator<Item = &'a [u8]>,
        write: impl Fn(&[u8], u64) -> io::Result<()>,
    ) -> io::Result<()> {
        let expected = (nonces.unused.end - nonces.unused.start).min(PIECE_BLOCKS as u128) as usize;
        let mut stored = Vec::with_capacity(expected * STRIDE);
        let mut start = first;
        for (clear, block) in blocks.into_iter().zip(first..) {
            let nonce = nonce_of(nonces.unused.next().ok_or_else(|| io::Error::other("too few nonces"))?);
            let at = stored.len();
            stored.extend_from_slice(clear);
            let tag = nonces.cipher.seal(nonce, &block.to_le_bytes(), &mut stored[at..]);
            Trailer { data_key: nonces.data_key, nonce, tag }.append_to(&mut stored);
            if block < FIRST_PACKED || stored.len() >= PIECE_BLOCKS * STRIDE {
                write(&stored, offset_of(start))?;
                stored.clear();
                start = block + 1;
            }
        }
        if stored.is_empty() { Ok(()) } else { write(&stored, offset_of(start)) }
    }

    /// Decrypts the stored block `bytes[from..]` to the beginning of `bytes`, and returns its version. `last`
    /// keeps the key for the next block.
    fn decrypt(
        &self,
        block: u64,
        bytes: &mut [u8],
        from: usize,
        last: &mut Option<(u32, Arc<Cipher>)>,
    ) -> io::Result<u32> {
        let unauthentic = Unauthentic::Block(block);
        let Trailer { data_key, nonce, tag } = Trailer::decode(&bytes[from..]).ok_or(unauthentic)?;
        if last.as_ref().is_none_or(|(number, _)| *number != data_key) {
            *last = self.cipher(data_key).map(|cipher| (data_key, cipher));
        }
        let Some((_, cipher)) = last else {
            if data_key < self.keys.current() {
                // A key is only removed when no block needs it, so the disk must have lost a later write.
                return Err(unauthentic.into());
            }
            let what = format!("the file needs data key {data_key}, which the key ring lacks");
            return Err(io::Error::other(KeyError::Ring { path: self.path.clone(), what }));
        };
        let end = bytes.len() - TRAILER_BYTES;
        let is_authentic = cipher.open(nonce, &block.to_le_bytes(), tag, &mut bytes[..end], from..);
        if is_authentic { Ok(version_of(nonce)) } else { Err(unauthentic.into()) }
    }

    fn cipher(&self, data_key: u32) -> Option<Arc<Cipher>> {
        let known = self.ciphers.read().ignore_poison();
        if let Some((_, cipher)) = known.iter().rfind(|(number, _)| *number == data_key) {
            return Some(Arc::clone(cipher));
        }
        drop(known);
        let cipher = Arc::new(self.keys.cipher(data_key, b"mainstay blocks", &self.id)?);
        self.ciphers.write().ignore_poison().push((data_key, Arc::clone(&cipher)));
        Some(cipher)
    }
}

impl std::fmt::Debug for EncryptedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("EncryptedFile").field(&self.path).finish()
    }
}

impl std::fmt::Debug for Nonces {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Nonces").field(&self.unused).finish()
    }
}

fn nonce_of(number: u128) -> [u8; NONCE_BYTES] {
    *number.to_le_bytes().first_chunk().expect("128 bits contain 96")
}

fn version_of(nonce: [u8; NONCE_BYTES]) -> u32 {
    crc32c::crc32c(&nonce)
}

fn is_missing(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof || vfs::is_unreadable(error)
}

/// Writes `bytes`, even if they begin or end in an unreadable sector. The disk can only replace such a
/// sector as a whole, so the rest, which is lost already, becomes zeros. Otherwise a bad sector under a free
/// block would stop every commit.
fn write_over(file: &dyn File, bytes: &[u8], offset: u64) -> io::Result<()> {
    let error = match file.write_all_at(bytes, offset) {
        Err(error) if vfs::is_unreadable(&error) => error,
        written => return written,
    };
    let end = offset + bytes.len() as u64;
    // The read is tried twice, because the transfer from the disk may have failed.
    let is_lost = |at: u64| (0..2).all(|_| file.read_at(&mut [0], at).is_err_and(|e| vfs::is_unreadable(&e)));
    let before = if is_lost(offset) { offset % SECTOR_BYTES } else { 0 };
    let after = if is_lost(end - 1) { end.next_multiple_of(SECTOR_BYTES) - end } else { 0 };
    if before + after == 0 {
        return Err(error);
    }
    file.write_parts_at(
        &[&vfs::ZEROS[..before as usize], bytes, &vfs::ZEROS[..after as usize]],
        offset - before,
    )
}

fn read_headers(file: &dyn File) -> io::Result<[Option<Header>; 2]> {
    let [first, second] = HEADER_OFFSETS.map(|offset| {
        let mut bytes = [0; HEADER_BYTES];
        match file.read_exact_at(&mut bytes, offset) {
            Ok(()) => Ok(Header::decode(&bytes)),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(error),
        }
    });
    Ok([first?, second?])
}

/// Whether a file without a valid header is empty, or has only what an interrupted creation leaves.
fn is_blank(file: &dyn File) -> io::Result<bool> {
    let len = file.len()?;
    if len > SLOT_BYTES {
        return Ok(false);
    }
    let bytes = file.read_vec_at(len as usize, 0)?;
    Ok(bytes.chunks(HEADER_OFFSETS[1] as usize).all(|copy| {
        copy.iter().zip(MAGIC).all(|(found, magic)| found == magic || *found == 0)
            && copy.iter().skip(HEADER_BYTES).all(|byte| *byte == 0)
    }))
}
