//! A running member with its servers.

mod services;
mod start;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use anyhow::{Result, bail};

use crate::{
    backups::{self, Backup, Known},
    chores::{corruption, maintenance, record::Keeper},
    lifecycle::stop::Stop,
    membership::{
        lookout::{Lookout, Phase},
        peer_port::Exposure,
        replace,
    },
    plan::{self, Plan},
    serving::network::Network,
    setup::{Embedded, Setup},
    storage::{Storage, encryption::KeyThread},
    support::{causes::reason, housekeeping::Housekeeping, pause::Threads},
};

/// The member has read a damaged page before it served clients. The next start repairs the database.
#[derive(Debug, thiserror::Error)]
#[error("the member stopped during startup: {0}")]
pub(crate) struct Damaged(String);

/// A running server.
pub struct Running {
    pub(crate) member: node::RunningMember,
    /// Sends requests to other members; `None` if there are none.
    pub(crate) questions: Option<peer::Questions>,
    /// The server for other members.
    peers: rpc::Server,
    clients: rpc::Server,
    /// The server for `--listen-metrics-urls`, if there is one.
    metrics: Option<rpc::Server>,
    pub(crate) threads: Threads,
    /// How long open calls may continue after a stop.
    grace: Duration,
    pub(crate) housekeeping: Housekeeping,
    keeper: Keeper,
    lookout: Option<Lookout>,
    pub(crate) ignored_join: Arc<OnceLock<doctor::Finding>>,
    audit: Option<Arc<rpc::AuditLog>>,
    #[cfg(feature = "traces")]
    traces: Option<traces::Exporter>,
    /// `None` if the directory is unencrypted.
    keys: Option<KeyThread>,
    exposure: Arc<Exposure>,
    /// Only for [`Running::alone_with`]. Other members keep their backup across restarts.
    backup: Option<Backup>,
}

/// Starts the maintenance of the API server's store, which has no operator and no other clients. With `compacts`,
/// history is given up before writes are refused.
///
/// # Errors
/// Fails if a thread cannot be started.
pub fn maintain_own_store(running: &Running, request_bytes_max: u64, compacts: bool) -> std::io::Result<()> {
    maintenance::start_alone(&running.member, &running.housekeeping, request_bytes_max, compacts)
}

impl Running {
    /// Starts an unencrypted single-member cluster with default settings and no peer listener. It serves the web page
    /// if `ui` is set. Returns `None` if a stop was requested meanwhile.
    ///
    /// # Errors
    /// Fails if the directory is unusable, or if a listener cannot be opened.
    pub fn alone(config: node::Config, ui: bool, stop: &Stop) -> Result<Option<Running>> {
        Running::alone_on(config, ui, Storage::clear(), None, stop)
    }

    /// Like [`Running::alone`], with a member's flags for encryption and backups.
    ///
    /// # Errors
    /// Also fails if a flag is invalid, or if the key does not fit.
    pub fn alone_with(config: node::Config, flags: &[String], stop: &Stop) -> Result<Option<Running>> {
        let url = config.advertise_client_urls.join(",");
        let own = [
            "mainstay".to_owned(),
            format!("--data-dir={}", config.data_dir.display()),
            format!("--listen-client-urls={url}"),
            format!("--advertise-client-urls={url}"),
        ];
        let sources = config::Sources {
            args: &[&own, flags].concat(),
            variables: &[],
            read: &usertext::read_file,
            default_host: &|| Err("the store has no port".to_owned()),
        };
        let settings = match config::load(&sources) {
            Ok(config::Command::Start(settings)) => settings,
            Ok(config::Command::Help | config::Command::Version) => bail!("these flags start no store"),
            Err(config::LoadError::Logged { notices, .. }) => bail!("{}", reason(&notices)),
            Err(error) => return Err(error.into()),
        };
        let backup = backups::plan(&settings)?;
        let Some(storage) = Storage::open(&config, &settings, |pause| stop.comes_within(pause))? else {
            return Ok(None);
        };
        let known = backup.as_ref().map(backups::Plan::known);
        let Some(mut running) = Running::alone_on(config, false, storage, known, stop)? else {
            return Ok(None);
        };
        running.backup = backup.map(|plan| Backup::start(plan, running.member.handle())).transpose()?;
        Ok(Some(running))
    }

