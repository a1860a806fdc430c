//! Whom a member trusts, and who relies on that (docs/certificates.md).
//!
//! Authorities come from files alone. What takes trust away also comes from the cluster's keys ([`stored`]), and is kept
//! on disk ([`kept`]), as are the certificates that clients use ([`clients`]). Members [`compare`] what is in force.

mod clients;
mod compare;
pub(crate) mod kept;
mod stored;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use doctor::{
    Finding,
    trust::{ClientUse, Der, PortTrust, Ports, TrustReport},
};
use http::{Method, StatusCode};
use os::IgnorePoison;
use routes::{Mount, Route};
use rustls::pki_types::CertificateDer;
use serde_json::json;
use serve::{Acceptor, Answer, Hangs, Listen, RemovedMembers, Routes, Sockets, TlsSide};
use tls::{Loaded, distrust::Distrust, issued, watched::HUNG_AFTER};
use ui::Site;

pub(crate) use self::stored::read;
use self::{clients::Clients, stored::Follower};
use crate::{pages::placement::page, support::housekeeping::Housekeeping};

/// The time between two looks at the keys, and at what must be saved.
const INTERVAL: Duration = Duration::from_millis(250);

/// The state that the listeners, the chores and the pages of a member share.
pub(crate) struct Trust {
    /// Those of the ports that use TLS.
    pub(crate) acceptors: Vec<Arc<Acceptor>>,
    /// See [`Listen::members`]. With it, the files are those of `mainstay cert`.
    pub(crate) members: Option<&'static str>,
    distrust: Distrust,
    removed: RemovedMembers,
    hangs: Hangs,
    data_dir: PathBuf,
    /// The time between two checks for findings.
    check_interval: Duration,
    clients: Mutex<Clients>,
    /// The result of the last comparison with the other members.
    differences: Mutex<Vec<Finding>>,
}

/// The trusted certificates of a port.
pub(crate) fn authorities(loaded: &Loaded) -> &[CertificateDer<'static>] {
    loaded.tls.users.as_ref().map_or(&[], |verifier| verifier.authorities())
}

