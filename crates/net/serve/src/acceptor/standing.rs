//! Ends connections whose certificate is no longer trusted. With etcd's flags, a change of the files ends none, as in etcd;
//! a revocation that is stored in the cluster does.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    sync::{Arc, Weak},
    task::Poll,
    time::Duration,
};

use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, UnixTime},
    server::danger::ClientCertVerifier,
};
use tls::{Verifier, distrust::BARRED};
use tokio::time::sleep;

use super::Acceptor;

/// The time between two checks of a connection.
const INTERVAL: Duration = Duration::from_secs(2);
const REMOVED: &str = "tls: the member of this certificate was removed";

/// What the handshake of a connection has accepted.
pub(crate) struct Standing {
    acceptor: Arc<Acceptor>,
    chain: Vec<CertificateDer<'static>>,
    /// The common name, if the certificate counts as a member's.
    member: Option<String>,
    /// The verifier of the last check. It is replaced when the files change.
    verifier: Weak<Verifier>,
    /// The version of the distrust at the last check.
    version: u64,
}

/// Why [`Standing::guard`] has stopped running its connection.
enum Woken {
    Ended,
    Hung,
    Due,
}

impl Standing {
    /// The first check verifies again, because the files may have changed during the handshake.
    pub(super) fn new(
        acceptor: Arc<Acceptor>,
        chain: Vec<CertificateDer<'static>>,
        member: Option<String>,
    ) -> Standing {
        Standing { acceptor, chain, member, verifier: Weak::new(), version: 0 }
    }

    /// Runs a connection. Returns the reason if it must end before it has ended by itself. An expired certificate is none:
    /// open connections are what still works until it is renewed.
    pub(crate) async fn guard(
        &mut self,
        mut served: Pin<&mut impl Future<Output = ()>>,
    ) -> Option<&'static str> {
        let mut due = pin!(sleep(INTERVAL));
        let mut hangs_seen = 0;
        loop {
            let woken = poll_fn(|context| {
                if self.acceptor.hangs.is_unseen(hangs_seen) {
                    Poll::Ready(Woken::Hung)
                } else if served.as_mut().poll(context).is_ready() {
                    Poll::Ready(Woken::Ended)
                } else {
                    due.as_mut().poll(context).map(|()| Woken::Due)
                }
            })
            .await;
            let error = match woken {
                Woken::Ended => return None,
                Woken::Hung => {
                    hangs_seen = self.acceptor.hangs.wait().await;
                    let verifier = self.acceptor.files.current().tls.users.clone();
                    verifier.and_then(|verifier| verifier.check_distrust(&self.chain).err()).map(Error::from)
                }
                Woken::Due => {
                    due.set(sleep(INTERVAL));
                    self.verify_again()
                }
            };
            if let Some(why) = self.why_lost(error) {
                return Some(why);
            }
        }
    }

    fn why_lost(&self, error: Option<Error>) -> Option<&'static str> {
        if self.member.as_ref().is_some_and(|name| self.acceptor.removed.contains(name)) {
            return Some(REMOVED);
        }
        match error? {
            Error::InvalidCertificate(CertificateError::Revoked) => {
                Some("tls: the certificate of an open connection was revoked")
            }
            Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
                Some("tls: the authority of an open connection is no longer trusted")
            }
            Error::InvalidCertificate(error) if error == BARRED => Some(REMOVED),
            _ => None,
        }
    }

    /// The error of the certificate, if anything has changed since the last check.
    fn verify_again(&mut self) -> Option<Error> {
        let verifier = self.acceptor.files.current().tls.users.clone()?;
        let version = self.acceptor.distrust.version();
        let has_new_files = self.verifier.as_ptr() != Arc::as_ptr(&verifier);
        if !has_new_files && self.version == version {
            return None;
        }
        (self.verifier, self.version) = (Arc::downgrade(&verifier), version);
        if let Err(error) = verifier.check_distrust(&self.chain) {
            return Some(error.into());
        }
        if !has_new_files || self.acceptor.members.is_none() {
            return None;
        }
        let (leaf, others) = self.chain.split_first()?;
        verifier.verify_client_cert(leaf, others, UnixTime::now()).err()
    }
}
