//! Connects a network thread to `serve`: passes on its calls and requests, and runs its background tasks.

use std::{rc::Rc, time::Duration};

use node::Outage;
use serve::{Answer, App, Peer, RequestBody};
use tokio::{
    sync::watch,
    task::{JoinError, JoinSet},
    time::sleep,
};

use crate::{
    call::{Call, Opening},
    pages,
    port::Summary,
    service,
    thread::Thread,
};

/// Streams that require a leader end after this many election timeouts without one.
const LEADERLESS_TIMEOUTS_MAX: u32 = 3;

impl Thread {
    /// Whether a service in [`crate::Config::routes`] answers a request. Returns the request, too, because a
    /// future keeps room for whatever it has borrowed.
    fn judge(&self, request: http2::Request<Opening>) -> (http2::Request<Opening>, bool) {
        let opening = request.head.note.get_or_init(|| Opening::of(self, &request.head.parts));
        let is_mounted = matches!(opening, Opening::Mounted);
        (request, is_mounted)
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
            service::run(call).await;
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
    let pause = election_timeout.max(Duration::from_millis(2));
    loop {
        summary.has_leader().changed(true).await;
        // etcd checks all the time, so on average its first check comes this long after the loss.
        sleep(pause / 2).await;
        let mut without = 0;
        while summary.leader().is_none() {
            without += 1;
            if without >= LEADERLESS_TIMEOUTS_MAX {
                lost.send_modify(|count| *count += 1);
            }
            // Not an interval: after a pause of the process, that would make up for all missed checks at once.
            sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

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
