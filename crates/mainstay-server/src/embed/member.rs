//! A member that runs on a thread of the embedding program.

use std::{
    sync::{Arc, Condvar, Mutex, MutexGuard},
    thread::{self, JoinHandle},
    time::Duration,
};

use mainstay_client::{Client, Settings};
use os::IgnorePoison;
use telemetry::scope::{self, Scope};

use crate::{
    Config, Error,
    embed::{port::Port, sockets::Sockets},
    lifecycle::{
        life::{Host, Prepared},
        running::Running,
        starting,
        stop::Stop,
    },
    membership::peers,
    support::pause::{Paused, Threads},
};

/// A running member. Dropping it stops the member like [`Member::stop`].
#[derive(Debug)]
pub struct Member {
    shared: Arc<Shared>,
    stop: Stop,
    thread: Option<JoinHandle<()>>,
    start_timeout: Duration,
    paused: Option<Paused>,
    _ports: Vec<Port>,
    _sockets: Option<Sockets>,
}

/// The state that the member's thread shares with its owner.
#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Replaced at each start, because a member may restart by itself to repair its data.
    serving: Option<Serving>,
    ended: Option<Result<(), Error>>,
}

#[derive(Clone, Debug)]
struct Serving {
    summary: Arc<node::Summary>,
    threads: Threads,
    endpoints: Vec<String>,
    tls: client::Tls,
}

impl Member {
    /// Starts a member, and returns when it serves clients. That needs a majority of its cluster, so start the first
    /// members of a new cluster at the same time, or let the later ones `join`.
    ///
    /// # Errors
    /// See [`Error`]. Nothing is left running after an error.
    pub fn start(config: Config) -> Result<Member, Error> {
        let member = Member::launch(config)?;
        member.wait_ready()?;
        Ok(member)
    }

    /// Begins starting the member, and returns immediately.
    pub(crate) fn launch(mut config: Config) -> Result<Member, Error> {
        let mut ports = Vec::new();
        let mut sockets = None;
        if !config.is_placed() && config.has_free_ports {
            ports = vec![Port::new().map_err(Error::failed)?, Port::new().map_err(Error::failed)?];
            config = config.alone_at(&ports[0].url, &ports[1].url);
        } else if !config.is_placed() {
            let sockets = sockets.insert(Sockets::new().map_err(Error::failed)?);
            config = config.alone_at(&sockets.url("client"), &sockets.url("peer"));
        }
        let (command_line, mut settings) = config.load()?;
        let shared = Arc::<Shared>::default();
        let stop = Stop::default();
        let mut owner = Owner(Arc::clone(&shared));
        let stops = stop.clone();
        let life = move || {
            starting::log_notices(&std::mem::take(&mut settings.notices));
            let ended = Prepared::new(settings, command_line).and_then(|mut prepared| {
                prepared.embedded = config.embedded;
                prepared.run(&stops, &mut owner)
            });
            owner.0.state().ended = Some(ended.map(drop).map_err(Error::failed));
        };
        let scope = Scope::new(config.log);
        let thread = thread::Builder::new().name("member".into()).stack_size(proto::STACK_BYTES);
        let thread = thread.spawn(move || scope::within(Some(scope), life)).map_err(Error::failed)?;
        let start_timeout = config.start_timeout;
        Ok(Member {
            shared,
            stop,
            thread: Some(thread),
            start_timeout,
            paused: None,
            _ports: ports,
            _sockets: sockets,
        })
    }

    /// Waits until the member serves clients.
    pub(crate) fn wait_ready(&self) -> Result<(), Error> {
        let starts = |state: &mut State| state.serving.is_none() && state.ended.is_none();
        let waited = self.shared.changed.wait_timeout_while(self.shared.state(), self.start_timeout, starts);
        match &*waited.ignore_poison().0 {
            State { ended: Some(ended), .. } => {
                ended.clone().and(Err(Error::Failed("it has stopped".into())))
            }
            State { serving: Some(_), .. } => Ok(()),
            State { serving: None, .. } => Err(Error::NotReady(self.start_timeout)),
        }
    }

    fn serving(&self) -> Option<Serving> {
        self.shared.state().serving.clone()
    }

    /// The URLs that the member advertises to clients.
    pub fn endpoints(&self) -> Vec<String> {
        self.serving().map(|serving| serving.endpoints).unwrap_or_default()
    }

    /// The settings for a client of this member, to which credentials can be added. With TLS, they use the member's own
    /// certificate.
    pub fn client_settings(&self) -> Settings {
        let settings = Settings::new(self.endpoints());
        let is_secure = |url: &String| config::Url::parse(url).is_ok_and(|url| url.scheme().is_tls());
        match self.serving().filter(|now| now.endpoints.iter().any(is_secure)) {
            Some(serving) => settings.tls(serving.tls.to_raw()),
            None => settings,
        }
    }

    /// Connects a new client to this member.
    ///
    /// # Errors
    /// Like [`Client::connect`].
    pub async fn client(&self) -> Result<Client, mainstay_client::Error> {
        Client::connect(self.client_settings()).await
    }

    /// Whether the member is running. It exits by itself if it is removed from its cluster, or after a failure, which
    /// [`Member::stop`] then returns.
    pub fn is_running(&self) -> bool {
        self.shared.state().ended.is_none()
    }

    /// Whether the member believes that it leads its cluster. That can change at any time.
    pub fn is_leader(&self) -> bool {
        let leads = |Serving { summary, .. }| summary.leader() == Some(summary.member_id);
        self.is_running() && self.serving().is_some_and(leads)
    }

    /// The member's id, and the id of the leader that it knows.
    pub(crate) fn view(&self) -> Option<(types::MemberId, Option<types::MemberId>)> {
        self.serving().map(|serving| (serving.summary.member_id, serving.summary.leader()))
    }

    /// Stops the member: it lets open calls finish ([`Config::stop_timeout`]), hands over its leadership and closes its
    /// files. This blocks for a few seconds at most.
    ///
    /// # Errors
    /// Returns the reason if the member has failed, now or before.
    pub fn stop(mut self) -> Result<(), Error> {
        self.end()
    }

    pub(crate) fn kill(mut self) -> Result<(), Error> {
        self.stop.kill();
        self.end()
    }

    pub(crate) fn set_paused(&mut self, paused: bool) {
        if paused != self.is_paused() {
            self.paused = self.serving().filter(|_| paused).map(|serving| serving.threads.pause());
        }
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    fn end(&mut self) -> Result<(), Error> {
        self.stop.request();
        self.paused = None;
        // The join result can be ignored, because the shared state also records a panic.
        let _ = self.thread.take().map(JoinHandle::join);
        self.shared.state().ended.clone().unwrap_or(Ok(()))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Only `stop` can return the error.
        let _ = self.end();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }
}

/// The member's thread uses this to notify its owner.
struct Owner(Arc<Shared>);

impl Host for Owner {
    fn ready(&mut self, running: &Running, settings: &config::Settings) -> anyhow::Result<()> {
        self.0.state().serving = Some(Serving {
            summary: running.member.handle().summary(),
            threads: running.threads.clone(),
            endpoints: settings.cluster.advertise_client.iter().map(ToString::to_string).collect(),
            tls: peers::client_tls(settings),
        });
        self.0.changed.notify_all();
        Ok(())
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.state().ended.get_or_insert_with(|| Err(Error::Failed("its thread has panicked".into())));
        self.0.changed.notify_all();
    }
}
