//! Tells a key that its holder has released from one that a mistake has deleted. The lease lives on in both cases, but a
//! released key must not return: its process would lead, or hold a lock, without expecting it.
//!
//! A holder deletes only keys of its own lease. So a revision that deletes others too is a mistake. Without such a
//! revision in the cluster's history or in the backup, a key counts as released.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use bytes::Bytes;
use client::{Client, Watches};
use proto::{
    etcdserverpb as pb,
    mvccpb::{KeyValue, event::EventType},
};
use tokio::time::{Instant, timeout};
use types::KeyRange;

use super::{Live, earlier::Earlier, range_of};
use crate::{
    error::{Error, Result},
    history::{self, Change, Event, Since},
    past::{Source, blocking},
};

/// A server ignores a request for progress while the watch is behind, so it is repeated at this interval.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// After this long without news, the cluster's history counts as unknown. A proxy may never report progress.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A change after the earlier state, without its value.
struct Later {
    key: Bytes,
    revision: i64,
    lease: i64,
    change: Change,
}

impl Later {
    fn new(pair: &KeyValue, change: Change) -> Later {
        Later {
            key: Bytes::copy_from_slice(&pair.key),
            revision: pair.mod_revision,
            lease: pair.lease,
            change,
        }
    }
}

/// The keys below the prefix that have kept their earlier lease until a mistake deleted them.
pub(super) async fn deleted_by_mistake(
    live: Live<'_>,
    source: Option<&Source>,
    earlier: &Earlier,
) -> Result<BTreeSet<Bytes>> {
    let (range, revision) = (range_of(live.prefix), earlier.revision());
    let later = match (
        of_cluster(live.client, &range, revision, live.header().await?.revision).await?,
        source.cloned(),
    ) {
        (Some(later), _) => later,
        // The undo itself does not need these objects, so their damage must not stop it.
        (None, Some(source)) => {
            blocking(move || of_backup(&source, &range, revision), &|| {}).await.unwrap_or_default()
        }
        (None, None) => Vec::new(),
    };
    judge(&later, |key| {
        let row = earlier.rows(&KeyRange::single(key.clone()), 1).pop();
        row.map(|row| Ok(earlier.pair(key, row.at)?.lease)).transpose()
    })
}

/// `first_lease` is that of a key in the earlier state; `None` if the key did not exist.
fn judge(later: &[Later], first_lease: impl Fn(&Bytes) -> Result<Option<i64>>) -> Result<BTreeSet<Bytes>> {
    let mut written = BTreeMap::new();
    let mut may_return = BTreeMap::new();
    for changes in later.chunk_by(|one, other| one.revision == other.revision) {
        let mut leases = BTreeSet::new();
        let mut claims = Vec::new();
        for Later { key, lease, change, .. } in changes {
            if *change == Change::Written {
                written.insert(key, *lease);
                continue;
            }
            let first = first_lease(key)?;
            let last = written.remove(key).or(first).filter(|_| *change == Change::Deleted);
            leases.extend(last);
            if first.is_some_and(|lease| lease != 0) {
                claims.push((key, last == first));
            }
        }
        for (key, has_kept_lease) in claims {
            *may_return.entry(key).or_insert(true) &= has_kept_lease && leases.len() > 1;
        }
    }
    Ok(may_return.into_iter().filter(|(_, may)| *may).map(|(key, _)| key.clone()).collect())
}

/// The changes after revision `reached`; `None` if the cluster does not send all up to `newest`.
async fn of_cluster(
    client: &Client,
    range: &KeyRange,
    mut reached: i64,
    newest: i64,
) -> Result<Option<Vec<Later>>> {
    let KeyRange { key, end: range_end } = range.clone();
    let mut watches = Watches::new(client, true);
    watches
        .add(pb::WatchCreateRequest { key, range_end, start_revision: reached + 1, ..Default::default() })
        .await;
    let mut later = Vec::new();
    let mut heard = Instant::now();
    while reached < newest && heard.elapsed() < SILENCE_MAX {
        let Ok(next) = timeout(ASK_EVERY, watches.next()).await else {
            watches.ask_progress().await?;
            continue;
        };
        let reply = next?.reply;
        if reply.canceled {
            break;
        }
        if reply.events.is_empty() && !reply.created {
            reached = reached.max(reply.header.map_or(0, |header| header.revision));
        }
        for event in &reply.events {
            let Some(pair) = &event.kv else { continue };
            later.push(Later::new(
                pair,
                if event.r#type() == EventType::Delete { Change::Deleted } else { Change::Written },
            ));
            (reached, heard) = (pair.mod_revision, Instant::now());
        }
    }
    Ok((reached >= newest).then_some(later))
}

fn of_backup(source: &Source, range: &KeyRange, after: i64) -> Result<Vec<Later>> {
    let mut later = Vec::new();
    history::read::<Error>(source, &range.key, &range.end, Since::Revision(after + 1), &mut |event| {
        if let Event::Version(version) = event
            && version.pair.mod_revision > after
        {
            later.push(Later::new(&version.pair, version.change));
        }
        Ok(())
    })?;
    Ok(later)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a` and `b` had lease 1, `c` lease 2, and `d` none. `-a` deletes, `?a` vanishes in a gap, and `2a` writes with lease 2.
    #[test]
    fn only_a_deletion_beyond_one_lease_is_a_mistake() {
        for (revisions, returning) in [
            ("-a", ""),
            ("-a -b", ""),
            ("-a, -d", ""),
            ("-a 0d", ""),
            ("-a -d", "a"),
            ("-a -c", "ac"),
            ("0e, 1a, -a -e", "a"),
            ("2a, -a -d", ""),
            ("-a, 1a, -a -d", ""),
            ("-a -d, 2a, -a", ""),
            ("?a ?d", ""),
        ] {
            let change = |revision, word: &'static str| {
                let change = match &word[..1] {
                    "-" => Change::Deleted,
                    "?" => Change::Vanished,
                    _ => Change::Written,
                };
                Later { key: word[1..].into(), revision, lease: word[..1].parse().unwrap_or(0), change }
            };
            let later = (1..)
                .zip(revisions.split(", "))
                .flat_map(|(revision, words)| words.split(' ').map(move |word| change(revision, word)));
            let found = judge(&Vec::from_iter(later), |key| {
                Ok([1, 1, 2, 0].get(usize::from(key[0] - b'a')).copied())
            });
            assert_eq!(Vec::from_iter(found.unwrap()).concat(), returning.as_bytes(), "{revisions}");
        }
    }
}