    fn alone_on(
        config: node::Config,
        ui: bool,
        storage: Storage,
        backup: Option<Arc<Known>>,
        stop: &Stop,
    ) -> Result<Option<Running>> {
        let listeners =
            config.advertise_client_urls.iter().map(|url| rpc::Listener::parse(url, rpc::Traffic::All));
        let listen =
            rpc::Listen { listeners: listeners.collect::<Result<_, _>>()?, ..rpc::Listen::default() };
        let network = Network { listen, ui, ..plan::network_defaults() };
        let plan = Plan { node: config, peers: None, checks: corruption::Checks::default(), network };
        let command_line = config::command_line();
        let setup = Setup {
            command_line,
            storage,
            backup,
            ignored: Vec::new(),
            shared: Default::default(),
            has_ui: plan.network.ui,
            next_start: Default::default(),
            embedded: Embedded::default(),
        };
        Running::from_plan(plan, &setup, stop)
    }

    /// The way to the member's core.
    pub fn handle(&self) -> node::NodeHandle {
        self.member.handle()
    }

    /// Whether the member or one of its servers has exited by itself.
    pub fn has_ended(&self) -> bool {
        self.member.has_ended() || self.has_lost_server()
    }

    fn has_lost_server(&self) -> bool {
        [&self.peers, &self.clients].into_iter().chain(&self.metrics).any(rpc::Server::has_ended)
    }

    /// Warns if authentication was enabled since the start, and the peer port undoes it.
    pub(crate) fn check_peer_port(&self) {
        self.exposure.warn(self.member.handle().summary().auth_enabled());
    }

    /// The reason to stop if another cluster has replaced this member's cluster.
    pub(crate) fn superseded(&self) -> Option<anyhow::Error> {
        self.lookout.as_ref()?.check(Phase::Serving)
    }

    /// Whether the member is exiting because its database is damaged.
    pub(crate) fn is_damaged(&self) -> bool {
        self.member.handle().summary().is_damaged()
    }

    /// Stops the client-facing servers, then the member, which transfers its leadership and makes everything durable.
    ///
    /// # Errors
    /// Returns the reason if the member or a server has failed.
    pub fn stop(self) -> Result<()> {
        self.end(false)
    }

    /// Stops everything abruptly, like a killed process. Fails like [`Running::stop`] if something had already exited.
    pub(crate) fn kill(self) -> Result<()> {
        let is_running = !self.has_ended();
        self.end(is_running)
    }

    fn end(self, is_kill: bool) -> Result<()> {
        let has_lost_server = self.has_lost_server();
        // The backup is a client.
        self.backup.into_iter().for_each(Backup::stop);
        self.clients.shutdown(if is_kill { Duration::ZERO } else { self.grace });
        self.metrics.into_iter().for_each(|metrics| metrics.shutdown(Duration::ZERO));
        if let Some(audit) = &self.audit {
            audit.close();
        }
        drop(self.keys);
        let summary = self.member.handle().summary();
        let stopped = if is_kill {
            self.member.kill();
            Ok(())
        } else {
            self.member.stop()
        };
        drop(self.keeper);
        self.housekeeping.join();
        self.peers.shutdown(Duration::ZERO);
        // Traces are sent last, because the collector may be slow and must not delay the leadership transfer.
        #[cfg(feature = "traces")]
        self.traces.into_iter().for_each(traces::Exporter::close);
        stopped.map_err(|reason| {
            if summary.has_lost_log() { replace::Lost(reason).into() } else { anyhow::Error::msg(reason) }
        })?;
        if has_lost_server {
            bail!("a network thread has panicked: standard error contains the reason");
        }
        Ok(())
    }
}
