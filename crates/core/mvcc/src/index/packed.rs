//! A sorted list of keys with small payloads, packed into one buffer. Tree nodes consist of these.
//!
//! The keys of one node mostly have a long common prefix (`/registry/pods/...`), which is stored once. The rest
//! of a key is its suffix. A slot contains the first bytes of the suffix and the end of the entry, so that a
//! search touches only a few cache lines. An entry is `suffix_len (varint) | rest of the suffix | payload`.
//! Buffers grow by allocator size class instead of doubling: with millions of keys, unused capacity
//! is the largest cost after the keys themselves.

use std::{cmp::Ordering, ops::Range};

use crate::varint;

/// A packed list.
#[derive(Default)]
pub(super) struct Packed {
    /// A prefix that all keys have in common; not always the longest one.
    prefix: Box<[u8]>,
    /// One slot per entry, in the same order.
    slots: Vec<Slot>,
    /// The entries, in key order.
    data: Vec<u8>,
}

/// The upper half holds the [`beginning`] of an entry's suffix. The lower half holds the entry's end offset in `data`,
/// exclusive. An entry begins where the previous one ends.
///
/// Both are packed into one integer, so that an insert shifts the ends of all later entries with simple additions.
#[derive(Clone, Copy)]
struct Slot(u64);

impl Slot {
    #[inline]
    fn new(beginning: u32, end: u32) -> Slot {
        Slot(u64::from(beginning) << 32 | u64::from(end))
    }

    #[inline]
    fn beginning(self) -> u32 {
        (self.0 >> 32) as u32
    }

    #[inline]
    fn end(self) -> usize {
        self.0 as u32 as usize
    }

    /// The same entry after its end has moved by the given number of bytes.
    #[inline]
    fn moved(self, bytes: isize) -> Slot {
        Slot(self.0.wrapping_add(bytes as u64))
    }
}

/// Number of bytes of a suffix that are stored in its slot.
const BEGINNING: usize = size_of::<u32>();

/// The first bytes as a number, padded with zeros. A smaller suffix has a smaller or equal number.
#[inline]
fn beginning(suffix: &[u8]) -> u32 {
    if let Some(first) = suffix.first_chunk() {
        return u32::from_be_bytes(*first);
    }
    suffix.iter().zip([24, 16, 8]).fold(0, |number, (byte, shift)| number | u32::from(*byte) << shift)
}

/// How many slots fill a cache line.
const LINE: usize = 64 / size_of::<Slot>();

/// The number of slots whose beginning is less than `begins`.
///
/// The slots of a leaf are rarely in the CPU cache. A binary search would wait for three or four cache misses in
/// sequence. Here, no load depends on the previous one, so the cache lines are fetched in parallel.
fn count_below(slots: &[Slot], begins: u32) -> usize {
    let (pages, slots) = skip_below::<{ LINE * LINE }>(slots, begins);
    let (lines, slots) = skip_below::<LINE>(slots, begins);
    let (single, _) = skip_below::<1>(slots, begins);
    pages + lines + single
}

/// Skips groups of `N` slots that are entirely below `begins`. Returns the number of skipped slots, and the group
/// after them, which may be shorter.
#[inline]
fn skip_below<const N: usize>(slots: &[Slot], begins: u32) -> (usize, &[Slot]) {
    let (groups, _) = slots.as_chunks::<N>();
    let skipped = N * groups.iter().filter(|group| group[N - 1].beginning() < begins).count();
    let rest = &slots[skipped..];
    (skipped, &rest[..rest.len().min(N)])
}

/// The bytes that are not in the slot.
#[inline]
fn after_beginning(suffix: &[u8]) -> &[u8] {
    suffix.get(BEGINNING..).unwrap_or_default()
}

/// An entry's part of `data`.
struct Entry<'a> {
    suffix_len: usize,
    /// The suffix without its [`beginning`].
    rest: &'a [u8],
    payload: &'a [u8],
}

