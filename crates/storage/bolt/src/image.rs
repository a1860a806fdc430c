//! A snapshot in the form of a separate file, for backups and for followers that are far behind.

use std::sync::Mutex;

use os::IgnorePoison;

use crate::{
    error::BoltError,
    format::{FIRST_DATA_PAGE, NO_FREELIST, PageId, Run},
    meta::Meta,
    snapshot::Snapshot,
    walk::{Depth, Usage, usage_but_overflows},
};

/// Number of bytes that are read from the file at once.
const READ_LEN_MAX: usize = 1 << 20;

/// The complete file of one committed state, in the form that bbolt's `Tx.WriteTo` produces: two valid meta
/// pages, of which the second has a txid lower by one, then all pages below the high-water mark. Unused pages
/// contain zeros.
///
/// Equal snapshots produce equal bytes. The pages are protected until the image is dropped. Creating an image
/// reads nothing; which pages are used is determined while it is read.
#[derive(Debug)]
pub struct Image {
    snapshot: Snapshot,
    /// The meta data of the snapshot without its freelist, whose pages count as unused.
    meta: Meta,
    /// Both meta pages.
    metas: Vec<u8>,
    /// `None` until a page after the meta pages is read.
    usage: Mutex<Option<Usage>>,
}

impl Image {
    pub(crate) fn new(snapshot: Snapshot) -> Image {
        let meta = Meta { freelist: NO_FREELIST, ..snapshot.meta().clone() };
        let mut metas = meta.encode(0, None);
        metas.extend(Meta { txid: meta.txid.saturating_sub(1), ..meta.clone() }.encode(1, None));
        Image { snapshot, meta, metas, usage: Mutex::default() }
    }

    /// Length in bytes, a multiple of the page size.
    #[allow(clippy::len_without_is_empty, reason = "never empty")]
    pub fn len(&self) -> u64 {
        self.snapshot.size()
    }

    /// Reads from `offset` into `buf`. Returns the number of bytes, which is smaller than the buffer only at
    /// the end. The first call reads all branch pages. Together, all calls examine each leaf at most once.
    ///
    /// # Errors
    /// `Damaged` when a page differs from its checksum, `Corrupt` when it breaks the format, `Io`.
    pub fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize, BoltError> {
        let wanted = self.len().saturating_sub(offset).min(buf.len() as u64) as usize;
        let mut filled = 0;
        while filled < wanted {
            let page_size = self.snapshot.store().page_size;
            let at = offset + filled as u64;
            let page = at / page_size as u64;
            let inside = (at % page_size as u64) as usize;
            let pages = (inside + wanted - filled).min(READ_LEN_MAX).div_ceil(page_size) as u64;
            let bytes = self.pages(page, pages)?;
            let piece = (bytes.len() - inside).min(wanted - filled);
            buf[filled..filled + piece].copy_from_slice(&bytes[inside..inside + piece]);
            filled += piece;
        }
        Ok(wanted)
    }

    /// Up to `max` consecutive pages from `start` on that are either all used or all unused.
    fn pages(&self, start: PageId, max: u64) -> Result<Vec<u8>, BoltError> {
        let store = self.snapshot.store();
        let page_size = store.page_size;
        if start < FIRST_DATA_PAGE {
            return Ok(self.metas[start as usize * page_size..].to_vec());
        }
        let high_water = self.meta.high_water;
        let mut found = self.usage.lock().ignore_poison();
        // Take the value out of `self.usage`, so that an error cannot leave it there half updated.
        let mut usage = match found.take() {
            Some(usage) => usage,
            None => {
                let depth = if store.plain { Depth::Branches } else { Depth::All };
                usage_but_overflows(store, &self.meta, depth)?
            }
        };
        usage.find_overflows(store, start)?;
        let used = usage.is_used(start);
        let len = (start..high_water.min(start + max)).take_while(|id| usage.is_used(*id) == used).count();
        let run = Run { start, len: len as u64 };
        let bytes = if used { store.read_verified(run, high_water)? } else { vec![0; len * page_size] };
        // The run may end with a leaf whose overflow pages are not known yet. That leaf need not be read again.
        usage.find_overflows_by(store, run.end(), |id| {
            Ok(&bytes[(id - start) as usize * page_size..][..page_size])
        })?;
        *found = Some(usage);
        Ok(bytes)
    }
}

impl Snapshot {
    /// This state as a separate file, for backups; see [`Image`]. Nothing is read yet.
    pub fn image(&self) -> Image {
        Image::new(self.clone())
    }
}
