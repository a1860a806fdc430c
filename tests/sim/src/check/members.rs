//! A model of the membership (contract/semantics.md 8.5, 8.8 and 15.10), for every position of the log.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use node::ClusterRejection;
use proto::{
    etcdserverpb as pb,
    membershippb::ClusterMemberAttrSetRequest,
    raftpb::{ConfChange, ConfChangeType},
};
use serde_json::Value;

use super::{Checked, violation};
use crate::call::{Answer, Ask};

/// `--max-learners` of all simulated members.
const LEARNERS_MAX: usize = 1;

/// A change of membership.
#[derive(Clone, Debug, PartialEq)]
enum Change {
    Add(pb::Member),
    Promote(u64),
    Remove(u64),
}

/// The membership at some position of the log.
#[derive(Clone, Debug, Default)]
struct Members {
    /// By id, which is the order of every list.
    there: BTreeMap<u64, pb::Member>,
    /// Removed ids, which can never be used again.
    removed: BTreeSet<u64>,
}

impl Members {
    /// Applies a change. Returns `false` when it is refused.
    fn change(&mut self, change: &Change) -> bool {
        match change {
            Change::Add(member) => {
                let learners = self.there.values().filter(|other| other.is_learner).count();
                let room = !member.is_learner || learners < LEARNERS_MAX;
                let new = !self.removed.contains(&member.id) && !self.there.contains_key(&member.id);
                let add = new && room && !self.listens(&member.peer_ur_ls);
                if add {
                    self.there.insert(member.id, member.clone());
                }
                add
            }
            Change::Promote(id) => match self.there.get_mut(id) {
                Some(member) if member.is_learner => {
                    member.is_learner = false;
                    true
                }
                _ => false,
            },
            Change::Remove(id) => self.there.remove(id).is_some() && self.removed.insert(*id),
        }
    }

    /// Whether a member has one of these peer URLs.
    fn listens(&self, urls: &[String]) -> bool {
        self.there.values().any(|member| member.peer_ur_ls.iter().any(|url| urls.contains(url)))
    }

    fn is(&self, list: &[pb::Member]) -> bool {
        self.there.values().eq(list)
    }

    /// Whether this request must be refused with this rejection.
    fn refuse(&self, ask: &Ask, rejection: &ClusterRejection) -> bool {
        let member = |id: &u64| self.there.get(id);
        match (rejection, ask) {
            (ClusterRejection::PeerUrlExists, Ask::Add(add)) => self.listens(&add.peer_ur_ls),
            (ClusterRejection::TooManyLearners, Ask::Add(add)) => {
                add.is_learner && self.there.values().any(|member| member.is_learner)
            }
            // Ids are derived from the peer URLs and the second in which a member is added.
            (ClusterRejection::IdExists, Ask::Add(add)) => self.listens(&add.peer_ur_ls),
            (ClusterRejection::IdRemoved, Ask::Add(_)) => !self.removed.is_empty(),
            (
                ClusterRejection::IdRemoved,
                Ask::Remove(pb::MemberRemoveRequest { id }) | Ask::Promote(pb::MemberPromoteRequest { id }),
            ) => self.removed.contains(id),
            (
                ClusterRejection::IdNotFound,
                Ask::Remove(pb::MemberRemoveRequest { id }) | Ask::Promote(pb::MemberPromoteRequest { id }),
            ) => member(id).is_none(),
            (ClusterRejection::NotLearner, Ask::Promote(promote)) => {
                member(&promote.id).is_some_and(|member| !member.is_learner)
            }
            _ => false,
        }
    }
}

/// The membership as of one log entry.
#[derive(Debug)]
struct Stand {
    /// The index of the entry.
    from: u64,
    /// The change of membership, if the entry was a successful one.
    change: Option<Change>,
    members: Members,
}

/// The membership after every entry that changed it, in order.
#[derive(Debug)]
pub(crate) struct MemberLog {
    /// In ascending order, never empty.
    stands: Vec<Stand>,
}

impl MemberLog {
    pub(crate) fn new() -> MemberLog {
        MemberLog { stands: vec![Stand { from: 0, change: None, members: Members::default() }] }
    }

    fn now(&self) -> &Members {
        &self.stands.last().expect("there is a first").members
    }

    fn since(&self, index: u64) -> impl Iterator<Item = &Stand> {
        let first = self.stands.partition_point(|stand| stand.from <= index).saturating_sub(1);
        self.stands[first..].iter()
    }

    /// Applies an entry that changes the membership.
    pub(crate) fn take(&mut self, index: u64, data: &Bytes) -> Checked {
        let Some(change) = read(data) else {
            return violation(format!("entry {index} is no change of members"));
        };
        let mut members = self.now().clone();
        if members.change(&change) {
            self.stands.push(Stand { from: index, change: Some(change), members });
        }
        Ok(())
    }

    /// A member has published its name and its client URLs.
    pub(crate) fn publish(&mut self, index: u64, request: &ClusterMemberAttrSetRequest) {
        let mut members = self.now().clone();
        if let Some(member) = members.there.get_mut(&request.member_id) {
            let attributes = request.member_attributes.clone().unwrap_or_default();
            (member.name, member.client_ur_ls) = (attributes.name, attributes.client_urls);
            self.stands.push(Stand { from: index, change: None, members });
        }
    }

