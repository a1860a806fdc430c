//! Ends connections whose member certificate or user certificate is no longer trusted. Only listeners with
//! [`crate::Listen::members`] do this; with etcd's flags, an open connection stays, as in etcd.

use std::{
    collections::BTreeSet,
    sync::{Arc, RwLock, Weak},
    time::{Duration, Instant},
};

use os::IgnorePoison;
use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, UnixTime},
    server::danger::ClientCertVerifier,
};
use tls::Verifier;

use super::Acceptor;

/// The time between two checks of a connection.
const INTERVAL: Duration = Duration::from_secs(2);

/// The common names of member certificates that no longer count as such. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct RemovedMembers(Arc<RwLock<BTreeSet<String>>>);

impl RemovedMembers {
    /// Replaces the names.
    pub fn set(&self, names: BTreeSet<String>) {
        *self.0.write().ignore_poison() = names;
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.read().ignore_poison().contains(name)
    }
}

/// What the handshake of a connection has accepted.
pub(crate) struct Standing {
    pub(super) acceptor: Arc<Acceptor>,
    pub(super) chain: Vec<CertificateDer<'static>>,
    /// The common name, if the certificate counts as a member's.
    pub(super) member: Option<String>,
    /// The verifier is replaced when the files change.
    pub(super) verifier: Weak<Verifier>,
}

impl Standing {
    /// Returns the reason when the connection must end. An expired certificate is none: open connections are what
    /// still works until it is renewed.
    pub(crate) async fn lost(mut self) -> &'static str {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if self.member.as_ref().is_some_and(|name| self.acceptor.removed.contains(name)) {
                return "tls: the member of this certificate was removed";
            }
            match self.verify_again() {
                Some(Error::InvalidCertificate(CertificateError::Revoked)) => {
                    return "tls: the certificate of an open connection was revoked";
                }
                Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
                    return "tls: the authority of an open connection is no longer trusted";
                }
                _ => {}
            }
        }
    }

    /// The error of the certificate, if the files have changed since the last check.
    fn verify_again(&mut self) -> Option<Error> {
        let second = Instant::now().saturating_duration_since(self.acceptor.created).as_secs();
        let verifier = self.acceptor.refreshed_in(second).loaded.users.clone()?;
        if self.verifier.as_ptr() == Arc::as_ptr(&verifier) {
            return None;
        }
        self.verifier = Arc::downgrade(&verifier);
        let (leaf, others) = self.chain.split_first()?;
        verifier.verify_client_cert(leaf, others, UnixTime::now()).err()
    }
}
