//! The writer: applies changes, commits them, and creates snapshots.

pub(crate) mod reencrypt;

pub(crate) mod shrink;

use std::{path::PathBuf, sync::Arc};

use bytes::Bytes;

use types::Write;

use crate::{
    error::BoltError,
    format::{BUCKET_ELEMENT_FLAG, KEY_LEN_MAX, PageId, Run, Txid, VALUE_LEN_MAX, u64_at},
    meta::Note,
    node::Item,
    side::SideFile,
    snapshot::{Snapshot, bucket_root},
    space::Space,
    store::Store,
    tree::Tree,
};

/// Options for opening a database.
#[derive(Clone, Debug)]
pub struct Options {
    /// Page size of a new file in bytes: a power of two from 1 KiB to 64 KiB. An existing file keeps its page
    /// size.
    pub page_size: usize,
    /// Maximum size of the page cache in bytes, not counting pages that readers keep.
    pub cache_bytes: usize,
    /// Directory of the page checksums (in etcd's data directory: `member/mainstay`). `None`: pages are not
    /// verified.
    pub side_dir: Option<PathBuf>,
    /// Refuse changes and write nothing. The file is still locked.
    pub read_only: bool,
    /// The lock for reading. A file that is opened for writing always uses [`Lock::Exclusive`].
    pub lock: Lock,
    /// Used in the identity of a new side file. Any number is valid, but it should be random.
    pub seed: u64,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            page_size: 4096,
            cache_bytes: 64 << 20,
            side_dir: None,
            read_only: false,
            lock: Lock::Shared,
            seed: 0,
        }
    }
}

/// The type of lock on the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lock {
    /// No other process has the file open. Over NFS, this lock is not available in read-only mode, because it needs a
    /// file that is open for writing.
    Exclusive,
    /// No other process has the file open for writing. This is bbolt's lock for reading.
    #[default]
    Shared,
    /// No lock, for a file that never changes, such as a copy.
    Unlocked,
}

/// The result of a commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CommitStats {
    /// The number of the state that is now durable.
    pub txid: Txid,
    /// Number of written tree pages, including overflow pages.
    pub pages_written: u64,
    /// Bytes written to the database, including the meta page. Zero if there was nothing to commit.
    pub bytes_written: u64,
    /// Number of tree pages that are no longer used after this commit.
    pub pages_freed: u64,
    /// Number of pages by which the file became shorter.
    pub truncated_pages: u64,
}

/// An open database file with its only writer. If it is dropped, uncommitted changes are lost.
///
/// The file remains locked until the last [`Snapshot`] is dropped too.
pub struct Db {
    pub(crate) store: Arc<Store>,
    /// The newest durable state.
    pub(crate) current: Snapshot,
    /// The meta page, 0 or 1, that contains `current`.
    pub(crate) current_slot: PageId,
    pub(crate) space: Space,
    pub(crate) side: Option<SideFile>,
    /// The note of the state that was opened.
    pub(crate) found_note: Option<Note>,
    /// The note for the next commits.
    pub(crate) note: Note,
    /// The root bucket, which contains the other buckets.
    pub(crate) top: Tree,
    /// Buckets that were changed since the file was opened, in the order of their first change.
    pub(crate) buckets: Vec<OpenBucket>,
    /// The position of the most recently used bucket.
    pub(crate) last_bucket: usize,
    /// The freelist that bbolt has written. Our first commit frees its pages.
    pub(crate) foreign_freelist: Option<Run>,
    /// Length of the file, in bytes.
    pub(crate) file_len: u64,
    /// Whether there are uncommitted changes.
    pub(crate) changed: bool,
    /// Whether the next commit should fill the lowest gaps, see [`Db::shrink_step`].
    pub(crate) packing: bool,
    pub(crate) shrink: crate::db::shrink::Progress,
    pub(crate) sweep: crate::db::reencrypt::Sweep,
    pub(crate) poisoned: bool,
    pub(crate) read_only: bool,
}

/// A bucket with its tree, which may have changes.
pub(crate) struct OpenBucket {
    pub(crate) name: Bytes,
    pub(crate) tree: Tree,
    /// Whether it has changed since the last commit.
    pub(crate) changed: bool,
}

impl Db {
    /// A view of the last committed state. Cheap to create. It does not include later changes.
    pub fn snapshot(&self) -> Snapshot {
        self.current.clone()
    }

    /// The number of the last commit.
    pub fn txid(&self) -> Txid {
        self.current.txid()
    }

    /// Size of the last committed state in bytes, including free pages (`Tx.Size` in bbolt, the database size
    /// in etcd). After the state shrinks, the file itself may not shrink until one commit later.
    pub fn size(&self) -> u64 {
        self.current.size()
    }

    /// The bytes that the last commit could not reuse because of old snapshots, by [`Snapshot::txid`]. A page that
    /// several of them share counts for the newest.
    pub fn held_by_readers(&self) -> impl Iterator<Item = (u64, u64)> {
        self.space.blocked_pages().map(|(reader, pages)| (reader, pages * self.store.page_size as u64))
    }

    /// [`Db::size`] minus free pages and pages that will be free once a reader or a commit finishes.
    pub fn size_in_use(&self) -> u64 {
        let used = self.space.end() - self.space.unused_pages();
        used * self.store.page_size as u64
    }

