//! Whether users can pose as members.

use advice::{Advice, advice, mainstay};
use serde::{Deserialize, Serialize};

use crate::{Finding, Kind, Weight};

/// Whom the peer port of a member admits, from the safest to the most open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "admits", rename_all = "snake_case")]
pub enum PeerPort {
    /// Only certificates that users do not have.
    Members,
    /// Certificates of an authority that also signs those of clients.
    ClientCertificates,
    /// Callers without a certificate, but only at a loopback address.
    ThisMachine,
    /// Callers without a certificate.
    Anyone,
}

impl PeerPort {
    /// The consequence of an open port.
    pub const RISK: &str =
        "a caller that poses as a member there is not bound by users and roles, and can change all data";

    /// The problem and its remedy; `None` if only members are admitted.
    pub fn problem(self) -> Option<(&'static str, Advice)> {
        match self {
            PeerPort::Members => None,
            PeerPort::ClientCertificates => Some((
                "the peer port accepts certificates from the authority of clients",
                "start all members, each with a peer certificate that names its host. Or set `--certs-dir`, or list the members in `--peer-cert-allowed-cn`, or give members an authority of their own in `--peer-trusted-ca-file`".into(),
            )),
            PeerPort::ThisMachine | PeerPort::Anyone => Some((
                "the peer port accepts callers without a certificate",
                advice!("use https:// peer URLs with `--certs-dir`, or with `--peer-cert-file`, `--peer-key-file` and a `--peer-trusted-ca-file` that signs only members. Give all members these files first; then, one member at a time, run `{}`, and restart it there", mainstay!("member update MEMBER URL")),
            )),
        }
    }

    /// The finding for a member of a cluster with authentication.
    pub fn finding(self, member: String, is_only_member: bool) -> Option<Finding> {
        let (what, next) = self.problem()?;
        let (weight, next) = if is_only_member && self == PeerPort::ThisMachine {
            (
                Weight::Note,
                "only programs on its machine, or in its pod, reach the port. If you do not trust them, use https:// peer URLs with `--certs-dir`".into(),
            )
        } else {
            (Weight::Fail, next)
        };
        Some(Finding {
            kind: Kind::PeerPortOpen,
            weight,
            what: format!("authentication is enabled, but {what}"),
            // It takes rounds over all members, and certificates that only a person can provide.
            cure: Vec::new(),
            at: vec![member],
            why: PeerPort::RISK.into(),
            next,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lone_member_on_loopback_does_not_fail() {
        let cases = [(PeerPort::ThisMachine, true), (PeerPort::ThisMachine, false), (PeerPort::Anyone, true)];
        let weights = cases.map(|(port, is_only)| port.finding(String::new(), is_only).unwrap().weight);
        assert_eq!(weights, [Weight::Note, Weight::Fail, Weight::Fail]);
    }
}
