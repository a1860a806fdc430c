//! When certificates end, and which authorities a member relies on.

use advice::Advice;
use serde::{Deserialize, Serialize};
use tls::validity::Validity;

use crate::{Action, Finding, Kind, Step, Weight};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// Whose certificate it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// A member shows it to clients, or to other members.
    Member,
    /// A member trusts it.
    Authority,
    /// A client has connected with it.
    Client,
}

impl Holder {
    /// The name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Holder::Member => "member",
            Holder::Authority => "authority",
            Holder::Client => "client",
        }
    }

    /// The finding for a certificate that is due, without the affected member. `next` says how to renew it.
    pub fn finding(self, validity: Validity, now: i64, next: Advice) -> Option<Finding> {
        let (kind, subject, why) = match self {
            Holder::Member => (
                Kind::MemberCertificate,
                "the certificate",
                "clients and other members refuse a member without a valid certificate",
            ),
            Holder::Authority => (
                Kind::AuthorityCertificate,
                "the authority's certificate",
                "when it expires, so do all certificates that it has signed",
            ),
            Holder::Client => (
                Kind::ClientCertificate,
                "a client's certificate",
                "that client cannot connect after it expires",
            ),
        };
        let left = validity.not_after - now;
        let what = match left {
            _ if !validity.is_due(now) => return None,
            ..0 => format!("{subject} has expired"),
            0..HOUR => format!("{subject} expires within an hour"),
            _ if left < 2 * DAY => format!("{subject} expires within {} hours", left / HOUR + 1),
            _ => format!("{subject} expires in {} days", left / DAY),
        };
        // A client that is left behind does not make the cluster fail.
        let weight = if left < 0 && self != Holder::Client { Weight::Fail } else { Weight::Warn };
        Some(Finding {
            kind,
            weight,
            what,
            at: Vec::new(),
            why: why.into(),
            next,
            cure: vec![Step::of(Action::FixCertificates)],
        })
    }
}

/// The authorities that a member relies on, each by its [`authority_id`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorities {
    /// Those that it trusts on all its ports.
    pub trusted: Vec<String>,
    /// Those that have signed its own certificates.
    pub own_issuers: Vec<String>,
    /// Those that have signed the newest certificate of each recent client.
    pub client_issuers: Vec<String>,
    /// With `--certs-dir`: the common name in its own certificate.
    #[serde(default)]
    pub member_name: Option<String>,
}

/// Identifies an authority by the encoded name in its certificate, which is the issuer in those that it signs. Only
/// the commands of release 1.0 decide by it; [`crate::trust`] goes by keys.
pub fn authority_id(name: &[u8]) -> String {
    golang::hex(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_due_in_its_last_month_or_quarter() {
        let found = |holder: Holder, life: i64, left: i64| {
            let finding =
                holder.finding(Validity { not_before: left - life, not_after: left }, 0, Advice::default());
            finding.map_or_else(String::new, |finding| format!("{:?} {}", finding.weight, finding.what))
        };
        for (holder, life, left, expected) in [
            (Holder::Member, 365 * DAY, 30 * DAY, ""),
            (Holder::Member, 365 * DAY, 30 * DAY - 1, "Warn the certificate expires in 29 days"),
            (Holder::Member, 90 * DAY, 29 * DAY, ""),
            (Holder::Member, DAY, 7 * HOUR, ""),
            (Holder::Member, DAY, 5 * HOUR - 1, "Warn the certificate expires within 5 hours"),
            (Holder::Authority, DAY, 0, "Warn the authority's certificate expires within an hour"),
            (Holder::Authority, DAY, -1, "Fail the authority's certificate has expired"),
            (Holder::Client, DAY, -1, "Warn a client's certificate has expired"),
        ] {
            assert_eq!(found(holder, life, left), expected);
        }
    }
}
