//! An earlier state of all keys, from a backup or a snapshot file. Nothing is left on disk: the state of a backup is an
//! encrypted file without a name, and a snapshot is read in place.

mod loaded;

use std::{
    cell::OnceCell,
    path::{Path, PathBuf},
    sync::mpsc,
    time::Duration,
};

use bolt::Db;
use bytes::Bytes;
use mvcc::{Keys, RowRef, Store};
use prost::Message;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use snapshots::{
    LocalFile,
    dbfile::{self, For},
    digest::SnapshotFile,
    intact,
};
use types::{KeyRange, Revision, bucket};

pub use self::loaded::Loaded;
use crate::{
    Full, Target, Time, Until,
    database::{self, compare::Extent},
    decide::names::Form,
    error::{Error, Result, file},
    full,
    private::Private,
    restore,
};

/// The interval between two reports of progress.
const REPORT_EVERY: Duration = Duration::from_millis(200);
/// How long to wait for the lock of a database file. A running member never releases it.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Where earlier states are kept.
#[derive(Clone, Debug)]
pub enum Source {
    /// A backup.
    Backup {
        /// Where it is.
        target: Target,
        /// The lineage to read; `None` for any.
        lineage: Option<String>,
    },
    /// A snapshot of etcd or Mainstay, or the database file of a stopped member.
    Snapshot(PathBuf),
}

/// The progress of [`Source::state`].
#[derive(Clone, Debug)]
pub enum Progress {
    /// The work goes on. This many bytes are read; 0 if that is not known.
    Read(u64),
    /// Something that the user must know, such as a damaged object.
    Warning(String),
}

/// All keys at one revision.
pub struct State {
    /// The revision.
    pub revision: i64,
    /// The last time at which that revision was the newest, if a time was asked for.
    pub time: Option<Time>,
    /// `None` for a snapshot file.
    pub(crate) lineage: Option<String>,
    db: Db,
    /// The revision at which `db` is read; 0 for its newest.
    read_at: i64,
    /// Built on first use.
    index: OnceCell<Store>,
}

impl Source {
    /// Reads a state. The work runs on another thread, so that the caller can be interrupted.
    ///
    /// # Errors
    /// The errors of a restore. `Missing` names the nearest states that the source has.
    pub async fn state(&self, until: Until, report: &dyn Fn(Progress)) -> Result<State> {
        match self.clone() {
            Source::Backup { target, lineage } => of_backup(target, until, lineage, report).await,
            Source::Snapshot(path) => {
                blocking(move || of_snapshot(&path, until), &|| report(Progress::Read(0))).await
            }
        }
    }
}

/// Runs blocking reads on another thread, and calls `tick` at intervals.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
    tick: &dyn Fn(),
) -> Result<T> {
    let mut running = tokio::task::spawn_blocking(work);
    loop {
        tick();
        if let Ok(ended) = tokio::time::timeout(REPORT_EVERY, &mut running).await {
            return ended.map_err(|error| Error::Damaged(format!("the backup cannot be read: {error}")))?;
        }
    }
}

async fn of_backup(
    target: Target,
    until: Until,
    lineage: Option<String>,
    report: &dyn Fn(Progress),
) -> Result<State> {
    let scratch = Private::open()?.scratch()?.guarded();
    let staging = scratch.path.clone();
    let (sender, warnings) = mpsc::channel();
    let build = move || {
        let warn = |line: &str| {
            if let Some(warning) = line.strip_prefix("Warning: ") {
                // The receiver is gone after an interruption.
                let _ = sender.send(warning.to_owned());
            }
        };
        restore::database(target, until, lineage, &staging, &warn)
    };
    let pass_warnings = || warnings.try_iter().for_each(|warning| report(Progress::Warning(warning)));
    let tick = || {
        pass_warnings();
        report(Progress::Read(size_of_files(&scratch.path)));
    };
    let built = blocking(build, &tick).await;
    pass_warnings();
    let restore::Database { file: local, lineage, revision, time } = built?;
    let db = database::open(&local, false)?;
    Ok(State { revision, time, lineage: Some(lineage), db, read_at: 0, index: OnceCell::new() })
}

fn size_of_files(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|about| about.len()).sum()
}

fn of_snapshot(path: &Path, until: Until) -> Result<State> {
    let wanted = match until {
        Until::Newest => None,
        Until::Revision(revision) => Some(revision),
        Until::Time(_) => return Err(no_times(path)),
    };
    let db = open_snapshot(path)?;
    let extent = Extent::of(&db)?;
    let oldest = extent.compacted.max(1);
    let revision = wanted.unwrap_or(extent.revision);
    if !(oldest..=extent.revision).contains(&revision) {
        return Err(Error::Missing(format!(
            "revision {revision} is not in {}, which has revisions {oldest} to {}",
            path.display(),
            extent.revision
        )));
    }
    Ok(State {
        revision,
        time: None,
        lineage: None,
        db,
        read_at: wanted.unwrap_or(0),
        index: OnceCell::new(),
    })
}

pub(crate) fn no_times(path: &Path) -> Error {
    Error::Misused(format!("{} is a snapshot, which has no times: give a revision instead", path.display()))
}

