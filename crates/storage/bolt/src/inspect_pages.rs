//! Reads single pages of a file, for tools that examine files, including damaged ones. The file is not
//! locked, and no field is trusted. Running databases use [`crate::page`] instead.

use std::path::Path;

use vfs::{Disk, OpenMode};

use crate::{
    error::BoltError,
    format::{
        BRANCH_FLAG, BUCKET_ELEMENT_FLAG, ELEMENT_LEN, FREELIST_FLAG, LEAF_FLAG, MAGIC, META_FLAG,
        PAGE_HEADER_LEN, PAGE_SIZE_MAX, PAGE_SIZE_MIN, PageHeader, PageId, u32_at, u64_at,
    },
    meta::META_LEN,
    page_file::PageFile,
};

/// In the count field of a freelist page: the first element contains the actual count.
const FREELIST_COUNT_FOLLOWS: u16 = 0xFFFF;

/// The type of a page according to its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageKind {
    /// A branch.
    Branch,
    /// A leaf.
    Leaf,
    /// A meta page.
    Meta,
    /// The list of free pages that bbolt may keep.
    Freelist,
    /// Unknown flags.
    Unknown(u16),
}

/// The fields of a meta page, without any checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetaFields {
    /// The version of the format: 2.
    pub version: u32,
    /// The page size in bytes.
    pub page_size: u32,
    /// Unused.
    pub flags: u32,
    /// Root page of the root bucket.
    pub root: PageId,
    /// First page of the freelist, or a number with all bits set.
    pub freelist: PageId,
    /// The page after the highest used page.
    pub high_water: PageId,
    /// The number of the commit.
    pub txid: u64,
    /// FNV-1a of the other fields.
    pub checksum: u64,
}

/// An element of a leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeafItem<'a> {
    /// Whether the element is a bucket. `value` then holds its root page number, its sequence number and, for
    /// an inline bucket, its only page.
    pub is_bucket: bool,
    /// The key, or the name of the bucket.
    pub key: &'a [u8],
    /// The value.
    pub value: &'a [u8],
}

/// An element of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchItem<'a> {
    /// The first key in the child page.
    pub key: &'a [u8],
    /// The child page.
    pub child: PageId,
}

/// A file, page by page.
pub struct Pages {
    file: PageFile,
    page_size: u64,
    high_water: PageId,
}

impl std::fmt::Debug for Pages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pages").field("page_size", &self.page_size).finish_non_exhaustive()
    }
}

/// A page including its overflow pages.
#[derive(Debug)]
pub struct RawPage {
    header: PageHeader,
    bytes: Vec<u8>,
}

impl Pages {
    /// Opens the file. Page size and length are taken from its first meta page, as in bbolt's tools.
    ///
    /// # Errors
    /// `Io`; `Invalid` when the file does not begin with a meta page.
    pub fn open(disk: &dyn Disk, path: &Path) -> Result<Pages, BoltError> {
        let file = disk.open(path, OpenMode::Read).map_err(BoltError::io("opening the database"))?;
        let file = PageFile::new(disk, file, path, false)?;
        let mut head = [0; META_LEN];
        file.read_exact_at(&mut head, 0).map_err(BoltError::io("reading the first meta page"))?;
        let meta = meta_fields(&head);
        let page_size = meta.page_size as usize;
        if u32_at(&head, 16) != MAGIC {
            return Err(
                file.explain(BoltError::Invalid { what: "the Meta Page has wrong (unexpected) magic" }, path)
            );
        }
        if !page_size.is_power_of_two() || !(PAGE_SIZE_MIN..=PAGE_SIZE_MAX).contains(&page_size) {
            return Err(BoltError::Invalid { what: "page size is not a power of two from 1 KiB to 64 KiB" });
        }
        Ok(Pages { file, page_size: u64::from(meta.page_size), high_water: meta.high_water })
    }

    /// The page size in bytes.
    pub fn page_size(&self) -> u64 {
        self.page_size
    }

    /// The page after the highest used page.
    pub fn page_count(&self) -> u64 {
        self.high_water
    }

    /// The bytes of one page, without overflow pages; `None` beyond the end of the file.
    ///
    /// # Errors
    /// `Io`.
    pub fn bytes(&self, id: PageId) -> Result<Option<Vec<u8>>, BoltError> {
        self.read(id, 1)
    }

    /// A page including its overflow pages; `None` beyond the end of the file.
    ///
    /// # Errors
    /// `Io`; `Corrupt` when its header has the wrong page number, or claims more overflow pages than the file
    /// can hold.
    pub fn page(&self, id: PageId) -> Result<Option<RawPage>, BoltError> {
        let Some(bytes) = self.read(id, 1)? else { return Ok(None) };
        let header = PageHeader::read(&bytes);
        if header.id != id {
            return Err(BoltError::corrupt(id, "page header has the wrong page id"));
        }
        if header.overflow == 0 {
            return Ok(Some(RawPage { header, bytes }));
        }
        let pages = u64::from(header.overflow) + 1;
        let len = self.file.len().map_err(BoltError::io("reading the length of the database"))?;
        // Checked before memory is allocated for the overflow pages.
        if pages > len / self.page_size {
            return Err(BoltError::corrupt(id, "page has more overflow pages than the file has pages"));
        }
        Ok(self.read(id, pages)?.map(|bytes| RawPage { header, bytes }))
    }

