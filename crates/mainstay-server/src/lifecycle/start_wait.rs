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
    findings::Announced,
    pages::startup_pages::{DELAY, StartupPages, site_names},
    plan::Plan,
};

/// Serves the pages of a start until it is dropped.
pub(crate) struct StartWait<'a> {
    plan: &'a Plan,
    awaited: Awaited,
    begun: Instant,
    announced: Arc<Mutex<Announced>>,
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
            server: OnceCell::new(),
        }
    }

    /// Call this after each attempt that has failed.
    pub(crate) fn go_on(&self) {
        if self.begun.elapsed() < DELAY {
            return;
        }
        let finding = self.awaited.finding().located(self.plan.node.name.clone());
        self.announced.lock().ignore_poison().update(vec![finding.clone()], Instant::now());
        self.server.get_or_init(|| self.serve(finding));
    }

    fn serve(&self, finding: Finding) -> Option<Server> {
        let listen = &self.plan.network.listen;
        let listeners = listen.listeners.iter().filter(|listener| listener.traffic != Traffic::Peer).cloned();
        // The start itself reports listeners that cannot be opened.
        let sockets = serve::open(&Listen { listeners: listeners.collect(), ..listen.clone() }).ok()?;
        let announced = Arc::clone(&self.announced);
        let pages = StartupPages {
            reasons: Arc::new(move || Box::pin(std::future::ready(vec![finding.clone()]))),
            series: Arc::new(move || announced.lock().ignore_poison().series()),
            site: StartupSite::new(site_names(&self.plan.node, listen)),
            has_ui: self.plan.network.ui,
        };
        pages.serve(&sockets)
    }
}
