//! The side file `db.sums` contains the page checksums, and the number of the current commit.
//!
//! It consists of blocks of 4 KiB. Each block has two slots that are written alternately, so that an interrupted commit
//! does not damage the previous version: slot `s` of block `i` is at `(2 i + s) * 4096`. Block 0 is the header, and
//! block `b + 1` contains the checksums of the pages from `1016 b` on. Every slot has its own checksum, the store id,
//! and the txid of its commit. A slot with a higher txid than the current state belongs to a commit that was never
//! finished, and is overwritten by the next one. If either slot of a block is unreadable, the content of the block is
//! unknown, because the unreadable slot may have been the newer one. docs/format/bolt.md describes every byte.

use std::{path::Path, sync::Arc};

use vfs::{Disk, File, OpenMode};

use crate::{
    error::BoltError,
    format::{PageId, Txid, fnv1a, put_u32, put_u64, u32_at, u64_at},
    meta::{Meta, Stamp},
    page_file::PageFile,
    space::Space,
    sums::{PAGES_PER_BLOCK, SumTable, block_count, locate},
};

/// Name of the file in the side directory.
pub const FILE_NAME: &str = "db.sums";

const BLOCK_LEN: usize = 4096;
const BLOCK_HEAD_LEN: usize = 32;
const BLOCK_MAGIC: u32 = 0x4D53_424C;
const HEADER_INDEX: u64 = 0;

const _: () = assert!(BLOCK_HEAD_LEN + PAGES_PER_BLOCK * 4 == BLOCK_LEN);

/// Set when all leaves of each bucket have the same depth, and there are no nested buckets. Free pages can
/// then be found without reading leaves.
const FLAG_PLAIN: u32 = 1;

/// The number of a commit, and a value that identifies its content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommitId {
    pub(crate) txid: Txid,
    pub(crate) nonce: u64,
}

#[derive(Clone, Copy, Debug)]
struct Header {
    /// The last durable commit before `writing` began.
    previous: CommitId,
    /// The commit whose pages may be partly written.
    writing: CommitId,
    plain: bool,
}

#[derive(Clone, Copy, Debug)]
struct BlockState {
    /// The slot to be written next. The other one contains the current version.
    next_slot: u64,
    /// Whether the entries have changed, or a slot must be overwritten.
    dirty: bool,
    /// Whether neither slot contains valid data, so that both must be written.
    both: bool,
}

impl BlockState {
    const NEW: BlockState = BlockState { next_slot: 0, dirty: true, both: true };
}

/// The writer's access to the side file. It belongs to the [`Db`](crate::Db).
pub(crate) struct SideFile {
    file: Arc<dyn File>,
    store_id: u64,
    /// The current state of the database file, for the next header.
    current: CommitId,
    plain: bool,
    blocks: Vec<BlockState>,
}

/// The result of comparing the side file with a database file.
#[derive(Clone, Copy)]
pub(crate) enum Found {
    /// The side file belongs to the current state, and the table is complete. `plain` has the meaning of
    /// [`FLAG_PLAIN`].
    Ours { plain: bool },
    /// The side file is missing or unreadable, or belongs to another database. All trees must be read.
    Nothing,
    /// The database file is an older copy. All of it must be checked.
    Older,
}

impl SideFile {
    /// Whether `dir/db.sums` exists.
    pub(crate) fn exists(disk: &dyn Disk, dir: Option<&Path>) -> Result<bool, BoltError> {
        let exists = dir.map_or(Ok(false), |dir| disk.exists(&dir.join(FILE_NAME)));
        exists.map_err(BoltError::io("looking for the side file"))
    }

