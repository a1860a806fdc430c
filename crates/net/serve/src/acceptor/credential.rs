//! Client certificates that are verified for each request, since a connection can outlast its certificate or authority.

use std::{
    cell::RefCell,
    fmt,
    sync::{Arc, Weak},
    time::Duration,
};

use rustls::{
    pki_types::{CertificateDer, UnixTime},
    server::danger::ClientCertVerifier,
};
use tls::{DeferredTls, Verifier, der};

use super::Acceptor;

/// A certificate whose private key the client holds.
pub struct Credential {
    /// The client's own certificate comes first.
    chain: Vec<CertificateDer<'static>>,
    names: Option<der::Names>,
    acceptor: Arc<Acceptor>,
    as_user: RefCell<Verdict>,
    as_proxy: RefCell<Verdict>,
}

/// How far ahead a certificate is verified, in seconds.
const AHEAD: u64 = 120;

/// The last verdict. Times are in seconds, the unit of validity in certificates.
#[derive(Default)]
struct Verdict {
    time: u64,
    /// The certificate is valid from `time` until this time, inclusive. `None` if it is invalid at `time`.
    valid_until: Option<u64>,
    /// The verifier is replaced when the CA files change.
    verifier: Weak<Verifier>,
}

impl Verdict {
    /// Extends the cached validity. A kubelet calls every ten seconds, and verifying a signature would be a large part
    /// of each call's cost. A certificate that is valid at two points in time is also valid in between.
    fn advance(&mut self, now: u64, is_valid_at: impl Fn(u64) -> bool) {
        let known = self.valid_until.filter(|_| (self.time..self.time + AHEAD).contains(&now));
        self.time = now;
        self.valid_until = match known {
            Some(until) if now <= until => known,
            Some(_) if is_valid_at(now + AHEAD) => Some(now + AHEAD),
            _ => is_valid_at(now).then_some(now),
        };
    }
}

impl Credential {
    pub(super) fn new(chain: Vec<CertificateDer<'static>>, acceptor: Arc<Acceptor>) -> Credential {
        let names = chain.first().and_then(|leaf| der::names(leaf));
        Credential { chain, names, acceptor, as_user: RefCell::default(), as_proxy: RefCell::default() }
    }

    /// The names in the certificate, if it is valid now and chains to one of the current CAs.
    pub fn verify(&self) -> Option<&der::Names> {
        self.verify_by(&self.as_user, |loaded| loaded.users.clone())
    }

    /// The same for the proxy CAs.
    pub fn verify_proxy(&self) -> Option<&der::Names> {
        if !self.acceptor.has_proxies {
            return None;
        }
        self.verify_by(&self.as_proxy, |loaded| loaded.proxies.clone())
    }

    /// The client's own certificate in DER. It proves nothing until it is verified.
    pub fn certificate(&self) -> Option<&[u8]> {
        self.chain.first().map(AsRef::as_ref)
    }

    fn verify_by(
        &self,
        verdict: &RefCell<Verdict>,
        verifier: fn(&DeferredTls) -> Option<Arc<Verifier>>,
    ) -> Option<&der::Names> {
        let now = UnixTime::now().as_secs();
        let mut verdict = verdict.borrow_mut();
        if verdict.time != now {
            let verifier = verifier(&self.acceptor.files.current().tls)?;
            if verdict.verifier.as_ptr() != Arc::as_ptr(&verifier) {
                *verdict = Verdict { verifier: Arc::downgrade(&verifier), ..Verdict::default() };
            }
            let (leaf, others) = self.chain.split_first()?;
            let time = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
            verdict.advance(now, |seconds| verifier.verify_client_cert(leaf, others, time(seconds)).is_ok());
        }
        verdict.valid_until.and(self.names.as_ref())
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential").field("names", &self.names).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_verifications_give_the_right_verdict_for_each_second() {
        let validity = 100..=3000;
        let calls = RefCell::new(Vec::new());
        let mut verdict = Verdict::default();
        // At the end, the clock is set back.
        for now in (1..3200).chain([2000, 2001, 99]) {
            verdict.advance(now, |time| {
                calls.borrow_mut().push(now);
                validity.contains(&time)
            });
            assert_eq!(verdict.valid_until.is_some(), validity.contains(&now), "{now}");
        }
        assert_eq!(calls.take().into_iter().filter(|now| (500..1000).contains(now)).count(), 4);
    }
}
