//! State shared by the writer and all readers: the file, the cache, the checksums, and the live snapshots.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
        mpsc::Receiver,
    },
};

use bytes::Bytes;
use cipher::Unauthentic;
use os::IgnorePoison;
use types::mutant::{self, Mutant};

use crate::{
    cache::Cache,
    error::{BoltError, UNAUTHENTIC},
    format::{FIRST_DATA_PAGE, PAGE_HEADER_LEN, PageHeader, PageId, Run, Txid},
    leaf_sums::LeafSums,
    page::{Page, has_only, plausible_pages},
    page_file::PageFile,
    sums::{SumTable, Verdict},
};

/// Reads verified pages, on any thread. Never waits for the writer.
pub(crate) struct Store {
    pub(crate) file: PageFile,
    pub(crate) page_size: usize,
    pub(crate) cache: Cache,
    pub(crate) leaf_sums: LeafSums,
    /// `None` without a side directory; then pages are not verified.
    pub(crate) sums: Option<SumTable>,
    /// Whether free pages can be found without reading leaves (see `walk`). Set while the file is opened.
    pub(crate) plain: bool,
    pub(crate) feed: FeedSlot,
    /// Whether any reader has found damage since the file was opened.
    pub(crate) has_met_damage: AtomicBool,
    readers: Mutex<BTreeMap<Txid, Readers>>,
}

/// [`PageFile::read_run`], or a function like it.
type ReadRun = fn(&PageFile, Run, usize) -> io::Result<(Vec<u8>, Vec<u32>)>;

/// The page from which a key is to be deleted.
pub(crate) enum DeleteFrom {
    /// A leaf with nothing but that key.
    Leaf(Run),
    Page(Arc<Page>),
}

/// Beyond this many pages, reading the first again costs less than copying the others behind it.
const JOINED_PAGES_MAX: u64 = 8;

/// The number of snapshots of one state.
#[derive(Clone, Copy, Debug)]
struct Readers {
    count: u64,
    high_water: PageId,
}

impl Store {
    pub(crate) fn new(file: PageFile, page_size: usize, cache_bytes: usize, sums: Option<SumTable>) -> Store {
        Store {
            file,
            page_size,
            cache: Cache::new(cache_bytes),
            leaf_sums: LeafSums::default(),
            sums,
            plain: false,
            feed: FeedSlot::default(),
            has_met_damage: AtomicBool::new(false),
            readers: Mutex::default(),
        }
    }

    /// Page `id`, from the cache or from disk. `high_water` is the high-water mark of the reader's state;
    /// there are no pages beyond it.
    ///
    /// # Errors
    /// `Damaged` when its checksum is wrong, `Corrupt` when it violates the format, `Io`.
    pub(crate) fn page(&self, id: PageId, high_water: PageId) -> Result<Arc<Page>, BoltError> {
        if let Some(page) = self.cache.find(id) {
            return Ok(page);
        }
        let page = Arc::new(self.load(id, high_water)?);
        self.cache.insert_missed(Arc::clone(&page));
        Ok(page)
    }

    /// Like [`Store::page`], but `None` instead of waiting for the disk.
    pub(crate) fn cached_page(&self, id: PageId, high_water: PageId) -> Result<Option<Arc<Page>>, BoltError> {
        if let Some(page) = self.cache.find(id) {
            return Ok(Some(page));
        }
        let page = match self.load_by(PageFile::read_cached_run, id, high_water) {
            Err(BoltError::Io { source, .. }) if source.kind() == io::ErrorKind::WouldBlock => {
                return Ok(None);
            }
            page => Arc::new(page?),
        };
        self.cache.insert_missed(Arc::clone(&page));
        Ok(Some(page))
    }

    /// Like [`Store::page`], for a page that a scan passes, or that the writer is about to replace. It is not added to the
    /// cache, where it would evict a page that readers use.
    pub(crate) fn page_once(&self, id: PageId, high_water: PageId) -> Result<Arc<Page>, BoltError> {
        match self.cache.find(id) {
            Some(page) => Ok(page),
            None => self.load(id, high_water).map(Arc::new),
        }
    }

    /// Like [`Store::page_once`], but does not read a large value that is only to be deleted.
    pub(crate) fn page_to_delete_from(
        &self,
        id: PageId,
        key: &[u8],
        high_water: PageId,
    ) -> Result<DeleteFrom, BoltError> {
        if let Some(page) = self.cache.find(id) {
            return Ok(DeleteFrom::Page(page));
        }
        let head = self.read_verified(Run { start: id, len: 1 }, high_water)?;
        Ok(if has_only(&head, key) {
            DeleteFrom::Leaf(Run { start: id, len: self.run_len(id, &head, high_water)? })
        } else {
            DeleteFrom::Page(Arc::new(self.load_rest(PageFile::read_run, id, head, high_water)?))
        })
    }