    /// Opens or creates `dir/db.sums`. With `read_only` it is not created, and may be missing.
    pub(crate) fn open(
        disk: &dyn Disk,
        dir: &Path,
        read_only: bool,
    ) -> Result<Option<Arc<dyn File>>, BoltError> {
        let path = dir.join(FILE_NAME);
        let exists = SideFile::exists(disk, Some(dir))?;
        if read_only {
            let file = exists.then(|| disk.open(&path, OpenMode::Read)).transpose();
            return file.map_err(BoltError::io("opening the side file"));
        }
        disk.create_dir_all(dir).map_err(BoltError::io("creating the side directory"))?;
        let file = disk.open(&path, OpenMode::Create).map_err(BoltError::io("opening the side file"))?;
        if !exists {
            disk.sync_dir(dir).map_err(BoltError::io("syncing the side directory"))?;
            if let Some(parent) = dir.parent().filter(|p| !p.as_os_str().is_empty()) {
                disk.sync_dir(parent).map_err(BoltError::io("syncing the parent of the side directory"))?;
            }
        }
        Ok(Some(file))
    }

    /// Reads what the side file records about the state `meta` with its `stamp`, and fills `table`.
    ///
    /// # Errors
    /// `Damaged` when the side file proves that `db` has had a newer state, so that pages of `meta` may have been
    /// overwritten. `Io` when it cannot be read.
    pub(crate) fn load(
        file: Arc<dyn File>,
        db: &PageFile,
        meta: &Meta,
        stamp: Option<Stamp>,
        seed: u64,
        table: &SumTable,
    ) -> Result<(SideFile, Found), BoltError> {
        let blocks = vec![BlockState::NEW; block_count(meta.high_water)];
        let nonce = stamp.map_or(0, |s| s.nonce);
        let current = CommitId { txid: meta.txid, nonce };
        let mut side = SideFile { file, store_id: 0, current, plain: false, blocks };
        let newest = match stamp {
            Some(stamp) => side.newest_header(stamp.store_id)?,
            None => None,
        };
        let (Some(stamp), Some(header)) = (stamp, newest) else {
            side.store_id = side.fresh_store_id(meta, seed)?;
            return Ok((side, Found::Nothing));
        };
        if current == header.previous || current == header.writing {
            side.store_id = stamp.store_id;
            side.plain = header.plain;
            side.load_blocks(table)?;
            return Ok((side, Found::Ours { plain: header.plain }));
        }
        let is_older = meta.txid < header.previous.txid;
        if is_older && !side.is_copy_from_before(db, meta, stamp.store_id, header.writing.txid)? {
            return Err(BoltError::Damaged {
                page: meta.txid % 2,
                what: "the newest meta page is older than a synced commit",
            });
        }
        side.store_id = side.fresh_store_id(meta, seed)?;
        Ok((side, if is_older { Found::Older } else { Found::Nothing }))
    }

    /// A store id that no slot in the file has. It is derived from the current headers, so that older blocks
    /// become invalid.
    fn fresh_store_id(&self, meta: &Meta, seed: u64) -> Result<u64, BoltError> {
        let parts = [seed, meta.txid, meta.root, meta.high_water, self.current.nonce];
        let bytes: Vec<u8> = parts.iter().flat_map(|part| part.to_le_bytes()).collect();
        let mut old_headers = vec![0; 2 * BLOCK_LEN];
        let mut filled = 0;
        while filled < old_headers.len() {
            match self.file.read_at(&mut old_headers[filled..], filled as u64) {
                Ok(0) => break,
                Ok(n) => filled += n,
                Err(e) => return Err(BoltError::io("reading the side file")(e)),
            }
        }
        Ok(fnv1a(&[&bytes, &old_headers[..filled]]))
    }

    fn newest_header(&self, store_id: u64) -> Result<Option<Header>, BoltError> {
        let mut newest: Option<Header> = None;
        for slot in 0..2 {
            let Some(block) = self.read_slot(HEADER_INDEX, slot, store_id)? else { continue };
            let header = decode_header(&block);
            if newest.is_none_or(|n| n.writing.txid < header.writing.txid) {
                newest = Some(header);
            }
        }
        Ok(newest)
    }

