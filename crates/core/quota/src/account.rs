//! The use of one limited prefix, and whether a write fits into it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use mvcc::{Change, ChangeKind, Store, stored_len};
use types::{KeyRange, Moment};

use crate::{
    name::Name,
    refusal::Exceeded,
    rule::{Limit, Resource, Scope, Target},
};

/// Updates may exceed a limit by this part of it, because Kubernetes deletes objects by updating them.
const MARGIN_PART: u64 = 4;
/// A key whose history is more than this part of a limit gets no margin. Otherwise a client that rewrites one key
/// would use up the margin too.
const KEY_HISTORY_PART: u64 = 64;
/// A prefix may be written this many seconds ahead of its write rate.
const BURST_SECONDS: u64 = 10;
/// Within this many keys of its limit, a put is looked up to see whether it creates a key. Further from the limit, it
/// counts as a new key while it is in flight.
const KEYS_NEAR: u64 = 1000;
/// Minimum period over which the write rate is averaged for reports.
const RATE_PERIOD: Duration = Duration::from_secs(5);

/// A limit as this member enforces it.
#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) target: Target,
    pub(crate) limit: Limit,
    /// The amounts of `limit` that are needed for each write.
    bytes_max: Option<u64>,
    keys_max: Option<u64>,
    rate_max: Option<u64>,
    /// The inverse of `rate_max`; 0 without one.
    seconds_per_byte: f64,
    /// Requests that this member has refused. Atomic, because the accounts of all children share the rule.
    refusals: AtomicU64,
}

impl Rule {
    pub(crate) fn new(target: Target, limit: Limit, quota_bytes: Option<u64>) -> Rule {
        let max = |resource| limit.0.get(&resource)?.resolve(quota_bytes);
        let [bytes_max, keys_max, rate_max] = [Resource::Bytes, Resource::Keys, Resource::WriteRate].map(max);
        let seconds_per_byte = rate_max.map_or(0.0, |rate| 1.0 / rate as f64);
        Rule { target, limit, bytes_max, keys_max, rate_max, seconds_per_byte, refusals: AtomicU64::new(0) }
    }

    pub(crate) fn max(&self, resource: Resource) -> Option<u64> {
        match resource {
            Resource::Bytes => self.bytes_max,
            _ => self.limit.0.get(&resource)?.resolve(None),
        }
    }

    /// The time that the write rate needs for `bytes`.
    #[inline]
    fn seconds_for(&self, bytes: u64) -> f64 {
        // The conversion of a signed number is a single instruction.
        bytes.cast_signed() as f64 * self.seconds_per_byte
    }

    pub(crate) fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// Counts a refusal, and describes it.
    pub(crate) fn refuse(&self, resource: Resource, used: u64, wanted: u64) -> Box<Exceeded> {
        self.refusals.fetch_add(1, Ordering::Relaxed);
        let max = self.max(resource).unwrap_or_default();
        Box::new(Exceeded { target: self.target.clone(), child: None, resource, used, wanted, max })
    }
}

/// What a write may add to an account.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Demand {
    pub(crate) bytes: u64,
    pub(crate) new_keys: u64,
    /// The longest history of the keys that it writes, in bytes.
    pub(crate) key_history: u64,
}

impl Demand {
    /// The demand of both writes.
    pub(crate) fn and(self, other: Demand) -> Demand {
        Demand { bytes: self.bytes + other.bytes, new_keys: self.new_keys + other.new_keys, ..self.or(other) }
    }

    /// The demand of one of the writes, whichever it is.
    pub(crate) fn or(self, other: Demand) -> Demand {
        Demand {
            bytes: self.bytes.max(other.bytes),
            new_keys: self.new_keys.max(other.new_keys),
            key_history: self.key_history.max(other.key_history),
        }
    }

    /// How far a limit of `max` bytes goes for this write.
    fn allowance(&self, max: u64) -> u64 {
        let has_margin = self.new_keys == 0 && self.key_history <= max / KEY_HISTORY_PART;
        if has_margin { max.saturating_add(max / MARGIN_PART) } else { max }
    }
}

/// The use of a limited prefix or child.
#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) rule: Arc<Rule>,
    /// Begins with the name of the prefix or child.
    pub(crate) range: KeyRange,
    /// [`Store::sweeps`] at the last measurement; `None` if `bytes` and `keys` are not known.
    measured: Option<u64>,
    /// Too high if compaction has freed space since the measurement, and otherwise exact.
    pub(crate) bytes: u64,
    pub(crate) keys: u64,
    /// Reserved for the writes that this member has proposed, but not applied.
    reserved_bytes: u64,
    reserved_keys: u64,
    /// When the write rate will have allowed all applied puts, in seconds of the member's clock.
    paid_until: f64,
    meter: Meter,
}

/// Measures the write rate for reports.
#[derive(Debug, Default)]
struct Meter {
    since: Option<Moment>,
    bytes: u64,
    last_rate: u64,
}

/// The time in seconds.
#[inline]
fn seconds(now: Moment) -> f64 {
    now.0.cast_signed() as f64 * 1e-9
}

