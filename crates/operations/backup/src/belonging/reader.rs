//! Compares a backup with a running cluster, as far as the user may read that.

use client::{Client, Reason, prefix_end};
use keyspace::Own;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

use super::owner;
use crate::{
    Archive, Full, History, Target,
    decide::catalogue::Owner,
    error::{Error, Result},
    history::{self, Event, Since},
    past::{Progress, Source},
    restore::RAISED_BY,
    task::ticking,
};

/// The number of the cluster's keys that are looked for in a backup, to recognise a restored cluster.
const SAMPLE_KEYS: i64 = 32;

/// A running cluster.
#[derive(Clone, Copy)]
pub struct Live<'a> {
    /// Its client.
    pub client: &'a Client,
    /// A prefix that the user may read. The user may have no other permission.
    pub prefix: &'a [u8],
}

/// Whose backup a location holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Belonging {
    /// The cluster has written it, or was restored from it; or the location is empty.
    Own {
        /// Whether the cluster has written the newest lineage.
        is_newest: bool,
    },
    /// That of another cluster, for this reason.
    Other(String),
    /// Nothing ties it to the cluster, but the user may not read the key that would.
    Unknown(String),
}

/// Decides for the cluster that has sent `header`.
///
/// # Errors
/// `Cluster`, and the errors of a restore.
pub async fn belonging(
    live: Live<'_>,
    header: &pb::ResponseHeader,
    target: &Target,
    report: &dyn Fn(Progress),
) -> Result<Belonging> {
    let listed = target.clone();
    // Reading the backup does not need the owner's document, so its damage is no error.
    let read = move || Ok((Archive::read(&listed)?.catalogue, owner::read(&listed).unwrap_or_default()));
    let (catalogue, owner) = ticking(read, &|| report(Progress::Read(0))).await?;
    let Some(newest) = catalogue.lineages.last() else { return Ok(Belonging::Own { is_newest: false }) };
    let keys = readable(live.client.range(owner_keys()).await)?;
    let has_key = keys.as_ref().zip(owner.as_ref()).map(|(keys, owner)| contains(keys, owner));
    let written = catalogue.all().rfind(|history| history.lineage.cluster.0 == header.cluster_id);
    let is_writer = match (written, &owner, &keys) {
        (Some(history), Some(owner), Some(keys)) => !is_namesake(live.client, history, owner, keys).await?,
        _ => written.is_some(),
    };
    let is_raised = header.revision >= RAISED_BY;
    let of_backup = Live { prefix: Own::Backup.prefix().as_bytes(), ..live };
    // A tool may have copied the owner's key, and other keys may be equal by chance. Only a restore raises revisions, and
    // keeps those of the keys.
    if is_writer
        || is_raised && has_key == Some(true)
        || has_key != Some(false) && shares_a_row(of_backup, target, report).await?
        || is_raised && shares_a_row(live, target, report).await?
    {
        return Ok(Belonging::Own { is_newest: is_writer && newest.lineage.cluster.0 == header.cluster_id });
    }
    if written.is_some() {
        return Ok(Belonging::Other("its writer had this cluster's id, but not its past".to_owned()));
    }
    let hint = if is_raised { ", unless that was just restored from it" } else { "" };
    let why = format!("it has nothing from the cluster {:x}{hint}", header.cluster_id);
    Ok(if is_raised && keys.is_none() { Belonging::Unknown(why) } else { Belonging::Other(why) })
}

fn of_prefix(prefix: &[u8]) -> pb::RangeRequest {
    let key = if prefix.is_empty() { vec![0] } else { prefix.to_vec() };
    pb::RangeRequest { key: key.into(), range_end: prefix_end(prefix).into(), ..Default::default() }
}

fn owner_keys() -> pb::RangeRequest {
    pb::RangeRequest { keys_only: true, ..of_prefix(owner::KEYS.as_bytes()) }
}

fn contains(keys: &[KeyValue], owner: &Owner) -> bool {
    keys.iter().any(|pair| pair.key == owner::key(owner))
}

/// `None` if the user may not read the keys.
fn readable(read: std::result::Result<pb::RangeResponse, client::Error>) -> Result<Option<Vec<KeyValue>>> {
    match read {
        Err(error) if error.reason() == Some(Reason::PermissionDenied) => Ok(None),
        read => Ok(Some(read?.kvs)),
    }
}

/// Whether a cluster only shares its id with the one that wrote `history`, as all do that have the same addresses. It
/// then lacks the owner's key among its `keys`, and has not merely lost it in a deletion.
async fn is_namesake(client: &Client, history: &History, owner: &Owner, keys: &[KeyValue]) -> Result<bool> {
    if owner.cluster != format!("{:x}", history.lineage.cluster.0) || contains(keys, owner) {
        return Ok(false);
    }
    let full = history.fulls.last().filter(|full| full.time() >= owner.time);
    let Some(revision) = full.map(Full::revision) else { return Ok(false) };
    match client.range(pb::RangeRequest { revision, ..owner_keys() }).await {
        // A deletion would also have taken the keys of other locations.
        Err(error) if error.reason() == Some(Reason::Compacted) => {
            Ok(keys.iter().any(|pair| Some(pair.create_revision) <= history.newest()))
        }
        Err(error) if error.reason() == Some(Reason::FutureRevision) => Ok(true),
        read => Ok(!contains(&read?.kvs, owner)),
    }
}

/// Whether the backup has one of the first keys of the prefix with the same value and revisions.
async fn shares_a_row(live: Live<'_>, target: &Target, report: &dyn Fn(Progress)) -> Result<bool> {
    let request = pb::RangeRequest { limit: SAMPLE_KEYS, ..of_prefix(live.prefix) };
    let pairs = readable(live.client.range(request).await)?.unwrap_or_default();
    let Some((first, last)) = pairs.first().zip(pairs.last()) else { return Ok(false) };
    let (key, end) = (first.key.clone(), [&last.key[..], &[0]].concat());
    let source = Source::Backup { target: target.clone(), lineage: None };
    let search = move || {
        let mut is_shared = false;
        history::read::<Error>(&source, &key, &end, Since::Revision(i64::MAX), &mut |event| {
            is_shared |= matches!(event, Event::Version(version) if pairs.contains(&version.pair));
            Ok(())
        })?;
        Ok(is_shared)
    };
    ticking(search, &|| report(Progress::Read(0))).await
}
