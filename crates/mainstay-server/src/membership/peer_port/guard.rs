//! Decides whether a caller at the peer port is a member.

use std::sync::Arc;

use doctor::PeerPort;
use http::{StatusCode, request::Parts};
use peer::Confirmation;
use routes::{Access, Route};
use serve::{Answer, Peer, Streamed};
use telemetry::log;
use types::MemberId;

use super::{Exposure, Trust, is_marked};

/// Enforces the kinds of [`Access`] that are about members.
pub(crate) struct Guard {
    pub(crate) exposure: Arc<Exposure>,
    pub(crate) summary: Arc<node::Summary>,
    pub(crate) server: peer::Server,
    pub(crate) is_trial: bool,
}

/// Who a caller is, according to its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Member,
    User,
    Unknown,
}

impl rpc::PeerGuard for Guard {
    fn admit<'a>(&'a self, route: Route, peer: &'a Peer, request: &'a Parts) -> rpc::Admission<'a> {
        Box::pin(self.judge(route, peer, request))
    }
}

impl Guard {
    async fn judge(&self, route: Route, peer: &Peer, request: &Parts) -> Result<(), Answer> {
        if self.is_trial
            && matches!(route, Route::Hash | Route::Facts | Route::RepairEntries | Route::RepairDatabase)
        {
            return Err(Answer::error(
                StatusCode::NOT_FOUND,
                "this member is a trial, which keeps its data to itself",
            ));
        }
        let access = route.access();
        if access != Access::MemberAlways && !self.summary.auth_enabled() {
            return Ok(());
        }
        let holder = holder(self.exposure.trust(), peer.certificate.as_ref());
        if holder == Holder::User {
            return Err(refuse(route, peer, None, "the certificate is a user's: a member's names its hosts"));
        }
        if access == Access::NotAUser {
            return Ok(());
        }
        let sender = self.server.sender(route, request).map_err(|page| {
            // Refused streams have etcd's log lines.
            if access == Access::MemberAlways {
                log_refusal(route, peer, None, "the request names no other member of this cluster");
            }
            Answer::from(page.map(|body| Box::pin(body) as Streamed))
        })?;
        if holder == Holder::Unknown {
            let confirmation = self.server.confirm(sender, request).await;
            self.weigh(access, peer, confirmation).map_err(|why| refuse(route, peer, sender, &why))?;
        }
        if access == Access::MemberAlways {
            log!(Info, "another member is requesting data that it lost",
                "remote-peer-id" => sender.map(|id| id.to_string()), "path" => route.path(),
                "remote-addr" => &*peer.remote, "certificate" => certificate_name(peer));
        }
        Ok(())
    }

    /// Whether the answer of the named member is enough. An error is the reason why not.
    fn weigh(&self, access: Access, peer: &Peer, confirmation: Confirmation) -> Result<(), String> {
        match confirmation {
            Confirmation::Confirmed => Ok(()),
            Confirmation::Unsupported if access == Access::Member => Ok(()),
            // This keeps the repairs of earlier releases working where the caller could read everything as a client.
            Confirmation::Silent if self.would_serve_as_client(peer) => Ok(()),
            Confirmation::Denied => Err("no member has confirmed that it sent this request".into()),
            Confirmation::Unsupported | Confirmation::Silent => Err(
                "the member has not confirmed this request at its peer URL. If it runs an earlier release and repairs its files, upgrade it first"
                    .into(),
            ),
            Confirmation::Failed(why) => {
                Err(format!("the member cannot be asked at its peer URL whether it sent this request: {why}"))
            }
        }
    }

    fn would_serve_as_client(&self, peer: &Peer) -> bool {
        !self.summary.auth_enabled()
            && (peer.certificate.is_some() || !self.exposure.clients_need_certificates())
    }
}

fn holder(trust: Trust, certificate: Option<&tls::der::Names>) -> Holder {
    let Some(names) = certificate else { return Holder::Unknown };
    if trust.admits == PeerPort::Members || trust.marks_members && is_marked(names) {
        return Holder::Member;
    }
    // Members from before the mark existed have certificates with hosts.
    let has_hosts = !names.hosts.is_empty() || !names.addresses.is_empty();
    if trust.marks_members && !has_hosts { Holder::User } else { Holder::Unknown }
}

fn refuse(route: Route, peer: &Peer, sender: Option<MemberId>, why: &str) -> Answer {
    log_refusal(route, peer, sender, why);
    // A member that gets 403 for a posted message concludes that it was removed, and stops.
    let status =
        if route.access() == Access::NotAUser { StatusCode::UNAUTHORIZED } else { StatusCode::FORBIDDEN };
    Answer::error(status, why)
}

fn log_refusal(route: Route, peer: &Peer, sender: Option<MemberId>, why: &str) {
    log!(Warn, "refused a caller at the peer port that is not known to be a member",
        "path" => route.path(), "remote-addr" => &*peer.remote, "certificate" => certificate_name(peer),
        "claimed-member-id" => sender.map(|id| id.to_string()), "error" => why);
}

fn certificate_name(peer: &Peer) -> String {
    match &peer.certificate {
        Some(names) => format!("CN={}", names.common_name.as_deref().unwrap_or_default()),
        None => "none".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use config::certs_dir::MEMBERS;
    use tls::der::Names;

    use super::*;

    #[test]
    fn only_the_authority_that_marks_members_is_believed() {
        let user = Names::default();
        let with_hosts = Names { hosts: vec!["db1".into()], ..Names::default() };
        let marked = Names { organizations: vec![MEMBERS.into()], ..with_hosts.clone() };
        let holders = |admits, marks_members| {
            [None, Some(&user), Some(&with_hosts), Some(&marked)]
                .map(|names| holder(Trust { admits, marks_members }, names))
        };
        assert_eq!(holders(PeerPort::ClientCertificates, false), [Holder::Unknown; 4]);
        assert_eq!(
            holders(PeerPort::ClientCertificates, true),
            [Holder::Unknown, Holder::User, Holder::Unknown, Holder::Member]
        );
        assert_eq!(
            holders(PeerPort::Members, false),
            [Holder::Unknown, Holder::Member, Holder::Member, Holder::Member]
        );
    }
}