impl Entry<'_> {
    /// Compares the entry with a suffix that has the same beginning.
    #[inline]
    fn cmp_rest(&self, suffix: &[u8]) -> Ordering {
        // Because of the padding, suffixes of different length may have the same beginning.
        self.rest.cmp(after_beginning(suffix)).then(self.suffix_len.cmp(&suffix.len()))
    }
}

/// Removes the length of the suffix from the front of an entry.
#[inline]
fn take_len(entry: &mut &[u8]) -> usize {
    varint::take(entry).expect("every entry begins with a length") as usize
}

impl Packed {
    /// Number of entries.
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Bytes of all entries, without the beginnings of their suffixes.
    pub(super) fn data_len(&self) -> usize {
        self.data.len()
    }

    /// Memory on the heap in bytes, without the allocator's overhead.
    pub(super) fn heap_bytes(&self) -> usize {
        self.prefix.len() + self.slots.capacity() * size_of::<Slot>() + self.data.capacity()
    }

    /// `Ok` with the position of `key`, or `Err` with the position where it must be inserted.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let Some(suffix) = key.strip_prefix(&*self.prefix) else {
            return Err(if key < &*self.prefix { 0 } else { self.len() });
        };
        let begins = beginning(suffix);
        if self.ends_before(suffix, begins) {
            return Err(self.len());
        }
        let Range { start: mut low, end: mut high } = self.beginning_with(begins);
        while low < high {
            let middle = low.midpoint(high);
            match self.entry(middle).cmp_rest(suffix) {
                Ordering::Less => low = middle + 1,
                Ordering::Equal => return Ok(middle),
                Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    /// The positions of the entries whose suffixes have this beginning.
    #[inline]
    fn beginning_with(&self, begins: u32) -> Range<usize> {
        let low = count_below(&self.slots, begins);
        let is_equal = |slot: &Slot| slot.beginning() == begins;
        // At most one entry has this beginning, except in nodes with long suffixes.
        let mut high = low + usize::from(self.slots.get(low).is_some_and(is_equal));
        if high > low && self.slots.get(high).is_some_and(is_equal) {
            high += self.slots[high..].partition_point(is_equal);
        }
        low..high
    }

    /// Prefetches the data that [`Packed::prefetch_entries`] reads into the CPU cache.
    pub(super) fn prefetch_slots(&self) {
        os::prefetch::value(&*self.prefix);
        os::prefetch::value(&*self.slots);
    }

    /// Prefetches the entries that a search for `key` would compare, or that inserting it would move. Returns the
    /// positions of the compared entries.
    pub(super) fn prefetch_entries(&self, key: &[u8]) -> Range<usize> {
        let Some(suffix) = key.get(self.prefix.len()..) else { return 0..0 };
        let candidates = self.beginning_with(beginning(suffix));
        let end = if candidates.is_empty() { self.data.len() } else { self.end(candidates.end - 1) };
        os::prefetch::value(&self.data[self.start(candidates.start)..end]);
        candidates
    }

    /// Whether `key` is less than the key at `position`.
    pub(super) fn is_before(&self, key: &[u8], position: usize) -> bool {
        let Some(suffix) = key.strip_prefix(&*self.prefix) else { return key < &*self.prefix };
        let rests = || self.entry(position).cmp_rest(suffix);
        self.slots[position].beginning().cmp(&beginning(suffix)).then_with(rests).is_gt()
    }

    /// Whether the last entry is less than the one with this suffix, which has the beginning `begins`. New keys often
    /// come in ascending order, and their position is then known without a search.
    #[inline]
    fn ends_before(&self, suffix: &[u8], begins: u32) -> bool {
        let Some(last) = self.slots.last() else { return false };
        let rest_is_less =
            || last.beginning() == begins && self.entry(self.len() - 1).cmp_rest(suffix).is_lt();
        last.beginning() < begins || rest_is_less()
    }

    /// Writes the key at `position` into `key`.
    pub(super) fn read_key(&self, position: usize, key: &mut Vec<u8>) {
        key.clear();
        key.extend_from_slice(&self.prefix);
        let Entry { suffix_len, rest, .. } = self.entry(position);
        key.extend_from_slice(&self.slots[position].beginning().to_be_bytes());
        key.extend_from_slice(rest);
        key.truncate(self.prefix.len() + suffix_len);
    }

    /// The key at `position`.
    pub(super) fn key(&self, position: usize) -> Vec<u8> {
        let mut key = Vec::new();
        self.read_key(position, &mut key);
        key
    }

    /// The payload at `position`, followed by the bytes of later entries. A payload must therefore encode its own
    /// length. The trailing bytes allow reading it in whole words.
    #[inline]
    pub(super) fn payload(&self, position: usize) -> &[u8] {
        let mut bytes = &self.data[self.start(position)..];
        let suffix_len = take_len(&mut bytes);
        &bytes[suffix_len.saturating_sub(BEGINNING)..]
    }

    /// Adds an entry. `position` is the result of [`search`](Packed::search) for the same key.
    pub(super) fn insert(&mut self, position: usize, key: &[u8], payload: &[u8]) {
        if self.slots.is_empty() {
            self.prefix = key[..prefix_len(key, key)].into();
        } else if !key.starts_with(&self.prefix) {
            *self = self.copy(0..self.len(), prefix_len(&self.prefix, key));
        }
        let suffix = &key[self.prefix.len()..];
        let rest = after_beginning(suffix);
        let start = self.start(position);
        let rest_at = start + varint::len(suffix.len() as u64);
        let payload_at = rest_at + rest.len();
        let end = payload_at + payload.len();
        self.resize(start..start, end - start);
        varint::write(&mut self.data[start..rest_at], suffix.len() as u64);
        self.data[rest_at..payload_at].copy_from_slice(rest);
        self.data[payload_at..end].copy_from_slice(payload);
        let slot = Slot::new(beginning(suffix), end as u32);
        insert_tight(&mut self.slots, position, slot);
        self.shift_ends(position + 1, end - start, 0);
    }

    /// Replaces the payload at `position`.
    pub(super) fn set_payload(&mut self, position: usize, payload: &[u8]) {
        let end = self.end(position);
        let old_len = self.entry(position).payload.len();
        let start = end - old_len;
        if payload.len() != old_len {
            self.resize(start..end, payload.len());
            self.shift_ends(position, payload.len(), old_len);
        }
        self.data[start..start + payload.len()].copy_from_slice(payload);
    }

    /// Removes the entry at `position`.
    pub(super) fn remove(&mut self, position: usize) {
        if self.len() == 1 {
            *self = Packed::default();
            return;
        }
        let start = self.start(position);
        let end = self.end(position);
        self.resize(start..end, 0);
        self.slots.remove(position);
        self.shift_ends(position, 0, end - start);
        if self.data.capacity() > 2 * self.data.len() + 128 {
            self.data.shrink_to(block_len(self.data.len()));
        }
    }

    /// Splits off the entries from `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> Packed {
        let right = self.part(at..self.len());
        *self = self.part(0..at);
        right
    }

    /// Appends the entries of `right`, whose keys must all be greater.
    pub(super) fn append(&mut self, right: &Packed) {
        let mut key = Vec::new();
        for position in 0..right.len() {
            right.read_key(position, &mut key);
            self.insert(self.len(), &key, right.entry(position).payload);
        }
    }

    /// The first position whose entry ends beyond half of all bytes; at least 1 and less than `len`.
    pub(super) fn middle(&self) -> usize {
        let half = self.data.len() / 2;
        self.slots.partition_point(|slot| slot.end() < half).clamp(1, self.len() - 1)
    }

    #[inline]
    fn start(&self, position: usize) -> usize {
        if position == 0 { 0 } else { self.end(position - 1) }
    }

    #[inline]
    fn end(&self, position: usize) -> usize {
        self.slots[position].end()
    }

    #[inline]
    fn entry(&self, position: usize) -> Entry<'_> {
        let mut bytes = &self.data[self.start(position)..self.end(position)];
        let suffix_len = take_len(&mut bytes);
        let (rest, payload) = bytes.split_at(suffix_len.saturating_sub(BEGINNING));
        Entry { suffix_len, rest, payload }
    }

    /// Copies some entries. The copy gets a longer shared prefix if that is worthwhile.
    fn part(&self, range: Range<usize>) -> Packed {
        // The entries are sorted, so a common prefix of the first and the last is common to all.
        let prefix_len = prefix_len(&self.key(range.start), &self.key(range.end - 1));
        if prefix_len > self.prefix.len() + 1 {
            return self.copy(range, prefix_len);
        }
        let start = self.start(range.start);
        let end = self.end(range.end - 1);
        let mut part = Packed::with_room(self.prefix.clone(), range.len(), end - start);
        part.data.extend_from_slice(&self.data[start..end]);
        part.slots.extend(self.slots[range].iter().map(|slot| slot.moved(-(start as isize))));
        part
    }

    fn with_room(prefix: Box<[u8]>, entries: usize, data_len: usize) -> Packed {
        let slots = Vec::with_capacity(tight(entries, size_of::<Slot>()));
        Packed { prefix, slots, data: Vec::with_capacity(block_len(data_len)) }
    }

    /// Copies some entries, with a prefix of `prefix_len` bytes that they must all share.
    fn copy(&self, range: Range<usize>, prefix_len: usize) -> Packed {
        let data_len = self.end(range.end - 1) - self.start(range.start);
        let longer = self.prefix.len().saturating_sub(prefix_len) * range.len();
        let mut key = self.key(range.start);
        let mut copy = Packed::with_room(key[..prefix_len].into(), range.len(), data_len + longer);
        for position in range {
            self.read_key(position, &mut key);
            copy.push(&key[prefix_len..], self.entry(position).payload);
        }
        // The size estimate can be off, because the beginnings of suffixes are stored in the slots.
        copy.data.shrink_to(block_len(copy.data.len()));
        copy
    }

    /// Appends an entry.
    fn push(&mut self, suffix: &[u8], payload: &[u8]) {
        varint::push(&mut self.data, suffix.len() as u64);
        self.data.extend_from_slice(after_beginning(suffix));
        self.data.extend_from_slice(payload);
        self.slots.push(Slot::new(beginning(suffix), to_end(self.data.len())));
    }

    /// Resizes `range` of the data to `new_len` bytes, which the caller must fill.
    fn resize(&mut self, range: Range<usize>, new_len: usize) {
        let old_data_len = self.data.len();
        let data_len = old_data_len - range.len() + new_len;
        assert!(u32::try_from(data_len).is_ok(), "{TOO_LONG}");
        if data_len > self.data.capacity() {
            self.data.reserve_exact(block_len(data_len) - old_data_len);
        }
        if data_len > old_data_len {
            self.data.resize(data_len, 0);
        }
        self.data.copy_within(range.end..old_data_len, range.start + new_len);
        self.data.truncate(data_len);
    }

    /// Adjusts the ends from `first` on after an entry has changed from `old_len` to `new_len` bytes.
    fn shift_ends(&mut self, first: usize, new_len: usize, old_len: usize) {
        // `resize` has checked that the last end still fits in 32 bits.
        let more = new_len as isize - old_len as isize;
        for slot in &mut self.slots[first..] {
            *slot = slot.moved(more);
        }
    }
}

