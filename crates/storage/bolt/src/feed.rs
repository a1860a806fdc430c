//! Loads the leaves of a bucket on another thread, for a cursor that reads all of them. Startup with an
//! encrypted file would otherwise spend a third of its time on decryption.

use std::sync::{
    Arc,
    mpsc::{SyncSender, sync_channel},
};

use crate::{
    format::{PageId, TREE_DEPTH_MAX},
    page::Page,
    snapshot::{BucketRoot, Snapshot},
    store::Batch,
};

/// Leaves are passed on in batches of about this size.
const BATCH_BYTES: usize = 128 << 10;
/// Maximum number of batches that wait for the cursor.
const BATCHES_MAX: usize = 4;

/// While this exists, cursors on its bucket take leaves from its [`Feeder`], and wait for them.
#[derive(Debug)]
pub struct Feed(Snapshot);

/// The loading half of a [`Feed`].
#[derive(Debug)]
pub struct Feeder {
    snapshot: Snapshot,
    root: PageId,
    batches: SyncSender<Batch>,
    batch: Batch,
    batch_bytes: usize,
}

impl Snapshot {
    /// Prepares one pass over `bucket` in ascending order. The feeder must be run on another thread, or
    /// dropped. `None` if the bucket has no pages of its own, or cannot be found.
    pub fn feed(&self, bucket: &str) -> Option<(Feed, Feeder)> {
        let Ok(Some(BucketRoot::Page(root))) = self.bucket(bucket.as_bytes()) else { return None };
        let (batches, receiver) = sync_channel(BATCHES_MAX);
        *self.store().feed.lock() = Some((root, receiver));
        let feeder = Feeder { snapshot: self.clone(), root, batches, batch: Batch::new(), batch_bytes: 0 };
        Some((Feed(self.clone()), feeder))
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        *self.0.store().feed.lock() = None;
    }
}

impl Feeder {
    /// Returns when all leaves are passed on, the [`Feed`] is dropped, or a page is invalid. Cursors load the
    /// remaining leaves themselves, so they report an invalid page as usual.
    pub fn run(mut self) {
        if let Ok(root) = self.snapshot.page(self.root) {
            self.subtree(root, 0).and_then(|()| self.pass_on());
        }
    }

    fn subtree(&mut self, page: Arc<Page>, level: usize) -> Option<()> {
        if page.is_leaf() {
            self.batch_bytes += page.bytes().len();
            self.batch.push_back(page);
            return if self.batch_bytes >= BATCH_BYTES { self.pass_on() } else { Some(()) };
        }
        let (mut ahead, mut child) = (Batch::new(), Arc::clone(&page));
        for index in 0..page.count() {
            if ahead.is_empty() {
                ahead = self.snapshot.children_ahead(&page, index, &child);
            }
            let next = ahead.pop_front().or_else(|| self.snapshot.page_once(page.child(index)).ok());
            child = next.filter(|_| level < TREE_DEPTH_MAX)?;
            self.subtree(Arc::clone(&child), level + 1)?;
        }
        Some(())
    }

    fn pass_on(&mut self) -> Option<()> {
        self.batch_bytes = 0;
        self.batches.send(std::mem::take(&mut self.batch)).ok()
    }
}