    /// Frees the cached pages that nobody has read since the last call, down to the cache's minimum size.
    pub fn drop_unused_pages(&self) {
        self.store.cache.drop_unused();
    }

    /// The note of the state that was opened. `None` unless every page of that state has a checksum.
    pub fn found_note(&self) -> Option<Note> {
        self.found_note
    }

    /// Sets the note that later commits store in their meta page, if checksums are kept. A note is never inherited: a
    /// commit of any program that has not set it erases it. So it proves who wrote the file last.
    pub fn set_note(&mut self, note: Option<Note>) {
        self.note = note.unwrap_or_default();
    }

    /// Whether the file is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.store.file.encrypted().is_some()
    }

    /// Whether there are uncommitted changes.
    pub fn is_changed(&self) -> bool {
        self.changed
    }

    /// Applies a change in memory. Deleting a missing key has no effect.
    ///
    /// # Errors
    /// `KeyLength`, `ValueLength`, `Incompatible` for an invalid change; `Damaged`, `Corrupt`, `Io` when a
    /// required page cannot be read; `ReadOnly`, `Poisoned`. The tree is then unchanged.
    pub fn apply(&mut self, op: &Write) -> Result<(), BoltError> {
        self.change(op.bucket.as_bytes(), op.key.clone(), op.value.clone())
    }

    /// Like [`Db::apply`], for a bucket with any name, and takes key and value by ownership instead of cloning them.
    ///
    /// # Errors
    /// Like [`Db::apply`].
    pub fn change(&mut self, bucket: &[u8], key: Bytes, value: Option<Bytes>) -> Result<(), BoltError> {
        self.check_writable()?;
        check_key(&key)?;
        match value {
            Some(value) => {
                check_value(&value)?;
                let at = self.open_or_create(bucket)?;
                let bucket = &mut self.buckets[at];
                bucket.tree.put(&self.current, Item { key, value, flags: 0 })?;
                bucket.changed = true;
            }
            None => {
                let Some(at) = self.open_bucket(bucket)? else { return Ok(()) };
                let bucket = &mut self.buckets[at];
                if !bucket.tree.delete(&self.current, &key)? {
                    return Ok(());
                }
                bucket.changed = true;
            }
        }
        self.changed = true;
        Ok(())
    }

    /// Creates a top-level bucket unless it exists.
    ///
    /// # Errors
    /// Like [`Db::apply`].
    pub fn create_bucket(&mut self, name: &str) -> Result<(), BoltError> {
        self.create_bucket_named(name.as_bytes())
    }

    /// Like [`Db::create_bucket`], with any name.
    ///
    /// # Errors
    /// Like [`Db::apply`].
    pub fn create_bucket_named(&mut self, name: &[u8]) -> Result<(), BoltError> {
        self.check_writable()?;
        check_key(name)?;
        self.open_or_create(name).map(|_| ())
    }

    pub(crate) fn check_writable(&self) -> Result<(), BoltError> {
        if self.read_only {
            return Err(BoltError::ReadOnly);
        }
        if self.poisoned {
            return Err(BoltError::Poisoned);
        }
        Ok(())
    }

    fn open_or_create(&mut self, name: &[u8]) -> Result<usize, BoltError> {
        if let Some(at) = self.open_bucket(name)? {
            return Ok(at);
        }
        self.buckets.push(OpenBucket {
            name: Bytes::copy_from_slice(name),
            tree: Tree::empty(),
            changed: true,
        });
        self.changed = true;
        Ok(self.buckets.len() - 1)
    }

    /// The position of a bucket in `buckets`. It is added if necessary. `None` when the bucket does not
    /// exist.
    pub(crate) fn open_bucket(&mut self, name: &[u8]) -> Result<Option<usize>, BoltError> {
        // Most changes are in the same bucket as the one before.
        if self.buckets.get(self.last_bucket).is_some_and(|bucket| bucket.name == name) {
            return Ok(Some(self.last_bucket));
        }
        if let Some(at) = self.buckets.iter().position(|bucket| bucket.name == name) {
            self.last_bucket = at;
            return Ok(Some(at));
        }
        let Some(item) = self.top.find(&self.current, name)? else { return Ok(None) };
        if item.flags & BUCKET_ELEMENT_FLAG == 0 {
            return Err(BoltError::Incompatible { name: String::from_utf8_lossy(name).into_owned() });
        }
        let root = bucket_root(self.current.meta().root, &item.value)?;
        let tree = Tree::open(&root, u64_at(&item.value, 8));
        self.buckets.push(OpenBucket { name: Bytes::copy_from_slice(name), tree, changed: false });
        Ok(Some(self.buckets.len() - 1))
    }
}

fn check_key(key: &[u8]) -> Result<(), BoltError> {
    if key.is_empty() || key.len() > KEY_LEN_MAX {
        return Err(BoltError::KeyLength { len: key.len() });
    }
    Ok(())
}

fn check_value(value: &[u8]) -> Result<(), BoltError> {
    if value.len() > VALUE_LEN_MAX {
        return Err(BoltError::ValueLength { len: value.len() });
    }
    Ok(())
}

impl std::fmt::Debug for Db {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Db")
            .field("current", &self.current)
            .field("changed", &self.changed)
            .finish_non_exhaustive()
    }
}
