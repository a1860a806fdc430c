//! A tree page in the format of the file. It is checked once when it is loaded, and then read in place.

use std::{cmp::Ordering, ops::Range, sync::OnceLock};

use bytes::Bytes;

use crate::{
    error::BoltError,
    format::{
        BRANCH_FLAG, BUCKET_ELEMENT_FLAG, BUCKET_HEADER_LEN, ELEMENT_LEN, FIRST_DATA_PAGE, LEAF_FLAG,
        PAGE_HEADER_LEN, PageHeader, PageId, Run, u32_at, u64_at,
    },
};

/// Maximum length of a common prefix that is stored separately, in bytes. The keys of revisions have 17 bytes.
const SHARED_LEN_MAX: usize = 16;

/// A branch or leaf with its overflow pages, in one buffer.
///
/// Invariant, checked by [`Page::parse`]: every element lies within the buffer and after the element array;
/// keys are not empty and strictly ascending; a branch has at least one child, and all children are within
/// the file.
#[derive(Debug)]
pub(crate) struct Page {
    id: PageId,
    leaf: bool,
    count: usize,
    bytes: Bytes,
    /// Created by the first search, because many pages are only written, or read from end to end.
    keys: OnceLock<KeyPrefixes>,
}

/// A compact array of key prefixes. A search checks it first, to avoid scattered memory accesses within the page.
#[derive(Debug)]
struct KeyPrefixes {
    /// The common prefix of all keys, up to [`SHARED_LEN_MAX`] bytes. It is a copy, so that a search need not
    /// load the first key.
    shared: [u8; SHARED_LEN_MAX],
    /// The length of the common prefix; the rest of `shared` is zeros.
    shared_len: usize,
    /// For each key, the eight bytes after the common prefix as a big-endian number, padded with zeros.
    prefixes: Box<[u64]>,
}

/// The approximate key range under one child of a branch, derived from the [`KeyPrefixes`]. Only suitable for
/// estimates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    shared_len: usize,
    /// The prefix of the child's first key, and the prefix of the next child's first key.
    first: u64,
    next: u64,
}

impl Span {
    /// The fraction of the child's keys that is probably below `key`; `None` if `key` seems to belong to another child.
    #[inline]
    pub(crate) fn part_below(self, key: &[u8]) -> Option<f64> {
        let own = prefix(key.get(self.shared_len..)?);
        let is_inside = (self.first..self.next).contains(&own);
        is_inside.then(|| (own - self.first) as f64 / (self.next - self.first) as f64)
    }
}

/// Like [`Span::part_below`], but 0 if nothing is known.
pub(crate) fn part_below(span: Option<Span>, key: &[u8]) -> f64 {
    span.and_then(|span| span.part_below(key)).unwrap_or(0.0)
}

/// The content of a leaf element.
pub(crate) struct LeafEntry<'a> {
    pub(crate) flags: u32,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

impl LeafEntry<'_> {
    pub(crate) fn is_bucket(&self) -> bool {
        self.flags & BUCKET_ELEMENT_FLAG != 0
    }
}

impl Page {
    /// Checks `bytes`, the complete page `id`, against the rules of the format. Children must be below
    /// `high_water`.
    ///
    /// # Errors
    /// `Corrupt` with the violated rule.
    pub(crate) fn parse(id: PageId, bytes: Bytes, high_water: PageId) -> Result<Page, BoltError> {
        let corrupt = |what| BoltError::corrupt(id, what);
        if bytes.len() < PAGE_HEADER_LEN {
            return Err(corrupt("page is shorter than its header"));
        }
        let header = PageHeader::read(&bytes);
        if header.id != id {
            return Err(corrupt("page header has the wrong page id"));
        }
        let leaf = match header.flags {
            LEAF_FLAG => true,
            BRANCH_FLAG => false,
            _ => return Err(corrupt("page is neither branch nor leaf")),
        };
        let count = usize::from(header.count);
        if !leaf && count == 0 {
            return Err(corrupt("branch page has no children"));
        }
        if PAGE_HEADER_LEN + count * ELEMENT_LEN > bytes.len() {
            return Err(corrupt("elements reach beyond the page"));
        }
        let page = Page { id, leaf, count, bytes, keys: OnceLock::new() };
        page.check_elements(high_water)?;
        Ok(page)
    }

