//! The leases and their attached keys.

pub(crate) mod primary;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound::{Included, Unbounded},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use prost::Message;
use proto::leasepb;
use types::{LeaseId, Write, bucket};

use self::primary::Primary;
use crate::{Config, Key, LeaseError, TTL_SECS_MAX, keys::Keys};

/// All leases. This type reads no clock: the leader's methods take the current time as an argument.
#[derive(Debug, Default)]
pub struct Leases {
    pub(crate) config: Config,
    /// Leases that are not revoked.
    pub(crate) by_id: BTreeMap<LeaseId, Lease>,
    /// Invariant: `by_key[k] = id` if and only if `by_id[id].keys` contains `k`, so a key has at most one lease.
    by_key: BTreeMap<Key, LeaseId>,
    /// The deadlines, which exist only between `promote` and `demote`.
    pub(crate) primary: Option<Primary>,
}

/// The replicated state of a lease.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) ttl_secs: i64,
    /// The remaining time at the last checkpoint. If it is not positive, the full TTL applies.
    remaining_secs: i64,
    keys: Keys,
}

/// The result of granting a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Granted {
    /// The TTL in seconds: the requested one, or the minimum.
    pub ttl_secs: i64,
    /// The writes for the backend.
    pub writes: Vec<Write>,
}

/// The result of revoking a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revoked {
    /// The attached keys in byte order. The caller must delete them in this order with the same revision,
    /// together with `writes`.
    pub keys: Vec<Key>,
    /// The writes for the backend.
    pub writes: Vec<Write>,
}

/// The replicated state of a lease, for hashes and tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseInfo {
    /// The id.
    pub id: LeaseId,
    /// The full TTL, in seconds.
    pub ttl_secs: i64,
    /// The remaining time at the last checkpoint; 0 without a checkpoint.
    pub remaining_secs: i64,
}

impl Lease {
    fn new(ttl_secs: i64, remaining_secs: i64) -> Lease {
        Lease { ttl_secs, remaining_secs, keys: Keys::None }
    }

    fn row(&self, id: LeaseId) -> Write {
        let row = leasepb::Lease { id: id.0, ttl: self.ttl_secs, remaining_ttl: self.remaining_secs };
        Write::put(bucket::LEASE, row_key(id), row.encode_to_vec())
    }

    /// The time that a new leader gives this lease before it expires.
    pub(crate) fn span(&self) -> Duration {
        secs(if self.remaining_secs > 0 { self.remaining_secs } else { self.ttl_secs })
    }
}

// Methods that apply log entries. They do not depend on the time and have the same result on every member.
impl Leases {
    /// Creates an empty set of leases, on a follower.
    pub fn new(config: Config) -> Leases {
        Leases { config, ..Leases::default() }
    }

    /// Restores the leases from the rows of [`bucket::LEASE`]. The member starts as a follower. The caller attaches the
    /// keys while it reads the bucket `key`. TTLs below the minimum are increased.
    ///
    /// # Errors
    /// Returns `Corrupt` if a row is invalid, or if its key differs from its lease id.
    pub fn restore<K, V>(config: Config, rows: impl IntoIterator<Item = (K, V)>) -> Result<Leases, LeaseError>
    where
        K: AsRef<[u8]>,
        V: AsRef<[u8]>,
    {
        let mut leases = Leases::new(config);
        for (key, value) in rows {
            let (id, lease) = read_row(key.as_ref(), value.as_ref(), config.ttl_secs_min)?;
            leases.by_id.insert(id, lease);
        }
        Ok(leases)
    }

    /// Grants the lease `id`. A `ttl_secs` below the minimum, including 0 and negative values, is raised to the
    /// minimum.
    ///
    /// # Errors
    /// Returns `NotFound` for id 0 (the proposer must choose an id), `TtlTooLarge` or `Exists`, and changes
    /// nothing.
    pub fn grant(&mut self, id: LeaseId, ttl_secs: i64) -> Result<Granted, LeaseError> {
        if id.is_none() {
            return Err(LeaseError::NotFound(id));
        }
        if ttl_secs > TTL_SECS_MAX {
            return Err(LeaseError::TtlTooLarge { ttl_secs });
        }
        if self.by_id.contains_key(&id) {
            return Err(LeaseError::Exists(id));
        }
        let lease = Lease::new(ttl_secs.max(self.config.ttl_secs_min), 0);
        let granted = Granted { ttl_secs: lease.ttl_secs, writes: vec![lease.row(id)] };
        self.by_id.insert(id, lease);
        if let Some(primary) = &mut self.primary {
            primary.fresh.insert(id);
        }
        Ok(granted)
    }

    /// Revokes the lease `id` and detaches its keys, which the caller must delete.
    ///
    /// # Errors
    /// Returns `NotFound`.
    pub fn revoke(&mut self, id: LeaseId) -> Result<Revoked, LeaseError> {
        let lease = self.by_id.remove(&id).ok_or(LeaseError::NotFound(id))?;
        if let Some(primary) = &mut self.primary {
            primary.fresh.remove(&id);
            primary.checkpoints_proposed.remove(&id);
            primary.timers.disarm(id);
        }
        let keys: Vec<Key> = lease.keys.iter().cloned().collect();
        for key in &keys {
            let owner = self.by_key.remove(key);
            assert_eq!(owner, Some(id), "a key of lease {id} is not indexed under that lease");
        }
        Ok(Revoked { keys, writes: vec![Write::delete(bucket::LEASE, row_key(id))] })
    }

