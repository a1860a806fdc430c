//! State shared by the calls of one network thread.

use std::{cell::Cell, rc::Rc, sync::Arc};

use node::Outage;
use serve::exchange::Cut;
use tokio::{
    sync::{Semaphore, watch},
    time::Instant,
};

use crate::{
    config::Common,
    errors::Reason,
    fairness::Queues,
    member::MemberClient,
    metrics::{Metrics, Shard},
    watch_memory::{ConnectionWatchers, UnreadBodies},
};

/// Maximum number of requests of locks and elections that read stored keys at the same time. The core builds their
/// replies before they can be charged, and a short request may return a long key.
const KEY_READS_MAX: usize = 32;

/// State shared by the calls of one network thread.
pub(crate) struct Thread {
    pub(crate) member: MemberClient,
    pub(crate) common: Arc<Common>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) shard: Arc<Shard>,
    /// State shared by the thread's connections.
    pub(crate) net: Rc<serve::Thread>,
    /// Changes whenever this member was without a leader for too long.
    pub(crate) leaderless: watch::Sender<u64>,
    /// Why this member cannot serve, for streams that report it.
    pub(crate) outage: watch::Sender<Option<Outage>>,
    /// Cache for [`Thread::is_late`]: the time of the last check, and the cutoff. Calls that started before the cutoff
    /// are slow.
    late_since: Cell<(Instant, Option<Instant>)>,
    /// Memory for a short reply. Only the call that is being polled uses it.
    pub(crate) spare: Cell<Vec<u8>>,
    pub(crate) queues: Queues,
    pub(crate) connection_watchers: ConnectionWatchers,
    pub(crate) unread_bodies: UnreadBodies,
    /// Has [`KEY_READS_MAX`] permits, and is never closed.
    pub(crate) key_reads: Arc<Semaphore>,
}

impl Thread {
    pub(crate) fn new(member: MemberClient, common: Arc<Common>, net: &Rc<serve::Thread>) -> Thread {
        Thread {
            outage: watch::Sender::new(member.summary.outages().current()),
            member,
            metrics: Arc::clone(&common.metrics),
            shard: common.metrics.shard(net.index),
            queues: Queues::new(Arc::clone(&common.contention)),
            common,
            net: Rc::clone(net),
            leaderless: watch::Sender::new(0),
            late_since: Cell::new((Instant::now(), None)),
            spare: Cell::default(),
            connection_watchers: ConnectionWatchers::default(),
            unread_bodies: UnreadBodies::default(),
            key_reads: Arc::new(Semaphore::new(KEY_READS_MAX)),
        }
    }

    /// Whether a call that began at `started` has run long enough to be logged as slow. Calls that are
    /// checked at the same instant share one cutoff.
    pub(crate) fn is_late(&self, started: Instant) -> bool {
        let now = self.net.now();
        let (mut known, mut since) = self.late_since.get();
        if known != now {
            let slow = self.common.slow;
            (known, since) = (now, now.checked_sub(slow.unary.min(slow.read)));
            self.late_since.set((known, since));
        }
        since.is_some_and(|since| started < since)
    }

    /// Ends a stream on shutdown. If the client requires a leader, also ends it when there is no leader. A stream that
    /// `renews` leases then ends early, so that its client can renew them at another member in time.
    pub(crate) fn stream_cut(&self, needs_leader: bool, renews: bool) -> Cut {
        let net = Rc::clone(&self.net);
        let mut leaderless = self.leaderless.subscribe();
        let mut outage = self.outage.subscribe();
        Box::pin(async move {
            let leader_lost = async {
                let is_lost = needs_leader
                    && tokio::select! {
                        changed = leaderless.changed() => changed.is_ok(),
                        Ok(()) = leader_outage(&mut outage), if renews => true,
                    };
                if is_lost { Reason::NoLeader } else { std::future::pending().await }
            };
            tokio::select! {
                () = net.draining() => Reason::Stopped.status(),
                reason = leader_lost => reason.status(),
            }
        })
    }
}

/// Waits until the member begins to report that it has no leader.
async fn leader_outage(outage: &mut watch::Receiver<Option<Outage>>) -> Result<(), watch::error::RecvError> {
    loop {
        outage.changed().await?;
        if *outage.borrow() == Some(Outage::NoLeader) {
            return Ok(());
        }
    }
}
