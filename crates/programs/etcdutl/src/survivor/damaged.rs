//! Decides what files give with which no member can start.

use std::sync::Arc;

use node::BootError;
use snapshots::Failure;
use types::{ClusterId, MemberId};
use usertext::escape::shell_path;
use vfs::Disk;
use wal::{Metadata, Recovered, WalError};

use super::{
    database::{Database, Unusable},
    salvage::Tail,
};

/// What is wrong with the files, and what that costs.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// See [`Survivor::damage`](super::Survivor::damage).
    pub(super) why: String,
    /// See [`Survivor::dropped`](super::Survivor::dropped).
    pub(super) dropped: u64,
    /// Whether the log may have had more entries than the files tell.
    pub(super) is_end_unknown: bool,
}

/// The newest state that the files give: a database, and the entries that continue it. `mismatch` is the error of a
/// start, if the database and the log can both be read.
///
/// # Errors
/// When they give nothing. The message says what can still be done.
pub(super) fn salvage(
    disk: &Arc<dyn Disk>,
    member: &node::Config,
    own: Result<Database, Unusable>,
    log: Result<Recovered, WalError>,
    mismatch: Option<BootError>,
) -> Result<(Database, Recovered, Damage), Failure> {
    let path = member.snap_dir().join("db");
    let why = reasons(member, own.as_ref().err(), log.as_ref().err(), mismatch.as_ref())?;
    let (mut database, lack) = match own {
        Ok(database) => (database, "is empty".to_owned()),
        Err(unusable) => (Database::empty()?, unusable.to_string()),
    };
    let mut tail = Tail::read(&**disk, member, database.state.applied())?;
    if tail.last() < tail.snapshot
        && let Ok(Some(received)) = member.received_database(disk, tail.snapshot)
        && let Ok(received) = Database::read(disk, &received)?
    {
        tail = Tail::read(&**disk, member, received.state.applied())?;
        database = received;
    }
    if tail.last() == 0 {
        let reason = match &log {
            Err(WalError::NotFound { .. }) => format!("there is no log in {}", member.wal_dir().display()),
            _ if tail.may_be_restored => {
                "its cluster seems to have begun with a snapshot or a backup, whose keys were never in the log".into()
            }
            _ => "its first entries are gone".into(),
        };
        return Err(Failure::new(format!(
            "{} {lack}, and cannot be rebuilt from the log: {reason}. Nothing was changed. Put back a copy of this member's database, even an old one, and try again. Or move the directory away, and restore a backup or a snapshot file: `mainstay restore --from BACKUP --data-dir {dir}`",
            path.display(),
            dir = shell_path(&member.data_dir)
        )));
    }
    let owner = owner(member, &database, tail.metadata, &log)?;
    let (end, is_end_unknown) = match &log {
        Ok(log) => {
            let end = log.entries.last().map_or(log.start.index, |entry| entry.index);
            (end, end < database.state.applied())
        }
        Err(WalError::Damaged { lost, .. }) => {
            // The side file may name entries of a segment that is gone.
            let entries = lost.iter().filter(|record| record.kind == wal::RecordKind::Entry as u8);
            let end = entries.fold(tail.end, |end, record| end.max(record.index));
            (end, tail.ends_in_gap || end > tail.end || end < database.state.applied())
        }
        Err(_) => (tail.end, true),
    };
    let kept = tail.into_log(&database.state, owner, log.as_ref().ok());
    let dropped = end.saturating_sub(kept.start.index + kept.entries.len() as u64);
    Ok((database, kept, Damage { why, dropped, is_end_unknown }))
}

/// Why no member starts.
///
/// # Errors
/// When the reason is not damage.
fn reasons(
    member: &node::Config,
    database: Option<&Unusable>,
    log: Option<&WalError>,
    mismatch: Option<&BootError>,
) -> Result<String, Failure> {
    let refuse = |why: &dyn std::fmt::Display| {
        Err(Failure::new(format!("no member can start on {}: {why}", member.data_dir.display())))
    };
    let mut reasons = Vec::new();
    reasons.extend(database.map(|unusable| match unusable {
        Unusable::Missing => "its database is missing".to_owned(),
        Unusable::Damaged(_) => "its database is damaged".to_owned(),
    }));
    match log {
        None => {}
        Some(WalError::NotFound { dir }) => reasons.push(format!("there is no log in {}", dir.display())),
        Some(WalError::Damaged { .. } | WalError::Unusable { .. }) => {
            reasons.push("its log is damaged".into());
        }
        Some(error) => return refuse(error),
    }
    match mismatch {
        None => {}
        Some(BootError::LogLost(_)) => reasons.push("its log ends before its database".into()),
        Some(BootError::Database(_)) => {
            reasons.push("its database is older than the start of its log".into());
        }
        Some(BootError::Strangers(why)) => return refuse(&format!("{why}. {STRANGERS}")),
        Some(error) => return refuse(error),
    }
    Ok(reasons.join(", and "))
}

const STRANGERS: &str = "Move away the one that does not belong here, and try again";

/// The member that the files belong to. If the log does not tell, only the database of a lone member does.
fn owner(
    member: &node::Config,
    database: &Database,
    named: Option<Metadata>,
    log: &Result<Recovered, WalError>,
) -> Result<Metadata, Failure> {
    let cluster = database.state.cluster();
    let path = member.snap_dir().join("db");
    let wal_dir = member.wal_dir();
    if let Some(named) = named {
        let is_listed = cluster.member(named.node_id).is_some() || cluster.is_removed(named.node_id);
        if is_listed || database.state.applied() == 0 {
            return Ok(named);
        }
        return Err(Failure::new(format!(
            "{} does not list member {}, to which the log in {} belongs. {STRANGERS}",
            path.display(),
            named.node_id,
            wal_dir.display()
        )));
    }
    let is_missing = matches!(log, Err(WalError::NotFound { .. }));
    let ids: Vec<MemberId> = cluster.members().map(|member| member.id).collect();
    match ids[..] {
        // A forgotten or mistyped --wal-dir must not cost the log.
        [_] if is_missing && !wal_dir.exists() => Err(Failure::new(format!(
            "there is no log in {}, which does not exist: specify the member's --wal-dir. If the log is lost, create that directory, and try again",
            wal_dir.display()
        ))),
        [node_id] => Ok(Metadata { node_id, cluster_id: ClusterId(0) }),
        _ => {
            let what = if is_missing {
                format!("there is no log in {}: specify its directory with --wal-dir", wal_dir.display())
            } else {
                format!("the log in {} no longer tells whose it is", wal_dir.display())
            };
            Err(Failure::new(format!(
                "{what}. If it is lost, `etcdutl snapshot restore --skip-hash-check {}` creates a new member from the database alone",
                shell_path(&path)
            )))
        }
    }
}
