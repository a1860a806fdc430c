//! Remembers the certificates with which clients connect, so that their end can be announced.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use os::IgnorePoison;
use tls::validity::Validity;

/// How long a client is remembered after its last connection has ended.
const REMEMBERED_FOR: Duration = Duration::from_secs(3600);
/// Further names are not remembered.
const NAMES_MAX: usize = 10_000;

/// The verified certificate of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// Its common name; empty without one.
    pub name: String,
    /// The encoded name of its issuer.
    pub issuer: Vec<u8>,
    /// When it is valid.
    pub validity: Validity,
}

impl ClientCertificate {
    pub(crate) fn of(der: &[u8]) -> Option<ClientCertificate> {
        let parsed = tls::der::Certificate::parse(der)?;
        Some(ClientCertificate {
            name: tls::der::common_name(der).unwrap_or_default(),
            issuer: parsed.issuer.to_vec(),
            validity: Validity::of(der)?,
        })
    }
}

/// For each name, the most recently issued certificate. An older one may still have connections, which say nothing about
/// the file that the client would use next.
#[derive(Debug, Default)]
pub struct ClientCertificates(Mutex<BTreeMap<String, Remembered>>);

#[derive(Debug)]
struct Remembered {
    certificate: ClientCertificate,
    /// Each open connection has a clone.
    connections: Arc<()>,
    seen: Instant,
}

impl ClientCertificates {
    /// The client counts as connected until the result is dropped.
    pub(crate) fn connected(&self, certificate: ClientCertificate, now: Instant) -> Option<Arc<()>> {
        let mut all = self.0.lock().ignore_poison();
        if all.len() >= NAMES_MAX && !all.contains_key(&certificate.name) {
            return None;
        }
        let new = || Remembered { certificate: certificate.clone(), connections: Arc::default(), seen: now };
        let known = all.entry(certificate.name.clone()).or_insert_with(new);
        if certificate.validity.not_before >= known.certificate.validity.not_before {
            known.certificate = certificate;
        }
        known.seen = now;
        Some(Arc::clone(&known.connections))
    }

    /// The clients that are connected, or were within the last hour. It forgets the others, so call it regularly.
    pub fn recent(&self, now: Instant) -> Vec<ClientCertificate> {
        let mut all = self.0.lock().ignore_poison();
        all.retain(|_, known| {
            if Arc::strong_count(&known.connections) > 1 {
                known.seen = now;
            }
            now.saturating_duration_since(known.seen) < REMEMBERED_FOR
        });
        all.values().map(|known| known.certificate.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_remembered_by_its_newest_certificate_until_an_hour_after_it_has_left() {
        let issued_at = |not_before| ClientCertificate {
            name: "shop".into(),
            issuer: Vec::new(),
            validity: Validity { not_before, not_after: not_before + 100 },
        };
        let all = ClientCertificates::default();
        let start = Instant::now();
        let open = all.connected(issued_at(1), start);
        drop(all.connected(issued_at(2), start));
        drop(all.connected(issued_at(1), start));
        assert_eq!(all.recent(start + 5 * REMEMBERED_FOR), [issued_at(2)]);
        drop(open);
        assert_eq!(all.recent(start + 5 * REMEMBERED_FOR + REMEMBERED_FOR / 2), [issued_at(2)]);
        assert_eq!(all.recent(start + 6 * REMEMBERED_FOR), []);
    }
}
