//! What a member serves beside etcd's API, and on which of its three kinds of listeners.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use serve::Routes;
use ui::{Names, Site};

use crate::{
    findings::Findings,
    membership::{peer_port::Exposure, peers},
    pages::placement::Reporter,
    serving::{
        network::{Network, rpc_config},
        site,
    },
    setup::Setup,
    storage::encryption,
    trust::Trust,
};

/// The owners of a member's own routes.
pub(super) struct Services<'a> {
    pub(super) network: &'a Network,
    pub(super) setup: &'a Setup,
    pub(super) election_timeout: Duration,
    pub(super) names: Names,
    /// Those of the server for clients, once it runs.
    pub(super) counters: Arc<OnceLock<Arc<rpc::Metrics>>>,
    pub(super) findings: Arc<Findings>,
    pub(super) site: Site,
    pub(super) trust: Arc<Trust>,
    pub(super) exposure: Arc<Exposure>,
    pub(super) encryption: encryption::Handle,
    pub(super) placement: Arc<Reporter>,
}

impl Services<'_> {
    fn plain(&self) -> rpc::Config {
        let counters = Arc::clone(&self.counters);
        let (names, command_line) = (self.names.clone(), &self.setup.command_line);
        rpc_config(self.network, names, command_line, self.election_timeout, &self.findings, counters)
    }

    /// For `--listen-metrics-urls`.
    pub(super) fn for_metrics(&self) -> rpc::Config {
        rpc::Config { network_threads: 1, ..self.plain() }
    }

    /// For the other members. `server` is `None` if there are none.
    pub(super) fn for_members(
        &self,
        server: Option<peer::Server>,
        summary: Arc<node::Summary>,
    ) -> rpc::Config {
        let mut config = self.plain();
        config.network_threads = 1;
        config.routes =
            self.site.mount_for_members(server.as_ref().map_or_else(Routes::default, peers::routes));
        config.routes = self.trust.mount_for_members(config.routes);
        if let Some(server) = server {
            let is_trial = self.setup.embedded.is_trial;
            config.peer_guard = Some(Arc::new(self.exposure.guard(server, summary, is_trial)));
        }
        config
    }

    pub(super) fn for_clients(&self) -> rpc::Config {
        let site = &self.site;
        let mut config = self.plain();
        // For `mainstay top`. The metrics page contains this histogram only if the settings enable it.
        config.handling_histogram = true;
        config.insight = Some(site::insight(site.clone()));
        config.routes = site.mount_for_commands(config.routes);
        config.routes = site.mount_events(config.routes);
        config.routes = self.encryption.mount(config.routes, site);
        config.routes = self.exposure.mount(config.routes);
        config.routes = self.trust.mount(config.routes, site);
        config.routes = self.placement.mount(config.routes, site);
        config.routes = self.findings.mount(config.routes, site);
        if self.network.ui {
            config.routes = site.mount(config.routes);
            config.page_calls = Some(site::calls(site.clone()));
        }
        config
    }

    /// Says on the clients' ports why the member does not serve yet, until the result is dropped.
    pub(super) fn serve_startup_pages(&self, sockets: &rpc::Sockets) -> Option<serve::Server> {
        self.findings.startup_pages(self.site.clone(), self.names.clone(), self.network.ui).serve(sockets)
    }
}
