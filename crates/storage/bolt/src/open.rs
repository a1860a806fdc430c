//! Opens a file: lock, newest valid meta page, checksums, free pages.

use std::{path::Path, sync::Arc};

use cipher::Unauthentic;
use vfs::{Disk, File, LockKind, OpenMode};

use crate::{
    check::{check_state, sweep::Layout},
    db::{Db, Lock, Options, reencrypt::Sweep, shrink::Progress},
    error::BoltError,
    format::{
        FIRST_DATA_PAGE, FREELIST_FLAG, LEAF_FLAG, PAGE_HEADER_LEN, PAGE_SIZE_MAX, PAGE_SIZE_MIN, PageHeader,
    },
    meta::{Meta, Note, stamp_of},
    node::Child,
    page_file::{Newest, PageFile, newest_meta},
    side::{Found, SideFile, nonce_after},
    snapshot::{BucketRoot, Snapshot},
    space::Space,
    store::Store,
    sums::SumTable,
    tree::Tree,
    walk::{Depth, freelist_run, usage},
};

/// Pages of a new file: two meta pages, an empty freelist, and an empty leaf for the buckets.
const INITIAL_PAGES: usize = 4;

impl Db {
    /// Opens or creates the file at `path`, and locks it like bbolt. It is encrypted if `disk` carries keys.
    ///
    /// A crashed process may have left data that was not synced. It is synced first, so that the state is
    /// durable before it is used. The free pages are those without a checksum in the side file. If the meta page
    /// does not confirm that, they are found by walking over the trees: over branch pages (and leaves next to gaps) if
    /// the side file belongs to the file, and otherwise over every page.
    ///
    /// # Errors
    /// `Locked`, `Io`, `Keys`; `Invalid` when it is not a bbolt file; `Corrupt` or `Damaged` when a page is invalid,
    /// the file is shorter than its meta page says, or its newest state is older than the one in the side
    /// file. A complete older copy of the file is not an error, but the caller must be able to restore later
    /// changes.
    pub fn open(disk: Arc<dyn Disk>, path: &Path, options: Options) -> Result<Db, BoltError> {
        Db::open_swept(disk, path, options, None)
    }

    /// Like [`Db::open`], for a file that was just [swept](crate::sweep), or an exact copy of it. It is not read again to
    /// find its free pages, unless it has another state, or checksums are kept.
    ///
    /// # Errors
    /// Like [`Db::open`].
    pub fn open_swept(
        disk: Arc<dyn Disk>,
        path: &Path,
        options: Options,
        layout: Option<Layout>,
    ) -> Result<Db, BoltError> {
        let file = open_locked(&*disk, path, &options)?;
        let file = PageFile::new(&*disk, file, path, !options.read_only)?;
        if !options.read_only {
            initialize(&*disk, path, &file, &options)?;
        }
        let newest = newest_meta(&file).map_err(|error| file.explain(error, path))?;
        file.check_page_size(newest.meta.page_size as usize)?;
        if !options.read_only {
            write_again(&file, &newest)?;
        }
        let file_len = file.len().map_err(BoltError::io("reading the length of the database"))?;
        if file_len < newest.meta.file_len() {
            let page = file_len / u64::from(newest.meta.page_size);
            return Err(BoltError::Damaged { page, what: "the file is shorter than its meta page says" });
        }
        let (side, table, found) = load_side(&*disk, &file, &newest, &options)?;
        let page_size = newest.meta.page_size as usize;
        let mut store = Store::new(file, page_size, options.cache_bytes, table);
        if matches!(found, Found::Older) {
            check_whole(&store, &newest)?;
        }
        let depth = if matches!(found, Found::Ours { plain: true }) { Depth::Branches } else { Depth::All };
        let mut space = Space::default();
        let mut side = side;
        let mut found_note = None;
        if let (false, Found::Ours { plain }) = (options.read_only, found)
            && let Some((listed, note)) = listed_space(&store, &newest)
        {
            (space, store.plain) = (listed, plain);
            found_note = (note != Note::default()).then_some(note);
        } else if !options.read_only {
            let usage = match layout.filter(|layout| layout.meta == newest.meta && store.sums.is_none()) {
                Some(layout) => layout.usage,
                None => usage(&store, &newest.meta, depth)?,
            };
            space = Space::new(usage.free_runs(), newest.meta.high_water);
            store.plain = usage.plain;
            if let Some(side) = &mut side {
                side.set_plain(usage.plain);
                // So that the next opening need not walk.
                side.touch(0, newest.meta.high_water);
            }
        }
        let foreign_freelist = freelist_run(&store, &newest.meta)?;
        let store = Arc::new(store);
        let top = Tree::open(&BucketRoot::Page(newest.meta.root), newest.meta.sequence);
        assert!(matches!(top.root, Child::Clean(_)), "the bucket of buckets has a page of its own");
        Ok(Db {
            current: Snapshot::new(Arc::clone(&store), newest.meta),
            current_slot: newest.slot,
            store,
            space,
            side,
            found_note,
            note: Note::default(),
            top,
            buckets: Vec::new(),
            last_bucket: 0,
            foreign_freelist,
            file_len,
            changed: false,
            packing: false,
            shrink: Progress::default(),
            sweep: Sweep::default(),
            poisoned: false,
            read_only: options.read_only,
        })
    }
}

