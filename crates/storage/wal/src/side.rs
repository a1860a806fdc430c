//! The side file lists every synced record independently of the log (docs/format/wal.md, "Side file").
//!
//! etcd's running checksum only covers the data of records, and a zero length word means "end". Without
//! further information, a lost tail looks as if it had never existed. So there is a file for each segment in
//! `member/mainstay/wal/` that lists each record with its position, length, index, term, and a checksum of
//! the whole frame.
//!
//! A row is written only after its record was synced. So if a row survives a power loss, its record must too,
//! and a missing record is proof of damage. The converse is not true: rows may be missing. If all of them are
//! lost, the protection is lost, but no data.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use vfs::{Disk, File, OpenMode};

use crate::{
    error::LostRecord,
    frame::RecordKind,
    limits::{SIDE_BLOCK_ROWS_MAX, SIDE_FILE_BYTES_MAX},
    name::SegmentName,
};

/// The first bytes of a block. The last one is the version of the format.
const MAGIC: [u8; 8] = *b"mstwal\0\x01";
/// Size of a block's header, and of a row. After an invalid block, the reader looks for the next block at multiples of
/// this size.
const UNIT: usize = 32;
/// Suffix of side files.
const SUFFIX: &str = ".rows";

/// Describes one record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// Position of its frame in the segment, in bytes; less than 2^56.
    pub(crate) offset: u64,
    pub(crate) kind: RecordKind,
    /// Length of the frame, in bytes.
    pub(crate) length: u32,
    /// CRC32C of the frame.
    pub(crate) crc: u32,
    pub(crate) index: u64,
    pub(crate) term: u64,
}

impl Row {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&((self.kind as u64) << 56 | self.offset).to_le_bytes());
        out.extend_from_slice(&self.length.to_le_bytes());
        out.extend_from_slice(&self.crc.to_le_bytes());
        out.extend_from_slice(&self.index.to_le_bytes());
        out.extend_from_slice(&self.term.to_le_bytes());
    }

    fn decode(bytes: &[u8]) -> Option<Row> {
        let first = u64_at(bytes, 0)?;
        Some(Row {
            offset: first & (u64::MAX >> 8),
            kind: RecordKind::from_number((first >> 56) as u8)?,
            length: u32_at(bytes, 8)?,
            crc: u32_at(bytes, 12)?,
            index: u64_at(bytes, 16)?,
            term: u64_at(bytes, 24)?,
        })
    }

    pub(crate) fn lost(&self, sequence: u64) -> LostRecord {
        LostRecord {
            sequence,
            offset: self.offset,
            length: self.length,
            kind: self.kind as u8,
            index: self.index,
            term: self.term,
            crc: self.crc,
        }
    }
}

/// Binds a side file to its log, so that another log's side file is ignored. It is a checksum over the segment's
/// name, the member's metadata record, and the checksum in the segment's first record.
pub(crate) fn binding(name: SegmentName, metadata: &[u8], head_crc: u32) -> u32 {
    let mut crc = crc32c::crc32c(name.file_name().as_bytes());
    crc = crc32c::crc32c_append(crc, metadata);
    crc32c::crc32c_append(crc, &head_crc.to_le_bytes())
}

/// The content of the side file of a segment.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    /// In ascending order of the offset, without duplicates.
    pub(crate) rows: Vec<Row>,
    /// Bytes that belong to no readable block. They are ignored, not treated as damage.
    pub(crate) unreadable: u64,
    /// Whether there are blocks of another log.
    pub(crate) foreign: bool,
}

/// The path of the side file of a segment.
pub(crate) fn path(dir: &Path, name: SegmentName) -> PathBuf {
    dir.join(name.file_name() + SUFFIX)
}

/// Reads a side file; an absent one has no rows.
pub(crate) fn load(disk: &dyn Disk, dir: &Path, name: SegmentName, binding: u32) -> io::Result<Rows> {
    let file = match disk.open(&path(dir, name), OpenMode::Read) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Rows::default()),
        opened => opened?,
    };
    let len = file.len()?;
    if len > SIDE_FILE_BYTES_MAX {
        return Ok(Rows { unreadable: len, ..Rows::default() });
    }
    Ok(parse(&file.read_vec_at(len as usize, 0)?, name, binding))
}

