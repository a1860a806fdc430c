//! Finds out whether an endpoint can serve. The gateway is not told whether endpoints use TLS, and it has no
//! client certificate.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use client::{Client, Health, Settings, Tls};
use tokio::{net::TcpStream, time::timeout};

/// How long an endpoint is assumed to require a client certificate, before all protocols are tried again.
const REFUSAL_VALIDITY: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// An endpoint that requires a client certificate is checked after this many intervals without a reply to its clients.
const UNANSWERED_MAX: u32 = 2;

/// Whether an endpoint's clients have sent data since its last reply.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    /// 0 if nothing is unanswered; otherwise incremented at each check interval.
    unanswered: AtomicU32,
}

impl Traffic {
    pub(super) fn note_request(&self) {
        // This fails if an earlier request is still unanswered.
        let _ = self.unanswered.compare_exchange(0, 1, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub(super) fn note_reply(&self) {
        self.unanswered.store(0, Ordering::Relaxed);
    }

    /// Counts an interval, and returns whether data has been unanswered for too long.
    fn is_overdue(&self) -> bool {
        let count = |intervals: u32| (intervals > 0).then(|| intervals.saturating_add(1));
        self.unanswered
            .try_update(Ordering::Relaxed, Ordering::Relaxed, count)
            .is_ok_and(|n| n > UNANSWERED_MAX)
    }
}

/// Checks one endpoint.
pub(super) struct Probe {
    address: String,
    /// The client for the protocol that last worked.
    client: Option<Client>,
    /// When the endpoint accepted connections, but refused both protocols.
    refused: Option<Instant>,
}

impl Probe {
    pub(super) fn new(address: String) -> Probe {
        Probe { address, client: None, refused: None }
    }

    pub(super) async fn check(&mut self, traffic: &Traffic) -> Health {
        if self.refused.is_some_and(|at| at.elapsed() < REFUSAL_VALIDITY) {
            return self.check_handshake(traffic).await;
        }
        if let Some(client) = &self.client
            && let Ok(health) = client.health().await
        {
            return health;
        }
        self.client = None;
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.address)).await {
            Err(_) => return Health::Silent,
            Ok(Err(_)) => return Health::Unknown,
            Ok(Ok(_)) => {}
        }
        for secure in [false, true] {
            if let Some((client, health)) = self.try_protocol(secure).await {
                self.client = Some(client);
                return health;
            }
        }
        self.refused = Some(Instant::now());
        Health::Serving
    }

    /// If an endpoint requires a client certificate, a rejected handshake is the only sign that it is not hung. The
    /// endpoint logs each rejection, so the handshake is only tried while its clients get no replies.
    async fn check_handshake(&self, traffic: &Traffic) -> Health {
        if !traffic.is_overdue() {
            return Health::Serving;
        }
        let health = self.try_protocol(true).await.map_or(Health::Serving, |(_, health)| health);
        if health != Health::Silent {
            traffic.note_reply();
        }
        health
    }

    async fn try_protocol(&self, secure: bool) -> Option<(Client, Health)> {
        // The check sends no secret, and its result only chooses among the configured endpoints. Clients
        // verify the certificates themselves.
        let tls = Tls { skip_verify: true, ..Tls::default() };
        let endpoint = format!("{}://{}", if secure { "https" } else { "http" }, self.address);
        let client =
            Client::open(&Settings { endpoints: vec![endpoint], tls, ..Settings::default() }).await.ok()?;
        let health = client.health().await.ok()?;
        Some((client, health))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unanswered_data_becomes_overdue() {
        let traffic = Traffic::default();
        let intervals = || [(); 3].map(|()| traffic.is_overdue());
        assert_eq!(intervals(), [false; 3]);
        traffic.note_request();
        assert_eq!(intervals(), [false, false, true]);
        traffic.note_request();
        assert_eq!(intervals(), [true; 3]);
        traffic.note_reply();
        assert_eq!(intervals(), [false; 3]);
    }
}
