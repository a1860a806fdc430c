//! The order in which a member and its servers start.

use std::{
    cell::OnceCell,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use telemetry::log;
#[cfg(feature = "traces")]
use telemetry::span::Tracer;

use super::{Running, services::Services};
use crate::{
    chores::{corruption, record},
    findings::{self, Certificates, Findings},
    lifecycle::stop::{Stop, WATCH_INTERVAL},
    membership::{
        lookout::{Lookout, Phase},
        peer_port::Exposure,
        peers::{self, PeerPlan, ToLeader},
        replace,
    },
    pages::{placement, startup_pages},
    plan::Plan,
    serving::{
        network::{announce, serve},
        site,
    },
    setup::Setup,
    storage::encryption,
    support::{housekeeping::Housekeeping, pause::Threads},
    trust::Trust,
};

/// After a stop, open calls may continue for this long plus two election timeouts. The sum is the request timeout.
const GRACE: Duration = Duration::from_secs(5);
/// Time after which a member logs a warning if it has not published itself.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(30);

impl Running {
    /// Starts the member. When it has published itself, opens the listeners for clients. Without a quorum this may
    /// never happen. If a stop is requested meanwhile, stops the member and returns `None`.
    ///
    /// # Errors
    /// Fails if the directory is unusable, or if a listener cannot be opened.
    pub(crate) fn from_plan(plan: Plan, setup: &Setup, stop: &Stop) -> Result<Option<Running>> {
        if !crate::lifecycle::lost_disks::check(&plan, setup, stop)? {
            return Ok(None);
        }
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
        let tracer = None;
        let election_timeout = config.tick * config.election_ticks;
        let timeout = config.request_timeout();
        let names = startup_pages::site_names(&config, &network.listen);
        let configured = placement::Configured::of(&config);
        let check_first = checks.initial && !node::is_new(&config, &*setup.storage.disk)?;
        let certificate = peers.as_ref().and_then(|plan| plan.certificate.clone());
        let exposure = Exposure::new(&network.listen, certificate.clone());
        let usages = findings::PeerUsages::new(&network.listen, certificate);
        let examination = findings::Own::new(
            Arc::clone(&exposure),
            usages,
            setup.next_start.clone(),
            &config,
            &setup.ignored,
            setup.backup.clone(),
        );

        let data_dir = config.data_dir.clone();
        let written_ms = record::last_write(&config.snap_dir().join("db"));
        let (member, peer_server, questions) = start_member(config, peers, setup, &peer_sockets)?;
        let handle = member.handle();
        let threads = Threads::new(handle.clone(), questions.as_ref().map(peer::Questions::runtime));
        let counters = Arc::new(OnceLock::new());
        let findings = Findings::new(handle.summary(), Certificates::new(Arc::clone(&trust)));
        let _ = questions.clone().map(|questions| findings.belonging.questions.set(questions));
        let (encryption, key_requests) = encryption::Handle::new(setup.storage.clone());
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
        let keeper = record::Keeper::start(&data_dir, written_ms, site.clone())?;
        exposure.warn(handle.summary().auth_enabled());
        let network = &network;
        let services = Services {
            network,
            setup,
            election_timeout,
            names,
            counters,
            findings,
            site,
            trust,
            exposure,
            encryption,
            placement,
        };
        // Without `to_leader`, requests that only the leader can answer are refused.
        let start_server =
            |config, listen: &rpc::Listen, sockets, to_leader: Option<Arc<dyn rpc::AskLeader>>| {
                let handle = handle.clone();
                let doors = move || match to_leader.clone() {
                    Some(to_leader) => rpc::MemberClient::forwarding(&handle, to_leader, timeout),
                    None => rpc::MemberClient::new(&handle),
                };
                let server = serve(config, sockets, doors, &member, &threads)?;
                listen
                    .listeners
                    .iter()
                    .zip(server.addresses())
                    .for_each(|(listener, bound)| announce(listener, bound));
                anyhow::Ok(server)
            };

        // The peer server starts first: the member cannot publish itself until a leader is elected.
        let peers = start_server(
            services.for_members(peer_server, handle.summary()),
            &for_peers,
            peer_sockets,
            None,
        )?;
        let housekeeping = Housekeeping::new(handle.clone());
        if let Some(questions) = questions.clone().filter(|_| check_first)
            && let Err(error) =
                corruption::check_initially(&housekeeping, handle.summary(), questions, timeout)
        {
            return Interruption::Failed(error).end(member, [peers]);
        }
        services.trust.start(&housekeeping, handle.summary(), questions.clone())?;
        // Before the member waits for its quorum, so that the log and the metrics say what it lacks.
        let (findings, site) = (Arc::clone(&services.findings), services.site.clone());
        let (counters, summary) = (Arc::clone(&services.counters), handle.summary());
        housekeeping.spawn(async move |port| {
            let calls = record::count_calls(Arc::clone(&counters), summary);
            tokio::join!(findings.run(examination, site, counters, port), calls);
        })?;
        // Liveness probes use these pages, and must not stop a member that waits for its quorum.
        let metrics = (!for_metrics.listeners.is_empty())
            .then(|| start_server(services.for_metrics(), &for_metrics, metrics_sockets, None))
            .transpose()?;

        let lookout = questions.clone().map(|questions| Lookout::new(handle.clone(), questions));
        let startup_pages = OnceCell::new();
        let show_pages = || _ = startup_pages.get_or_init(|| services.serve_startup_pages(&sockets));
        if let Err(interruption) = await_publication(&member, lookout.as_ref(), stop, show_pages) {
            return interruption.end(member, metrics.into_iter().chain([peers]));
        }
        services.trust.catch_up(&housekeeping, timeout)?;
        drop(startup_pages);
        services.findings.end_wait();

        let config = rpc::Config { audit: audit.clone(), tracer, ..services.for_clients() };
        if let Some(questions) = questions.clone() {
            corruption::start(checks, &housekeeping, handle.summary(), questions, timeout)?;
        }
        let to_leader = questions.clone().map(|questions| Arc::new(ToLeader(questions)) as _);
        let keys = services.encryption.start(key_requests)?;
        let clients = start_server(config, &for_clients, sockets, to_leader)?;
        // Set only once, because this call creates only one server for clients.
        let _ = services.counters.set(Arc::clone(clients.metrics()));
        log!(Info, "ready to serve client requests");
        Ok(Some(Running {
            member,
            questions,
            peers,
            clients,
            metrics,
            threads,
            grace: setup.embedded.grace.unwrap_or(GRACE + 2 * election_timeout),
            housekeeping,
            keeper,
            lookout,
            ignored_join: Arc::clone(&services.findings.belonging.ignored_join),
            audit,
            #[cfg(feature = "traces")]
            traces,
            keys,
            exposure: services.exposure,
            backup: None,
        }))
    }
}

fn start_member(
    mut config: node::Config,
    peers: Option<PeerPlan>,
    setup: &Setup,
    sockets: &rpc::Sockets,
) -> Result<(node::RunningMember, Option<peer::Server>, Option<peer::Questions>)> {
    let disk = Arc::clone(&setup.storage.disk);
    let Some(plan) = peers else { return Ok((node::start(config, disk)?, None, None)) };
    if config.join_existing {
        peers::ask_cluster(&mut config, &plan)?;
    }
    let (member, server, questions) = peers::start(config, plan, disk, sockets)?;
    Ok((member, Some(server), Some(questions)))
}

/// Why a member that has started will not serve.
enum Interruption {
    Failed(anyhow::Error),
    Exited,
    Stopped,
}

impl Interruption {
    /// Stops the member, and then its servers. Returns the result of the start.
    fn end(
        self,
        member: node::RunningMember,
        servers: impl IntoIterator<Item = rpc::Server>,
    ) -> Result<Option<Running>> {
        let summary = member.handle().summary();
        let stopped = member.stop();
        servers.into_iter().for_each(|server| server.shutdown(Duration::ZERO));
        match (self, stopped) {
            (Interruption::Failed(_) | Interruption::Exited, Err(reason)) if summary.is_damaged() => {
                Err(super::Damaged(reason).into())
            }
            // This is more important than an error from the stop.
            (Interruption::Failed(error), _) => Err(error),
            (Interruption::Exited, Err(reason)) if summary.has_lost_log() => {
                Err(replace::Lost(reason).into())
            }
            (Interruption::Exited, Err(reason)) => {
                Err(anyhow::anyhow!("the member stopped during startup: {reason}"))
            }
            // A clean exit without a stop request means that the member was removed.
            (Interruption::Exited, Ok(())) => Err(replace::Removed.into()),
            (Interruption::Stopped, stopped) => stopped.map(|()| None).map_err(anyhow::Error::msg),
        }
    }
}

/// Waits until the member has published itself. Calls `show_pages` repeatedly once that takes long.
fn await_publication(
    member: &node::RunningMember,
    lookout: Option<&Lookout>,
    stop: &Stop,
    show_pages: impl Fn(),
) -> Result<(), Interruption> {
    let begun = Instant::now();
    let mut deadline = PUBLISH_TIMEOUT;
    loop {
        let is_published = member.wait_published(WATCH_INTERVAL);
        if let Some(lost) = lookout.and_then(|lookout| lookout.check(Phase::Starting)) {
            return Err(Interruption::Failed(lost));
        }
        if is_published {
            return Ok(());
        }
        if member.has_ended() {
            return Err(Interruption::Exited);
        }
        if stop.came() {
            return Err(Interruption::Stopped);
        }
        if begun.elapsed() >= startup_pages::DELAY {
            show_pages();
        }
        if begun.elapsed() >= deadline {
            log!(Warn, "the member has not published itself yet", "took" => format!("{:?}", begun.elapsed()));
            deadline += PUBLISH_TIMEOUT;
        }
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
    let identity =
        traces::Identity::new(&settings.service_name, &settings.instance_id, |name| std::env::var(name).ok());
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