    /// Page `id` from disk, bypassing the cache. Errors like [`Store::page`].
    pub(crate) fn load(&self, id: PageId, high_water: PageId) -> Result<Page, BoltError> {
        self.load_by(PageFile::read_run, id, high_water)
    }

    fn load_by(&self, read: ReadRun, id: PageId, high_water: PageId) -> Result<Page, BoltError> {
        let head = self.verified(read, Run { start: id, len: 1 }, high_water)?;
        self.load_rest(read, id, head, high_water)
    }

    /// The second read, because only `head`, the first page, says how many follow.
    fn load_rest(
        &self,
        read: ReadRun,
        id: PageId,
        head: Vec<u8>,
        high_water: PageId,
    ) -> Result<Page, BoltError> {
        let pages = self.run_len(id, &head, high_water)?;
        let mut bytes = head;
        if pages > JOINED_PAGES_MAX {
            bytes = self.verified(read, Run { start: id, len: pages }, high_water)?;
        } else if pages > 1 {
            let rest = self.verified(read, Run { start: id + 1, len: pages - 1 }, high_water)?;
            bytes.reserve_exact(rest.len());
            bytes.extend_from_slice(&rest);
        }
        let page = Page::parse(id, Bytes::from(bytes), high_water)?;
        self.learn(&page);
        Ok(page)
    }

    /// The pages `ids`, which begin within `run`, read at once as parts of one buffer, bypassing the cache. What lies
    /// between them may be free, and is ignored. Ends before the first page that is not valid or does not end within
    /// `run`; loading that one separately returns any error.
    pub(crate) fn load_neighbours(
        &self,
        run: Run,
        ids: impl Iterator<Item = PageId>,
        high_water: PageId,
    ) -> VecDeque<Arc<Page>> {
        let Ok((bytes, versions)) = self.file.read_run(run, self.page_size) else { return VecDeque::new() };
        let bytes = Bytes::from(bytes);
        let page = |id: PageId| {
            let first = (id - run.start) as usize;
            let rest = &bytes[first * self.page_size..];
            // The header is not verified yet, but its page is among those that are.
            let pages = self.run_len(id, &rest[..self.page_size], high_water).ok()?;
            let own = rest.get(..pages as usize * self.page_size)?;
            self.verify(id, own, versions.get(first..).unwrap_or_default()).ok()?;
            let page = Page::parse(id, bytes.slice_ref(own), high_water).ok()?;
            self.learn(&page);
            Some(Arc::new(page))
        };
        ids.map_while(page).collect()
    }

    /// Length in pages of the run that starts with `head`, the verified page `id`.
    pub(crate) fn run_len(&self, id: PageId, head: &[u8], high_water: PageId) -> Result<u64, BoltError> {
        let header = PageHeader::read(head);
        if header.id != id {
            return Err(BoltError::corrupt(id, "page header has the wrong page id"));
        }
        let pages = u64::from(header.overflow) + 1;
        let plausible = plausible_pages(head, self.page_size).unwrap_or(u64::from(u32::MAX));
        if id + pages > high_water || pages > plausible.max(1) {
            return Err(BoltError::corrupt(id, "page has too many overflow pages"));
        }
        Ok(pages)
    }

    /// Reads whole pages, and compares their checksums where these are known.
    pub(crate) fn read_verified(&self, run: Run, high_water: PageId) -> Result<Vec<u8>, BoltError> {
        self.verified(PageFile::read_run, run, high_water)
    }

