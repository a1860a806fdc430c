//! A cache of the branch pages that readers of one committed state have used.

use std::sync::{Arc, OnceLock};

use crate::{format::PageId, page::Page};

/// Number of slots, a power of two. With pages of 4 KiB, they keep at most 4 MiB in memory, most of which is
/// also in the page cache.
const SLOTS: usize = 1024;

/// Branches by page number. Every search passes through the same few branches, and finds them here without a
/// lock and without changing a reference count. They are kept as long as the state exists. If two branches
/// map to the same slot, the second one is always looked up in the page cache instead.
#[derive(Default)]
pub(crate) struct Branches {
    /// Allocated when the first branch is added, because many states are never read, and small trees have no branches.
    slots: OnceLock<Box<[Slot]>>,
}

type Slot = OnceLock<(PageId, Arc<Page>)>;

impl Branches {
    pub(crate) fn find(&self, id: PageId) -> Option<&Page> {
        let (kept, page) = self.slots.get()?[slot_of(id)].get()?;
        (*kept == id).then_some(&**page)
    }

    /// Adds a branch, unless its slot is taken.
    pub(crate) fn keep(&self, page: Arc<Page>) {
        let slots = self.slots.get_or_init(|| std::iter::repeat_with(Slot::new).take(SLOTS).collect());
        // Fails if the slot is taken.
        let _ = slots[slot_of(page.id())].set((page.id(), page));
    }
}

fn slot_of(id: PageId) -> usize {
    // Fibonacci hashing, because branches are often at regular intervals in the file.
    (id.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - SLOTS.ilog2())) as usize
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::format::{BRANCH_FLAG, PAGE_HEADER_LEN, PageHeader};

    fn branch(id: PageId) -> Arc<Page> {
        let mut header = vec![0; PAGE_HEADER_LEN];
        PageHeader { id, flags: BRANCH_FLAG, count: 0, overflow: 0 }.write(&mut header);
        Arc::new(Page::trusted(id, Bytes::from(header)))
    }

    #[test]
    fn a_branch_is_found_by_its_own_number_only() {
        let branches = Branches::default();
        assert!(branches.find(7).is_none());
        (2..5_000).for_each(|id| branches.keep(branch(id)));
        let found: Vec<PageId> = (0..9_000).filter(|id| branches.find(*id).is_some()).collect();
        assert!((SLOTS / 2..=SLOTS).contains(&found.len()), "{}", found.len());
        assert!(found.iter().all(|id| branches.find(*id).unwrap().id() == *id));
    }
}