/// The free pages according to the side file, and the state's note, if the meta page confirms these pages. All used
/// pages have a checksum then.
fn listed_space(store: &Store, newest: &Newest) -> Option<(Space, Note)> {
    let (stamp, high_water) = (newest.stamp?, newest.meta.high_water);
    let space = Space::new(store.sums.as_ref()?.unknown_runs(high_water), high_water);
    (space.digest(high_water) == stamp.unused).then_some((space, stamp.note))
}

fn open_locked(disk: &dyn Disk, path: &Path, options: &Options) -> Result<Arc<dyn File>, BoltError> {
    let mode = if options.read_only { OpenMode::Read } else { OpenMode::Create };
    let file = disk.open(path, mode).map_err(BoltError::io("opening the database"))?;
    let kind = match options.lock {
        _ if !options.read_only => LockKind::Flock,
        Lock::Exclusive => LockKind::Flock,
        Lock::Shared => LockKind::SharedFlock,
        Lock::Unlocked => return Ok(file),
    };
    if !file.try_lock(kind).map_err(BoltError::io("locking the database"))? {
        return Err(BoltError::Locked { path: path.to_owned() });
    }
    Ok(file)
}

/// Writes the first pages to an empty file, or to one in which a crash left them incomplete. The latter is
/// only possible if there is no side file yet.
fn initialize(disk: &dyn Disk, path: &Path, file: &PageFile, options: &Options) -> Result<(), BoltError> {
    let page_size = options.page_size;
    let len = file.len().map_err(BoltError::io("reading the length of the database"))?;
    if !page_size.is_power_of_two() || !(PAGE_SIZE_MIN..=PAGE_SIZE_MAX).contains(&page_size) {
        return Err(BoltError::Invalid { what: "page size is not a power of two from 1 KiB to 64 KiB" });
    }
    file.check_page_size(page_size)?;
    let image = initial_image(page_size);
    if len > 0 && (SideFile::exists(disk, options.side_dir.as_deref())? || !is_torn_image(file, len, &image)?)
    {
        return Ok(());
    }
    file.write_all_at(&image, 0).map_err(BoltError::io("writing the first pages"))?;
    file.sync_data().map_err(BoltError::io("syncing the first pages"))?;
    if let Some(parent) = path.parent().filter(|p| !p.as_os_str().is_empty()) {
        disk.sync_dir(parent).map_err(BoltError::io("syncing the directory of the database"))?;
    }
    Ok(())
}

/// Whether the file contains only an incomplete set of the first pages. Then it has never contained data.
fn is_torn_image(file: &PageFile, len: u64, image: &[u8]) -> Result<bool, BoltError> {
    if len > image.len() as u64 {
        return Ok(false);
    }
    let (found, is_authentic) =
        file.read_start(len as usize).map_err(BoltError::io("reading the first pages"))?;
    Ok((found != image || !is_authentic)
        && found.iter().zip(image).all(|(found, wanted)| found == wanted || *found == 0))
}

fn initial_image(page_size: usize) -> Vec<u8> {
    let meta = |txid| Meta {
        // At most 64 KiB.
        page_size: page_size as u32,
        flags: 0,
        root: 3,
        sequence: 0,
        freelist: 2,
        high_water: INITIAL_PAGES as u64,
        txid,
    };
    let mut image = meta(0).encode(0, None);
    image.extend(meta(1).encode(1, None));
    for (id, flags) in [(2, FREELIST_FLAG), (3, LEAF_FLAG)] {
        let mut page = vec![0; page_size];
        PageHeader { id, flags, count: 0, overflow: 0 }.write(&mut page[..PAGE_HEADER_LEN]);
        image.extend(page);
    }
    image
}

