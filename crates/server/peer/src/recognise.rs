//! Tells the certificates of members from those of users, where one authority signs both.
//!
//! A certificate is a member's if it names the host of a member's peer URL, or has the subject of this member's own
//! certificate, or of one that a member has presented when it was dialled. etcd requires none of that, so other
//! certificates count as strangers' only while every member is known to have such a one. Users play no part: a member
//! that is behind has an old table of them, and a member may have a user's name.

use std::{net::IpAddr, time::Duration};

use node::RunningCluster;
use os::IgnorePoison;
use tls::der::Names;
use tokio::time::{Instant, timeout};
use types::MemberId;

use crate::{
    Stream,
    confirm::ask_for_members,
    shared::Shared,
    urls::{Address, Url},
};

/// How long the member lists of the others are reused, so that a stranger cannot flood them with connections.
const LISTS_AGE_MAX: Duration = Duration::from_secs(1);

/// Judges certificates by the current members.
pub struct Recogniser<'a> {
    pub(crate) shared: &'a Shared,
    /// The certificate that this member shows to the others.
    pub(crate) own: Option<&'a Names>,
}

impl Recogniser<'_> {
    /// Whether the certificate of a request is a member's. Must be called for each request, also while nobody is
    /// refused, because a member's streams may last for months.
    pub fn recognise(&self, certificate: &Names, sender: Option<MemberId>) -> bool {
        let is_a_members = self.is_a_members(certificate);
        if let Some(peer) = sender.and_then(|id| self.shared.peer(id.0)) {
            let is_locked_out = peer.status.is_active() && !peer.queue(Stream::Message).is_open();
            let mut certificates = peer.certificates.lock().ignore_poison();
            if is_a_members {
                certificates.record_recognised();
            } else {
                certificates.record_unrecognised(certificate, is_locked_out, Instant::now());
            }
        }
        is_a_members
    }

    /// Whether each of the other members has connected with a certificate that is recognised. Learners count too, or
    /// they could not join.
    pub fn recognises_all(&self) -> bool {
        self.shared.peers().iter().all(|peer| {
            peer.certificates
                .lock()
                .ignore_poison()
                .is_recognised(|certificate| self.is_a_members(certificate))
        })
    }

    /// Whether a certificate that is not recognised is certain to be no member's.
    pub async fn is_a_strangers(&self, certificate: &Names) -> bool {
        if !self.recognises_all() {
            return false;
        }
        if self.shared.peer_ids().is_empty() {
            return true;
        }
        // The leader may have joined or moved while this member was behind, and only its messages would tell.
        let mut lists = self.shared.member_lists.lock().await;
        lists.take_if(|(_, asked_at)| asked_at.elapsed() > LISTS_AGE_MAX);
        let (lists, _) = match &mut *lists {
            Some(known) => known,
            none => none.insert((self.ask_others().await, Instant::now())),
        };
        if lists.is_empty() {
            // All of them may have been replaced. Their successors' certificates name hosts.
            return certificate.hosts.is_empty() && certificate.addresses.is_empty();
        }
        let mut urls = lists.iter().flat_map(|list| &list.members).flat_map(|member| &member.urls);
        !lists.iter().any(|list| self.has_new_member(list))
            && !urls.any(|url| Url::parse(url).is_some_and(|url| names_host(certificate, &url)))
    }

    async fn ask_others(&self) -> Vec<RunningCluster> {
        let mut asked = ask_for_members(self.shared, self.shared.config.id);
        let mut lists: Vec<RunningCluster> = Vec::new();
        let collect = async {
            while !lists.last().is_some_and(|list| self.has_new_member(list))
                && let Some(answer) = asked.join_next().await
            {
                lists.extend(answer.ok().flatten());
            }
        };
        // A member that does not answer in time lists nobody.
        let _ = timeout(self.shared.config.dial_timeout, collect).await;
        lists
    }

    fn has_new_member(&self, list: &RunningCluster) -> bool {
        let shared = self.shared;
        let is_known =
            |id: MemberId| id == shared.config.id || shared.peer(id.0).is_some() || shared.is_removed(id.0);
        !list.members.iter().all(|member| is_known(member.id))
    }

    fn is_a_members(&self, certificate: &Names) -> bool {
        let shared = self.shared;
        let is_at = |url: Url| {
            names_host(certificate, &url)
                || shared
                    .dialer
                    .certificate_at(&url)
                    .is_some_and(|shown| have_one_subject(certificate, &shown))
        };
        self.own.is_some_and(|own| have_one_subject(certificate, own))
            || shared.peers().iter().flat_map(|peer| peer.picker.pick_all()).any(is_at)
            || shared.config.urls.iter().filter_map(|url| Url::parse(url)).any(is_at)
    }
}

/// Certificates without a common name, such as those of proxies, name nobody. They are only equal to themselves.
fn have_one_subject(one: &Names, other: &Names) -> bool {
    match one.common_name {
        Some(_) => (&one.common_name, &one.organizations) == (&other.common_name, &other.organizations),
        None => one.hash == other.hash,
    }
}

fn names_host(certificate: &Names, url: &Url) -> bool {
    let Address::Tcp { host, .. } = &url.address else { return false };
    if let Ok(address) = host.parse::<IpAddr>() {
        return certificate.addresses.contains(&address.to_canonical());
    }
    let host = host.trim_end_matches('.');
    certificate.hosts.iter().any(|name| match name.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_named_as_in_tls() {
        let hosts = vec!["DB1.example".into(), "*.etcd.svc".into()];
        let certificate = Names { hosts, addresses: vec![[192, 0, 2, 1].into()], ..Names::default() };
        let names = |host| names_host(&certificate, &Url::parse(&format!("https://{host}:2380")).unwrap());
        for host in ["db1.example", "db1.example.", "m0.etcd.svc", "192.0.2.1", "[::ffff:192.0.2.1]"] {
            assert!(names(host), "{host}");
        }
        for host in ["db2.example", "db1", "etcd.svc", "a.m0.etcd.svc", "192.0.2.2"] {
            assert!(!names(host), "{host}");
        }
    }

    #[test]
    fn a_subject_needs_a_common_name() {
        let nameless = |hash| Names { hash: [hash; 32], ..Names::default() };
        let named = |name: &str, hash| Names { common_name: Some(name.into()), ..nameless(hash) };
        assert!(have_one_subject(&named("peer", 1), &named("peer", 2)));
        assert!(have_one_subject(&nameless(1), &nameless(1)));
        assert!(!have_one_subject(&named("peer", 1), &named("ann", 2)));
        assert!(!have_one_subject(&nameless(1), &nameless(2)));
        assert!(!have_one_subject(
            &named("peer", 1),
            &Names { organizations: vec!["users".into()], ..named("peer", 2) }
        ));
    }
}
