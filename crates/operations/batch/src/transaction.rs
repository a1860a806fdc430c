//! The transaction for some groups, and what its failure means for each of them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::{
    etcdserverpb::{
        self as pb,
        compare::{CompareResult, CompareTarget, TargetUnion},
        request_op::Request,
    },
    mvccpb::KeyValue,
};

use crate::{Group, Outcome, Write, queue::Size};

/// A server limits the comparisons like the operations. The key of a write counts twice, because it is compared, too.
pub(crate) fn size(group: &Group) -> Size {
    let writes = group.writes.iter().map(|one| 2 * one.key.len() + one.value.as_ref().map_or(0, Bytes::len));
    let bytes = writes.chain(group.requires.iter().map(Bytes::len)).sum();
    Size { operations: group.writes.len() + group.requires.len(), bytes }
}

pub(crate) fn request(groups: &[&Group]) -> pb::TxnRequest {
    let compare = |key: &Bytes, result: CompareResult, revision| pb::Compare {
        result: result.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Default::default()
    };
    let mut request = pb::TxnRequest::default();
    request.compare.reserve(groups.len());
    request.success.reserve(groups.len());
    let has_required = groups.iter().any(|group| !group.requires.is_empty());
    let mut will_exist = BTreeSet::new();
    for group in groups {
        for Write { key, value, lease, shown } in &group.writes {
            request.compare.push(compare(key, CompareResult::Equal, *shown));
            will_exist.extend((has_required && value.is_some()).then_some(key));
            let (key, lease) = (key.clone(), *lease);
            let operation = match value.clone() {
                Some(value) => {
                    Request::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() })
                }
                None => Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() }),
            };
            request.success.push(pb::RequestOp { request: Some(operation) });
        }
        let required = group.requires.iter().filter(|key| will_exist.insert(*key));
        request.compare.extend(required.map(|key| compare(key, CompareResult::Greater, 0)));
    }
    request
}

/// The outcomes after a failed comparison, given the keys that exist now. `None` for a group that can be sent again.
pub(crate) fn judge(groups: &[&Group], live: &BTreeMap<Bytes, KeyValue>) -> Vec<Option<Outcome>> {
    let is_unchanged = |one: &Write| live.get(&one.key).map_or(0, |pair| pair.mod_revision) == one.shown;
    // An earlier attempt has succeeded, and only its reply was lost.
    let is_done = |one: &Write| {
        live.get(&one.key).map(|pair| (&pair.value, pair.lease))
            == one.value.as_ref().map(|value| (value, one.lease))
    };
    let mut will_exist: BTreeSet<&Bytes> = live.keys().collect();
    let mut outcomes = Vec::new();
    for Group { writes, requires } in groups {
        let is_own = |key: &Bytes| writes.iter().any(|one| one.key == key && one.value.is_some());
        let has_required = requires.iter().all(|key| will_exist.contains(key) || is_own(key));
        outcomes.push(if writes.iter().all(is_unchanged) && has_required {
            will_exist.extend(writes.iter().filter(|one| one.value.is_some()).map(|one| &one.key));
            None
        } else if writes.iter().all(is_done) {
            Some(Outcome::Written)
        } else {
            Some(Outcome::Conflict)
        });
    }
    outcomes
}

#[cfg(test)]
mod tests {
    use super::{Outcome::*, *};

    /// Each letter is a key that is to be created with the value `new`, or that is required.
    fn group(writes: &str, requires: &str) -> Group {
        let put = |key| Write { key: vec![key].into(), value: Some("new".into()), ..Write::default() };
        let requires = requires.bytes().map(|key| vec![key].into()).collect();
        Group { writes: writes.bytes().map(put).collect(), requires }
    }

    #[test]
    fn a_key_is_required_unless_the_transaction_writes_it() {
        let request = request(&[&group("a", "x"), &group("bc", "abx")]);
        let compared: Vec<u8> = request.compare.iter().map(|compare| compare.key[0]).collect();
        assert_eq!((&compared[..], request.success.len()), (&b"axbc"[..], 3));
    }

    #[test]
    fn a_conflict_stops_its_group_and_those_that_require_it() {
        let groups = [group("ab", ""), group("c", "b"), group("d", "")];
        for (live, expected) in [
            (vec![], [None, None, None]),
            (vec![("a", "other")], [Some(Conflict), Some(Conflict), None]),
            (vec![("a", "new")], [Some(Conflict), Some(Conflict), None]),
            (vec![("d", "other")], [None, None, Some(Conflict)]),
            (vec![("a", "new"), ("b", "new"), ("c", "new"), ("d", "new")], [Some(Written); 3]),
        ] {
            let pair = |(key, value): &(&'static str, &'static str)| {
                (
                    Bytes::from(*key),
                    KeyValue { value: (*value).into(), mod_revision: 9, ..KeyValue::default() },
                )
            };
            assert_eq!(judge(&groups.each_ref(), &live.iter().map(pair).collect()), expected, "{live:?}");
        }
    }
}