impl Account {
    pub(crate) fn new(rule: Arc<Rule>, range: KeyRange) -> Account {
        let meter = Meter::default();
        Account {
            rule,
            range,
            measured: None,
            bytes: 0,
            keys: 0,
            reserved_bytes: 0,
            reserved_keys: 0,
            paid_until: 0.0,
            meter,
        }
    }

    /// Makes the use exact. Returns whether the index had to be read for that.
    pub(crate) fn measure(&mut self, store: &Store) -> bool {
        let is_outdated = self.measured != Some(store.sweeps());
        if is_outdated {
            let usage = store.usage(&self.range);
            self.bytes = usage.bytes();
            self.keys = usage.keys;
            self.measured = Some(store.sweeps());
        }
        is_outdated
    }

    /// Makes the next write measure the use.
    pub(crate) fn forget_use(&mut self) {
        self.measured = None;
    }

    /// Whether a put of `bytes` fits, whatever its key is.
    #[inline]
    pub(crate) fn has_ample_room(&self, bytes: u64, now: Moment) -> bool {
        let rule = &*self.rule;
        self.measured.is_some()
            && rule.keys_max.is_none_or(|max| self.keys + self.reserved_keys + KEYS_NEAR <= max)
            && rule.bytes_max.is_none_or(|max| self.bytes + self.reserved_bytes + bytes <= max)
            && self.seconds_ahead(now) <= BURST_SECONDS as f64
    }

    /// How far the applied and reserved puts are ahead of the write rate.
    #[inline]
    fn seconds_ahead(&self, now: Moment) -> f64 {
        (self.paid_until - seconds(now)).max(0.0) + self.rule.seconds_for(self.reserved_bytes)
    }

    /// The resource that does not suffice for a write, if any.
    pub(crate) fn lacks(&self, demand: &Demand, now: Moment) -> Option<Resource> {
        let rule = &*self.rule;
        let keys = self.keys + self.reserved_keys + demand.new_keys;
        if demand.new_keys > 0 && rule.keys_max.is_some_and(|max| keys > max) {
            return Some(Resource::Keys);
        }
        let bytes = self.bytes + self.reserved_bytes + demand.bytes;
        if rule.bytes_max.is_some_and(|max| bytes > demand.allowance(max)) {
            return Some(Resource::Bytes);
        }
        // The write itself is not counted, so that a value larger than the burst can be written too.
        let rate = rule.rate_max?;
        let ahead = self.seconds_ahead(now) * rate as f64;
        (ahead > demand.allowance(rate.saturating_mul(BURST_SECONDS)) as f64).then_some(Resource::WriteRate)
    }

    pub(crate) fn refuse(&self, resource: Resource, demand: &Demand) -> Box<Exceeded> {
        let mut exceeded = match resource {
            Resource::Keys => self.rule.refuse(resource, self.keys + self.reserved_keys, demand.new_keys),
            Resource::Bytes => self.rule.refuse(resource, self.bytes + self.reserved_bytes, demand.bytes),
            Resource::WriteRate | Resource::Leases | Resource::Watches => {
                self.rule.refuse(resource, 0, demand.bytes)
            }
        };
        exceeded.child = self.is_child().then(|| Name(self.range.key.to_vec()));
        exceeded
    }

    pub(crate) fn is_child(&self) -> bool {
        self.rule.target.scope == Scope::Each
    }

    #[inline]
    pub(crate) fn reserve(&mut self, demand: &Demand) {
        self.reserved_bytes += demand.bytes;
        self.reserved_keys += demand.new_keys;
    }

    #[inline]
    pub(crate) fn release(&mut self, demand: &Demand) {
        self.reserved_bytes -= demand.bytes;
        self.reserved_keys -= demand.new_keys;
    }

    pub(crate) fn has_reservations(&self) -> bool {
        self.reserved_bytes > 0
    }

    /// Counts an applied change, whichever member has proposed it. `written_at` is `None` if that was some time ago: it
    /// says nothing about the current rate then.
    #[inline]
    pub(crate) fn add(&mut self, change: &Change, written_at: Option<Moment>) {
        let bytes = stored_len(change.row.len() as u32);
        self.bytes += bytes;
        if change.kind == ChangeKind::Delete {
            self.keys = self.keys.saturating_sub(1);
            return;
        }
        self.keys += u64::from(change.create);
        if let Some(now) = written_at
            && self.rule.rate_max.is_some()
        {
            // Members that enforce no limits may write much more. That must not block new writes for long.
            let latest = seconds(now) + BURST_SECONDS as f64 * (1.0 + 1.0 / MARGIN_PART as f64);
            self.paid_until = self.paid_until.max(seconds(now)).min(latest) + self.rule.seconds_for(bytes);
            self.meter.bytes += bytes;
        }
    }

    /// Bytes per second in the last complete period. Must be called regularly.
    pub(crate) fn write_rate(&mut self, now: Moment) -> u64 {
        let period = now.since(*self.meter.since.get_or_insert(now));
        if period >= RATE_PERIOD {
            let last_rate = (self.meter.bytes as f64 / period.as_secs_f64()) as u64;
            self.meter = Meter { since: Some(now), bytes: 0, last_rate };
        }
        self.meter.last_rate
    }
}