    fn load_blocks(&mut self, table: &SumTable) -> Result<(), BoltError> {
        for block in 0..self.blocks.len() {
            let index = block as u64 + 1;
            let slots = [self.read_slot(index, 0, self.store_id)?, self.read_slot(index, 1, self.store_id)?];
            let [Some(a), Some(b)] = slots else { continue };
            let ours = |slot: &[u8]| Some(u64_at(slot, 16)).filter(|txid| *txid <= self.current.txid);
            let (live, next_slot) = match (ours(&a), ours(&b)) {
                (Some(of_a), Some(of_b)) if of_a < of_b => (&b, 0),
                (Some(_), Some(_)) => (&a, 1),
                (Some(_), None) => (&a, 1),
                (None, Some(_)) => (&b, 0),
                (None, None) => continue,
            };
            let dead_slot = ours(&a).is_none() || ours(&b).is_none();
            table.fill_block(block, |entry| u32_at(live, BLOCK_HEAD_LEN + entry * 4));
            self.blocks[block] = BlockState { next_slot, dirty: dead_slot, both: false };
        }
        Ok(())
    }

    /// Whether the newest commit, `last`, is missing from `db`. In that case, the file that received the
    /// commit has been replaced by an older copy. A single page that differs from what the commit wrote
    /// proves this. Matching pages prove nothing, because a page may be rewritten with the same content.
    fn is_copy_from_before(
        &self,
        db: &PageFile,
        meta: &Meta,
        store_id: u64,
        last: Txid,
    ) -> Result<bool, BoltError> {
        let page_size = meta.page_size as usize;
        for index in 1.. {
            let slots = [self.read_slot(index, 0, store_id)?, self.read_slot(index, 1, store_id)?];
            let [Some(a), Some(b)] = slots else { break };
            let (new, old) = if u64_at(&a, 16) < u64_at(&b, 16) { (b, a) } else { (a, b) };
            if u64_at(&new, 16) != last {
                continue;
            }
            let is_first = u64_at(&old, 16) == last;
            for entry in 0..PAGES_PER_BLOCK {
                let sum_in = |slot: &[u8]| u32_at(slot, BLOCK_HEAD_LEN + entry * 4);
                let page = (index - 1) * PAGES_PER_BLOCK as u64 + entry as u64;
                let written = sum_in(&new) != 0 && (is_first || sum_in(&new) != sum_in(&old));
                if written && db.stored_sum(page, page_size)? != Some(sum_in(&new)) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// One slot, if it is valid and has the current store id.
    fn read_slot(&self, index: u64, slot: u64, store_id: u64) -> Result<Option<Vec<u8>>, BoltError> {
        let mut block = vec![0; BLOCK_LEN];
        match self.file.read_exact_at(&mut block, slot_offset(index, slot)) {
            Ok(()) => {}
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(e) => return Err(BoltError::io("reading the side file")(e)),
        }
        let good = u32_at(&block, 0) == crc32c::crc32c(&block[4..])
            && u32_at(&block, 4) == BLOCK_MAGIC
            && u64_at(&block, 8) == store_id
            && u64_at(&block, 24) == index;
        Ok(good.then_some(block))
    }

    /// Whether free pages can be found without reading leaves; see [`FLAG_PLAIN`].
    pub(crate) fn set_plain(&mut self, plain: bool) {
        self.plain = plain;
    }

    /// Whether any block is missing or unreadable.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.blocks.iter().any(|block| block.both)
    }

    /// The identity of this side file, for stamps.
    pub(crate) fn store_id(&self) -> u64 {
        self.store_id
    }

    /// A number that two commits share only if they have the same content and the same history.
    pub(crate) fn nonce(&self, next: &Meta, sums: impl Iterator<Item = (PageId, u32)>) -> u64 {
        nonce_after(self.current.nonce, self.store_id, next, sums)
    }

    /// Records that the pages `start .. start + len` have new checksums in the table, or have become unused.
    pub(crate) fn touch(&mut self, start: PageId, len: u64) {
        let first = locate(start).0;
        let last = locate(start + len - 1).0;
        if self.blocks.len() <= last {
            self.blocks.resize(last + 1, BlockState::NEW);
        }
        self.blocks[first..=last].iter_mut().for_each(|block| block.dirty = true);
    }

    /// Writes and syncs the changed blocks, and a header that records the start of commit `next`. Pages of
    /// the database may only be written after this. Unused pages are stored without a checksum, which makes the file a
    /// list of them. `table` keeps theirs, for older snapshots.
    pub(crate) fn begin(&mut self, next: CommitId, table: &SumTable, space: &Space) -> Result<(), BoltError> {
        for block in 0..self.blocks.len() {
            let state = self.blocks[block];
            if !state.dirty {
                continue;
            }
            let mut buf = vec![0; BLOCK_LEN];
            table.for_block(block, |entry, sum| {
                if !space.is_unused((block * PAGES_PER_BLOCK + entry) as PageId) {
                    put_u32(&mut buf, BLOCK_HEAD_LEN + entry * 4, sum);
                }
            });
            let index = block as u64 + 1;
            self.write_slot(&mut buf, index, state.next_slot, next.txid)?;
            if state.both {
                self.write_slot(&mut buf, index, 1 - state.next_slot, next.txid)?;
            }
            self.blocks[block] = BlockState { next_slot: 1 - state.next_slot, dirty: false, both: false };
        }
        let header = Header { previous: self.current, writing: next, plain: self.plain };
        self.write_slot(&mut encode_header(header), HEADER_INDEX, next.txid % 2, next.txid)?;
        self.file.sync_data().map_err(BoltError::io("syncing the side file"))
    }

    /// Records that the current commit is durable.
    pub(crate) fn finish(&mut self, committed: CommitId) {
        self.current = committed;
    }

    fn write_slot(&self, buf: &mut [u8], index: u64, slot: u64, txid: Txid) -> Result<(), BoltError> {
        put_u32(buf, 4, BLOCK_MAGIC);
        put_u64(buf, 8, self.store_id);
        put_u64(buf, 16, txid);
        put_u64(buf, 24, index);
        let crc = crc32c::crc32c(&buf[4..]);
        put_u32(buf, 0, crc);
        self.file.write_all_at(buf, slot_offset(index, slot)).map_err(BoltError::io("writing the side file"))
    }
}

/// Like [`SideFile::nonce`], for a commit after the state with the nonce `before`.
pub(crate) fn nonce_after(
    before: u64,
    store_id: u64,
    next: &Meta,
    sums: impl Iterator<Item = (PageId, u32)>,
) -> u64 {
    let head = [store_id, before, next.txid, next.root, next.high_water];
    let mut bytes: Vec<u8> = head.iter().flat_map(|part| part.to_le_bytes()).collect();
    for (page, sum) in sums {
        bytes.extend_from_slice(&page.to_le_bytes());
        bytes.extend_from_slice(&sum.to_le_bytes());
    }
    let crc = u64::from(crc32c::crc32c(&bytes));
    fnv1a(&[&bytes[..head.len() * 8], &crc.to_le_bytes()])
}

fn slot_offset(index: u64, slot: u64) -> u64 {
    (2 * index + slot) * BLOCK_LEN as u64
}

fn encode_header(header: Header) -> Vec<u8> {
    let mut buf = vec![0; BLOCK_LEN];
    put_u64(&mut buf, 32, header.previous.txid);
    put_u64(&mut buf, 40, header.previous.nonce);
    put_u64(&mut buf, 48, header.writing.txid);
    put_u64(&mut buf, 56, header.writing.nonce);
    put_u32(&mut buf, 64, if header.plain { FLAG_PLAIN } else { 0 });
    buf
}

fn decode_header(block: &[u8]) -> Header {
    Header {
        previous: CommitId { txid: u64_at(block, 32), nonce: u64_at(block, 40) },
        writing: CommitId { txid: u64_at(block, 48), nonce: u64_at(block, 56) },
        plain: u32_at(block, 64) & FLAG_PLAIN != 0,
    }
}
