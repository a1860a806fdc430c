//! Records the handshakes of clients until the server collects them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::SystemTime,
};

use os::IgnorePoison;
use rustls::pki_types::CertificateDer;
use tls::Verifier;

/// The most visitors, and the most refusing hosts, between two collections.
const RECORDS_MAX: usize = 10_000;

/// What the connections of one client have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Visitor {
    /// Its address without the port.
    pub host: String,
    /// Its verified certificate, and the chain.
    pub chain: Vec<Vec<u8>>,
    /// The certificate that it has accepted from the server, and the chain.
    pub server_chain: Vec<Vec<u8>>,
}

/// The connections of a visitor.
#[derive(Debug)]
pub struct Visit {
    /// Whose they are.
    pub visitor: Arc<Visitor>,
    /// How many are open.
    pub open: usize,
    /// The time of the last handshake.
    pub connected: SystemTime,
    /// What has accepted the first one. The files may have changed since, and lack its authority.
    pub verifier: Option<Arc<Verifier>>,
}

/// What has happened since the last collection.
#[derive(Debug, Default)]
pub struct Collected {
    /// The visitors that have had a connection.
    pub visits: Vec<Visit>,
    /// Whether there were too many to record.
    pub is_partial: bool,
    /// The handshakes in which one side has refused the certificate of the other.
    pub refusals: u64,
    /// The hosts that have refused the server's certificate.
    pub refusing_hosts: BTreeSet<String>,
}

/// The handshakes of one acceptor.
#[derive(Debug, Default)]
pub struct Handshakes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    visitors: BTreeMap<Arc<Visitor>, Connections>,
    has_news: bool,
    collected: Collected,
}

#[derive(Debug)]
struct Connections {
    connected: SystemTime,
    verifier: Option<Arc<Verifier>>,
    /// Each open connection has a clone.
    open: Arc<()>,
}

fn host_of(remote: &str) -> String {
    remote.rsplit_once(':').map_or(remote, |(host, _)| host).to_owned()
}

impl Handshakes {
    /// The connection counts as open until the result is dropped.
    pub(crate) fn accepted(
        &self,
        chain: &[CertificateDer<'_>],
        server_chain: &[CertificateDer<'_>],
        verifier: Option<&Arc<Verifier>>,
        remote: &str,
    ) -> Option<Arc<()>> {
        let copy = |chain: &[CertificateDer<'_>]| chain.iter().map(|one| one.to_vec()).collect();
        let visitor = Visitor { host: host_of(remote), chain: copy(chain), server_chain: copy(server_chain) };
        let mut state = self.0.lock().ignore_poison();
        let is_new = !state.visitors.contains_key(&visitor);
        if is_new && state.visitors.len() >= RECORDS_MAX {
            state.collected.is_partial = true;
            return None;
        }
        state.has_news |= is_new;
        let now = SystemTime::now();
        let first = || Connections { connected: now, verifier: verifier.cloned(), open: Arc::default() };
        let connections = state.visitors.entry(Arc::new(visitor)).or_insert_with(first);
        connections.connected = now;
        Some(Arc::clone(&connections.open))
    }

    pub(crate) fn refused(&self) {
        self.0.lock().ignore_poison().collected.refusals += 1;
    }

    pub(crate) fn refused_by(&self, remote: &str) {
        let collected = &mut self.0.lock().ignore_poison().collected;
        collected.refusals += 1;
        if collected.refusing_hosts.len() < RECORDS_MAX {
            collected.refusing_hosts.insert(host_of(remote));
        }
    }

    /// Whether the next collection has a visitor that the last one has not left open.
    pub fn has_news(&self) -> bool {
        self.0.lock().ignore_poison().has_news
    }

    /// Returns the records, and forgets all but those of open connections.
    pub fn collect(&self) -> Collected {
        let mut state = self.0.lock().ignore_poison();
        let mut collected = std::mem::take(&mut state.collected);
        state.has_news = false;
        state.visitors.retain(|visitor, Connections { connected, verifier, open }| {
            let open = Arc::strong_count(open) - 1;
            let (visitor, verifier) = (Arc::clone(visitor), verifier.clone());
            collected.visits.push(Visit { visitor, open, connected: *connected, verifier });
            open > 0
        });
        collected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_visitor_is_collected_while_it_is_connected_and_once_more() {
        let all = Handshakes::default();
        let connect = |certificate: u8, remote| all.accepted(&[vec![certificate].into()], &[], None, remote);
        let counts = || all.collect().visits.iter().map(|visit| visit.open).collect::<Vec<_>>();
        let open = [connect(1, "a:1"), connect(1, "a:2")];
        drop(connect(2, "a:3"));
        assert_eq!([counts(), counts()], [vec![2, 0], vec![2]]);
        drop(open);
        assert_eq!([counts(), counts()], [vec![0], vec![]]);
    }
}