/// The length of the shared prefix to store for the keys `a` and `b`. The last common byte is left out, so that
/// neighbours can often be added without rewriting all entries.
fn prefix_len(a: &[u8], b: &[u8]) -> usize {
    common_len(a, b).saturating_sub(1)
}

/// The length of the common prefix of `a` and `b`.
pub(crate) fn common_len(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(x, y)| x == y).count()
}

/// Inserts an element. The list does not double when it grows, but moves up to the allocator's next size class.
pub(super) fn insert_tight<T>(list: &mut Vec<T>, position: usize, element: T) {
    if list.len() == list.capacity() {
        list.reserve_exact(tight(list.len() + 1, size_of::<T>()) - list.len());
    }
    list.insert(position, element);
}

/// The capacity, in elements, of the smallest block that holds `len` elements of `element` bytes each.
fn tight(len: usize, element: usize) -> usize {
    block_len(len * element) / element
}

/// The size of the allocator's smallest block for `bytes`: there are four sizes for each doubling.
fn block_len(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}

const TOO_LONG: &str = "64 keys stay below 4 GiB, because a request has at most 64 MiB";

fn to_end(end: usize) -> u32 {
    u32::try_from(end).expect(TOO_LONG)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Step {
        Set(Vec<u8>, Vec<u8>),
        Remove(usize),
        SplitAndJoin(usize),
    }

    fn keys() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![
            3 => "[ab]{0,6}".prop_map(|tail| [b"/registry/".to_vec(), tail.into_bytes()].concat()),
            1 => "[/a]{0,3}".prop_map(String::into_bytes),
            1 => Just(vec![b'x'; 300]),
        ]
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let payload = proptest::collection::vec(any::<u8>(), 0..12);
        let step = prop_oneof![
            6 => (keys(), payload).prop_map(|(key, payload)| Step::Set(key, payload)),
            2 => any::<usize>().prop_map(Step::Remove),
            1 => any::<usize>().prop_map(Step::SplitAndJoin),
        ];
        proptest::collection::vec(step, 0..80)
    }

    #[test]
    fn slots_are_counted_as_by_a_binary_search() {
        for len in 0..200 {
            let slots: Vec<Slot> = (0..len).map(|index| Slot::new(index / 3, index)).collect();
            for begins in 0..=len / 3 + 1 {
                let expected = slots.partition_point(|slot| slot.beginning() < begins);
                assert_eq!(count_below(&slots, begins), expected, "{begins} of {len}");
            }
        }
    }

    fn contents(packed: &Packed) -> Vec<(Vec<u8>, Vec<u8>)> {
        (0..packed.len()).map(|i| (packed.key(i), packed.entry(i).payload.to_vec())).collect()
    }

    proptest! {
        #[test]
        fn behaves_as_a_sorted_map(steps in steps()) {
            let mut packed = Packed::default();
            let mut model: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
            for step in steps {
                match step {
                    Step::Set(key, payload) => {
                        match packed.search(&key) {
                            Ok(at) => packed.set_payload(at, &payload),
                            Err(at) => packed.insert(at, &key, &payload),
                        }
                        model.insert(key, payload);
                    }
                    Step::Remove(at) if packed.len() > 0 => {
                        let at = at % packed.len();
                        model.remove(&packed.key(at));
                        packed.remove(at);
                    }
                    Step::SplitAndJoin(at) if packed.len() > 1 => {
                        let right = packed.split_off(1 + at % (packed.len() - 1));
                        let middle = packed.len();
                        packed.append(&right);
                        prop_assert!(middle > 0 && right.len() > 0);
                    }
                    Step::Remove(_) | Step::SplitAndJoin(_) => {}
                }
                let expected: Vec<_> = model.clone().into_iter().collect();
                prop_assert_eq!(contents(&packed), expected);
                for (at, key) in model.keys().enumerate() {
                    prop_assert_eq!(packed.search(key), Ok(at));
                    let between = [&key[..], b"\0"].concat();
                    if !model.contains_key(&between) {
                        prop_assert_eq!(packed.search(&between), Err(at + 1));
                    }
                }
            }
        }
    }
}
