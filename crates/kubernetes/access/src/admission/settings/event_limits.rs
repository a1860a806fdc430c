//! The limits of `EventRateLimit`, with their token buckets.

use std::{collections::BTreeMap, sync::Mutex, time::Instant};

use crypto::digest::{SHA256, digest};
use kube_json::Value;
use os::IgnorePoison;

use crate::{
    admission::config::{check_type, items, word},
    files::check_fields,
};

/// The number of buckets of a limit whose `cacheSize` is zero, as in Kubernetes.
const BUCKETS_DEFAULT: usize = 4096;

/// What a limit has one bucket for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::admission) enum LimitType {
    Server,
    Namespace,
    User,
    SourceAndObject,
}

#[derive(Debug, Default)]
pub(in crate::admission) struct EventLimits(Vec<Limit>);

#[derive(Debug)]
struct Limit {
    kind: LimitType,
    per_second: f64,
    burst: f64,
    buckets_max: usize,
    buckets: Mutex<Buckets>,
}

/// Keys are hashed, because clients choose their length.
#[derive(Debug, Default)]
struct Buckets {
    by_key: BTreeMap<Vec<u8>, Bucket>,
    /// The keys by [`Bucket::last_use`], so that the one that was used least recently can be dropped.
    by_use: BTreeMap<u64, Vec<u8>>,
    uses: u64,
}

#[derive(Debug)]
struct Bucket {
    tokens: f64,
    filled: Instant,
    last_use: u64,
}

impl EventLimits {
    pub(super) fn read(content: &Value) -> Result<EventLimits, String> {
        check_type(content, "Configuration", &["eventratelimit.admission.k8s.io/v1alpha1"], &["limits"])?;
        let limits = items(content, "limits")?.iter().enumerate();
        let limits =
            limits.map(|(index, own)| Limit::read(own).map_err(|why| format!("limits[{index}]: {why}")));
        let limits = EventLimits(limits.collect::<Result<_, _>>()?);
        if limits.is_empty() { Err("limits must not be empty".to_owned()) } else { Ok(limits) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes a token from the event's bucket of each limit. Returns the limits that had none, with their keys.
    pub(in crate::admission) fn take(
        &self,
        key_of: impl Fn(LimitType) -> String,
        now: Instant,
    ) -> Vec<(LimitType, String)> {
        let keyed = self.0.iter().map(|limit| (limit, key_of(limit.kind)));
        keyed.filter(|(limit, key)| !limit.take(key, now)).map(|(limit, key)| (limit.kind, key)).collect()
    }
}

impl Limit {
    fn read(limit: &Value) -> Result<Limit, String> {
        check_fields(limit, &["type", "qps", "burst", "cacheSize"])?;
        let number = |field: &str, min: u32| {
            let number = if limit[field].is_null() { Some(0) } else { limit[field].as_u64() };
            let number = number.and_then(|number| u32::try_from(number).ok()).filter(|number| *number >= min);
            number.ok_or_else(|| format!("{field} must be a whole number, at least {min}"))
        };
        Ok(Limit {
            kind: match word(limit, "type")? {
                "Server" => LimitType::Server,
                "Namespace" => LimitType::Namespace,
                "User" => LimitType::User,
                "SourceAndObject" => LimitType::SourceAndObject,
                other => {
                    return Err(format!(
                        "type must be Server, Namespace, User or SourceAndObject, not {other:?}"
                    ));
                }
            },
            per_second: number("qps", 1)?.into(),
            burst: number("burst", 1)?.into(),
            buckets_max: match number("cacheSize", 0)? {
                0 => BUCKETS_DEFAULT,
                size => size as usize,
            },
            buckets: Mutex::default(),
        })
    }

    /// Whether the bucket of `key` had a token.
    fn take(&self, key: &str, now: Instant) -> bool {
        let key = digest(&SHA256, key.as_bytes()).as_ref().to_vec();
        let Buckets { by_key, by_use, uses } = &mut *self.buckets.lock().ignore_poison();
        *uses += 1;
        let bucket =
            by_key.entry(key.clone()).or_insert(Bucket { tokens: self.burst, filled: now, last_use: 0 });
        by_use.remove(&std::mem::replace(&mut bucket.last_use, *uses));
        by_use.insert(*uses, key);
        let earned = now.saturating_duration_since(bucket.filled).as_secs_f64() * self.per_second;
        bucket.tokens = self.burst.min(bucket.tokens + earned);
        bucket.filled = now.max(bucket.filled);
        let has_token = bucket.tokens >= 1.0;
        if has_token {
            bucket.tokens -= 1.0;
        }
        if by_key.len() > self.buckets_max
            && let Some((_, oldest)) = by_use.pop_first()
        {
            by_key.remove(&oldest);
        }
        has_token
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kube_json::json;

    use super::*;

    #[test]
    fn buckets_refill_up_to_their_burst_and_the_oldest_is_forgotten() {
        let limit = Limit::read(&json!({"type": "User", "qps": 2, "burst": 3, "cacheSize": 2})).unwrap();
        let start = Instant::now();
        let granted = |key: &str, millis| {
            (0..10).filter(|_| limit.take(key, start + Duration::from_millis(millis))).count()
        };
        assert_eq!(
            [granted("a", 0), granted("a", 400), granted("a", 1100), granted("a", 60_000)],
            [3, 0, 2, 3]
        );
        assert_eq!(["b", "a", "c", "a", "b"].map(|key| granted(key, 60_000)), [3, 0, 3, 0, 3]);
    }
}