    /// A page that this process has just encoded, and which is therefore valid.
    pub(crate) fn trusted(id: PageId, bytes: Bytes) -> Page {
        let header = PageHeader::read(&bytes);
        debug_assert_eq!(header.id, id);
        let leaf = header.flags == LEAF_FLAG;
        let count = usize::from(header.count);
        Page { id, leaf, count, bytes, keys: OnceLock::new() }
    }

    /// The page must not be empty.
    fn prefixes(&self) -> KeyPrefixes {
        // The keys are sorted, so a common prefix of the first and the last is common to all.
        let first = self.key(0);
        let last = self.key(self.count - 1);
        let pairs = first.iter().zip(last).take(SHARED_LEN_MAX);
        let shared_len = pairs.take_while(|(a, b)| a == b).count();
        let mut shared = [0; SHARED_LEN_MAX];
        shared[..shared_len].copy_from_slice(&first[..shared_len]);
        let prefixes = (0..self.count).map(|index| prefix(&self.key(index)[shared_len..])).collect();
        KeyPrefixes { shared, shared_len, prefixes }
    }

    /// The only page of an inline bucket, taken from the value of the bucket's entry on page `holder`.
    ///
    /// # Errors
    /// `Corrupt`, like [`Page::parse`]. An inline page must be a leaf.
    pub(crate) fn parse_inline(holder: PageId, value: &Bytes) -> Result<Page, BoltError> {
        if value.len() < BUCKET_HEADER_LEN + PAGE_HEADER_LEN {
            return Err(BoltError::corrupt(holder, "inline bucket is cut off"));
        }
        let page = Page::parse(0, value.slice(BUCKET_HEADER_LEN..), 0)
            .map_err(|_| BoltError::corrupt(holder, "inline bucket is an invalid leaf page"))?;
        if !page.leaf {
            return Err(BoltError::corrupt(holder, "inline bucket is not a leaf"));
        }
        if (0..page.count).any(|index| page.is_bucket(index)) {
            return Err(BoltError::corrupt(holder, "inline bucket holds a bucket"));
        }
        Ok(page)
    }

    fn check_elements(&self, high_water: PageId) -> Result<(), BoltError> {
        let corrupt = |what| BoltError::corrupt(self.id, what);
        let bytes = &self.bytes[..];
        let data_start = element_at(self.count);
        let mut previous: &[u8] = &[];
        for (index, element) in
            bytes[PAGE_HEADER_LEN..data_start].as_chunks::<ELEMENT_LEN>().0.iter().enumerate()
        {
            let number = |at| u32_at(element, at);
            let (flags, pos, key_len, value_len) = if self.leaf {
                (number(0), number(4), number(8), number(12))
            } else {
                (0, number(0), number(4), 0)
            };
            let start = element_at(index) as u64 + u64::from(pos);
            let key_end = start + u64::from(key_len);
            if start < data_start as u64 || key_end + u64::from(value_len) > bytes.len() as u64 {
                return Err(corrupt("element lies outside its page"));
            }
            if key_len == 0 {
                return Err(corrupt("key is empty"));
            }
            // It is within the buffer, so both ends fit into a `usize`.
            let key = &bytes[start as usize..key_end as usize];
            if previous >= key {
                return Err(corrupt("keys are not in ascending order"));
            }
            previous = key;
            if !self.leaf && !(FIRST_DATA_PAGE..high_water).contains(&u64_at(element, 8)) {
                return Err(corrupt("child page lies out of bounds"));
            }
            if flags & BUCKET_ELEMENT_FLAG != 0 && (value_len as usize) < BUCKET_HEADER_LEN {
                return Err(corrupt("bucket entry is cut off"));
            }
        }
        Ok(())
    }

    pub(crate) fn id(&self) -> PageId {
        self.id
    }