/// The id of the trusted key that a chain leads to.
pub(crate) fn authority_of(chain: &[impl AsRef<[u8]>], trusted: &[CertificateDer<'_>]) -> Option<String> {
    let signer = |one: &[u8]| trusted.iter().find(|authority| issued::has_signed(authority, one));
    issued::key_id(chain.iter().find_map(|one| signer(one.as_ref()))?)
}

impl Trust {
    pub(crate) fn new(
        listen: &Listen,
        sockets: [&Sockets; 3],
        data_dir: &Path,
        check_interval: Duration,
    ) -> Arc<Trust> {
        Arc::new(Trust {
            acceptors: sockets.into_iter().filter_map(Sockets::acceptor).collect(),
            members: listen.members,
            distrust: listen.distrust.clone(),
            removed: listen.removed.clone(),
            hangs: listen.hangs.clone(),
            data_dir: data_dir.to_owned(),
            check_interval,
            clients: Mutex::new(Clients::new(kept::clients(data_dir), check_interval)),
            differences: Mutex::default(),
        })
    }

    fn verifies_certificates(&self) -> bool {
        self.acceptors.iter().any(|acceptor| acceptor.tls.trusted_ca.is_some())
    }

    /// Starts the chores.
    ///
    /// # Errors
    /// Fails if their thread cannot be started.
    pub(crate) fn start(
        self: &Arc<Self>,
        housekeeping: &Housekeeping,
        summary: Arc<node::Summary>,
        questions: Option<peer::Questions>,
    ) -> io::Result<()> {
        if !self.verifies_certificates() {
            return Ok(());
        }
        let trust = Arc::clone(self);
        housekeeping.spawn(async move |port| {
            tokio::join!(
                stored::follow(&trust, &summary, &port),
                stored::catch_up_after_hangs(&trust, &port),
                kept::save(&trust),
                compare::run(&trust, questions)
            );
        })
    }

    /// Applies the keys as they are now, so that a member that was away serves no client before it has done so.
    ///
    /// # Errors
    /// As for [`Trust::start`].
    pub(crate) fn catch_up(
        self: &Arc<Self>,
        housekeeping: &Housekeeping,
        timeout: Duration,
    ) -> io::Result<()> {
        if self.verifies_certificates() {
            let trust = Arc::clone(self);
            let (done, applied) = mpsc::channel::<()>();
            housekeeping
                .spawn(async move |port| drop((Follower::default().apply(&trust, &port).await, done)))?;
            // A member that cannot read its keys has to serve the calls that repair it.
            let _ = applied.recv_timeout(timeout);
        }
        Ok(())
    }

    fn acceptor(&self, side: TlsSide) -> Option<&Acceptor> {
        self.acceptors.iter().find(|acceptor| acceptor.side == side).map(|acceptor| &**acceptor)
    }

    /// Looks at the files now, unless they hang.
    pub(crate) async fn refresh(&self) {
        for acceptor in &self.acceptors {
            acceptor.refreshed().await;
        }
    }

    /// The same for a thread that may block. It waits until the files count as hung.
    pub(crate) fn refresh_blocking(&self) {
        let (done, looked) = mpsc::channel::<()>();
        for acceptor in &self.acceptors {
            let done = done.clone();
            acceptor.files.look(move || drop(done));
        }
        drop(done);
        let _ = looked.recv_timeout(HUNG_AFTER);
    }

    fn ports(&self) -> Ports {
        let port = |side| {
            let loaded = self.acceptor(side)?.files.current();
            let revoked = Vec::from_iter(loaded.tls.users.as_ref()?.revoked());
            // Members with self-signed certificates may each trust only those of the others.
            let own =
                loaded.chain.first().filter(|own| side == TlsSide::Peer && issued::has_signed(own, own));
            let trusted = authorities(&loaded).iter().chain(own);
            Some(PortTrust {
                authorities: trusted
                    .filter_map(|one| issued::key_id(one).zip(issued::key_since(one)))
                    .collect(),
                revoked: revoked.len(),
                revoked_hash: issued::fingerprint(&revoked.join(&0)),
            })
        };
        Ports { client: port(TlsSide::Client), peer: port(TlsSide::Peer) }
    }

    /// Moves the handshakes of the listeners into the records.
    fn collect(&self) {
        let mut clients = self.clients.lock().ignore_poison();
        let of_clients = self.acceptors.iter().filter(|acceptor| acceptor.side == TlsSide::Client);
        clients.update(of_clients.map(|acceptor| acceptor.handshakes.collect()), backup::clock().0);
    }

    /// The clients of the last day with their certificates, unless these are revoked.
    pub(crate) fn clients(&self) -> Vec<(ClientUse, Der)> {
        self.collect();
        let mut all = Vec::from_iter(self.clients.lock().ignore_poison().kept.uses.values().cloned());
        let verifier = self.acceptor(TlsSide::Client).and_then(|one| one.files.current().tls.users.clone());
        all.retain(|(_, Der(own))| verifier.as_ref().is_some_and(|one| one.check_distrust(&[own]).is_ok()));
        all
    }

    /// The findings, without the affected member.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut found = self.differences.lock().ignore_poison().clone();
        found.extend(self.clients.lock().ignore_poison().finding());
        found
    }

    fn report(&self) -> TrustReport {
        let clients = self.clients().into_iter().map(|(client, _)| client).collect();
        let own = |acceptor: &Arc<Acceptor>| Some(Der(acceptor.files.current().chain.first()?.to_vec()));
        let records = self.clients.lock().ignore_poison();
        TrustReport {
            ports: self.ports(),
            lists: self.distrust.revocations().applied,
            bars: self.members.map(|_| self.distrust.bars().before),
            certificates: self.acceptors.iter().filter_map(own).collect(),
            files_error: self.acceptors.iter().find_map(|acceptor| acceptor.files.error()),
            clients,
            clients_since: records.kept.since,
            refusing_hosts: records.refusing_hosts(),
        }
    }

    /// Adds the page for commands. `site` refuses cross-site browser requests.
    pub(crate) fn mount(self: &Arc<Self>, routes: Routes, site: &Site) -> Routes {
        let (trust, site) = (Arc::clone(self), site.clone());
        routes.mount(Route::Trust, move |peer, request| {
            let (request, _) = request.into_parts();
            let refusal = site.refuse_other_sites(&peer, &request).map(Answer::from);
            let trust = Arc::clone(&trust);
            async move {
                trust.refresh().await;
                refusal
                    .or_else(|| unless_get(&request.method))
                    .unwrap_or_else(|| page(&json!(trust.report())))
            }
        })
    }

    /// Adds the page for the other members.
    pub(crate) fn mount_for_members(self: &Arc<Self>, routes: Routes) -> Routes {
        let trust = Arc::clone(self);
        routes.mount(Route::PeerTrust, move |_, request| {
            std::future::ready(unless_get(request.method()).unwrap_or_else(|| page(&json!(trust.ports()))))
        })
    }
}

fn unless_get(method: &Method) -> Option<Answer> {
    (method != Method::GET).then(|| Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed"))
}
