//! Writes the files with which a restored member starts (contract/semantics.md 13.3, 13.4).

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::Db;
use bytes::Bytes;
use cluster::{Member, Rows, cluster_id, conf_state_row, reset_rows, succession_rows};
use golang::path_error;
use prost::Message;
use proto::etcdserverpb::AlarmMember;
use types::{MemberId, Revision, Write, bucket, bucket::meta, raft::ConfState};
use vfs::{Disk, OpenMode};
use wal::SnapshotRecord;

use super::{Checked, Restore, place};
use crate::{
    dbfile::{self, text_of},
    digest::SnapshotFile,
    failure::Failure,
    local::LocalFile,
    logs::Log,
    progress::Progress,
};

/// Term of all entries of a new cluster.
const TERM: u64 = 1;

/// Where the database of a restored member comes from.
#[derive(Debug)]
pub enum Database {
    /// A snapshot, which is copied.
    Copied(Checked),
    /// [`Restore::snapshot`] is moved. It must already be encrypted like the other files, and open for writing.
    Moved(Box<Db>),
}

/// Writes the log and the data directory of one of `members`, which are sorted by id. The files are encrypted if
/// `disk` has keys.
///
/// # Errors
/// When a file cannot be written. The files written so far are kept: a server refuses to start with a log and no
/// database, whereas in an empty directory it would create a new cluster. The next restore replaces them.
pub fn build(
    restore: &Restore,
    members: &[Member],
    database: Database,
    disk: &Arc<dyn Disk>,
    log: Log,
) -> Result<(), Failure> {
    let voters = members.iter().map(|member| member.id.0).collect();
    let conf_state = ConfState { voters, ..ConfState::default() };
    let start = SnapshotRecord { index: members.len() as u64, term: TERM, conf_state };
    let _lock = place::log(restore, members, &start, disk)?;
    let snap_dir = PathBuf::from(restore.snap_dir());
    let building = LocalFile::on(Arc::clone(disk), snap_dir.join(place::UNFINISHED));
    let snapshot = Path::new(&restore.snapshot);
    let db = match database {
        Database::Copied(checked) => {
            copy(&checked.file, &building, checked.sum)?;
            dbfile::open_copy(&building, checked.layout)?
        }
        Database::Moved(db) => {
            disk.rename(snapshot, &building.path)
                .map_err(|e| Failure::new(path_error("rename", snapshot, &e)))?;
            *db
        }
    };
    edit(restore, db, members, &start.conf_state, log)?;
    let path = snap_dir.join("db");
    disk.rename(&building.path, &path)
        .and_then(|()| disk.sync_dir(&snap_dir))
        .map_err(|e| Failure::new(path_error("rename", &path, &e)))?;
    place::unmark_log(restore, &**disk);
    Ok(())
}

/// Copies the database from the snapshot file, without the digest. Checks what it copies, since the file may have
/// changed since the first check.
fn copy(from: &LocalFile, to: &LocalFile, checked: u32) -> Result<(), Failure> {
    let source = SnapshotFile::open_to_restore(from)?;
    let failed = |e: io::Error| Failure::new(path_error("copy to", &to.path, &e));
    let target = to.open_as(OpenMode::Create).map_err(failed)?;
    let mut progress = Progress::new("copying", source.db_len);
    let (mut at, mut sum) = (0, 0);
    let write = |piece: &[u8]| {
        target.write_all_at(piece, at)?;
        sum = crc32c::crc32c_append(sum, piece);
        at += piece.len() as u64;
        progress.moved_to(at);
        Ok(())
    };
    source.read_db(0, write).and_then(|()| target.sync_data()).map_err(failed)?;
    if sum == checked {
        return Ok(());
    }
    Err(Failure::new(format!(
        "snapshot file integrity check failed: the copy {} is not what was checked in {}",
        to.path.display(),
        from.path.display()
    )))
}

