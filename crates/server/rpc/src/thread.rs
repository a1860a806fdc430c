//! State shared by the calls of one network thread.

use std::{cell::Cell, rc::Rc, sync::Arc, time::Duration};

use node::Outage;
use serve::{Answer, App, Peer, RequestBody, exchange::Cut};
use tokio::{
    sync::watch,
    task::{JoinError, JoinSet},
    time::{Instant, sleep},
};

use crate::{
    call::{Call, Opening},
    config::Common,
    errors::Reason,
    member::{MemberClient, Summary},
    metrics::{Metrics, Shard},
    pages,
};

/// Streams that require a leader end after this many election timeouts without one.
const LEADERLESS_TIMEOUTS_MAX: u32 = 3;

/// State shared by the calls of one network thread.
pub(crate) struct Thread {
    pub(crate) member: MemberClient,
    pub(crate) common: Arc<Common>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) shard: Arc<Shard>,
    /// State shared by the thread's connections.
    pub(crate) net: Rc<serve::Thread>,
    /// Changes whenever this member was without a leader for too long.
    leaderless: watch::Sender<u64>,
    /// Why this member cannot serve, for streams that report it.
    pub(crate) outage: watch::Sender<Option<Outage>>,
    /// The last time for which [`Thread::is_late`] was asked, and since when calls were late then.
    late_since: Cell<(Instant, Option<Instant>)>,
    /// Memory for a short reply. Only the call that is being polled uses it.
    pub(crate) spare: Cell<Vec<u8>>,
}

impl Thread {
    pub(crate) fn new(member: MemberClient, common: Arc<Common>, net: &Rc<serve::Thread>) -> Thread {
        Thread {
            outage: watch::Sender::new(member.summary.outages().current()),
            member,
            metrics: Arc::clone(&common.metrics),
            shard: common.metrics.shard(net.index),
            common,
            net: Rc::clone(net),
            leaderless: watch::Sender::new(0),
            late_since: Cell::new((Instant::now(), None)),
            spare: Cell::default(),
        }
    }

    /// Whether a service in [`crate::Config::routes`] answers a request. Returns the request, too, because a
    /// future keeps room for whatever it has borrowed.
    fn judge(&self, request: http2::Request<Opening>) -> (http2::Request<Opening>, bool) {
        let opening = request.head.note.get_or_init(|| Opening::of(self, &request.head.parts));
        let is_mounted = matches!(opening, Opening::Mounted);
        (request, is_mounted)
    }

    /// Whether a call that began at `started` takes so long that it is logged. All calls of a moment have the
    /// same limit.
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

    /// Passes the member's outages on to this thread's streams.
    async fn follow_outages(self: Rc<Self>) {
        loop {
            let seen = *self.outage.borrow();
            let outage = self.member.summary.outages().changed(seen).await;
            self.outage.send_replace(outage);
            if outage == Some(Outage::NoLeader) {
                self.leaderless.send_modify(|count| *count += 1);
            }
        }
    }

    /// Ends a stream on shutdown, or, if its client requires a leader, when there is none.
    pub(crate) fn stream_cut(&self, needs_leader: bool) -> Cut {
        let net = Rc::clone(&self.net);
        let mut leaderless = self.leaderless.subscribe();
        Box::pin(async move {
            let leader_lost = async {
                if needs_leader && leaderless.changed().await.is_ok() {
                    return Reason::NoLeader;
                }
                std::future::pending().await
            };
            tokio::select! {
                () = net.draining() => Reason::Stopped.status(),
                reason = leader_lost => reason.status(),
            }
        })
    }
}

impl App for Thread {
    type Note = Opening;

    async fn call(self: Rc<Self>, net: Rc<serve::Thread>, peer: Rc<Peer>, request: http2::Request<Opening>) {
        let (request, is_mounted) = self.judge(request);
        if is_mounted {
            return Box::pin(self.common.routes.call(net, peer, request)).await;
        }
        // The call stays where it was written, because it is large.
        let mut call = Call::open(self, &peer, request);
        if let Some(call) = &mut call {
            call.run().await;
        }
    }

    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: http::Request<RequestBody>) -> Answer {
        pages::answer(self, peer, request).await
    }

    async fn run(self: Rc<Self>) {
        let mut tasks = JoinSet::new();
        let member = self.member.clone();
        tasks.spawn_local(async move { member.port.drive_and_run_turns().await });
        tasks.spawn_local(watch_leader(
            self.member.summary.clone(),
            self.common.election_timeout,
            self.leaderless.clone(),
        ));
        tasks.spawn_local(Rc::clone(&self).follow_outages());
        while let Some(ended) = tasks.join_next().await {
            // After a panic, calls would wait forever. This one ends the thread, which is noticed.
            if let Err(Ok(panic)) = ended.map_err(JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

/// Changes `lost` whenever the member was without a leader for too long (contract/semantics.md 5.16).
async fn watch_leader(summary: Summary, election_timeout: Duration, lost: watch::Sender<u64>) {
    let mut without = 0;
    loop {
        // Not an interval: after a pause of the process, that would make up for all missed checks at once.
        sleep(election_timeout.max(Duration::from_millis(1))).await;
        without = if summary.leader().is_some() { 0 } else { without + 1 };
        if without >= LEADERLESS_TIMEOUTS_MAX {
            lost.send_modify(|count| *count += 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For example after the machine was suspended. The member may then have no leader for a moment.
    #[tokio::test]
    async fn a_pause_of_the_process_counts_as_one_check() {
        let (timeout, lost) = (Duration::from_millis(20), watch::Sender::new(0));
        let paused = async {
            std::thread::sleep(5 * timeout);
            sleep(Duration::from_millis(1)).await;
        };
        tokio::select! {
            biased;
            () = watch_leader(Summary::Member(Arc::default()), timeout, lost.clone()) => {}
            () = paused => {}
        }
        assert_eq!(*lost.borrow(), 0);
    }
}
