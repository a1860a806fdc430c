//! A running member with its servers.

use std::{
    cell::OnceCell,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use serve::Routes;
use telemetry::{log, span::Tracer};

use crate::{
    backups::{self, Backup, Known},
    chores::{corruption, housekeeping::Housekeeping},
    configure::{
        network::{Network, announce, rpc_config, serve},
        plan::{self, Plan},
    },
    embed::{builder, pause::Threads},
    findings::{self, Certificates, Findings},
    lifecycle::{
        setup::{Embedded, Setup},
        stop::{Stop, WATCH_INTERVAL},
    },
    membership::{
        lookout::{Lookout, Phase},
        peer_port::{self, Exposure},
        peers::{self, ToLeader},
        replace,
    },
    pages::{placement, site, startup_pages},
    storage::{
        Storage,
        encryption::{self, KeyThread},
    },
    trust::Trust,
};

/// After a stop, open calls may continue for this long plus two election timeouts. The sum is the request timeout.
const GRACE: Duration = Duration::from_secs(5);
/// Time after which a member logs a warning if it has not published itself.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(30);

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
    /// See [`GRACE`].
    grace: Duration,
    pub(crate) housekeeping: Housekeeping,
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
            Err(config::LoadError::Logged { notices, .. }) => bail!("{}", builder::reason(&notices)),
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
            next_start: Default::default(),
            embedded: Embedded::default(),
        };
        Running::from_plan(plan, &setup, stop)
    }

    /// Starts the member. When it has published itself, opens the listeners for clients. Without a quorum this may
    /// never happen. If a stop is requested meanwhile, stops the member and returns `None`.
    ///
    /// # Errors
    /// Fails if the directory is unusable, or if a listener cannot be opened.
    pub(crate) fn from_plan(plan: Plan, setup: &Setup, stop: &Stop) -> Result<Option<Running>> {
        let storage = &setup.storage;
        let Plan { node: mut config, peers, checks, network } = plan;
        // Asks the other members before opening the listeners. Otherwise members that start together would wait for
        // each other.
        if let Some(plan) = peers.as_ref().filter(|_| !config.join_existing) {
            peers::ask_cluster(&mut config, plan)?;
        }
        // The listeners are opened next, so that invalid addresses and certificates are reported before
        // anything is written.
        let [for_peers, for_clients, for_metrics] = split(&network.listen);
        let peer_sockets = rpc::open(&for_peers)?;
        let sockets = rpc::open(&for_clients)?;
        let metrics_sockets = rpc::open(&for_metrics)?;
        let all_sockets = [&sockets, &peer_sockets, &metrics_sockets];
        let trust = Trust::new(&network.listen, all_sockets, &config.data_dir, findings::interval());
        let audit = network.audit.clone().map(open_audit_log).transpose()?;
        #[cfg(feature = "traces")]
        let (tracer, traces) = network.tracing.as_ref().map(start_traces).transpose()?.unzip();
        #[cfg(not(feature = "traces"))]
        let tracer: Option<Arc<Tracer>> = None;
        let election_timeout = config.tick * config.election_ticks;
        let timeout = config.request_timeout();
        let names = startup_pages::site_names(&config, &network.listen);
        let configured = placement::Configured::of(&config);
        let check_first = checks.initial && !node::is_new(&config, &*storage.disk)?;
        let exposure =
            Exposure::new(&network.listen, peers.as_ref().and_then(|plan| plan.certificate.clone()));
        let usages = findings::PeerUsages::new(
            &network.listen,
            peers.as_ref().and_then(|plan| plan.certificate.clone()),
        );
        let examination = findings::Own::new(
            Arc::clone(&exposure),
            usages,
            setup.next_start.clone(),
            &config,
            &setup.ignored,
        );
        let (member, peer_server, questions) = match peers {
            None => (node::start(config, Arc::clone(&storage.disk))?, None, None),
            Some(plan) => {
                if config.join_existing {
                    peers::ask_cluster(&mut config, &plan)?;
                }
                let (member, server, questions) =
                    peers::start(config, plan, Arc::clone(&storage.disk), &peer_sockets)?;
                (member, Some(server), Some(questions))
            }
        };
        let handle = member.handle();
        let counters = Arc::new(OnceLock::new());
        let threads = Threads::new(handle.clone(), questions.as_ref().map(peer::Questions::runtime));
        let findings = Findings::new(handle.summary(), Certificates::new(Arc::clone(&trust)));
        let _ = questions.clone().map(|questions| findings.belonging.questions.set(questions));
        let server_config =
            || rpc_config(&network, &setup.command_line, election_timeout, &findings, Arc::clone(&counters));
        let (encryption, key_requests) = encryption::Handle::new(storage.clone());
        let placement = placement::Reporter::new(configured, handle.clone(), questions.clone());
        let site = site::start(
            &findings,
            questions.clone(),
            names.clone(),
            Arc::clone(&counters),
            setup,
            encryption.clone(),
            Arc::clone(&placement),
        )?;
        exposure.warn(handle.summary().auth_enabled());
        let mut config = server_config();
        config.routes =
            site.mount_for_members(peer_server.as_ref().map_or_else(Routes::default, peers::routes));
        config.routes = trust.mount_for_members(config.routes);
        if let Some(server) = peer_server {
            let guard = peer_port::Guard {
                exposure: Arc::clone(&exposure),
                summary: handle.summary(),
                server,
                is_trial: setup.embedded.is_trial,
            };
            config.peer_guard = Some(Arc::new(guard));
        }
        config.network_threads = 1;
        // Requests from other members are not forwarded, because they concern this member.
        let for_members = handle.clone();
        let doors = move || rpc::MemberClient::new(&for_members);
        // The peer server starts first: the member cannot publish itself until a leader is elected.
        let peers = serve(config, peer_sockets, doors, &member, &threads)?;
        for (listener, bound) in for_peers.listeners.iter().zip(peers.addresses()) {
            announce(listener, bound);
        }
        let housekeeping = Housekeeping::new(handle.clone());
        if let Some(questions) = questions.clone().filter(|_| check_first)
            && let Err(error) =
                corruption::check_initially(&housekeeping, handle.summary(), questions, timeout)
        {
            // The error from the check is more important than an error from the stop.
            let _ = member.stop();
            return Err(error);
        }
        trust.start(&housekeeping, handle.summary(), questions.clone())?;
        // Before the member waits for its quorum, so that the log and the metrics say what it lacks.
        let checking = Arc::clone(&findings);
        let figures = site.clone();
        housekeeping.spawn(async move |port| checking.run(examination, figures, port).await)?;
        // Liveness probes use these pages, and must not stop a member that waits for its quorum.
        let metrics = if for_metrics.listeners.is_empty() {
            None
        } else {
            let mut config = server_config();
            config.network_threads = 1;
            let for_pages = handle.clone();
            Some(serve(
                config,
                metrics_sockets,
                move || rpc::MemberClient::new(&for_pages),
                &member,
                &threads,
            )?)
        };
        for (listener, bound) in
            for_metrics.listeners.iter().zip(metrics.iter().flat_map(rpc::Server::addresses))
        {
            announce(listener, bound);
        }
        let begun = Instant::now();
        let mut deadline = PUBLISH_TIMEOUT;
        let lookout = questions.clone().map(|questions| Lookout::new(handle.clone(), questions));
        let startup_pages = OnceCell::new();
        loop {
            let is_published = member.wait_published(WATCH_INTERVAL);
            if let Some(lost) = lookout.as_ref().and_then(|lookout| lookout.check(Phase::Starting)) {
                // `lost` is more important than an error from the stop.
                let _ = member.stop();
                return Err(lost.into());
            }
            if is_published {
                break;
            }
            if member.has_ended() {
                return Err(match member.stop() {
                    Err(reason) if handle.summary().has_lost_log() => replace::Lost(reason).into(),
                    Err(reason) => anyhow::anyhow!("the member stopped during startup: {reason}"),
                    // A clean exit without a stop request means that the member was removed.
                    Ok(()) => replace::Removed.into(),
                });
            }
            if stop.came() {
                let stopped = member.stop();
                metrics.into_iter().chain([peers]).for_each(|server| server.shutdown(Duration::ZERO));
                return stopped.map(|()| None).map_err(anyhow::Error::msg);
            }
            if begun.elapsed() >= startup_pages::DELAY {
                let pages = || findings.startup_pages(site.clone(), names.clone(), network.ui);
                startup_pages.get_or_init(|| pages().serve(&sockets));
            }
            if begun.elapsed() >= deadline {
                log!(Warn, "the member has not published itself yet", "took" => format!("{:?}", begun.elapsed()));
                deadline += PUBLISH_TIMEOUT;
            }
        }
        trust.catch_up(&housekeeping, timeout)?;
        drop(startup_pages);
        findings.end_wait();
        let mut config = server_config();
        config.audit = audit.clone();
        config.tracer = tracer;
        // For `mainstay top`. The metrics page contains this histogram only if the settings enable it.
        config.handling_histogram = true;
        config.insight = Some(site::insight(site.clone()));
        config.routes = site.mount_for_commands(config.routes);
        config.routes = site.mount_events(config.routes);
        config.routes = encryption.mount(config.routes, &site);
        config.routes = exposure.mount(config.routes);
        config.routes = trust.mount(config.routes, &site);
        config.routes = placement.mount(config.routes, &site);
        config.routes = findings.mount(config.routes, &site);
        if network.ui {
            config.routes = site.mount(config.routes);
            config.page_calls = Some(site::calls(site));
        }
        if let Some(questions) = questions.clone() {
            corruption::start(checks, &housekeeping, handle.summary(), questions, timeout)?;
        }
        let to_leader =
            questions.clone().map(|questions| Arc::new(ToLeader(questions)) as Arc<dyn rpc::AskLeader>);
        let doors = move || match to_leader.clone() {
            Some(to_leader) => rpc::MemberClient::forwarding(&handle, to_leader, timeout),
            None => rpc::MemberClient::new(&handle),
        };
        let keys = encryption.start(key_requests)?;
        let clients = serve(config, sockets, doors, &member, &threads)?;
        // Set only once, because this call creates only one server for clients.
        let _ = counters.set(Arc::clone(clients.metrics()));
        for (listener, bound) in for_clients.listeners.iter().zip(clients.addresses()) {
            announce(listener, bound);
        }
        log!(Info, "ready to serve client requests");
        let grace = setup.embedded.grace.unwrap_or(GRACE + 2 * election_timeout);
        Ok(Some(Running {
            member,
            questions,
            peers,
            clients,
            metrics,
            threads,
            grace,
            housekeeping,
            lookout,
            ignored_join: Arc::clone(&findings.belonging.ignored_join),
            audit,
            #[cfg(feature = "traces")]
            traces,
            keys,
            exposure,
            backup: None,
        }))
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
    pub(crate) fn superseded(&self) -> Option<replace::Lost> {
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

fn open_audit_log(settings: config::Audit) -> Result<Arc<rpc::AuditLog>> {
    let name = settings.file.as_ref().map_or("standard error".into(), |path| path.display().to_string());
    let output = settings.file.map_or(rpc::AuditOutput::Stderr, rpc::AuditOutput::File);
    let log = rpc::AuditLog::start(output, settings.redact_keys)
        .with_context(|| format!("the audit log {name} cannot be opened"))?;
    Ok(Arc::new(log))
}

/// Starts sending traces to the collector, which may not be available yet.
#[cfg(feature = "traces")]
fn start_traces(settings: &config::Tracing) -> Result<(Arc<Tracer>, traces::Exporter)> {
    let (tracer, finished) = Tracer::new(settings.samples_per_million);
    let tracer = Arc::new(tracer);
    let identity = traces::Identity {
        service_name: settings.service_name.clone(),
        instance_id: Some(settings.instance_id.clone()).filter(|id| !id.is_empty()),
    };
    let exporter = traces::Exporter::start(&settings.address, identity, Arc::clone(&tracer), finished)
        .context("--distributed-tracing-address")?;
    log!(Info, "distributed tracing setup enabled");
    Ok((tracer, exporter))
}

/// Splits the listeners into peer, client and metrics-only listeners. The plan lists them in that order.
fn split(listen: &rpc::Listen) -> [rpc::Listen; 3] {
    let of = |wanted: fn(rpc::Traffic) -> bool| {
        let listeners = listen.listeners.iter().filter(|listener| wanted(listener.traffic)).cloned();
        rpc::Listen { listeners: listeners.collect(), ..listen.clone() }
    };
    [
        of(|traffic| traffic == rpc::Traffic::Peer),
        of(|traffic| !matches!(traffic, rpc::Traffic::Peer | rpc::Traffic::Metrics)),
        of(|traffic| traffic == rpc::Traffic::Metrics),
    ]
}