/// Converts the database for the new cluster: sets the new members, the last index of the log, and the requested
/// revisions.
fn edit(
    restore: &Restore,
    mut db: Db,
    members: &[Member],
    conf_state: &ConfState,
    log: Log,
) -> Result<(), Failure> {
    let failed = |e: bolt::BoltError| Failure::new(text_of(&e));

    log.info("Trimming membership information from the backend...", &[]);
    let rows = membership(&db)?;
    let mut writes = reset_rows(&rows, members);
    if restore.keep_old_ids {
        writes.extend(succession_rows(&rows, members));
    }
    writes.extend(disarmed(&db, members, log)?);
    if restore.bump_revision > 0 {
        writes.extend(bumped(&db, restore.bump_revision, log)?);
    }
    log_added(members, log);
    let number = |key: &'static [u8], value: u64| {
        Write::put(bucket::META, Bytes::from_static(key), value.to_be_bytes().to_vec())
    };
    writes.push(conf_state_row(conf_state));
    writes.push(number(meta::CONSISTENT_INDEX, members.len() as u64));
    writes.push(number(meta::TERM, TERM));
    for name in bucket::ALL {
        db.create_bucket(name).map_err(failed)?;
    }
    for write in &writes {
        db.apply(write).map_err(failed)?;
    }
    db.commit().map_err(failed)?;
    Ok(())
}

fn membership(db: &Db) -> Result<Rows, Failure> {
    let rows = |name| crate::small_state::rows_of(&db.snapshot(), name).map_err(Failure::new);
    Ok(Rows {
        members: rows(bucket::MEMBERS)?,
        removed: rows(bucket::MEMBERS_REMOVED)?,
        cluster: rows(bucket::CLUSTER)?,
    })
}

/// Removes the alarms of ids that are not among `members`. They would block the writes of the new cluster.
fn disarmed(db: &Db, members: &[Member], log: Log) -> Result<Vec<Write>, Failure> {
    let mut writes = Vec::new();
    for (key, _) in crate::small_state::rows_of(&db.snapshot(), bucket::ALARM).map_err(Failure::new)? {
        let Ok(alarm) = AlarmMember::decode(key.clone()) else { continue };
        let id = MemberId(alarm.member_id);
        if members.iter().all(|member| member.id != id) {
            log.warn(
                "dropped the alarm of a member of the old cluster",
                &[("member-id", id.to_string().into()), ("alarm", alarm.alarm().as_str_name().into())],
            );
            writes.push(Write::delete(bucket::ALARM, key));
        }
    }
    Ok(writes)
}

/// The revision of the last row; 0 if there is none.
pub(super) fn last_row(db: &Db) -> Result<i64, Failure> {
    let failed = |e: bolt::BoltError| Failure::new(text_of(&e));
    let mut cursor = db.snapshot().cursor(bucket::KEY).map_err(failed)?;
    cursor.seek_last().map_err(failed)?;
    let last = cursor.prev().map_err(failed)?;
    Ok(last.and_then(|(key, _)| Revision::decode(&key)).map_or(0, |(revision, _)| revision.main))
}

/// Adds an invisible row with a much higher revision, and a compaction up to that revision. Clients then never see
/// different data at the same revision.
fn bumped(db: &Db, amount: u64, log: Log) -> Result<[Write; 2], Failure> {
    let latest = last_row(db)?;
    let Some(next) = i64::try_from(amount).ok().and_then(|amount| latest.checked_add(amount)) else {
        return Err(Failure::new(format!(
            "--bump-revision {amount} is too large: the maximum revision is {}, and the latest is {latest}",
            i64::MAX
        )));
    };
    log.info(
        "bumping latest revision",
        &[
            ("latest-revision", latest.into()),
            ("bump-amount", amount.into()),
            ("new-latest-revision", next.into()),
        ],
    );
    log.info("marking revision compacted", &[("revision", next.into())]);
    let key = Revision::new(next, 0).encode().to_vec();
    Ok([
        Write::put(bucket::KEY, key.clone(), Bytes::new()),
        Write::put(bucket::META, Bytes::from_static(meta::SCHEDULED_COMPACT), key),
    ])
}

fn log_added(members: &[Member], log: Log) {
    let cluster = cluster_id(members.iter().map(|member| member.id)).to_string();
    for member in members {
        log.info(
            "added member",
            &[
                ("cluster-id", cluster.as_str().into()),
                ("local-member-id", "0".into()),
                ("added-peer-id", member.id.to_string().into()),
                ("added-peer-peer-urls", member.peer_urls.clone().into()),
                ("added-peer-is-learner", member.is_learner.into()),
            ],
        );
    }
}