/// Rewrites the newest meta page to make it durable. After a failed sync, the OS marks the page clean: it is readable
/// but may not be on disk. If it were lost later, the file would fall back to the previous state, whose pages
/// would have been overwritten by then.
fn write_again(file: &PageFile, newest: &Newest) -> Result<(), BoltError> {
    let size = newest.meta.page_size as usize;
    let mut page = vec![0; size];
    let offset = newest.slot * size as u64;
    let written = match file.encrypted() {
        // The first block holds all fields; the remaining blocks of a large page contain only zeros.
        Some(encrypted) => encrypted.write_again(offset / cipher::BLOCK_BYTES as u64, 1),
        None => {
            file.read_exact_at(&mut page, offset).map_err(BoltError::io("reading the newest meta page"))?;
            file.write_all_at(&page, offset)
        }
    };
    written.map_err(BoltError::io("writing the newest meta page again"))?;
    file.sync_data().map_err(BoltError::io("syncing the database after opening"))
}

/// Checks that an older file is a complete copy, for example one that an operator has restored. It could instead be a
/// mixture of files, an incomplete copy, or the current file without its newest pages, which the disk has lost.
///
/// It is not enough that all pages are valid, because a newer page may have replaced an older one that looks
/// similar. The pages that this file's last commit wrote are the first that later commits overwrite, and the
/// nonce in its meta page shows whether they are intact.
fn check_whole(store: &Store, newest: &Newest) -> Result<(), BoltError> {
    let damaged = |page| BoltError::Damaged {
        page,
        what: "the file is older than a synced commit, and is not a complete older copy",
    };
    let in_order = |meta: &Meta| match check_state(store, meta) {
        (problems, used) if problems.is_empty() => Ok(used),
        (problems, _) => Err(damaged(problems[0].page)),
    };
    let Newest { meta, slot, stamp } = newest;
    let used = in_order(meta)?;
    let (Some(stamp), Some((before, nonce))) = (stamp, state_before(&*store.file, newest)?) else {
        return Err(damaged(1 - slot));
    };
    let used_before = in_order(&before)?;
    let mut sums = Vec::new();
    for id in FIRST_DATA_PAGE..meta.high_water {
        let index = id as usize;
        if used[index] && !used_before.get(index).is_some_and(|used| *used) {
            sums.push((id, store.file.stored_sum(id, store.page_size)?.ok_or_else(|| damaged(id))?));
        }
    }
    let is_whole = nonce_after(nonce, stamp.store_id, meta, sums.into_iter()) == stamp.nonce;
    if is_whole { Ok(()) } else { Err(damaged(*slot)) }
}

/// The state in the other meta page, with the nonce from which the next commit was derived; `None` when there
/// is none.
fn state_before(file: &dyn File, newest: &Newest) -> Result<Option<(Meta, u64)>, BoltError> {
    let size = newest.meta.page_size as usize;
    let mut page = vec![0; size];
    match file.read_exact_at(&mut page, (1 - newest.slot) * size as u64) {
        Err(e) if vfs::is_unreadable(&e) || Unauthentic::of(&e).is_some() => return Ok(None),
        read => read.map_err(BoltError::io("reading the older meta page"))?,
    }
    let file_len = file.len().map_err(BoltError::io("reading the length of the database"))?;
    let meta = Meta::decode(&page).ok();
    let meta = meta.filter(|meta| meta.page_size == newest.meta.page_size && meta.file_len() <= file_len);
    Ok(meta.map(|meta| (meta, stamp_of(&page).map_or(0, |stamp| stamp.nonce))))
}

type Side = (Option<SideFile>, Option<SumTable>, Found);

/// The side file, the checksums, and the result of comparing them with the file.
fn load_side(disk: &dyn Disk, db: &PageFile, newest: &Newest, options: &Options) -> Result<Side, BoltError> {
    let Some(dir) = &options.side_dir else { return Ok((None, None, Found::Nothing)) };
    let table = SumTable::default();
    table.reserve(newest.meta.high_water.max(FIRST_DATA_PAGE));
    let Some(file) = SideFile::open(disk, dir, options.read_only)? else {
        return Ok((None, Some(table), Found::Nothing));
    };
    let (side, found) = SideFile::load(file, db, &newest.meta, newest.stamp, options.seed, &table)?;
    Ok((Some(side), Some(table), found))
}