fn parse(bytes: &[u8], name: SegmentName, wanted: u32) -> Rows {
    let mut found = Rows::default();
    let mut at = 0;
    while at < bytes.len() {
        match Block::parse(&bytes[at..], name) {
            Some(block) => {
                if block.binding == wanted {
                    found
                        .rows
                        .extend(block.rows.as_chunks::<UNIT>().0.iter().filter_map(|row| Row::decode(row)));
                } else {
                    found.foreign = true;
                }
                at += UNIT + block.rows.len();
            }
            None => {
                let step = UNIT.min(bytes.len() - at);
                found.unreadable += step as u64;
                at += step;
            }
        }
    }
    // A record may be listed again if it was read before its row was durable. The later row wins.
    found.rows.reverse();
    found.rows.sort_by_key(|row| row.offset);
    found.rows.dedup_by_key(|row| row.offset);
    found
}

struct Block<'a> {
    binding: u32,
    rows: &'a [u8],
}

impl<'a> Block<'a> {
    /// Parses the block at the start of `bytes`, if it is valid and belongs to this segment.
    fn parse(bytes: &'a [u8], name: SegmentName) -> Option<Block<'a>> {
        let head = bytes.get(..UNIT)?;
        if head[..8] != MAGIC || u64_at(head, 8)? != name.sequence {
            return None;
        }
        let count = u32_at(head, 20)? as usize;
        if !(1..=SIDE_BLOCK_ROWS_MAX).contains(&count) {
            return None;
        }
        let rows = bytes.get(UNIT..UNIT + count * UNIT)?;
        let crc = crc32c::crc32c_append(crc32c::crc32c(&head[..28]), rows);
        (u32_at(head, 28)? == crc).then_some(Block { binding: u32_at(head, 16)?, rows })
    }
}

fn append_block(out: &mut Vec<u8>, sequence: u64, binding: u32, rows: &[u8]) {
    let start = out.len();
    out.extend_from_slice(&MAGIC);
    out.extend_from_slice(&sequence.to_le_bytes());
    out.extend_from_slice(&binding.to_le_bytes());
    out.extend_from_slice(&((rows.len() / UNIT) as u32).to_le_bytes());
    out.extend_from_slice(&[0; 4]);
    let crc = crc32c::crc32c_append(crc32c::crc32c(&out[start..]), rows);
    out.extend_from_slice(&crc.to_le_bytes());
    out.extend_from_slice(rows);
}

/// Appends rows to the side file of one segment.
pub(crate) struct SideWriter {
    file: Arc<dyn File>,
    name: SegmentName,
    binding: u32,
    /// Position of the next block, a multiple of the unit.
    end: u64,
    /// Rows that are not written yet, because their records may not be synced.
    waiting: Vec<u8>,
    blocks: Vec<u8>,
    unsynced: bool,
}

impl SideWriter {
    /// Opens or creates the side file of a segment. The caller syncs the directory.
    pub(crate) fn open(
        disk: &dyn Disk,
        dir: &Path,
        name: SegmentName,
        binding: u32,
    ) -> io::Result<SideWriter> {
        let file = disk.open(&path(dir, name), OpenMode::Create)?;
        // An incomplete block stays in the file, and readers skip it.
        let end = file.len()?.next_multiple_of(UNIT as u64);
        Ok(SideWriter { file, name, binding, end, waiting: Vec::new(), blocks: Vec::new(), unsynced: false })
    }

    /// Adds a row, which the next `flush` writes.
    pub(crate) fn push(&mut self, row: &Row) {
        row.encode(&mut self.waiting);
    }

    /// Writes the waiting rows. Must only be called after their records were synced.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        self.blocks.clear();
        for rows in self.waiting.chunks(SIDE_BLOCK_ROWS_MAX * UNIT) {
            append_block(&mut self.blocks, self.name.sequence, self.binding, rows);
        }
        self.waiting.clear();
        self.unsynced = true;
        self.file.write_all_at(&self.blocks, self.end)?;
        self.end += self.blocks.len() as u64;
        Ok(())
    }

    /// Syncs the file.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        self.take_unsynced().map_or(Ok(()), |file| file.sync_data())
    }

    /// Returns the file if it was written since the last call. The caller must sync it.
    pub(crate) fn take_unsynced(&mut self) -> Option<Arc<dyn File>> {
        std::mem::take(&mut self.unsynced).then(|| Arc::clone(&self.file))
    }
}

