//! Chooses the calls of clients, determined by the seed.

mod txns;

use std::collections::BTreeMap;

use bytes::Bytes;
use proto::etcdserverpb::{
    self as pb, AlarmType, RequestOp,
    alarm_request::AlarmAction,
    range_request::{SortOrder, SortTarget},
    request_op::Request as OpRequest,
};

use crate::{call::Ask, options::Options, random::Random};

/// Kinds of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "named like the calls")]
pub enum OpKind {
    Put,
    Delete,
    DeleteMany,
    Txn,
    Get,
    List,
    Stale,
    Past,
    Compact,
    Grant,
    LeasedPut,
    KeepAlive,
    Revoke,
    Hash,
    MoveLeader,
    Defragment,
    Users,
    Alarm,
    Members,
}

impl OpKind {
    /// All kinds.
    pub const ALL: [OpKind; 19] = [
        OpKind::Put,
        OpKind::Delete,
        OpKind::DeleteMany,
        OpKind::Txn,
        OpKind::Get,
        OpKind::List,
        OpKind::Stale,
        OpKind::Past,
        OpKind::Compact,
        OpKind::Grant,
        OpKind::LeasedPut,
        OpKind::KeepAlive,
        OpKind::Revoke,
        OpKind::Hash,
        OpKind::MoveLeader,
        OpKind::Defragment,
        OpKind::Users,
        OpKind::Alarm,
        OpKind::Members,
    ];

    /// How often calls of this kind are made, relative to the others. The seed may change this.
    pub(crate) fn usual_weight(self) -> u64 {
        match self {
            OpKind::Put => 40,
            OpKind::Delete | OpKind::List | OpKind::Stale | OpKind::Past => 10,
            OpKind::Txn | OpKind::Get => 20,
            OpKind::LeasedPut | OpKind::KeepAlive => 8,
            OpKind::DeleteMany | OpKind::Grant | OpKind::Hash => 3,
            OpKind::Compact | OpKind::Revoke | OpKind::Alarm | OpKind::Members => 2,
            OpKind::MoveLeader | OpKind::Defragment => 1,
            OpKind::Users => 10,
        }
    }
}

/// Chooses calls.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) random: Random,
    ops: Vec<(OpKind, u64)>,
    keys: u64,
    value_bytes_max: u64,
    /// Whether users have been created.
    pub(crate) users: bool,
    /// The revision at which each user logged in last.
    pub(crate) logins: BTreeMap<&'static str, u64>,
    /// Requested changes of users, roles and permissions.
    pub(crate) changes_of_users: u32,
    /// Number of keys to create before all other calls, and how many of them have been requested so far.
    fill: u64,
    filled: u64,
    /// Number of calls so far, which makes all values different.
    count: u64,
    /// Leases that may exist, newest last.
    leases: Vec<i64>,
}

/// If there are more keys than this, they are created before all other calls.
const MANY_KEYS: u64 = 1_000;
/// Maximum depth of nested transactions.
const TXN_DEPTH_MAX: u32 = 2;
/// Larger values are rare, if the seed allows them at all.
const LARGE_BYTES: u64 = 50_000;
/// Number of pairs in one transaction that fills the store.
const FILL_PAIRS: u64 = 100;
/// Number of recent leases from which calls choose.
const LEASES_KEPT: usize = 20;

/// The client's knowledge of the current state, from which it derives calls that make sense.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seen {
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
    /// An active alarm.
    pub(crate) alarm: Option<(i32, u64)>,
}

impl Load {
    pub(crate) fn new(seed: u64, options: &Options) -> Load {
        Load {
            random: Random::stream(seed, "load"),
            ops: options.ops.clone(),
            keys: options.keys,
            value_bytes_max: options.value_bytes_max,
            users: options.ops.iter().any(|(kind, _)| *kind == OpKind::Users),
            logins: BTreeMap::new(),
            changes_of_users: 0,
            fill: if options.keys > MANY_KEYS { options.keys } else { 0 },
            filled: 0,
            count: 0,
            leases: Vec::new(),
        }
    }

    /// A lease was granted.
    pub(crate) fn granted(&mut self, id: i64) {
        self.leases.push(id);
        if self.leases.len() > LEASES_KEPT {
            self.leases.remove(0);
        }
    }