    /// An answer must equal the log's result at some position after `index`; for a membership change, the
    /// position must be directly after the change's entry.
    pub(crate) fn check(&self, index: u64, ask: &Ask, answer: &Answer) -> Checked {
        let made = |list: &[pb::Member], fits: &dyn Fn(&Change) -> bool| {
            let behind = self.since(index).filter(|stand| stand.from > index);
            behind.into_iter().any(|stand| stand.change.as_ref().is_some_and(fits) && stand.members.is(list))
        };
        let fair = match (ask, answer) {
            (Ask::Members(_), Answer::Members(list)) => {
                self.since(index).any(|stand| stand.members.is(&list.members))
            }
            (Ask::Add(add), Answer::Add(added)) => made(&added.members, &|change| {
                matches!(change, Change::Add(member) if Some(member) == added.member.as_ref()
                    && member.peer_ur_ls == add.peer_ur_ls && member.is_learner == add.is_learner)
            }),
            (Ask::Promote(ask), Answer::Promote(promoted)) => {
                made(&promoted.members, &|change| *change == Change::Promote(ask.id))
            }
            (Ask::Remove(ask), Answer::Remove(removed)) => {
                made(&removed.members, &|change| *change == Change::Remove(ask.id))
            }
            _ => false,
        };
        if fair { Ok(()) } else { violation(format!("{ask:?} is told {answer:?}, which the log never had")) }
    }

    /// Whether a refusal was correct at some position after `index`.
    pub(crate) fn check_refusal(&self, index: u64, ask: &Ask, rejection: &ClusterRejection) -> Checked {
        if self.since(index).any(|stand| stand.members.refuse(ask, rejection)) {
            return Ok(());
        }
        violation(format!("{ask:?} is refused: {rejection}"))
    }
}

/// The change in an entry, with the member from its context.
fn read(data: &Bytes) -> Option<Change> {
    let change = proto::decode::<ConfChange>(data.clone()).ok()?;
    let id = change.node_id?;
    let kind = change.r#type();
    if kind == ConfChangeType::ConfChangeRemoveNode {
        return Some(Change::Remove(id));
    }
    let context: Value = serde_json::from_slice(change.context.as_deref()?).ok()?;
    if context["id"].as_u64() != Some(id) || kind == ConfChangeType::ConfChangeUpdateNode {
        // Peer URLs never change in the simulator.
        return None;
    }
    if context["isPromote"].as_bool() == Some(true) {
        return Some(Change::Promote(id));
    }
    let texts = |name: &str| {
        let list = context[name].as_array().into_iter().flatten();
        list.filter_map(|text| text.as_str().map(str::to_owned)).collect()
    };
    Some(Change::Add(pb::Member {
        id,
        name: context["name"].as_str().unwrap_or_default().to_owned(),
        peer_ur_ls: texts("peerURLs"),
        client_ur_ls: texts("clientURLs"),
        is_learner: context["isLearner"].as_bool() == Some(true),
    }))
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    fn entry(kind: ConfChangeType, id: u64, context: &str) -> Bytes {
        let context = (!context.is_empty()).then(|| Bytes::from(context.to_owned()));
        let change = ConfChange { id: None, r#type: Some(kind as i32), node_id: Some(id), context };
        change.encode_to_vec().into()
    }

    fn member(id: u64, url: &str) -> pb::Member {
        pb::Member { id, peer_ur_ls: vec![url.to_owned()], ..pb::Member::default() }
    }

    #[test]
    fn an_outdated_or_early_list_is_detected() {
        let mut log = MemberLog::new();
        log.take(1, &entry(ConfChangeType::ConfChangeAddNode, 1, r#"{"id":1,"peerURLs":["a"]}"#)).unwrap();
        log.take(5, &entry(ConfChangeType::ConfChangeAddNode, 2, r#"{"id":2,"peerURLs":["b"]}"#)).unwrap();
        log.take(9, &entry(ConfChangeType::ConfChangeRemoveNode, 1, "")).unwrap();
        let lists = [vec![member(1, "a")], vec![member(1, "a"), member(2, "b")], vec![member(2, "b")]];

        let list = Ask::Members(pb::MemberListRequest { linearizable: true });
        let reply_with = |members: &Vec<_>| {
            Answer::Members(pb::MemberListResponse { members: members.clone(), header: None })
        };
        for (index, fair) in [(1, [true, true, true]), (5, [false, true, true]), (9, [false, false, true])] {
            let judged =
                lists.each_ref().map(|members| log.check(index, &list, &reply_with(members)).is_ok());
            assert_eq!(judged, fair, "from {index}");
        }

        let add = Ask::Add(pb::MemberAddRequest { peer_ur_ls: vec!["b".to_owned()], is_learner: false });
        let added = |members: &Vec<_>| {
            let members = members.clone();
            let member = Some(member(2, "b"));
            Answer::Add(pb::MemberAddResponse { members, member, header: None })
        };
        assert!(log.check(1, &add, &added(&lists[1])).is_ok());
        assert!(log.check(1, &add, &added(&lists[2])).is_err(), "the list is of a later entry");
        assert!(log.check(5, &add, &added(&lists[1])).is_err(), "it was there when the call began");
        let remove = Ask::Remove(pb::MemberRemoveRequest { id: 1 });
        assert!(log.check_refusal(9, &remove, &ClusterRejection::IdRemoved).is_ok());
        assert!(log.check_refusal(9, &remove, &ClusterRejection::IdNotFound).is_ok());
        assert!(log.check_refusal(5, &add, &ClusterRejection::TooManyLearners).is_err());
    }
}
