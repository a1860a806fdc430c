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
    pub(super) exposure: Arc<Exposure>,
    pub(super) summary: Arc<node::Summary>,
    pub(super) server: peer::Server,
    pub(super) is_trial: bool,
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
        let has_users = self.summary.auth_enabled();
        let trust = self.exposure.trust.current();
        let recogniser = self.server.recogniser(trust.own.as_ref());
        let shared_authority =
            peer.certificate.as_ref().filter(|_| trust.admits == PeerPort::ClientCertificates);
        let unrecognised =
            shared_authority.filter(|names| !recogniser.recognise(names, self.server.named_member(request)));
        if access != Access::MemberAlways && !has_users {
            return Ok(());
        }
        let holder = match (holder(&trust, peer.certificate.as_ref()), unrecognised) {
            (Holder::Unknown, Some(names)) if has_users && recogniser.is_a_strangers(names).await => {
                Holder::User
            }
            (holder, _) => holder,
        };
        if holder == Holder::User {
            let why = "the certificate is a user's: a member's names the host of its peer URL";
            log_refusal(route, peer, None, why);
            // A member that gets 403 for a posted message concludes that it was removed, and stops.
            return Err(Answer::error(StatusCode::UNAUTHORIZED, why));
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
            if let Err(why) = weigh(access, confirmation) {
                log_refusal(route, peer, sender, &why);
                return Err(Answer::error(StatusCode::FORBIDDEN, &why));
            }
        }
        if access == Access::MemberAlways {
            log!(Info, "another member is requesting data that it lost",
                "remote-peer-id" => sender.map(|id| id.to_string()), "path" => route.path(),
                "remote-addr" => &*peer.remote, "certificate" => certificate_name(peer));
        }
        Ok(())
    }
}

/// Whether the answer of the named member is enough. An error is the reason why not.
fn weigh(access: Access, confirmation: Confirmation) -> Result<(), String> {
    match confirmation {
        Confirmation::Confirmed => Ok(()),
        Confirmation::Unsupported if access == Access::Member => Ok(()),
        Confirmation::Denied | Confirmation::Unsupported => {
            Err("no member has confirmed that it sent this request".into())
        }
        Confirmation::Failed(why) => {
            Err(format!("the member cannot be asked at its peer URL whether it sent this request: {why}"))
        }
    }
}

fn holder(trust: &Trust, certificate: Option<&tls::der::Names>) -> Holder {
    let Some(names) = certificate else { return Holder::Unknown };
    if trust.admits == PeerPort::Members || trust.marks_members && is_marked(names) {
        return Holder::Member;
    }
    // Members from before the mark existed have certificates with hosts.
    let has_hosts = !names.hosts.is_empty() || !names.addresses.is_empty();
    if trust.marks_members && !has_hosts { Holder::User } else { Holder::Unknown }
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
                .map(|names| holder(&Trust { admits, own: None, marks_members }, names))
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