    /// Records the remaining time at a checkpoint. Unknown leases are ignored. The current deadline does not change,
    /// because only the next leader uses checkpoints. `persist` determines whether the checkpoint is also written to
    /// the backend (with cluster version 3.6 or the feature gate).
    pub fn checkpoint(&mut self, id: LeaseId, remaining_secs: i64, persist: bool) -> Option<Write> {
        let lease = self.by_id.get_mut(&id)?;
        lease.remaining_secs = remaining_secs;
        if let Some(primary) = &mut self.primary {
            primary.checkpoints_proposed.remove(&id);
        }
        persist.then(|| lease.row(id))
    }

    /// Attaches `key` to the lease `id` and detaches it from its previous lease.
    ///
    /// # Errors
    /// Returns `NotFound`. The key then keeps its previous lease.
    pub fn attach(&mut self, key: &[u8], id: LeaseId) -> Result<(), LeaseError> {
        if !self.by_id.contains_key(&id) {
            return Err(LeaseError::NotFound(id));
        }
        if self.lease_of(key) == Some(id) {
            return Ok(());
        }
        self.detach(key);
        let key = Key::from(key);
        self.by_key.insert(key.clone(), id);
        self.by_id.get_mut(&id).expect("checked above").keys.insert(key);
        Ok(())
    }

    /// Detaches `key` from its lease. Returns the lease, if there was one.
    pub fn detach(&mut self, key: &[u8]) -> Option<LeaseId> {
        let id = self.by_key.remove(key)?;
        let lease = self.by_id.get_mut(&id).expect("a key is attached to a lease that exists");
        lease.keys.remove(key);
        Some(id)
    }
}

// Queries of the replicated state.
impl Leases {
    /// Whether the lease `id` exists.
    pub fn contains(&self, id: LeaseId) -> bool {
        self.by_id.contains_key(&id)
    }

    /// The lease of `key`.
    pub fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        self.by_key.get(key).copied()
    }

    /// The keys of the lease `id` in byte order. Empty for an unknown lease.
    pub fn keys(&self, id: LeaseId) -> impl Iterator<Item = &Key> {
        self.by_id.get(&id).into_iter().flat_map(|lease| lease.keys.iter())
    }

    /// The number of keys of the lease `id`; 0 for an unknown lease.
    pub fn key_count(&self, id: LeaseId) -> usize {
        self.by_id.get(&id).map_or(0, |lease| lease.keys.len())
    }

    /// The total length of the keys of the lease `id`.
    pub fn key_bytes(&self, id: LeaseId) -> usize {
        self.by_id.get(&id).map_or(0, |lease| lease.keys.bytes())
    }

    /// The current keys of the lease `id`, in a form that another thread can read without a copy; `None` if the lease
    /// has never had more than one key.
    pub fn shared_keys(&self, id: LeaseId) -> Option<Arc<BTreeSet<Key>>> {
        match &self.by_id.get(&id)?.keys {
            Keys::Many(set, _) => Some(Arc::clone(set)),
            Keys::None | Keys::One(_) => None,
        }
    }

    /// The lowest key of the lease `id` that is not below `from`.
    pub fn first_key(&self, id: LeaseId, from: &[u8]) -> Option<&Key> {
        self.by_id.get(&id)?.keys.first(from)
    }

    /// The lowest key of any lease that is not below `from`.
    pub fn first_attached(&self, from: &[u8]) -> Option<&Key> {
        self.by_key.range::<[u8], _>((Included(from), Unbounded)).next().map(|(key, _)| key)
    }

    /// Number of leases.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there is no lease.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The number of keys with a lease.
    pub fn attached_len(&self) -> usize {
        self.by_key.len()
    }

    /// All leases by id.
    pub fn iter(&self) -> impl Iterator<Item = LeaseInfo> {
        self.by_id.iter().map(|(&id, lease)| LeaseInfo {
            id,
            ttl_secs: lease.ttl_secs,
            remaining_secs: lease.remaining_secs,
        })
    }

    /// Whether a checkpoint of 0 must be logged before a renewal, so that no later leader uses the old checkpoint. This
    /// is necessary even if checkpoints are disabled here, because another leader may have created one. A checkpoint
    /// counts from the moment it is proposed.
    pub fn has_checkpoint(&self, id: LeaseId) -> bool {
        self.by_id.get(&id).is_some_and(|lease| lease.remaining_secs > 0)
            || self.primary.as_ref().is_some_and(|primary| primary.checkpoints_proposed.contains(&id))
    }
}

fn row_key(id: LeaseId) -> Bytes {
    Bytes::copy_from_slice(&id.0.to_be_bytes())
}

fn read_row(key: &[u8], value: &[u8], ttl_secs_min: i64) -> Result<(LeaseId, Lease), LeaseError> {
    let corrupt = |reason: String| LeaseError::Corrupt { key: key.to_vec(), reason };
    let row = leasepb::Lease::decode(value).map_err(|error| corrupt(error.to_string()))?;
    let id = LeaseId(row.id);
    if key != row_key(id) {
        return Err(corrupt(format!("holds lease {id}")));
    }
    Ok((id, Lease::new(row.ttl.max(ttl_secs_min), row.remaining_ttl)))
}

pub(crate) fn secs(count: i64) -> Duration {
    Duration::from_secs(u64::try_from(count).unwrap_or(0))
}

#[cfg(test)]
mod tests;
