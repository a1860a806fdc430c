//! Checks a file in one pass from its beginning to its end, which is the order that disks and checksums need.
//!
//! Nearly all pages are the leaves of one bucket. Everything else is checked first, as in [`check`](super::check), and
//! the branches of that bucket stay in memory: about a hundredth of the file. They say where its leaves are, and which
//! keys each may have. So every leaf can be checked when the pass reaches it.

use std::{io, rc::Rc};

use bytes::Bytes;

use super::{Check, Problem};
use crate::{
    format::{PageId, Run},
    meta::Meta,
    page::Page,
    snapshot::{BucketRoot, Snapshot},
    store::Store,
    walk::Usage,
};

/// Size of one read. The bytes are still in the CPU's cache when their leaves are checked.
const WINDOW_BYTES: usize = 256 << 10;

/// An entry of the swept bucket.
#[derive(Clone, Copy, Debug)]
pub struct SweptEntry<'a> {
    /// Its key.
    pub key: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// The key that follows it in the bucket.
    pub next_key: Option<&'a [u8]>,
}

/// Receives the bytes of a file, piece by piece.
pub type ByteSink<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;

/// The pages that an intact state uses, for [`Db::open_swept`](crate::Db::open_swept).
#[derive(Debug)]
pub struct Layout {
    pub(crate) meta: Meta,
    pub(crate) usage: Usage,
}

impl Layout {
    /// The number of free pages.
    pub fn unused_pages(&self) -> u64 {
        self.usage.free_runs().iter().map(|run| run.len).sum()
    }
}

/// Finds the faults that [`check`](super::check) finds, or else the layout. `visit` gets each entry of the top-level
/// `bucket`, **in the order of the file**, and before the file is known to be intact. `sink` gets all
/// [bytes of the state](Snapshot::size), even of a damaged one. Without it, unused pages need not be readable.
///
/// # Errors
/// Only with a sink: its own error, or that of a read.
pub fn sweep(
    snapshot: &Snapshot,
    bucket: &str,
    sink: Option<ByteSink<'_>>,
    visit: &mut dyn FnMut(SweptEntry<'_>),
) -> io::Result<Result<Layout, Vec<Problem>>> {
    let (store, meta) = (snapshot.store(), snapshot.meta());
    let mut sweep = Sweep { check: Check::of(store, meta), visit, leaf_level: None, waiting: Vec::new() };
    let found = snapshot.bucket(bucket.as_bytes());
    while let Some(root) = sweep.check.buckets.pop() {
        match found {
            Ok(Some(BucketRoot::Page(swept))) if swept == root => sweep.load(root, None, None, 0),
            _ => sweep.check.subtree(root, None, None, 0),
        }
    }
    match found {
        Ok(Some(BucketRoot::Inline(leaf))) => sweep.entries(&leaf, None),
        Err(error) if sweep.check.problems.is_empty() => sweep.check.report(meta.root, error.to_string()),
        _ => {}
    }
    let mut window = Window {
        store,
        high_water: meta.high_water,
        sink,
        run: Run { start: 0, len: 0 },
        bytes: Bytes::new(),
        versions: Vec::new(),
    };
    sweep.leaves(&mut window)?;
    window.finish()?;

    let mut check = sweep.check;
    while let Some(nested) = check.buckets.pop() {
        check.subtree(nested, None, None, 0);
    }
    check.freelist(meta.freelist);
    if !check.problems.is_empty() {
        return Ok(Err(check.problems));
    }
    Ok(Ok(Layout { meta: meta.clone(), usage: Usage::of_checked(&check.seen) }))
}

/// A branch of the swept bucket.
struct Branch {
    page: Page,
    /// All its keys are below this one.
    high: Option<Vec<u8>>,
    level: usize,
}

impl Branch {
    /// The first key of a child, and the key after its last.
    fn bounds(&self, index: usize) -> (Option<&[u8]>, Option<&[u8]>) {
        (Some(self.page.key(index)), key_after(&self.page, index, self.high.as_deref()))
    }
}

fn key_after<'a>(page: &'a Page, index: usize, high: Option<&'a [u8]>) -> Option<&'a [u8]> {
    if index + 1 < page.count() { Some(page.key(index + 1)) } else { high }
}

struct Sweep<'a> {
    check: Check<'a>,
    visit: &'a mut dyn FnMut(SweptEntry<'_>),
    /// The level of the first leaf. The other pages at this level wait for the pass.
    leaf_level: Option<usize>,
    /// Those pages, each with its parent and its position there.
    waiting: Vec<(PageId, Rc<Branch>, usize)>,
}