    fn read(&self, id: PageId, pages: u64) -> Result<Option<Vec<u8>>, BoltError> {
        let Some(offset) = id.checked_mul(self.page_size).filter(|at| *at <= i64::MAX as u64) else {
            return Ok(None);
        };
        // The size is at most the length of the file, which fits in a `usize`.
        let mut bytes = vec![0; (pages * self.page_size) as usize];
        match self.file.read_exact_at(&mut bytes, offset) {
            Ok(()) => Ok(Some(bytes)),
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => Ok(None),
            Err(e) => Err(BoltError::io("reading the database")(e)),
        }
    }
}

impl RawPage {
    /// Its number according to its header.
    pub fn id(&self) -> PageId {
        self.header.id
    }

    /// Its type according to its header.
    pub fn kind(&self) -> PageKind {
        match self.header.flags {
            BRANCH_FLAG => PageKind::Branch,
            LEAF_FLAG => PageKind::Leaf,
            META_FLAG => PageKind::Meta,
            FREELIST_FLAG => PageKind::Freelist,
            flags => PageKind::Unknown(flags),
        }
    }

    /// The number of elements according to its header.
    pub fn count(&self) -> u16 {
        self.header.count
    }

    /// The number of overflow pages according to its header.
    pub fn overflow(&self) -> u32 {
        self.header.overflow
    }

    /// All its bytes.
    #[allow(clippy::len_without_is_empty, reason = "never empty")]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Its content as a meta page.
    pub fn meta(&self) -> MetaFields {
        meta_fields(&self.bytes)
    }

    /// Element `index`, parsed as a leaf element.
    ///
    /// # Errors
    /// `Corrupt` when it is not within the page.
    pub fn leaf_item(&self, index: u16) -> Result<LeafItem<'_>, BoltError> {
        let at = self.element_at(index)?;
        let [pos, key_len, value_len] = [4, 8, 12].map(|field| u64::from(u32_at(&self.bytes, at + field)));
        let key = self.slice(at as u64 + pos, key_len)?;
        let value = self.slice(at as u64 + pos + key_len, value_len)?;
        Ok(LeafItem { is_bucket: u32_at(&self.bytes, at) & BUCKET_ELEMENT_FLAG != 0, key, value })
    }

    /// Element `index`, parsed as a branch element.
    ///
    /// # Errors
    /// `Corrupt` when it is not within the page.
    pub fn branch_item(&self, index: u16) -> Result<BranchItem<'_>, BoltError> {
        let at = self.element_at(index)?;
        let [pos, key_len] = [0, 4].map(|field| u64::from(u32_at(&self.bytes, at + field)));
        Ok(BranchItem { key: self.slice(at as u64 + pos, key_len)?, child: u64_at(&self.bytes, at + 8) })
    }

    /// The page numbers in a freelist.
    ///
    /// # Errors
    /// `Corrupt` when they extend beyond the page.
    pub fn free_ids(&self) -> Result<Vec<PageId>, BoltError> {
        let numbers = self.bytes[PAGE_HEADER_LEN..].as_chunks::<8>().0.iter().map(|bytes| u64_at(bytes, 0));
        let (skip, count) = match self.header.count {
            FREELIST_COUNT_FOLLOWS => (1, numbers.clone().next().unwrap_or(0)),
            count => (0, u64::from(count)),
        };
        if count > (self.bytes.len() / 8) as u64 {
            return Err(BoltError::corrupt(self.header.id, "freelist reaches beyond its pages"));
        }
        let ids: Vec<PageId> = numbers.skip(skip).take(count as usize).collect();
        if ids.len() as u64 == count {
            Ok(ids)
        } else {
            Err(BoltError::corrupt(self.header.id, "freelist reaches beyond its pages"))
        }
    }

    fn element_at(&self, index: u16) -> Result<usize, BoltError> {
        let at = PAGE_HEADER_LEN + usize::from(index) * ELEMENT_LEN;
        if at + ELEMENT_LEN <= self.bytes.len() {
            Ok(at)
        } else {
            Err(BoltError::corrupt(self.header.id, "elements reach beyond the page"))
        }
    }

    fn slice(&self, start: u64, len: u64) -> Result<&[u8], BoltError> {
        // Adding 32-bit numbers cannot overflow here.
        if start + len <= self.bytes.len() as u64 {
            Ok(&self.bytes[start as usize..(start + len) as usize])
        } else {
            Err(BoltError::corrupt(self.header.id, "element lies outside its page"))
        }
    }
}

/// `page` must have at least [`META_LEN`] bytes.
fn meta_fields(page: &[u8]) -> MetaFields {
    MetaFields {
        version: u32_at(page, 20),
        page_size: u32_at(page, 24),
        flags: u32_at(page, 28),
        root: u64_at(page, 32),
        freelist: u64_at(page, 48),
        high_water: u64_at(page, 56),
        txid: u64_at(page, 64),
        checksum: u64_at(page, 72),
    }
}
