//! The other members, as seen by the core, the tasks and the request handlers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard, atomic::AtomicU64},
};

use consensus::Message;
use node::{BatchPermit, PeerAddress, PeerInput, RunningCluster, Standing};
use os::IgnorePoison;
use telemetry::{log, metrics};
use tokio::{runtime::Handle, sync::Semaphore, time::Instant};
use types::MemberId;

use crate::{
    announcement::Announcement,
    compat::{self, PEER_URLS, SERVER_FROM},
    config::Config,
    dial::Dialer,
    founding::OwnFounding,
    peer::Peer,
    urls::{Picker, Url},
    wire::Decoded,
};

/// Maximum number of senders outside the configuration whose addresses are stored, so that they can get
/// responses.
const REMOTES_MAX: usize = 64;
/// Maximum size of posted messages in memory, over all connections, in bytes.
const POSTED_BYTES_MAX: usize = 1 << 30;
/// Maximum number of snapshot files that are received at the same time.
const SNAPSHOTS_MAX: usize = 4;
/// Maximum number of members that restore their data from this one at the same time. It is low, because each
/// transfer causes heavy disk reads.
const DONATIONS_MAX: usize = 1;

/// State shared by a transport and its servers.
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) dialer: Dialer,
    /// What the other members have last listed, and when. Locked while they are asked.
    pub(crate) member_lists: tokio::sync::Mutex<Option<(Vec<RunningCluster>, Instant)>>,
    pub(crate) founding: OwnFounding,
    pub(crate) runtime: Handle,
    pub(crate) started: Instant,
    /// Permits for bytes of posted messages.
    pub(crate) posted: Arc<Semaphore>,
    /// Permits for receiving snapshot files.
    pub(crate) snapshots: Arc<Semaphore>,
    /// Permits for members that restore their data.
    pub(crate) donations: Arc<Semaphore>,
    /// Counter for the temporary names of snapshot files.
    pub(crate) received: AtomicU64,
    /// The standing of this member; `None` until the core has started.
    standing: RwLock<Option<Standing>>,
    others: RwLock<Others>,
    start: StartTasks,
}

/// Starts tasks of a peer. Always `tasks::start`; a function pointer avoids a module cycle.
pub(crate) type StartTasks = fn(&Arc<Shared>, &Arc<Peer>, Tasks);

/// The kinds of tasks that a peer has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tasks {
    /// Post messages while there is no stream.
    Pipeline,
    /// Read the streams that the other member writes.
    Streams,
    /// Measure the latency to the other member's addresses and ask for its version. These tasks replace earlier probes.
    Probes,
}

#[derive(Default)]
struct Others {
    peers: BTreeMap<u64, Arc<Peer>>,
    /// Senders that this member does not yet know as members, because it lags behind. They get responses too.
    remotes: BTreeMap<u64, Arc<Peer>>,
    removed: BTreeSet<u64>,
    stopped: bool,
}

/// Why a message is not passed to raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unwanted {
    Removed,
    Mismatch,
}

impl Unwanted {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Unwanted::Removed => "cannot process message from removed member",
            Unwanted::Mismatch => "cannot process message to mismatch member",
        }
    }
}

/// Counts the bytes of one stream. It caches the last sender's counter, because the sender rarely changes.
#[derive(Default)]
pub(crate) struct Received(Option<(u64, Arc<telemetry::Counter>)>);

impl Received {
    fn add(&mut self, from: u64, bytes: usize) {
        self.0.take_if(|(known, _)| *known != from);
        let find =
            || (from, metrics().network_peer_received_bytes_total.with(&[&MemberId(from).to_string()]));
        self.0.get_or_insert_with(find).1.add(bytes as u64);
    }
}

impl Shared {
    pub(crate) fn new(config: Config, runtime: Handle, start: StartTasks) -> Shared {
        Shared {
            dialer: Dialer::new(config.way.clone(), config.dial_timeout),
            member_lists: tokio::sync::Mutex::default(),
            config,
            runtime,
            founding: OwnFounding::default(),
            started: Instant::now(),
            posted: Arc::new(Semaphore::new(POSTED_BYTES_MAX)),
            snapshots: Arc::new(Semaphore::new(SNAPSHOTS_MAX)),
            donations: Arc::new(Semaphore::new(DONATIONS_MAX)),
            received: AtomicU64::new(0),
            standing: RwLock::default(),
            others: RwLock::default(),
            start,
        }
    }