/// The segments that have a side file, with its path.
pub(crate) fn list(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<(SegmentName, PathBuf)>> {
    let entries = match disk.list(dir) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed?,
    };
    let named = |name: &str| SegmentName::parse(name.strip_suffix(SUFFIX)?);
    Ok(entries.iter().filter_map(|e| Some((named(&e.name)?, dir.join(&e.name)))).collect())
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    bytes.get(at..at + 8)?.try_into().ok().map(u64::from_le_bytes)
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..at + 4)?.try_into().ok().map(u32::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use vfs::SimDisk;

    use super::*;

    const NAME: SegmentName = SegmentName { sequence: 3, index: 17 };

    fn row(n: u64) -> Row {
        Row {
            offset: n * 8,
            kind: RecordKind::Entry,
            length: n as u32,
            crc: !(n as u32),
            index: n,
            term: n / 2,
        }
    }

    fn disk_with(blocks: &[&[u64]], binding: u32) -> SimDisk {
        let disk = SimDisk::new();
        disk.create_dir_all(Path::new("/s")).unwrap();
        let mut writer = SideWriter::open(&disk, Path::new("/s"), NAME, binding).unwrap();
        for block in blocks {
            block.iter().for_each(|n| writer.push(&row(*n)));
            writer.flush().unwrap();
        }
        writer.sync().unwrap();
        disk
    }

    fn offsets(disk: &SimDisk, binding: u32) -> (Vec<u64>, u64, bool) {
        let rows = load(disk, Path::new("/s"), NAME, binding).unwrap();
        assert!(rows.rows.iter().all(|r| *r == row(r.offset / 8)));
        (rows.rows.iter().map(|r| r.offset / 8).collect(), rows.unreadable, rows.foreign)
    }

    #[test]
    fn rows_round_trip_sorted() {
        let disk = disk_with(&[&[4, 5], &[1, 2, 3], &[5]], 9);
        assert_eq!(offsets(&disk, 9), (vec![1, 2, 3, 4, 5], 0, false));
        assert_eq!(list(&disk, Path::new("/s")).unwrap(), [(NAME, path(Path::new("/s"), NAME))]);
        assert!(list(&disk, Path::new("/none")).unwrap().is_empty());
    }

    #[test]
    fn rows_of_another_log_are_ignored() {
        let disk = disk_with(&[&[1, 2]], 9);
        assert_eq!(offsets(&disk, 8), (vec![], 0, true));
        assert_ne!(binding(NAME, b"m", 1), binding(NAME, b"n", 1));
        assert_ne!(binding(NAME, b"m", 1), binding(NAME, b"m", 2));
    }

    #[test]
    fn a_bad_block_is_unknown_and_the_next_is_found_again() {
        let len = 32 * 7;
        for bit in 0..32 * 8 * 3 {
            let disk = disk_with(&[&[1, 2], &[3, 4, 5]], 9);
            let path = path(Path::new("/s"), NAME);
            assert_eq!(disk.contents(&path).unwrap().len(), len);
            disk.flip_bit(&path, bit).unwrap();
            assert_eq!(offsets(&disk, 9), (vec![3, 4, 5], 96, false), "bit {bit}");
        }
    }

    #[test]
    fn a_torn_tail_is_skipped_and_appended_to() {
        // Stop short of the last bytes of the last row: they are zeros, so the padding that is added when the
        // file is extended again would restore them.
        for cut in 0..89 {
            let disk = disk_with(&[&[1, 2], &[3, 4]], 9);
            let path = path(Path::new("/s"), NAME);
            disk.truncate(&path, 96 + cut).unwrap();
            let mut writer = SideWriter::open(&disk, Path::new("/s"), NAME, 9).unwrap();
            writer.push(&row(7));
            writer.flush().unwrap();
            assert_eq!(offsets(&disk, 9).0, [1, 2, 7], "cut at {cut}");
        }
    }

    #[test]
    fn many_rows_become_several_blocks() {
        let many: Vec<u64> = (0..SIDE_BLOCK_ROWS_MAX as u64 * 2 + 1).collect();
        assert_eq!(offsets(&disk_with(&[&many], 9), 9).0, many);
    }
}
