//! Which certificates clients use, and how many handshakes fail.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant, UNIX_EPOCH},
};

use doctor::{
    Finding, Kind, Weight,
    trust::{ClientUse, Der, KeptClients},
};
use serve::handshakes::{Collected, Visit, Visitor};
use tls::{issued::fingerprint, validity::Validity};

use super::authority_of;

/// How long a client is remembered after its last connection, in milliseconds. This includes daily jobs.
const REMEMBERED_FOR: u64 = 25 * 3600 * 1000;
const USES_MAX: usize = 10_000;
/// The times in the file are at most this old.
const SAVE_INTERVAL: Duration = Duration::from_secs(600);
/// The pause after a write, for each record, so that many clients cause no more than about 100 kB of writes a second.
const SAVE_PAUSE: Duration = Duration::from_millis(10);
/// Refusals count for this many checks. A client of gRPC retries about once in that time, or more often.
const REFUSAL_CHECKS: u32 = 12;
/// This many refusals are a finding.
const REFUSALS_MANY: u64 = 20;

pub(super) struct Clients {
    pub(super) kept: KeptClients,
    saved: Instant,
    has_unsaved: bool,
    /// How long refusals count.
    window: Duration,
    refusals: VecDeque<(Instant, u64)>,
    refusing_hosts: BTreeMap<String, Instant>,
}

impl Clients {
    pub(super) fn new(kept: KeptClients, check_interval: Duration) -> Clients {
        Clients {
            has_unsaved: kept.uses.is_empty(),
            kept,
            saved: Instant::now(),
            window: check_interval * REFUSAL_CHECKS,
            refusals: VecDeque::new(),
            refusing_hosts: BTreeMap::new(),
        }
    }

    /// Takes what all ports for clients have collected.
    pub(super) fn update(&mut self, ports: impl Iterator<Item = Collected>, now: u64) {
        self.kept.uses.values_mut().for_each(|(client, _)| client.open = 0);
        for collected in ports {
            if collected.is_partial {
                self.kept.since = now;
            }
            collected.visits.iter().for_each(|visit| self.record(visit, now));
            self.refusals.extend((collected.refusals > 0).then(|| (Instant::now(), collected.refusals)));
            self.refusing_hosts
                .extend(collected.refusing_hosts.into_iter().map(|host| (host, Instant::now())));
        }
        self.refusals.retain(|(time, _)| time.elapsed() < self.window);
        self.refusing_hosts.retain(|_, time| time.elapsed() < self.window);
        self.forget(now);
    }

    fn record(&mut self, visit: &Visit, now: u64) {
        let Visitor { host, chain, server_chain } = &*visit.visitor;
        let (Some(own), Some(shown)) = (chain.first(), server_chain.first()) else { return };
        let id = fingerprint(&[own, shown, host.as_bytes()].concat());
        if self.kept.uses.len() >= USES_MAX && !self.kept.uses.contains_key(&id) {
            self.kept.since = now;
            return;
        }
        let (client, _) = self.kept.uses.entry(id).or_insert_with(|| {
            self.has_unsaved = true;
            let trusted = visit.verifier.as_ref().map_or(&[][..], |verifier| verifier.authorities());
            let client = ClientUse {
                name: tls::der::common_name(own).unwrap_or_default(),
                host: host.clone(),
                authority: authority_of(chain, trusted),
                member_authority: authority_of(server_chain, trusted),
                ..ClientUse::default()
            };
            (client, Der(own.clone()))
        });
        let connected = visit.connected.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        client.connected = client.connected.max(u64::try_from(connected).unwrap_or(now));
        client.open += visit.open;
        client.seen = now;
    }

    /// Forgets closed connections that are old, or whose client has come back with a newer certificate.
    fn forget(&mut self, now: u64) {
        let issued = |der: &Der| Validity::of(&der.0).map(|validity| validity.not_before);
        let mut latest = BTreeMap::new();
        for (client, der) in self.kept.uses.values() {
            let known = latest.entry((client.name.clone(), client.host.clone())).or_insert((0, None));
            *known = (client.connected, issued(der)).max(*known);
        }
        self.kept.uses.retain(|_, (client, der)| {
            let (connected, newest) = latest[&(client.name.clone(), client.host.clone())];
            let is_replaced = connected > client.connected && newest > issued(der);
            client.open > 0 || !is_replaced && now.saturating_sub(client.seen) < REMEMBERED_FOR
        });
    }

    pub(super) fn may_save(&self) -> bool {
        self.saved.elapsed() >= SAVE_PAUSE * self.kept.uses.len() as u32
    }

    /// The records, if the file lacks one or is old. They count as saved.
    pub(super) fn take_unsaved(&mut self) -> Option<KeptClients> {
        (std::mem::take(&mut self.has_unsaved) || self.saved.elapsed() >= SAVE_INTERVAL).then(|| {
            self.saved = Instant::now();
            self.kept.clone()
        })
    }

    pub(super) fn refusing_hosts(&self) -> Vec<String> {
        self.refusing_hosts.keys().cloned().collect()
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let next = if self.refusing_hosts.is_empty() {
            "the member's log has their addresses and the reason, as \"rejected connection\". Give them a valid certificate, or stop them"
        } else {
            "the member's log has their addresses, as \"rejected connection\". Some refuse the member's certificate: give them the current ca.crt, and restart those written in Go, such as kube-apiserver"
        };
        (self.refusals.iter().map(|(_, count)| count).sum::<u64>() >= REFUSALS_MANY).then(|| Finding {
            kind: Kind::HandshakesRefused,
            weight: Weight::Warn,
            what: "many handshakes have failed over a certificate in the last two minutes".into(),
            at: Vec::new(),
            why: "these clients cannot use the cluster".into(),
            next: next.into(),
            cure: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::SystemTime};

    use tls::{CertNames, Verifier, issued::key_id};

    use super::*;

    /// `rotate-ca finish` finds the connections of a removed authority by this record.
    #[test]
    fn a_connection_belongs_to_the_authority_that_was_trusted_at_its_handshake() {
        let [old, new] = [(); 2].map(|()| rcgen::generate_simple_self_signed([]).unwrap().cert.der().clone());
        for (trusted, authority) in [(&old, key_id(&old)), (&new, None)] {
            let verifier = Verifier::new(vec![trusted.clone()], &[], CertNames::default()).unwrap();
            let chain = vec![old.to_vec()];
            let visitor = Arc::new(Visitor { host: "a".into(), server_chain: chain.clone(), chain });
            let visit =
                Visit { visitor, open: 1, connected: SystemTime::now(), verifier: Some(Arc::new(verifier)) };
            let mut clients = Clients::new(KeptClients::default(), Duration::ZERO);
            clients.update([Collected { visits: vec![visit], ..Collected::default() }].into_iter(), 0);
            let (client, _) = clients.kept.uses.values().next().unwrap();
            assert_eq!([&client.authority, &client.member_authority], [&authority; 2]);
        }
    }
}
