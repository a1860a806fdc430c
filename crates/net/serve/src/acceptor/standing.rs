//! Ends connections whose certificate is no longer trusted. With etcd's flags, a change of the files ends none, as in etcd;
//! a revocation that is stored in the cluster does.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, UnixTime},
    server::danger::ClientCertVerifier,
};
use tls::{Verifier, distrust::BARRED};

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

impl Standing {
    /// The first check verifies again, because the files may have changed during the handshake.
    pub(super) fn new(
        acceptor: Arc<Acceptor>,
        chain: Vec<CertificateDer<'static>>,
        member: Option<String>,
    ) -> Standing {
        Standing { acceptor, chain, member, verifier: Weak::new(), version: 0 }
    }

    /// Returns the reason when the connection must end. An expired certificate is none: open connections are what
    /// still works until it is renewed.
    pub(crate) async fn lost(mut self) -> &'static str {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if self.member.as_ref().is_some_and(|name| self.acceptor.removed.contains(name)) {
                return REMOVED;
            }
            match self.verify_again() {
                Some(Error::InvalidCertificate(CertificateError::Revoked)) => {
                    return "tls: the certificate of an open connection was revoked";
                }
                Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
                    return "tls: the authority of an open connection is no longer trusted";
                }
                Some(Error::InvalidCertificate(error)) if error == BARRED => return REMOVED,
                _ => {}
            }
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