    fn verified(&self, read: ReadRun, run: Run, high_water: PageId) -> Result<Vec<u8>, BoltError> {
        if run.start < FIRST_DATA_PAGE || run.end() > high_water {
            return Err(BoltError::corrupt(run.start, "page lies out of bounds"));
        }
        let read = match read(&self.file, run, self.page_size) {
            // Read again, because the transfer from the disk may have failed.
            Err(error) if vfs::is_unreadable(&error) => self.file.read_run(run, self.page_size),
            read => read,
        };
        let (bytes, versions) = match read {
            Ok(read) => read,
            Err(e) if vfs::is_unreadable(&e) => {
                return Err(self.damaged(run.start, "the disk cannot read it"));
            }
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(self.damaged(run.start, "the file ends before this page"));
            }
            Err(e) => {
                return Err(match Unauthentic::of(&e) {
                    Some(Unauthentic::Block(block)) => {
                        let page = block / (self.page_size / cipher::BLOCK_BYTES) as u64;
                        self.damaged(page, UNAUTHENTIC)
                    }
                    Some(Unauthentic::Header) | None => BoltError::io("reading the database")(e),
                });
            }
        };
        self.verify(run.start, &bytes, &versions)?;
        Ok(bytes)
    }

    /// Compares the pages from `start` on with their checksums where these are known. Encrypted pages have `versions`.
    pub(crate) fn verify(&self, start: PageId, bytes: &[u8], versions: &[u32]) -> Result<(), BoltError> {
        if let Some(sums) = &self.sums {
            for (position, (page, id)) in bytes.chunks_exact(self.page_size).zip(start..).enumerate() {
                let verdict = match versions.get(position) {
                    // The page is authentic, so its version can be recorded without inspecting its content.
                    Some(version) => sums.verify_or_learn(id, *version),
                    None => sums.verify(id, page),
                };
                if verdict == Verdict::Differs && !mutant::is_on(Mutant::SumsIgnored) {
                    return Err(self.damaged(id, "checksum differs"));
                }
            }
        }
        Ok(())
    }

    fn damaged(&self, page: PageId, what: &'static str) -> BoltError {
        self.has_met_damage.store(true, Ordering::Relaxed);
        BoltError::Damaged { page, what }
    }

    /// Records unknown checksums, after the page was found to be valid.
    fn learn(&self, page: &Page) {
        if let Some(sums) = &self.sums {
            let pages = page.bytes().chunks_exact(self.page_size);
            pages.zip(page.id()..).for_each(|(bytes, id)| sums.learn(id, bytes));
        }
    }

    /// Reads only the header of page `id`, without verification. Used in the search for movable pages.
    /// Returns all zeros for an encrypted page that fails authentication, which can happen to a free page.
    pub(crate) fn peek_header(&self, id: PageId) -> Result<PageHeader, BoltError> {
        let mut head = [0; PAGE_HEADER_LEN];
        match self.file.read_exact_at(&mut head, id * self.page_size as u64) {
            Err(error) if Unauthentic::of(&error).is_some() => {}
            read => read.map_err(BoltError::io("reading a page header"))?,
        }
        Ok(PageHeader::read(&head))
    }

    fn readers(&self) -> MutexGuard<'_, BTreeMap<Txid, Readers>> {
        self.readers.lock().ignore_poison()
    }

    /// Prevents the pages of state `txid` from being reused, until the reader is removed.
    pub(crate) fn add_reader(&self, txid: Txid, high_water: PageId) {
        self.readers().entry(txid).or_insert(Readers { count: 0, high_water }).count += 1;
    }

    pub(crate) fn remove_reader(&self, txid: Txid) {
        let mut readers = self.readers();
        let entry = readers.get_mut(&txid).expect("a reader is removed once, after it was added");
        entry.count -= 1;
        if entry.count == 0 {
            readers.remove(&txid);
        }
    }

    /// The number of snapshots. A snapshot and its clones count as one.
    pub(crate) fn reader_count(&self) -> u64 {
        self.readers().values().map(|readers| readers.count).sum()
    }

    /// The states that have snapshots, in ascending order.
    pub(crate) fn live_txids(&self) -> Vec<Txid> {
        self.readers().keys().copied().collect()
    }

    /// The highest high-water mark of all snapshots.
    pub(crate) fn readers_high_water(&self) -> PageId {
        self.readers().values().map(|r| r.high_water).max().unwrap_or(0)
    }
}

pub(crate) type Batch = VecDeque<Arc<Page>>;

/// The receiving half, with the root page of its bucket.
#[derive(Debug, Default)]
pub(crate) struct FeedSlot(Mutex<Option<(PageId, Receiver<Batch>)>>);

impl FeedSlot {
    /// The leaf `id` of the tree with this `root`, and some of the next ones; `None` if no feeder has it.
    pub(crate) fn leaves_from(&self, root: PageId, id: PageId) -> Option<Batch> {
        let slot = self.lock();
        let (_, batches) = slot.as_ref().filter(|(fed, _)| *fed == root)?;
        batches.iter().find_map(|mut batch| {
            batch.drain(..batch.iter().position(|leaf| leaf.id() == id)?);
            Some(batch)
        })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<(PageId, Receiver<Batch>)>> {
        self.0.lock().ignore_poison()
    }
}
