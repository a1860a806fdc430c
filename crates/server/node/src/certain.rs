//! Decides which entries in the files of a stopped member are certain: no other member can have replaced them.
//!
//! The commit index in the log lags, because it is written after the entries that it covers. `mainstay recover`
//! and `mainstay repair` ask here how far they may go beyond it.

use cluster::Cluster;
use prost::Message;
use proto::raftpb;
use types::{
    MemberId,
    raft::{Entry, EntryKind},
};

/// The index up to which the log of member `own` is certain; at least `commit`. `entries` follow the state whose
/// members are `cluster`, without a gap, and are known to be committed up to `commit`.
///
/// If `own` is the only voter at `commit`, that is its whole log: it is a quorum by itself. A voter that a later entry
/// adds changes nothing, because a change of members takes effect only after its commit index is in the log.
pub fn certain_index(cluster: &Cluster, own: MemberId, entries: &[Entry], commit: u64) -> u64 {
    let mut committed = cluster.clone();
    let known = entries.iter().take_while(|entry| entry.index <= commit);
    known.for_each(|entry| change_members(&mut committed, entry));
    if !committed.voters().map(|member| member.id).eq([own]) {
        return commit;
    }
    // Raft never removes the last voter.
    last_as_member(cluster, own, entries, commit)
}

/// The last index before an entry beyond `commit` leaves the cluster without `own`; at least `commit`.
pub(crate) fn last_as_member(cluster: &Cluster, own: MemberId, entries: &[Entry], commit: u64) -> u64 {
    let mut cluster = cluster.clone();
    let kept = entries.iter().take_while(|entry| {
        change_members(&mut cluster, entry);
        entry.index <= commit || cluster.member(own).is_some()
    });
    kept.last().map_or(commit, |entry| entry.index.max(commit))
}

fn change_members(cluster: &mut Cluster, entry: &Entry) {
    if entry.kind == EntryKind::ConfChange
        && let Ok(change) = raftpb::ConfChange::decode(entry.data.clone())
    {
        // A change that fails here also fails when the member applies its entry.
        let _ = cluster.change(&change);
    }
}

#[cfg(test)]
mod tests {
    use cluster::{Change, Member};

    use super::*;

    fn add(id: u64, is_learner: bool) -> Option<Change> {
        let peer_urls = vec![format!("http://m{id}:2380")];
        Some(Change::Add(Member { id: MemberId(id), is_learner, peer_urls, ..Member::default() }))
    }

    fn certain(own: u64, log: &[Option<Change>], commit: u64) -> u64 {
        let entry = |(change, index): (&Option<Change>, u64)| match change {
            None => Entry { index, ..Entry::default() },
            Some(change) => {
                let data = change.to_wire(index).encode_to_vec().into();
                Entry { index, kind: EntryKind::ConfChange, data, ..Entry::default() }
            }
        };
        let entries: Vec<Entry> = log.iter().zip(1..).map(entry).collect();
        certain_index(&Cluster::new(usize::MAX), MemberId(own), &entries, commit)
    }

    #[test]
    fn only_a_lone_voter_is_certain_of_its_whole_log() {
        let with_learner = [add(1, false), add(2, true), None, None];
        assert_eq!(certain(1, &with_learner, 2), 4);
        assert_eq!(certain(2, &with_learner, 2), 2, "the learner");
        let grown = [add(1, false), None, add(2, false), None];
        assert_eq!(certain(1, &grown, 2), 4, "the second voter has never counted");
        assert_eq!(certain(1, &grown, 3), 3);
        let shrunk = [add(1, false), add(2, false), Some(Change::Remove(MemberId(2))), None];
        assert_eq!(certain(1, &shrunk, 2), 2, "the other voter may have replaced its removal");
        assert_eq!(certain(1, &shrunk, 3), 4);
        assert_eq!(certain(1, &[add(1, false), None, Some(Change::Remove(MemberId(1))), None], 1), 2);
    }
}
