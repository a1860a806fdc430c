//! Remembers the addresses of clients that have misbehaved, and delays them.
//!
//! When a connection is closed for misbehaviour, its socket stays open for some seconds without being read. A
//! client that reconnects as soon as its connection closes is slowed down by this; other clients at the same
//! address are not. New connections from the address start with little credit ([`crate::frame_police`]),
//! which only matters if the client sends another flood.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use os::IgnorePoison;
use tokio::time::Instant;

use crate::frame_police::{CREDIT_MAX, CREDIT_SUSPECT};

/// Maximum number of addresses that are remembered.
const ADDRESSES_MAX: usize = 1_024;
/// An address is forgotten after this long without another offence.
const MEMORY: Duration = Duration::from_secs(60);
/// How long the socket stays open after the first offence of an address. The time doubles with each further
/// offence.
const HOLD_FIRST: Duration = Duration::from_secs(1);
/// Highest number of doublings.
const HOLD_DOUBLINGS_MAX: u32 = 4;
/// Maximum number of sockets that are kept open; further ones are closed immediately. Each may occupy a full
/// receive buffer in the kernel.
const HELD_MAX: usize = 64;

/// Addresses that misbehaved recently.
#[derive(Debug, Default)]
pub(crate) struct Offenders {
    /// The number of records. While it is zero, new connections do not need the lock.
    known: AtomicUsize,
    records: Mutex<HashMap<IpAddr, Record>>,
    held: Arc<AtomicUsize>,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    offences: u32,
    last: Instant,
}

/// The consequence of an offence.
#[derive(Debug)]
pub(crate) struct Penalty {
    /// Offences of this address, including this one.
    pub(crate) offences: u32,
    /// How long the socket stays open, and the slot reserved for it; `None` if all slots are taken.
    pub(crate) hold: Option<(Duration, HoldSlot)>,
}

/// Reserves one of the [`HELD_MAX`] sockets until it is dropped.
#[derive(Debug)]
pub(crate) struct HoldSlot(Arc<AtomicUsize>);

impl Drop for HoldSlot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Offenders {
    /// The initial credit of a new connection from `remote` (`host:port`).
    pub(crate) fn credit(&self, remote: &str, now: Instant) -> u32 {
        if self.known.load(Relaxed) == 0 {
            return CREDIT_MAX;
        }
        let record = address(remote).and_then(|address| self.records().get(&address).copied());
        let suspect = record.is_some_and(|record| record.is_fresh(now));
        if suspect { CREDIT_SUSPECT } else { CREDIT_MAX }
    }

    /// Records that a connection from `remote` was closed for misbehaviour.
    pub(crate) fn offence(&self, remote: &str, now: Instant) -> Penalty {
        // Clients of Unix sockets have no address, so each offence counts as the first.
        let offences = address(remote).map_or(1, |address| self.record(address, now));
        let hold = HOLD_FIRST * (1 << (offences - 1).min(HOLD_DOUBLINGS_MAX));
        Penalty { offences, hold: self.hold().map(|held| (hold, held)) }
    }

    fn record(&self, address: IpAddr, now: Instant) -> u32 {
        let mut records = self.records();
        if records.len() >= ADDRESSES_MAX && !records.contains_key(&address) {
            records.retain(|_, record| record.is_fresh(now));
            if records.len() >= ADDRESSES_MAX
                && let Some(oldest) =
                    records.iter().min_by_key(|(_, record)| record.last).map(|(key, _)| *key)
            {
                records.remove(&oldest);
            }
        }
        let record = records.entry(address).or_insert(Record { offences: 0, last: now });
        record.offences = if record.is_fresh(now) { record.offences.saturating_add(1) } else { 1 };
        record.last = now;
        let offences = record.offences;
        self.known.store(records.len(), Relaxed);
        offences
    }

    fn hold(&self) -> Option<HoldSlot> {
        let one_more = |held: usize| (held < HELD_MAX).then_some(held + 1);
        self.held.try_update(Relaxed, Relaxed, one_more).ok()?;
        Some(HoldSlot(Arc::clone(&self.held)))
    }

    fn records(&self) -> MutexGuard<'_, HashMap<IpAddr, Record>> {
        // A poisoned lock is harmless: each change is a single operation.
        self.records.lock().ignore_poison()
    }
}

impl Record {
    fn is_fresh(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) < MEMORY
    }
}

/// The address that identifies a client. For IPv6 it is the /64 network, because a client can choose any
/// address in its network.
fn address(remote: &str) -> Option<IpAddr> {
    let address = remote.parse::<SocketAddr>().ok()?.ip().to_canonical();
    Some(match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)).into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(penalty: &Penalty) -> Option<u64> {
        penalty.hold.as_ref().map(|(hold, _)| hold.as_secs())
    }

    #[test]
    fn repeated_violations_are_delayed_longer_and_expire() {
        let offenders = Offenders::default();
        let start = Instant::now();
        let holds: Vec<_> =
            (0..7).map(|i| seconds(&offenders.offence(&format!("10.0.0.1:{i}"), start))).collect();
        assert_eq!(holds, [1, 2, 4, 8, 16, 16, 16].map(Some));
        assert_eq!(offenders.credit("10.0.0.1:9", start), CREDIT_SUSPECT);
        assert_eq!(offenders.credit("[::ffff:10.0.0.1]:9", start), CREDIT_SUSPECT);
        assert_eq!(offenders.credit("10.0.0.2:9", start), CREDIT_MAX);
        assert_eq!(offenders.credit("10.0.0.1:9", start + MEMORY), CREDIT_MAX);
        let later = offenders.offence("10.0.0.1:1", start + MEMORY);
        assert_eq!((later.offences, seconds(&later)), (1, Some(1)));
    }

    #[test]
    fn an_ipv6_network_is_one_address_and_a_socket_file_has_none() {
        let offenders = Offenders::default();
        let start = Instant::now();
        assert_eq!(offenders.offence("[2001:db8::1]:5", start).offences, 1);
        assert_eq!(offenders.offence("[2001:db8::ffff:2]:5", start).offences, 2);
        assert_eq!(offenders.offence("[2001:db8:0:1::1]:5", start).offences, 1);
        for _ in 0..2 {
            assert_eq!(offenders.offence("@", start).offences, 1);
        }
        assert_eq!(offenders.credit("@", start), CREDIT_MAX);
    }

    #[test]
    fn held_connections_and_addresses_are_bounded() {
        let offenders = Offenders::default();
        let start = Instant::now();
        let mut penalties = Vec::new();
        for i in 0..2 * ADDRESSES_MAX as u64 {
            let remote = format!("10.0.{}.{}:1", i / 256, i % 256);
            penalties.push(offenders.offence(&remote, start + Duration::from_micros(i)));
        }
        assert_eq!(offenders.records().len(), ADDRESSES_MAX);
        assert_eq!(penalties.iter().filter(|penalty| penalty.hold.is_some()).count(), HELD_MAX);
        // The oldest address was dropped.
        let now = start + Duration::from_secs(1);
        assert_eq!(offenders.credit("10.0.0.0:1", now), CREDIT_MAX);
        assert_eq!(offenders.credit("10.0.7.255:1", now), CREDIT_SUSPECT);
        drop(penalties);
        assert_eq!(seconds(&offenders.offence("10.0.0.0:1", now)), Some(1));
    }
}