    pub(crate) fn is_leaf(&self) -> bool {
        self.leaf
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The whole buffer, including overflow pages.
    pub(crate) fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Its position in the file.
    pub(crate) fn run(&self, page_size: usize) -> Run {
        Run { start: self.id, len: (self.bytes.len() / page_size) as u64 }
    }

    /// Used bytes from the start of the page; the rest is padding.
    pub(crate) fn used_len(&self) -> usize {
        match self.count.checked_sub(1) {
            None => PAGE_HEADER_LEN,
            Some(last) if self.leaf => self.value_range(last).end,
            Some(last) => self.key_range(last).end,
        }
    }

    /// The keys and values of a leaf, if they follow each other without gaps, and none is a bucket.
    pub(crate) fn entry_bytes(&self) -> Option<&[u8]> {
        let start = element_at(self.count);
        let follows = |end, index| {
            let is_next = self.leaf && !self.is_bucket(index) && self.key_range(index).start == end;
            is_next.then(|| self.value_range(index).end)
        };
        Some(&self.bytes[start..(0..self.count).try_fold(start, follows)?])
    }

    /// `pos`, key length and value length (0 in a branch) of element `index`.
    fn lengths(&self, index: usize) -> (u32, u32, u32) {
        let at = element_at(index);
        if self.leaf {
            (u32_at(&self.bytes, at + 4), u32_at(&self.bytes, at + 8), u32_at(&self.bytes, at + 12))
        } else {
            (u32_at(&self.bytes, at), u32_at(&self.bytes, at + 4), 0)
        }
    }

    fn key_range(&self, index: usize) -> Range<usize> {
        let (pos, key_len, _) = self.lengths(index);
        let start = element_at(index) + pos as usize;
        start..start + key_len as usize
    }

    fn value_range(&self, index: usize) -> Range<usize> {
        let (pos, key_len, value_len) = self.lengths(index);
        let start = element_at(index) + pos as usize + key_len as usize;
        start..start + value_len as usize
    }

    /// Flags of a leaf element.
    pub(crate) fn flags(&self, index: usize) -> u32 {
        debug_assert!(self.leaf);
        u32_at(&self.bytes, element_at(index))
    }

    /// Whether a leaf element is a nested bucket.
    pub(crate) fn is_bucket(&self, index: usize) -> bool {
        self.flags(index) & BUCKET_ELEMENT_FLAG != 0
    }

    pub(crate) fn key(&self, index: usize) -> &[u8] {
        &self.bytes[self.key_range(index)]
    }

    /// A slice that keeps the page's buffer alive.
    pub(crate) fn key_bytes(&self, index: usize) -> Bytes {
        self.bytes.slice(self.key_range(index))
    }

    /// A slice that keeps the page's buffer alive.
    pub(crate) fn value_bytes(&self, index: usize) -> Bytes {
        self.bytes.slice(self.value_range(index))
    }

    #[inline]
    pub(crate) fn leaf_entry(&self, index: usize) -> LeafEntry<'_> {
        debug_assert!(self.leaf);
        let at = element_at(index);
        // The whole element is sliced once, because lists call this for each row.
        let element = &self.bytes[at..at + ELEMENT_LEN];
        let key = at + u32_at(element, 4) as usize;
        let value = key + u32_at(element, 8) as usize;
        let end = value + u32_at(element, 12) as usize;
        LeafEntry { flags: u32_at(element, 0), key: &self.bytes[key..value], value: &self.bytes[value..end] }
    }

    /// Child page of a branch element.
    pub(crate) fn child(&self, index: usize) -> PageId {
        debug_assert!(!self.leaf);
        u64_at(&self.bytes, element_at(index) + 8)
    }

