//! Finds the open streams of a connection by their numbers.

use std::collections::VecDeque;

/// The list may hold as many closed streams as open ones, plus this many.
const CLOSED_MAX: usize = 32;

/// Open streams, sorted by number. Clients assign numbers in ascending order, so no tree is needed: new streams are
/// appended, and a stream's position usually follows from the distance between its number and the last number.
#[derive(Debug, Default)]
pub(crate) struct Numbers {
    /// Closed streams have no slot. The first and last entries are always open streams.
    entries: VecDeque<(u32, Option<Slot>)>,
    open: usize,
}

impl Numbers {
    /// How many streams are open.
    pub(crate) fn len(&self) -> usize {
        self.open
    }

    /// Adds a stream. Its number must be higher than all previous numbers.
    pub(crate) fn push(&mut self, id: u32, slot: Slot) {
        debug_assert!(self.entries.back().is_none_or(|(last, _)| *last < id), "numbers must ascend");
        self.entries.push_back((id, Some(slot)));
        self.open += 1;
    }

    /// The slot of an open stream.
    pub(crate) fn find(&self, id: u32) -> Option<Slot> {
        self.entries[self.position(id)?].1
    }

    /// Removes an open stream.
    pub(crate) fn remove(&mut self, id: u32) {
        let Some(at) = self.position(id) else { return };
        if self.entries[at].1.take().is_some() {
            self.open -= 1;
        }
        while let Some((_, None)) = self.entries.front() {
            self.entries.pop_front();
        }
        while let Some((_, None)) = self.entries.back() {
            self.entries.pop_back();
        }
        if self.entries.len() > 2 * self.open + CLOSED_MAX {
            self.entries.retain(|(_, slot)| slot.is_some());
        }
    }

    /// The slots of all open streams.
    pub(crate) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.entries.iter().filter_map(|(_, slot)| *slot)
    }

    fn position(&self, id: u32) -> Option<usize> {
        let (last, _) = self.entries.back()?;
        // Numbers are odd, and clients skip none.
        let later = last.checked_sub(id)? as usize / 2;
        let likely = (self.entries.len() - 1).checked_sub(later);
        let found = likely.filter(|at| self.entries[*at].0 == id);
        found.or_else(|| self.entries.binary_search_by_key(&id, |(known, _)| *known).ok())
    }
}

/// Index of a stream in `Streams::slots`. A slot is reused when no handle refers to the stream any more.
pub(crate) type Slot = u32;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
            #[test]
            fn numbers_are_found_until_they_are_removed(steps in prop::collection::vec((0..4_u32, 0..200_u32), 0..400)) {
    let mut numbers = Numbers::default();
    let mut model = BTreeMap::new();
    let mut last = 1;
                for (step, (kind, value)) in steps.into_iter().enumerate() {
                    let some = model.keys().nth(value as usize % model.len().max(1)).copied().unwrap_or(value);
                    match kind {
                        0 | 1 => {
                            last += 2 * (1 + value % 3);
                            numbers.push(last, step as Slot);
                            model.insert(last, step as Slot);
                        }
                        2 => {
                            numbers.remove(some);
                            model.remove(&some);
                        }
                        _ => prop_assert_eq!(numbers.find(value), model.get(&value).copied()),
                    }
                    prop_assert_eq!(numbers.find(some), model.get(&some).copied());
                    prop_assert_eq!(numbers.len(), model.len());
                    prop_assert!(numbers.slots().eq(model.values().copied()));
                    prop_assert!(numbers.entries.len() <= 2 * model.len() + CLOSED_MAX);
                }
            }
        }
}
