//! The certificates of the requests that were made in the name of one member.

use std::time::Duration;

use tls::der::Names;
use tokio::time::Instant;

/// How many certificates are kept until one of them can be recognised.
const UNRECOGNISED_MAX: usize = 8;
/// How long a running member may be refused, before it no longer counts as recognised. It dials ten times a second.
const LOCKOUT_MAX: Duration = Duration::from_secs(3);

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    is_recognised: bool,
    /// The member may dial this one before this one has dialled it, and then keeps that stream.
    unrecognised: Vec<Names>,
    locked_out_since: Option<Instant>,
}

impl Certificates {
    pub(crate) fn record_recognised(&mut self) {
        *self = Certificates { is_recognised: true, ..Certificates::default() };
    }

    /// Anybody can use the member's id, so this only counts against the member while it `is_locked_out`: it runs, but
    /// has no stream. Then it has got a certificate of another kind.
    pub(crate) fn record_unrecognised(&mut self, certificate: &Names, is_locked_out: bool, now: Instant) {
        self.locked_out_since = is_locked_out.then(|| self.locked_out_since.unwrap_or(now));
        if self.locked_out_since.is_some_and(|since| now >= since + LOCKOUT_MAX) {
            self.is_recognised = false;
        }
        if !self.is_recognised
            && self.unrecognised.len() < UNRECOGNISED_MAX
            && !self.unrecognised.contains(certificate)
        {
            self.unrecognised.push(certificate.clone());
        }
    }

    /// Whether the member has connected with a certificate that is a member's.
    pub(crate) fn is_recognised(&mut self, is_a_members: impl Fn(&Names) -> bool) -> bool {
        if self.unrecognised.iter().any(is_a_members) {
            self.record_recognised();
        }
        self.is_recognised
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_may_be_recognised_after_its_request() {
        let mut certificates = Certificates::default();
        certificates.record_unrecognised(&Names::default(), false, Instant::now());
        assert!(!certificates.is_recognised(|_| false));
        assert!(certificates.is_recognised(|_| true));
    }

    #[test]
    fn only_a_lasting_lockout_ends_the_recognition() {
        let mut certificates = Certificates::default();
        certificates.record_recognised();
        let start = Instant::now();
        let steps = [(0, false), (9, false), (10, true), (12, false), (14, true), (16, true), (17, true)];
        let recognised = steps.map(|(secs, is_locked_out)| {
            certificates.record_unrecognised(
                &Names::default(),
                is_locked_out,
                start + Duration::from_secs(secs),
            );
            certificates.is_recognised(|_| false)
        });
        assert_eq!(recognised, [true, true, true, true, true, true, false]);
    }
}