    /// The position of `key`, or the position where it must be inserted.
    pub(crate) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        if self.count == 0 {
            return Err(0);
        }
        let KeyPrefixes { shared, shared_len, prefixes } = self.keys.get_or_init(|| self.prefixes());
        match key[..key.len().min(*shared_len)].cmp(&shared[..*shared_len]) {
            Ordering::Less => return Err(0),
            Ordering::Greater => return Err(self.count),
            Ordering::Equal => {}
        }
        let wanted = prefix(&key[*shared_len..]);
        let mut low = prefixes.partition_point(|prefix| *prefix < wanted);
        let is_equal = |index: usize| prefixes.get(index) == Some(&wanted);
        // Usually at most one key has this prefix.
        let mut high = low + usize::from(is_equal(low));
        if high > low && is_equal(high) {
            high += prefixes[high..].partition_point(|prefix| *prefix == wanted);
        }
        while low < high {
            let middle = low.midpoint(high);
            match self.key(middle).cmp(key) {
                Ordering::Equal => return Ok(middle),
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    /// Like [`Page::search`], but first tries the position that `key` would have if the fraction `part` of
    /// all keys were below it. etcd's rows mostly have consecutive revisions, so the first try usually finds
    /// them without loading other keys.
    pub(crate) fn search_near(&self, key: &[u8], part: f64) -> Result<usize, usize> {
        self.guess(part).filter(|guess| self.key(*guess) == key).map_or_else(|| self.search(key), Ok)
    }

    /// The position of a key if the fraction `part` of all keys are below it; `None` in an empty page.
    #[inline]
    pub(crate) fn guess(&self, part: f64) -> Option<usize> {
        Some(((part * self.count as f64 + 0.5) as usize).min(self.count.checked_sub(1)?))
    }

    /// Prefetches an element into the CPU cache.
    #[inline]
    pub(crate) fn prefetch_element(&self, index: usize) {
        os::prefetch::line(self.bytes.as_ptr().wrapping_add(element_at(index)));
    }

    /// The value of `key` in a leaf; `None` if it is missing or a bucket. Looks first at the position of a
    /// [`guess`](Page::guess).
    #[inline]
    pub(crate) fn value_near(&self, key: &[u8], guess: Option<usize>) -> Option<&[u8]> {
        let guessed = guess.map(|index| self.leaf_entry(index)).filter(|entry| entry.key == key);
        let entry = guessed.or_else(|| Some(self.leaf_entry(self.search(key).ok()?)))?;
        (!entry.is_bucket()).then_some(entry.value)
    }

    /// The child for `key`, and the span of its keys, if that is known.
    pub(crate) fn child_near(&self, key: &[u8]) -> (usize, Option<Span>) {
        let index = self.child_index(key);
        (index, self.span(index))
    }

    fn span(&self, index: usize) -> Option<Span> {
        let KeyPrefixes { shared_len, prefixes, .. } = self.keys.get()?;
        Some(Span { shared_len: *shared_len, first: prefixes[index], next: *prefixes.get(index + 1)? })
    }

    /// The child for `key`.
    pub(crate) fn child_index(&self, key: &[u8]) -> usize {
        match self.search(key) {
            Ok(index) => index,
            Err(index) => index.saturating_sub(1),
        }
    }
}

/// The first eight bytes as a number with the same sort order.
fn prefix(key: &[u8]) -> u64 {
    match key.first_chunk() {
        Some(eight) => u64::from_be_bytes(*eight),
        None => {
            key.iter().enumerate().fold(0, |prefix, (at, byte)| prefix | u64::from(*byte) << (56 - at * 8))
        }
    }
}

fn element_at(index: usize) -> usize {
    PAGE_HEADER_LEN + index * ELEMENT_LEN
}

/// Whether `head`, the first page of a run, begins a leaf whose only entry is the value of `key`.
pub(crate) fn has_only(head: &[u8], key: &[u8]) -> bool {
    let PageHeader { flags, count, .. } = PageHeader::read(head);
    let [entry_flags, pos, key_len] = [0, 4, 8].map(|at| u32_at(head, element_at(0) + at));
    let found = head.get(element_at(0) + pos as usize..).and_then(|rest| rest.get(..key_len as usize));
    (flags, count, entry_flags, found) == (LEAF_FLAG, 1, 0, Some(key))
}

/// The number of pages implied by the element array in `head`, the first page of a run. `None` if the array
/// is longer than that page. This keeps an invalid overflow count from causing a large allocation.
pub(crate) fn plausible_pages(head: &[u8], page_size: usize) -> Option<u64> {
    let header = PageHeader::read(head);
    let last = element_at(usize::from(header.count).checked_sub(1)?);
    if last + ELEMENT_LEN > head.len() {
        return None;
    }
    let sizes: u64 = match header.flags {
        LEAF_FLAG => [4, 8, 12].iter().map(|at| u64::from(u32_at(head, last + at))).sum(),
        BRANCH_FLAG => [0, 4].iter().map(|at| u64::from(u32_at(head, last + at))).sum(),
        _ => return None,
    };
    Some((last as u64 + sizes).div_ceil(page_size as u64))
}
