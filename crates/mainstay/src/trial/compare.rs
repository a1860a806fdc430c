//! One comparison of the trial's data with a voter's. Two hashes are comparable only if they have the same revision and
//! the same compact revision.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use client::Client;
use node::{Caller, NodeHandle};
use proto::etcdserverpb as pb;

use super::record::Difference;

/// How long the trial may take to reach a voter's revision.
const CATCH_UP: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(50);
/// The pause before hashes that differ are taken again. While all keys are deleted, etcd's hash includes the rows that
/// a running compaction has not removed yet.
const SETTLE: Duration = Duration::from_secs(1);

pub(super) struct Compared {
    /// The hashes cover the history after this revision.
    pub(super) compacted: i64,
    pub(super) revision: i64,
    pub(super) difference: Option<Difference>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Hash {
    revision: i64,
    compacted: i64,
    sum: u32,
}

impl Hash {
    fn of(reply: &pb::HashKvResponse, asked: i64) -> Hash {
        // etcd 3.5 leaves `hash_revision` empty.
        let newest = reply.header.unwrap_or_default().revision;
        let revision = [asked, reply.hash_revision].into_iter().find(|known| *known > 0).unwrap_or(newest);
        Hash { revision, compacted: reply.compact_revision.max(0), sum: reply.hash }
    }

    fn is_comparable(self, other: Hash) -> bool {
        (self.revision, self.compacted) == (other.revision, other.compacted)
    }
}

/// Compares at `revision`, or at the voter's newest if that is 0. Adds the time that the voter has spent to `spent`.
///
/// # Errors
/// Why there is no result.
pub(super) async fn with(
    voter: &Client,
    own: &NodeHandle,
    revision: i64,
    spent: &mut Duration,
) -> Result<Compared> {
    let (mut ours, mut theirs) = pair(voter, own, revision, spent).await?;
    if ours != theirs {
        tokio::time::sleep(SETTLE).await;
        let compacted = theirs.compacted;
        let again = pair(voter, own, revision, spent).await;
        (ours, theirs) = again.context("the hashes differed, and could not be taken again")?;
        ensure!(
            ours != theirs || theirs.compacted == compacted,
            "the hashes differed before a compaction, but not after it"
        );
    }
    let difference = (ours != theirs).then(|| Difference {
        time: backup::clock().to_string(),
        revision: ours.revision,
        compact_revision: ours.compacted,
        own_hash: ours.sum,
        voter_hash: theirs.sum,
    });
    Ok(Compared { compacted: ours.compacted, revision: ours.revision, difference })
}

/// The trial's hash and the voter's, which are comparable.
async fn pair(voter: &Client, own: &NodeHandle, revision: i64, spent: &mut Duration) -> Result<(Hash, Hash)> {
    let asked = Instant::now();
    let reply = voter.hash_kv(pb::HashKvRequest { revision }).await;
    *spent += asked.elapsed();
    let theirs = Hash::of(&reply?, revision);
    let applied = voter.status(pb::StatusRequest {}).await?.raft_index;
    let waiting = Instant::now();
    while own.summary().applied() < applied {
        ensure!(
            waiting.elapsed() < CATCH_UP,
            "the trial is behind, at entry {} of {applied}",
            own.summary().applied()
        );
        tokio::time::sleep(POLL).await;
    }
    let at_revision = own_hash(own, theirs.revision).await;
    if let Some(ours) = at_revision.ok().filter(|ours| ours.is_comparable(theirs)) {
        return Ok((ours, theirs));
    }
    // At the revision of a compaction, a member answers with the hash from before it, unless it is asked for the newest.
    let newest = own_hash(own, 0).await?;
    if newest.revision < theirs.revision {
        // The same entries have made fewer revisions, which is a difference whatever the hashes are.
        return Ok((newest, theirs));
    }
    ensure!(
        newest.is_comparable(theirs),
        "the two were compacted at different revisions when they were asked"
    );
    Ok((newest, theirs))
}

async fn own_hash(own: &NodeHandle, revision: i64) -> Result<Hash> {
    let port = own.port();
    tokio::select! {
        reply = port.hash_kv(Caller::internal(), pb::HashKvRequest { revision }) => {
            Ok(Hash::of(&reply.context("the trial has no hash")?, revision))
        }
        () = port.drive() => bail!("the trial's member has stopped"),
    }
}