    /// The next call. `members` are the possible targets of a leadership transfer.
    pub(crate) fn draw(&mut self, seen: Seen, members: &[u64]) -> Ask {
        if self.filled < self.fill {
            return Ask::Txn(self.fill_some());
        }
        let weights: Vec<u64> = self.ops.iter().map(|(_, weight)| *weight).collect();
        let kind = self.random.weighted(&weights).map_or(OpKind::Put, |index| self.ops[index].0);
        self.count += 1;
        match kind {
            OpKind::Put => Ask::Put(self.put(0)),
            OpKind::LeasedPut => {
                let lease = self.lease();
                Ask::Put(self.put(lease))
            }
            OpKind::Delete => Ask::Delete(self.delete(false)),
            OpKind::DeleteMany => Ask::Delete(self.delete(true)),
            OpKind::Txn => Ask::Txn(self.txn(seen)),
            OpKind::Get => {
                let key = self.key();
                Ask::Range(pb::RangeRequest { key, ..pb::RangeRequest::default() })
            }
            OpKind::List => Ask::Range(self.list(0)),
            OpKind::Stale => Ask::Range(pb::RangeRequest { serializable: true, ..self.list(0) }),
            OpKind::Past => {
                let revision = self.revision(seen);
                Ask::Range(self.list(revision))
            }
            OpKind::Compact => {
                let max = *self.random.pick(&[1, 5, 100]);
                let keep = self.random.below(max) as i64;
                let revision = (seen.revision - keep).max(1);
                let physical = self.random.one_in(2);
                Ask::Compact(pb::CompactionRequest { revision, physical })
            }
            OpKind::Grant => {
                let ttl = self.random.between(1, 20) as i64;
                let id = if self.random.one_in(3) { self.random.between(1, 1 << 40) as i64 } else { 0 };
                Ask::Grant(pb::LeaseGrantRequest { ttl, id })
            }
            OpKind::Revoke => Ask::Revoke(pb::LeaseRevokeRequest { id: self.lease() }),
            OpKind::KeepAlive => Ask::KeepAlive(pb::LeaseKeepAliveRequest { id: self.lease() }),
            OpKind::Hash => Ask::HashKv(pb::HashKvRequest { revision: self.revision(seen) }),
            OpKind::MoveLeader => {
                Ask::MoveLeader(pb::MoveLeaderRequest { target_id: *self.random.pick(members) })
            }
            OpKind::Defragment => Ask::Defragment(pb::DefragmentRequest {}),
            OpKind::Users => Ask::Auth(self.change_of_users()),
            OpKind::Alarm => Ask::Alarm(self.alarm(seen.alarm, members)),
            OpKind::Members => Ask::Members(pb::MemberListRequest { linearizable: self.random.one_in(2) }),
        }
    }

    /// A call that a client makes directly after an answer at `revision`, to test operations in quick
    /// succession.
    pub(crate) fn follow(&mut self, ask: &Ask, revision: i64) -> Option<Ask> {
        if let Ask::Put(put) = ask
            && self.random.one_in(3)
        {
            // Read the key back: whichever member is asked must already see the put.
            return Some(Ask::Range(pb::RangeRequest {
                key: put.key.clone(),
                ..pb::RangeRequest::default()
            }));
        }
        let compacts = self.ops.iter().any(|(kind, _)| *kind == OpKind::Compact);
        let deleted = matches!(ask, Ask::Delete(_) | Ask::Txn(_));
        if !compacts || !deleted || revision == 0 || !self.random.one_in(6) {
            return None;
        }
        let physical = self.random.one_in(2);
        Some(Ask::Compact(pb::CompactionRequest { revision, physical }))
    }

    /// Alarms are cleared more often than raised, because an active alarm blocks most operations.
    fn alarm(&mut self, on: Option<(i32, u64)>, members: &[u64]) -> pb::AlarmRequest {
        if let Some((alarm, member_id)) = on
            && !self.random.one_in(4)
        {
            return pb::AlarmRequest { action: AlarmAction::Deactivate as i32, member_id, alarm };
        }
        let kind = if self.random.one_in(4) { AlarmType::Corrupt } else { AlarmType::Nospace };
        let (action, alarm) = match self.random.below(4) {
            0 => (AlarmAction::Get, *self.random.pick(&[AlarmType::None, kind])),
            1 => (AlarmAction::Deactivate, kind),
            _ => (AlarmAction::Activate, kind),
        };
        let member_id = if action == AlarmAction::Get { 0 } else { *self.random.pick(members) };
        pb::AlarmRequest { action: action as i32, member_id, alarm: alarm as i32 }
    }

