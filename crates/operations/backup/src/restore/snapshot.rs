//! Creates a data directory from a snapshot file, with the defaults of a restore from a backup.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use bolt::Db;
use snapshots::{
    Failure, LocalFile, NewMember,
    dbfile::{self, For},
    digest::SnapshotFile,
    keys, ledger,
    walk::{self, Digest},
};
use types::{bucket, bucket::meta};

use super::{
    Amendment, DATABASE, RestoreDoubt, Restored, build,
    fit::{self, OldRevisions, Staged},
    place, plan, stage, unpack,
};
use crate::{
    FORMAT, Horizon, LookAhead, Plan, Time,
    database::{self, compare::Extent},
    decide::later::Follower,
    error::{Error, Result, file},
};

/// The settings of [`restore_snapshot`]. They mean what they mean in a [`Restore`](super::Restore).
#[derive(Clone, Debug)]
pub struct SnapshotRestore {
    /// A snapshot or a database, also as gzip or zstd. It may be a pipe.
    pub file: PathBuf,
    /// Keeps the old revision numbers.
    pub keep_revisions: bool,
    /// Also restores the locks of Mainstay itself.
    pub exact: bool,
    /// Goes on although a log beside the database has later entries.
    pub accept_loss: bool,
    /// The plan that was printed when the first member was restored.
    pub plan: Option<String>,
    /// The member to create.
    pub member: NewMember,
}

/// Creates the data directory for a member of a new cluster. `report` receives lines to print.
///
/// # Errors
/// `Doubt`, `Misused`, `Missing` and `File`.
pub fn restore_snapshot(restore: &SnapshotRestore, report: &dyn Fn(&str)) -> Result<Restored> {
    let SnapshotRestore { file: path, member, .. } = restore;
    let given = plan::given(restore.plan.as_deref());
    let word = given.map(|id| plan::word(id, &member.initial_cluster)).transpose()?;
    let staging = stage(member)?;
    let _lock = lock_database(path, restore.accept_loss || given.is_some())?;
    let copy = member.file(staging.path().join(DATABASE));
    // It stands in a plan where the time of a full backup would.
    let identity = Time(unpack::copy(path, &copy)?.into());
    if word.is_some_and(|word| word.full_time != identity) {
        let what =
            format!("the plan is for another snapshot than {}: all members need the same", path.display());
        return Err(Error::Misused(what));
    }
    let staged = open(copy).map_err(|failure| unusable(path, &failure))?;
    let revision = Extent::of(&staged.db)?.revision;

    let is_exact = word.map_or(restore.exact || restore.keep_revisions, |word| word.look_ahead.is_none());
    let existed = |key: &[u8]| staged.keys.written_at(key).is_some();
    let amend = || Amendment::of(&Follower::new(&existed, staged.keys.leased()), &staged.db, &staged.keys);
    let changes = if is_exact { Amendment::default() } else { amend()? };
    let (plan, plan_id) = match word {
        Some(word) => (word.plan(&member.initial_cluster), restore.plan.clone()),
        None => new_plan(restore, revision, identity, &changes)?,
    };
    let (staged, settled) = build::settle(staged, revision, &changes, Vec::new(), |_| BTreeMap::new())?;
    let (contents, leased) = (staged.keys.contents(), build::claims(&staged.keys));
    let old = if plan.raised_to.is_some() { OldRevisions::Dropped } else { OldRevisions::Kept };
    let fitted = fit::fit(staged, settled, old, None, report)?;
    place(member, &plan, &fitted.file, fitted.db)?;
    Ok(Restored {
        begins: plan.raised_to.unwrap_or(revision),
        plan,
        plan_id,
        keys: contents.keys,
        contents,
        leased,
        amendment: (!is_exact).then_some(changes),
        time: None,
        until: None,
        compared: None,
        is_compacted: fitted.is_compacted,
        bytes: fitted.bytes,
        quota: None,
    })
}

fn unusable(path: &Path, failure: &Failure) -> Error {
    Error::Missing(format!("{} cannot be restored: {}", path.display(), failure.text))
}

/// If the file is the database in a data directory, keeps a member from writing it, and compares it with its log.
fn lock_database(path: &Path, accepts_loss: bool) -> Result<Option<Db>> {
    keys::check_clear(path).map_err(|failure| Error::Misused(failure.text))?;
    let real = path.canonicalize().unwrap_or_default();
    let Some(data_dir) = real.ancestors().nth(3).filter(|_| real.ends_with("member/snap/db")) else {
        return Ok(None);
    };
    let opened = dbfile::open(&LocalFile::clear(&real), For::Reading, Some(Duration::ZERO));
    let db = opened.map_err(|failure| unusable(path, &failure))?;
    let applied = db.snapshot().get(bucket::META, meta::CONSISTENT_INDEX).ok().flatten();
    let applied = applied.and_then(|bytes| bytes[..].try_into().ok()).map_or(0, u64::from_be_bytes);
    // A missing or damaged log may be the reason for this restore.
    let log = dbfile::read_log(&*dbfile::disk(), data_dir, &data_dir.join("member/wal"));
    let has_more =
        log.is_ok_and(|log| log.entries.iter().any(|entry| entry.index > applied && !entry.data.is_empty()));
    if has_more && !accepts_loss {
        return Err(Error::Doubt(RestoreDoubt::LaterLog(data_dir.display().to_string())));
    }
    Ok(Some(db))
}

/// Checks all of the copy, and opens it without its digest.
fn open(copy: LocalFile) -> std::result::Result<Staged, Failure> {
    let mut rows = ledger::Builder::default();
    let layout = walk::check(&copy, Digest::IfPresent, None, &mut |row| rows.add(row))?.layout;
    let length = SnapshotFile::open(&copy)?.db_len;
    let cut = copy.open_as(vfs::OpenMode::ReadWrite).and_then(|opened| opened.set_len(length));
    let opened =
        cut.map_err(file(&copy.path)).and_then(|()| database::open_checked(&copy, true, Some(layout)));
    let db = opened.map_err(|error| Failure::new(error.to_string()))?;
    Ok(Staged { file: copy, db, keys: rows.finish() })
}

fn new_plan(
    restore: &SnapshotRestore,
    revision: i64,
    identity: Time,
    changes: &Amendment,
) -> Result<(Plan, Option<String>)> {
    let age =
        restore.file.metadata().ok().and_then(|about| about.modified().ok()?.duration_since(UNIX_EPOCH).ok());
    let written = age.map(|age| Time(age.as_secs() * 1000));
    let horizon = Horizon { lineage: 0, revision, full_time: identity };
    let mut plan = Plan {
        format: FORMAT,
        time: crate::clock(),
        lineage: String::new(),
        revision,
        full: revision,
        full_time: identity,
        users_time: None,
        raised_to: (!restore.keep_revisions).then(|| plan::raise(revision, written)).transpose()?,
        look_ahead: (!changes.is_empty()).then(|| LookAhead { horizon, digest: changes.digest() }),
        initial_cluster: restore.member.initial_cluster.clone(),
        token: restore.member.initial_cluster_token.clone(),
    };
    let id = plan::seal(&mut plan, None, restore.plan.is_some());
    Ok((plan, id))
}
