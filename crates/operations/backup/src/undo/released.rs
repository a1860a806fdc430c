//! Tells a key that its holder has released from one that a mistake has deleted, by the rule of a restore. The lease lives
//! on in both cases, but a released key must not return: its process would lead, or hold a lock, without expecting it.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::mvccpb::KeyValue;
use types::KeyRange;

use super::History;
use crate::{
    decide::later::{Change, Follower},
    history::{self, Event, Since, Version},
};

/// Those of the claims that have kept their lease from a revision on, until a mistake deleted them. Without proof, none.
pub(super) async fn deleted_by_mistake<'a>(
    history: &mut impl History,
    range: &KeyRange,
    revision: i64,
    claims: impl Iterator<Item = &'a KeyValue>,
) -> BTreeSet<Vec<u8>> {
    // The history begins with the keys that existed.
    let mut follower = Follower::new(&|_| false, claims.map(fields));
    let mut open: Vec<Version> = Vec::new();
    let mut close = |open: &mut Vec<Version>| {
        let is_deletion = |version: &Version| version.change != history::Change::Written;
        let rows = (0..).zip(open.iter());
        let rows: Vec<Change<'_>> = rows
            .map(|(sub, one)| Change { sub, is_deletion: is_deletion(one), pair: fields(&one.pair) })
            .collect();
        match open.first() {
            Some(first) if first.pair.mod_revision <= revision => {
                rows.iter().for_each(|row| follower.note(row));
            }
            // Keys that have vanished in a gap may have been deleted one by one.
            _ if open.iter().any(|version| version.change == history::Change::Vanished) => {
                rows.chunks(1).for_each(|row| follower.revision(row));
            }
            _ => follower.revision(&rows),
        }
        open.clear();
    };
    let mut hear = |event| {
        if let Event::Version(mut version) = event {
            if open.last().is_some_and(|last| last.pair.mod_revision != version.pair.mod_revision) {
                close(&mut open);
            }
            (version.pair.key, version.pair.value) =
                (Bytes::copy_from_slice(&version.pair.key), Bytes::new());
            open.push(version);
        }
        Ok(())
    };
    // The undo itself may not need this history, so its damage must not stop it.
    if history.read(range, Since::Revision(revision + 1), &mut hear).await.is_err() {
        return BTreeSet::new();
    }
    close(&mut open);
    follower.spared().map(<[u8]>::to_vec).collect()
}

fn fields(pair: &KeyValue) -> mvcc::KeyValue<'_> {
    let (create_revision, lease) = (pair.create_revision, pair.lease);
    mvcc::KeyValue { key: &pair.key, create_revision, lease, ..mvcc::KeyValue::default() }
}
