//! The endpoints of a cluster and their connections.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use http::uri::{Authority, PathAndQuery, Scheme, Uri};
use tokio::task::JoinSet;

use super::{
    Endpoint,
    check::{check, status},
    connection::{Connection, Load, SILENT, Silence},
    endpoint::without_login,
    monitor::Monitor,
    race::first,
    tls::Files,
};
use crate::{
    Tls,
    decide::{
        health::{Health, is_inability, is_outage, is_unreachable},
        retry::{Failure, NO_LEADER, UNAVAILABLE},
    },
};

/// Maximum number of connections to a member. A new connection is opened when all streams that the server
/// allows are in use. At this limit, calls wait for a free stream instead.
const CONNECTIONS_MAX: usize = 64;
/// A member that has sent no data for this long is checked before it gets a write.
const IDLE: Duration = Duration::from_secs(3);

/// The endpoints of a cluster, and how to connect to them.
#[derive(Clone, Debug)]
pub(crate) struct PoolOptions {
    pub(crate) endpoints: Vec<String>,
    /// Whether endpoints without a scheme use TLS.
    pub(crate) secure: bool,
    pub(crate) tls: Tls,
    pub(crate) silence: Silence,
}

/// Why a pool cannot be created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadEndpoint {
    /// The text is not a valid server address.
    #[error("endpoint {endpoint:?}: {reason}")]
    Endpoint {
        /// As given, but without user name and password.
        endpoint: String,
        /// The reason why it is invalid.
        reason: &'static str,
    },
    /// Certificates or keys are invalid.
    #[error("{0}")]
    Tls(String),
}

#[derive(Debug)]
pub(crate) struct Pool {
    members: Vec<Arc<Member>>,
    /// The member to try first. It is the one that responded last, so that a dead member only delays one
    /// call.
    preferred: AtomicUsize,
    /// Set when a member was lost or stopped responding. Cleared when a member confirms that there is a
    /// leader.
    needs_check: Arc<AtomicBool>,
    /// `None` if there is only one member, which gets all calls anyway.
    monitor: Option<Monitor>,
}

#[derive(Debug)]
pub(super) struct Member {
    endpoint: Endpoint,
    /// Scheme and authority of its URLs.
    target: (Scheme, Authority),
    tls: Option<Files>,
    silence: Silence,
    connections: Mutex<Vec<Connection>>,
    /// Held while a call connects, so that concurrent calls share the new connection.
    connecting: tokio::sync::Mutex<()>,
    /// Whether a loss or a failure was reported, and no connection was opened since.
    is_lost: AtomicBool,
    /// Shared with the pool.
    needs_check: Arc<AtomicBool>,
}

impl Pool {
    /// # Errors
    /// Fails at the first invalid endpoint or file.
    pub(crate) fn new(options: &PoolOptions) -> Result<Pool, BadEndpoint> {
        let needs_check = Arc::new(AtomicBool::new(false));
        let member = |text: &String| {
            let endpoint = Endpoint::parse(text, options.secure)
                .map_err(|reason| BadEndpoint::Endpoint { endpoint: without_login(text), reason })?;
            let tls = endpoint.secure.then(|| Files::new(options.tls.clone()));
            if let Some(files) = &tls {
                files.load().map_err(BadEndpoint::Tls)?;
            }
            Ok(Arc::new(Member {
                target: endpoint.target(),
                endpoint,
                tls,
                silence: options.silence,
                connections: Mutex::default(),
                connecting: tokio::sync::Mutex::new(()),
                is_lost: AtomicBool::new(false),
                needs_check: Arc::clone(&needs_check),
            }))
        };
        let members: Vec<_> = options.endpoints.iter().map(member).collect::<Result<_, _>>()?;
        let monitor = (members.len() > 1).then(|| Monitor::new(members.len()));
        Ok(Pool { members, preferred: AtomicUsize::new(0), needs_check, monitor })
    }

    pub(crate) fn len(&self) -> usize {
        self.members.len()
    }

    /// The numbers of all members, in the order in which they are tried.
    pub(crate) fn all(&self) -> Vec<usize> {
        let first = self.preferred.load(Ordering::Relaxed);
        let count = self.members.len();
        (0..count).map(|offset| (first + offset) % count).collect()
    }

    /// The URL of a method.
    ///
    /// # Errors
    /// Fails if `path` is not a valid path.
    pub(crate) fn url(&self, member: usize, path: &str) -> Result<Uri, http::Error> {
        self.members[member].url(path)
    }

