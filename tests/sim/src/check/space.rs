//! Compares what a member says about space and limits with a count of the model's rows (docs/quota.md).

use std::collections::BTreeMap;

use node::stepping::SpaceFigures;
use prost::Message;
use proto::{
    etcdserverpb::{self as pb, request_op::Request as OpRequest},
    mvccpb::KeyValue,
};

use super::{
    Checked,
    asks::ops_of,
    model::{Model, Version},
    violation,
};
use crate::call::Ask;

/// The prefix of the keys that hold limits.
pub(crate) const LIMITS: &str = "mainstay/quota/";
/// The prefix whose children are compared. They are all single keys.
pub(crate) const SCANNED: &str = "key-";

/// What a row occupies beyond its length as a field of a reply.
const ROW_OVERHEAD: u64 = 30;

/// The space of a key, or of several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Count {
    keys: u64,
    live_bytes: u64,
    /// `None` while a compaction is running.
    bytes: Option<u64>,
}

pub(crate) fn check(model: &Model, figures: &SpaceFigures) -> Checked {
    let SpaceFigures { revision, compacted, breakdown, report } = figures;
    let counts: BTreeMap<&[u8], Count> = (model.keys.iter())
        .filter(|(key, _)| key.starts_with(SCANNED.as_bytes()))
        .map(|(key, versions)| (&key[..], count(key, versions, *revision, *compacted)))
        .collect();
    let is_visible = |count: &Count| count.keys > 0 || count.bytes.is_some_and(|bytes| bytes > 0);
    let listed = breakdown.children.iter().map(|child| {
        let usage = child.usage;
        (
            &child.name.0[..],
            Count { keys: usage.keys, live_bytes: usage.live_bytes, bytes: compacted.map(|_| usage.bytes()) },
        )
    });
    let listed: BTreeMap<_, _> = listed.filter(|(_, count)| is_visible(count)).collect();
    if !listed.iter().eq(counts.iter().filter(|(_, count)| is_visible(count))) {
        return violation(format!("at revision {revision}, the children are {listed:?}, not {counts:?}"));
    }

    let stored = model.keys.iter().filter(|(key, _)| key.starts_with(LIMITS.as_bytes()));
    let stored = stored.filter(|(key, versions)| count(key, versions, *revision, None).keys > 0);
    let mut enforced: Vec<Vec<u8>> = report.rules.iter().map(|rule| rule.target.key()).collect();
    enforced.sort();
    if !enforced.iter().map(|key| &key[..]).eq(stored.map(|(key, _)| &key[..])) {
        return violation(format!(
            "at revision {revision}, the limits are not those of the keys: {report:?}"
        ));
    }

    for rule in &report.rules {
        let below =
            || counts.iter().filter(|(key, _)| key.starts_with(&rule.target.name.0)).map(|(_, count)| count);
        let total = |amounts: Vec<u64>| match rule.target.scope.name() {
            "each" => amounts.into_iter().max().unwrap_or(0),
            _ => amounts.into_iter().sum(),
        };
        for gauge in &rule.gauges {
            let expected = match gauge.resource.name() {
                "keys" => total(below().map(|count| count.keys).collect()),
                "bytes" if compacted.is_some() => total(below().filter_map(|count| count.bytes).collect()),
                _ => continue,
            };
            if gauge.used != expected {
                return violation(format!(
                    "at revision {revision}, {} has {gauge:?}, not {expected}",
                    rule.target
                ));
            }
        }
    }
    Ok(())
}

/// The rows of a key at `revision` that a compaction has left (contract/semantics.md 4.3).
fn count(key: &[u8], versions: &[Version], revision: i64, compacted: Option<i64>) -> Count {
    let versions = &versions[..versions.partition_point(|version| version.main <= revision)];
    let bytes = |version: &Version| {
        let tombstone = || KeyValue { key: key.to_vec().into(), ..KeyValue::default() }.encoded_len();
        let len = if version.deleted { tombstone() } else { version.kv.encoded_len() };
        (1 + prost::length_delimiter_len(len) + len) as u64 + ROW_OVERHEAD
    };
    let live = versions.last().filter(|version| !version.deleted);
    let all = compacted.map(|compacted| {
        let (covered, later) =
            versions.split_at(versions.partition_point(|version| version.main <= compacted));
        let tombstones =
            covered.iter().rev().take_while(|version| version.main == compacted).filter(|it| it.deleted);
        let newest = covered.last().filter(|version| !version.deleted);
        tombstones.chain(newest).chain(later).map(bytes).sum()
    });
    Count { keys: u64::from(live.is_some()), live_bytes: live.map_or(0, bytes), bytes: all }
}

/// Whether a call needs the role root because it writes a limit, or deletes a range that may hold one.
pub(crate) fn may_change_limits(model: &Model, ask: &Ask) -> bool {
    let deletes = |delete: &pb::DeleteRangeRequest| {
        let range = types::KeyRange::new(delete.key.clone(), delete.range_end.clone());
        delete.key.starts_with(LIMITS.as_bytes())
            || model.keys.keys().any(|key| key.starts_with(LIMITS.as_bytes()) && range.contains(key))
    };
    match ask {
        Ask::Put(put) => put.key.starts_with(LIMITS.as_bytes()),
        Ask::Delete(delete) => deletes(delete),
        Ask::Txn(txn) => {
            ops_of(txn).iter().any(|op| matches!(op, OpRequest::RequestDeleteRange(it) if deletes(it)))
        }
        _ => false,
    }
}