impl Sweep<'_> {
    fn load(&mut self, id: PageId, low: Option<&[u8]>, high: Option<&[u8]>, level: usize) {
        if let Some(page) = self.check.load(id) {
            self.page(page, low, high, level);
        }
    }

    fn page(&mut self, page: Page, low: Option<&[u8]>, high: Option<&[u8]>, level: usize) {
        if !self.check.page(&page, low, high, level) {
            return;
        }
        if page.is_leaf() {
            self.leaf_level.get_or_insert(level);
            return self.entries(&page, high);
        }
        let branch = Rc::new(Branch { page, high: high.map(<[u8]>::to_vec), level });
        for index in 0..branch.page.count() {
            let child = branch.page.child(index);
            if self.leaf_level == Some(level + 1) {
                self.waiting.push((child, Rc::clone(&branch), index));
            } else {
                let (low, high) = branch.bounds(index);
                self.load(child, low, high, level + 1);
            }
        }
    }

    fn entries(&mut self, leaf: &Page, high: Option<&[u8]>) {
        for index in 0..leaf.count() {
            let entry = leaf.leaf_entry(index);
            if !entry.is_bucket() {
                (self.visit)(SweptEntry {
                    key: entry.key,
                    value: entry.value,
                    next_key: key_after(leaf, index, high),
                });
            }
        }
    }

    fn leaves(&mut self, window: &mut Window<'_, '_>) -> io::Result<()> {
        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.sort_unstable_by_key(|(id, ..)| *id);
        for (id, parent, index) in waiting {
            let (low, high) = parent.bounds(index);
            match window.page(id)? {
                Some(page) => self.page(page, low, high, parent.level + 1),
                // Reading it alone says what is wrong with it.
                None => self.load(id, low, high, parent.level + 1),
            }
        }
        Ok(())
    }
}

/// The part of the file that the pass has reached. It only moves forward.
struct Window<'a, 'b> {
    store: &'a Store,
    high_water: PageId,
    sink: Option<ByteSink<'b>>,
    run: Run,
    /// The pages of `run`; empty if they could not be read.
    bytes: Bytes,
    /// Their versions, in an encrypted file.
    versions: Vec<u32>,
}

impl Window<'_, '_> {
    /// A tree page with its overflow pages; `None` if it is invalid, unreadable, or behind the window.
    fn page(&mut self, id: PageId) -> io::Result<Option<Page>> {
        let Some(head) = self.verified(Run { start: id, len: 1 })? else { return Ok(None) };
        let Ok(len) = self.store.run_len(id, &head, self.high_water) else { return Ok(None) };
        let bytes = if len == 1 { Some(head) } else { self.joined(Run { start: id, len })? };
        Ok(bytes.and_then(|bytes| Page::parse(id, bytes, self.high_water).ok()))
    }

    /// A run that begins in the window, and may end beyond it.
    fn joined(&mut self, run: Run) -> io::Result<Option<Bytes>> {
        if run.end() <= self.run.end() {
            return self.verified(run);
        }
        let mut bytes = Vec::new();
        for start in run.start..run.end() {
            let Some(page) = self.verified(Run { start, len: 1 })? else { return Ok(None) };
            bytes.extend_from_slice(&page);
        }
        Ok(Some(bytes.into()))
    }

    /// Pages that lie in one window, if they match their checksums.
    fn verified(&mut self, run: Run) -> io::Result<Option<Bytes>> {
        self.move_to(run.start)?;
        if run.start < self.run.start || self.bytes.is_empty() {
            return Ok(None);
        }
        let first = (run.start - self.run.start) as usize;
        let end = first + run.len as usize;
        let bytes = self.bytes.slice(first * self.store.page_size..end * self.store.page_size);
        let versions = self.versions.get(first..end).unwrap_or_default();
        Ok(self.store.verify(run.start, &bytes, versions).is_ok().then_some(bytes))
    }

    /// `id` is below the high-water mark.
    fn move_to(&mut self, id: PageId) -> io::Result<()> {
        let page_size = self.store.page_size;
        while self.run.end() <= id {
            let start = if self.sink.is_some() { self.run.end() } else { id };
            self.run = Run { start, len: ((WINDOW_BYTES / page_size) as u64).min(self.high_water - start) };
            // Lets the next read use the same memory.
            self.bytes = Bytes::new();
            let read = self.store.file.read_run(self.run, page_size);
            let (bytes, versions) = match &mut self.sink {
                Some(sink) => read.and_then(|read| sink(&read.0).map(|()| read))?,
                None => read.unwrap_or_default(),
            };
            (self.bytes, self.versions) = (bytes.into(), versions);
        }
        Ok(())
    }

    /// Gives the sink the pages after the last leaf.
    fn finish(&mut self) -> io::Result<()> {
        let last = self.high_water.checked_sub(1).filter(|_| self.sink.is_some());
        last.map_or(Ok(()), |last| self.move_to(last))
    }
}