    pub(crate) fn name(&self, member: usize) -> String {
        self.members[member].endpoint.to_string()
    }

    /// Makes a member the first choice, after it has replied.
    pub(crate) fn prefer(&self, member: usize) {
        self.preferred.store(member, Ordering::Relaxed);
    }

    /// Makes the next call start with another member, to distribute the load.
    pub(crate) fn use_round_robin(&self) {
        self.preferred.fetch_add(1, Ordering::Relaxed);
    }

    /// Makes the next call start with another member, after this one has not replied in time.
    pub(crate) fn avoid(&self, member: usize) {
        self.needs_check.store(true, Ordering::Relaxed);
        let next = (member + 1) % self.members.len();
        // This fails if another call has already chosen a different member, which is fine.
        let _ = self.preferred.compare_exchange(member, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// Removes a broken connection.
    pub(crate) fn forget(&self, member: usize, broken: &Connection) {
        self.needs_check.store(true, Ordering::Relaxed);
        let member = &self.members[member];
        let removed = member.kept().extract_if(.., |kept| Arc::ptr_eq(&kept.load, &broken.load)).count();
        // Each call on it reports the break, and the last may do so after a new connection was opened.
        if removed > 0 {
            member.note_loss("the connection broke");
        }
    }

    /// Whether the leader may have been lost. Other members keep forwarding writes to a lost leader until they notice
    /// the loss.
    pub(crate) fn needs_check(&self) -> bool {
        self.needs_check.load(Ordering::Relaxed)
    }

    /// Records that there is a leader.
    pub(crate) fn mark_checked(&self) {
        self.needs_check.store(false, Ordering::Relaxed);
    }

    /// Records what the failure of a call reveals about a member.
    pub(crate) fn note_failure(&self, member: usize, failure: &Failure) {
        if is_unreachable(failure) {
            self.avoid(member);
            for connection in self.members[member].kept().iter() {
                connection.load.reaches_member.store(false, Ordering::Relaxed);
            }
        }
        if let Some(monitor) =
            self.monitor.as_ref().filter(|_| is_inability(failure) || is_unreachable(failure))
        {
            monitor.note(member, Health::NotServing);
        }
    }

    /// Asks a member whether it can serve.
    ///
    /// # Errors
    /// Returns the reason if the connection is refused, or the handshake fails.
    pub(crate) async fn check(&self, member: usize) -> Result<Health, String> {
        check(&self.members[member]).await
    }

    /// Checks that a member is behind a connection, before the first write on it. A proxy accepts connections while its
    /// member is down, and its error would leave the result of the write unknown.
    ///
    /// # Errors
    /// Returns why the write must go to another member.
    pub(crate) async fn check_if_new(&self, member: usize, connection: &Connection) -> Result<(), Failure> {
        let reaches_member = &connection.load.reaches_member;
        let Some(monitor) = self.monitor.as_ref().filter(|_| !reaches_member.load(Ordering::Relaxed)) else {
            return Ok(());
        };
        match status(&self.members[member], connection).await {
            Err(failure) if !failure.is_answer() => Err(Failure::NotSent(failure.reason())),
            Err(failure) if is_outage(&failure) => {
                monitor.note(member, Health::NotServing);
                Err(Failure::NotSent(failure.reason()))
            }
            // A member that cannot serve gives its own reason when it gets the write.
            _ => {
                reaches_member.store(true, Ordering::Relaxed);
                Ok(())
            }
        }
    }

    /// Checks a member before a write, if it has sent nothing for a while. A write to a member that has
    /// frozen in that time would have an unknown result.
    ///
    /// # Errors
    /// Returns why the write must go to another member.
    pub(crate) async fn check_if_idle(&self, member: usize, connection: &Connection) -> Result<(), Failure> {
        let Some(monitor) = self.monitor.as_ref().filter(|_| connection.load.silence() >= IDLE) else {
            return Ok(());
        };
        let health = self.check(member).await.map_err(Failure::NotSent)?;
        monitor.note(member, health);
        match health {
            Health::Serving | Health::Unknown => Ok(()),
            Health::NotServing => Err(Failure::NotReady { code: UNAVAILABLE, message: NO_LEADER.to_owned() }),
            Health::Silent => Err(Failure::NotSent(SILENT.to_owned())),
        }
    }

    /// Chooses a member from `left`, removes it from the list, and returns its connection. Members that can
    /// serve are preferred, and among them those with an open connection. Otherwise the first successful new
    /// connection is used.
    ///
    /// # Errors
    /// Returns the last error if no member in `left` can be reached.
    pub(crate) async fn connection(&self, left: &mut Vec<usize>) -> Result<(usize, Connection), String> {
        let mut best = left.len();
        if let Some(monitor) = &self.monitor {
            monitor.start(&self.members);
            best = monitor.sort(left);
        }
        let connected = left[..best].iter().find_map(|at| Some((*at, self.members[*at].connection()?)));
        let (at, connection) = match connected {
            Some(connected) => connected,
            None => {
                let tries = left.clone().into_iter().map(|at| {
                    let member = Arc::clone(&self.members[at]);
                    async move { member.connect().await.map(|connection| (at, connection)) }
                });
                first(tries, "there are no endpoints".to_owned()).await?
            }
        };
        left.retain(|other| *other != at);
        if let Some(monitor) = &self.monitor {
            monitor.note_call(at);
        }
        Ok((at, connection))
    }

    /// Connects to all members that have no connection yet, and from now on checks them all.
    pub(crate) async fn connect_all(&self) {
        if let Some(monitor) = &self.monitor {
            monitor.check_all();
            monitor.start(&self.members);
        }
        let mut tries = JoinSet::new();
        for member in self.members.iter().filter(|member| member.connection().is_none()) {
            let member = Arc::clone(member);
            // Errors are ignored, because the next call tries to connect again.
            tries.spawn(async move { drop(member.connect().await) });
        }
        while tries.join_next().await.is_some() {}
    }
}

impl Member {
    pub(super) fn url(&self, path: &str) -> Result<Uri, http::Error> {
        let (scheme, authority) = self.target.clone();
        let path = PathAndQuery::try_from(path)?;
        Uri::builder().scheme(scheme).authority(authority).path_and_query(path).build()
    }

    /// Whether it has calls that wait for a reply, and whether it has open streams.
    pub(super) fn activity(&self) -> (bool, bool) {
        let kept = self.kept();
        let any = |count: fn(&Load) -> &AtomicUsize| {
            kept.iter().any(|connection| count(&connection.load).load(Ordering::Relaxed) > 0)
        };
        (any(|load| &load.waiting), any(|load| &load.open))
    }

    /// Closes all connections. Their calls fail as if the member had exited.
    pub(super) fn disconnect(&self) {
        self.note_loss(SILENT);
        self.kept().drain(..).for_each(|connection| connection.close());
    }

    /// Only the first loss is a warning, because a member that is down fails every new attempt.
    fn note_loss(&self, reason: &str) {
        self.needs_check.store(true, Ordering::Relaxed);
        if self.is_lost.swap(true, Ordering::Relaxed) {
            tracing::debug!(endpoint = %self.endpoint, reason, "still not connected");
        } else {
            tracing::warn!(endpoint = %self.endpoint, reason, "not connected");
        }
    }

    fn kept(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An open connection for the next call; `None` if a new one is needed.
    fn connection(&self) -> Option<Connection> {
        let mut kept = self.kept();
        let before = kept.len();
        let mut has_unused = false;
        kept.retain(|connection| !connection.has_ended());
        if kept.len() < before {
            self.note_loss("the connection has ended");
        }
        // At most one idle connection is kept.
        kept.retain(|connection| connection.load.calls() > 0 || !std::mem::replace(&mut has_unused, true));
        match kept.iter().find(|connection| !connection.is_full()) {
            None if kept.len() >= CONNECTIONS_MAX => least_used(&kept),
            free => free.cloned(),
        }
    }

    pub(super) async fn connect(&self) -> Result<Connection, String> {
        let _connecting = self.connecting.lock().await;
        if let Some(connection) = self.connection() {
            return Ok(connection);
        }
        let opened = Connection::open(&self.endpoint, self.tls.as_ref(), self.silence).await;
        let mut kept = self.kept();
        match opened {
            Ok(connection) => {
                kept.push(connection.clone());
                if self.is_lost.swap(false, Ordering::Relaxed) {
                    tracing::info!(endpoint = %self.endpoint, "connected again");
                }
                Ok(connection)
            }
            Err(reason) => {
                self.needs_check.store(true, Ordering::Relaxed);
                // The server may limit connections, too. The call then waits for a free stream.
                least_used(&kept).ok_or(reason).inspect_err(|reason| self.note_loss(reason))
            }
        }
    }
}

fn least_used(connections: &[Connection]) -> Option<Connection> {
    let open = connections.iter().filter(|connection| !connection.has_ended());
    open.min_by_key(|connection| connection.load.calls()).cloned()
}