    /// The lock may be poisoned, but the maps are consistent: every change is a single insertion or removal.
    fn read(&self) -> RwLockReadGuard<'_, Others> {
        self.others.read().ignore_poison()
    }

    fn write(&self) -> RwLockWriteGuard<'_, Others> {
        self.others.write().ignore_poison()
    }

    /// A member of the configuration.
    pub(crate) fn peer(&self, id: u64) -> Option<Arc<Peer>> {
        self.read().peers.get(&id).cloned()
    }

    pub(crate) fn announce(&self, standing: Standing) {
        *self.standing.write().ignore_poison() = Some(standing);
    }

    /// See [`node::Peers::standing`].
    pub(crate) fn standing(&self, id: MemberId) -> Option<Standing> {
        if id == self.config.id {
            return *self.standing.read().ignore_poison();
        }
        // If etcd has taken a member's place, its streams show that before the next request for an announcement.
        let peer = self.peer(id.0).filter(|peer| peer.status.fails_over())?;
        peer.status.location().announcement.as_ref().map(|announcement| announcement.standing)
    }

    /// What a member, which may be this one, has last announced.
    pub(crate) fn announcement(&self, id: MemberId) -> Option<Announcement> {
        if id == self.config.id {
            return Some(Announcement { zone: self.config.zone.clone(), standing: self.standing(id)? });
        }
        self.peer(id.0)?.status.location().announcement.clone()
    }

    /// The other members of the configuration.
    pub(crate) fn peer_ids(&self) -> Vec<MemberId> {
        self.read().peers.keys().copied().map(MemberId).collect()
    }

    /// Like [`Shared::peer_ids`], with their state.
    pub(crate) fn peers(&self) -> Vec<Arc<Peer>> {
        self.read().peers.values().cloned().collect()
    }

    /// The member of the configuration that has this address.
    pub(crate) fn member_at(&self, url: &Url) -> Option<MemberId> {
        self.read().peers.values().find(|peer| peer.picker.has(url)).map(|peer| peer.id)
    }

    /// The receiver of messages to `id`: a member of the configuration, or a stored sender.
    pub(crate) fn receiver(&self, id: u64) -> Option<Arc<Peer>> {
        let others = self.read();
        others.peers.get(&id).or_else(|| others.remotes.get(&id)).cloned()
    }

    pub(crate) fn is_removed(&self, id: u64) -> bool {
        self.read().removed.contains(&id)
    }

    pub(crate) fn set_removed(&self, ids: Vec<MemberId>) {
        let mut others = self.write();
        others.removed = ids.into_iter().map(|id| id.0).collect();
        let Others { removed, remotes, .. } = &mut *others;
        remotes.retain(|id, remote| {
            let stays = !removed.contains(id);
            if !stays {
                remote.stop();
            }
            stays
        });
    }

    /// Applies a new configuration.
    pub(crate) fn set_peers(self: &Arc<Self>, named: Vec<PeerAddress>) {
        let mut others = self.write();
        if others.stopped {
            return;
        }
        let ids: BTreeSet<u64> = named.iter().map(|other| other.id.0).collect();
        let gone: Vec<u64> = others.peers.keys().filter(|id| !ids.contains(id)).copied().collect();
        for id in gone {
            if let Some(peer) = others.peers.remove(&id) {
                peer.stop();
                log!(Info, "removed remote peer", "local-member-id" => self.config.id.to_string(),
                    "removed-remote-peer-id" => peer.id.to_string());
            }
        }
        for PeerAddress { id, urls } in named {
            if id == self.config.id {
                continue;
            }
            match others.peers.get(&id.0) {
                Some(peer) => self.update(peer, &urls),
                None => {
                    if let Some(peer) = self.start_peer(id, &urls) {
                        others.peers.insert(id.0, peer);
                    }
                }
            }
            if let Some(remote) = others.remotes.remove(&id.0) {
                remote.stop();
            }
        }
    }

    fn update(self: &Arc<Self>, peer: &Arc<Peer>, urls: &[String]) {
        if peer.picker.update(urls) {
            (self.start)(self, peer, Tasks::Probes);
            log!(Info, "updated remote peer", "local-member-id" => self.config.id.to_string(),
                "updated-remote-peer-id" => peer.id.to_string(), "updated-remote-peer-urls" => urls.join(","));
        }
    }

    fn make(&self, id: MemberId, urls: &[String]) -> Option<Arc<Peer>> {
        let Some(picker) = Picker::new(urls) else {
            log!(Warn, "a member has no usable peer URL", "remote-peer-id" => id.to_string(),
                "remote-peer-urls" => urls.join(","));
            return None;
        };
        Some(Arc::new(Peer::new(self.config.id, id, picker)))
    }

    fn start_peer(self: &Arc<Self>, id: MemberId, urls: &[String]) -> Option<Arc<Peer>> {
        let peer = self.make(id, urls)?;
        for tasks in [Tasks::Pipeline, Tasks::Streams, Tasks::Probes] {
            (self.start)(self, &peer, tasks);
        }
        log!(Info, "added remote peer", "local-member-id" => self.config.id.to_string(),
            "remote-peer-id" => id.to_string(), "remote-peer-urls" => urls.join(","));
        Some(peer)
    }

    /// Stores the addresses of a sender that this member does not know as a member.
    pub(crate) fn add_remote(self: &Arc<Self>, id: u64, urls: &[String]) {
        let known = |others: &Others| {
            others.stopped
                || id == 0
                || id == self.config.id.0
                || others.peers.contains_key(&id)
                || others.remotes.contains_key(&id)
                || others.removed.contains(&id)
                || others.remotes.len() >= REMOTES_MAX
        };
        if known(&self.read()) {
            return;
        }
        let mut others = self.write();
        if known(&others) {
            return;
        }
        if let Some(remote) = self.make(MemberId(id), urls) {
            (self.start)(self, &remote, Tasks::Pipeline);
            log!(Info, "added new remote peer", "local-member-id" => self.config.id.to_string(),
                "remote-peer-id" => remote.id.to_string(), "remote-peer-urls" => urls.join(","));
            others.remotes.insert(id, remote);
        }
    }

    /// Stores the addresses of the sender of a request, from its headers.
    pub(crate) fn add_sender(self: &Arc<Self>, headers: &http::HeaderMap) {
        if let Some(id) = compat::parse_id(compat::text(headers, SERVER_FROM)) {
            self.add_remote_of(id, headers);
        }
    }

    /// Stores the addresses of member `id`, which has sent `headers`.
    pub(crate) fn add_remote_of(self: &Arc<Self>, id: u64, headers: &http::HeaderMap) {
        let urls = compat::text(headers, PEER_URLS);
        if !urls.is_empty() {
            let urls: Vec<String> = urls.split(',').map(str::to_owned).collect();
            self.add_remote(id, &urls);
        }
    }

    /// Closes all connections.
    pub(crate) fn stop(&self) {
        let mut others = self.write();
        others.stopped = true;
        let Others { peers, remotes, .. } = &mut *others;
        for peer in std::mem::take(peers).into_values().chain(std::mem::take(remotes).into_values()) {
            peer.stop();
        }
    }

    /// Checks that a message is for this member's raft. Logs the message if not.
    pub(crate) fn screen(&self, from: u64, to: u64) -> Result<(), Unwanted> {
        let local = || self.config.id.to_string();
        if self.is_removed(from) {
            log!(Warn, "rejected Raft message from removed member",
                "local-member-id" => local(), "removed-member-id" => MemberId(from).to_string());
            return Err(Unwanted::Removed);
        }
        if to != self.config.id.0 {
            log!(Warn, "rejected Raft message to mismatch member",
                "local-member-id" => local(), "mismatch-member-id" => MemberId(to).to_string());
            return Err(Unwanted::Mismatch);
        }
        Ok(())
    }

    /// Counts a decoded frame, and returns its raft message if it has one.
    pub(crate) fn take_in(&self, decoded: Decoded, bytes: usize, received: &mut Received) -> Option<Message> {
        let mut count = |from: u64| received.add(from, bytes);
        match decoded {
            Decoded::LinkHeartbeat => {
                count(0);
                None
            }
            Decoded::Ignored { kind, from } => {
                count(from);
                log!(Debug, "ignored a message of an unexpected type", "message-type" => kind);
                None
            }
            Decoded::Message(message) => {
                count(message.from);
                self.screen(message.from, message.to).ok()?;
                Some(message)
            }
        }
    }

    /// Passes a batch to the core. Returns `false` if the core has stopped.
    pub(crate) fn hand_over(&self, messages: Vec<Message>, permit: BatchPermit) -> bool {
        (self.config.deliver)(PeerInput::Batch(messages, permit))
    }

    pub(crate) fn report_unreachable(&self, id: MemberId) {
        (self.config.deliver)(PeerInput::Unreachable(id));
    }
}