/// Opens a snapshot file, and checks all of it.
pub(crate) fn open_snapshot(path: &Path) -> Result<Db> {
    let file = LocalFile::clear(path);
    let checked = || -> std::result::Result<Db, snapshots::Failure> {
        let db = dbfile::open(&file, For::Reading, Some(LOCK_TIMEOUT))?;
        if SnapshotFile::open(&file)?.has_digest {
            snapshots::check_whole(&file)?;
        } else {
            intact::check_pages(&db.snapshot())?;
            intact::check_rows(&db.snapshot())?;
        }
        Ok(db)
    };
    checked().map_err(|failure| {
        Error::Missing(format!("{} cannot be read as a snapshot: {}", path.display(), failure.text))
    })
}

/// Opens a full backup after comparing it with its seal. A plain file is read in place.
pub(crate) fn open_full(target: &Target, full: &Full) -> Result<Db> {
    let name = full.object().to_string();
    if let Some(directory) = target.directory().filter(|_| full.form == Form::default()) {
        full::compare(target, full, target.open_object(&name)?)?;
        return database::open(&LocalFile::clear(directory.join(name)), false);
    }
    // The open file outlives its directory.
    let scratch = Private::open()?.scratch()?.guarded();
    let copy = LocalFile::scratch(scratch.path.join("db")).map_err(file(&scratch.path))?;
    full::fetch(target, full, &copy)?;
    database::open(&copy, false)
}

fn damaged(error: impl std::fmt::Display) -> Error {
    Error::Damaged(format!("the keys in the backup: {error}"))
}

/// Decodes a row into its own memory, unless its key is outside the range.
pub(crate) fn pair_in(range: &KeyRange, row: &[u8]) -> Result<Option<KeyValue>> {
    let fields = mvcc::KeyValue::decode(row).ok_or_else(|| damaged("a row cannot be decoded"))?;
    range.contains(fields.key).then(|| KeyValue::decode(row).map_err(damaged)).transpose()
}

/// A row of a database or a delta.
#[derive(Debug)]
pub(crate) struct Row {
    /// A deletion has only a key and a `mod_revision`.
    pub(crate) pair: KeyValue,
    pub(crate) is_deletion: bool,
}

/// The rows of the keys in a range, in the order of their revisions. This needs no index.
pub(crate) fn rows_in<'a>(
    db: &Db,
    range: &'a KeyRange,
) -> Result<impl Iterator<Item = Result<Row>> + use<'a>> {
    let mut cursor = db.snapshot().cursor(bucket::KEY).map_err(damaged)?;
    let mut next = move || -> Result<Option<Row>> {
        while let Some((key, row)) = cursor.next().map_err(damaged)? {
            let (at, is_deletion) = Revision::decode(&key).ok_or_else(|| damaged("a row has no revision"))?;
            if let Some(pair) = pair_in(range, &row)? {
                return Ok(Some(Row { pair: KeyValue { mod_revision: at.main, ..pair }, is_deletion }));
            }
        }
        Ok(None)
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

impl State {
    /// Answers a request as a member would have at that revision. The request's own revision and order are ignored.
    ///
    /// # Errors
    /// `Damaged`.
    pub fn range(&self, request: &pb::RangeRequest) -> Result<pb::RangeResponse> {
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        let limit = if request.count_only { 1 } else { usize::try_from(request.limit).unwrap_or(0) };
        let listing = self.index()?.range(&range, self.read_at, limit, Keys::Include).map_err(damaged)?;
        let pair = |row: &RowRef| {
            let pair = self.pair(row.rev)?;
            Ok(if request.keys_only { KeyValue { value: Bytes::new(), ..pair } } else { pair })
        };
        let rows = if request.count_only { &[][..] } else { &listing.rows[..] };
        Ok(pb::RangeResponse {
            header: Some(pb::ResponseHeader { revision: self.revision, ..Default::default() }),
            kvs: rows.iter().map(pair).collect::<Result<_>>()?,
            more: !request.count_only && (rows.len() as u64) < listing.count,
            count: i64::try_from(listing.count).unwrap_or(i64::MAX),
        })
    }

    fn index(&self) -> Result<&Store> {
        if let Some(index) = self.index.get() {
            return Ok(index);
        }
        let (index, _) = Store::open(self.db.snapshot()).map_err(damaged)?;
        Ok(self.index.get_or_init(|| index))
    }

    /// The first `limit` keys of a range.
    pub(crate) fn rows(&self, range: &KeyRange, limit: usize) -> Result<Vec<RowRef>> {
        Ok(self.index()?.first_rows(range, self.read_at, limit, Keys::Include).map_err(damaged)?.rows)
    }

    /// The key and the value that a revision has written.
    pub(crate) fn pair(&self, row: Revision) -> Result<KeyValue> {
        let found = self.db.snapshot().get(bucket::KEY, &row.encode()).map_err(damaged)?;
        let bytes = found.ok_or_else(|| damaged(format!("revision {} is missing", row.main)))?;
        KeyValue::decode(bytes).map_err(damaged)
    }
}