    /// The id of a lease that may exist.
    pub(crate) fn lease(&mut self) -> i64 {
        if self.leases.is_empty() { 1 } else { *self.random.pick(&self.leases) }
    }

    /// A revision from the compacted one to a little beyond the current one; sometimes exactly at these
    /// limits.
    fn revision(&mut self, seen: Seen) -> i64 {
        let low = (seen.compacted - 1).max(1);
        match self.random.below(6) {
            0 => low,
            1 => seen.compacted.max(1),
            2 => seen.revision + 1,
            _ => self.random.between(low as u64, seen.revision.max(low) as u64) as i64,
        }
    }

    pub(crate) fn key(&mut self) -> Bytes {
        // A few keys are used most of the time.
        let among = if self.random.one_in(2) { self.keys.min(3) } else { self.keys };
        format!("key-{:06}", self.random.below(among)).into()
    }

    /// Start and end of a range. The end may be open or missing.
    pub(crate) fn range(&mut self) -> (Bytes, Bytes) {
        if self.keys > MANY_KEYS && !self.random.one_in(20) {
            // With many keys, wide ranges are slow, so most ranges are narrow.
            let first = self.random.below(self.keys);
            let end = first + self.random.between(1, 300);
            return (format!("key-{first:06}").into(), format!("key-{end:06}").into());
        }
        let one = self.key();
        let other = self.key();
        match self.random.below(4) {
            0 => (one, Bytes::new()),
            1 => (one, Bytes::from_static(b"\0")),
            2 => (Bytes::from_static(b"key-"), Bytes::from_static(b"key.")),
            _ => (one.clone().min(other.clone()), one.max(other)),
        }
    }

    /// Puts the next keys.
    fn fill_some(&mut self) -> pb::TxnRequest {
        let first = self.filled;
        self.filled += FILL_PAIRS;
        let put = |number: u64| pb::PutRequest {
            key: format!("key-{number:06}").into(),
            value: Bytes::from_static(b"filled"),
            ..pb::PutRequest::default()
        };
        let op = |number| RequestOp { request: Some(OpRequest::RequestPut(put(number))) };
        pb::TxnRequest { success: (first..self.filled).map(op).collect(), ..pb::TxnRequest::default() }
    }

    fn value(&mut self) -> Bytes {
        let rare = self.value_bytes_max > LARGE_BYTES && !self.random.one_in(60);
        let len = self.random.below(if rare { 200 } else { self.value_bytes_max }) as usize;
        let mut value = format!("v{}", self.count).into_bytes();
        value.resize(value.len().max(len), b'.');
        value.into()
    }

    fn put(&mut self, lease: i64) -> pb::PutRequest {
        let key = self.key();
        let value = self.value();
        let prev_kv = self.random.one_in(3);
        pb::PutRequest { key, value, lease, prev_kv, ..pb::PutRequest::default() }
    }

    fn delete(&mut self, many: bool) -> pb::DeleteRangeRequest {
        let (key, range_end) = if many { self.range() } else { (self.key(), Bytes::new()) };
        pb::DeleteRangeRequest { key, range_end, prev_kv: self.random.one_in(2) }
    }

    fn list(&mut self, revision: i64) -> pb::RangeRequest {
        let (key, range_end) = self.range();
        let mut request = pb::RangeRequest {
            key,
            range_end,
            revision,
            limit: if self.random.one_in(3) { self.random.between(1, 10) as i64 } else { 0 },
            keys_only: self.random.one_in(8),
            count_only: self.random.one_in(8),
            sort_order: if self.random.one_in(6) { SortOrder::Descend } else { SortOrder::None } as i32,
            ..pb::RangeRequest::default()
        };
        if request.sort_order() == SortOrder::Descend && !request.keys_only && self.random.one_in(2) {
            request.set_sort_target(SortTarget::Value);
        }
        request
    }
}
