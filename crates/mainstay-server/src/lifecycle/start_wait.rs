//! Announces what a member waits for before it opens its files.

use std::{
    cell::OnceCell,
    sync::{Arc, Mutex},
    time::Instant,
};

use doctor::{Awaited, Finding};
use os::IgnorePoison;
use serve::{Listen, Server, Traffic};
use ui::StartupSite;

use crate::{
    findings::{Announced, PeerUsages},
    pages::startup_pages::{DELAY, StartupPages, site_names},
    plan::Plan,
};

/// Serves the pages of a start until it is dropped.
pub(crate) struct StartWait<'a> {
    plan: &'a Plan,
    awaited: Awaited,
    begun: Instant,
    announced: Arc<Mutex<Announced>>,
    findings: Arc<Mutex<Vec<Finding>>>,
    server: OnceCell<Option<Server>>,
}

impl StartWait<'_> {
    pub(crate) fn new(plan: &Plan, awaited: Awaited) -> StartWait<'_> {
        let begun = Instant::now();
        StartWait {
            plan,
            awaited,
            begun,
            announced: Arc::new(Mutex::new(Announced::default())),
            findings: Arc::default(),
            server: OnceCell::new(),
        }
    }

    /// Call this after each attempt that has failed.
    pub(crate) fn go_on(&self) {
        if self.begun.elapsed() < DELAY {
            return;
        }
        let Plan { node, network, peers, .. } = self.plan;
        // A certificate that the others refuse is why they never answer.
        let usages =
            PeerUsages::new(&network.listen, peers.as_ref().and_then(|peers| peers.certificate.clone()));
        let cause =
            (self.awaited == Awaited::Founders).then(|| usages.examine(&node.advertise_peer_urls, false));
        let findings = [self.awaited.finding()].into_iter().chain(cause.flatten());
        let findings: Vec<_> = findings.map(|finding| finding.located(node.name.clone())).collect();
        self.announced.lock().ignore_poison().update(findings.clone(), Instant::now());
        *self.findings.lock().ignore_poison() = findings;
        self.server.get_or_init(|| self.serve());
    }

    fn serve(&self) -> Option<Server> {
        let listen = &self.plan.network.listen;
        let listeners = listen.listeners.iter().filter(|listener| listener.traffic != Traffic::Peer).cloned();
        // The start itself reports listeners that cannot be opened.
        let sockets = serve::open(&Listen { listeners: listeners.collect(), ..listen.clone() }).ok()?;
        let (announced, findings) = (Arc::clone(&self.announced), Arc::clone(&self.findings));
        let pages = StartupPages {
            reasons: Arc::new(move || Box::pin(std::future::ready(findings.lock().ignore_poison().clone()))),
            series: Arc::new(move || announced.lock().ignore_poison().series()),
            site: StartupSite::new(site_names(&self.plan.node, listen)),
            has_ui: self.plan.network.ui,
        };
        pages.serve(&sockets)
    }
}
