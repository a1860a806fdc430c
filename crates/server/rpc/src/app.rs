//! Connects a network thread to `serve`: passes on its calls and requests, and runs its background tasks.

use std::{rc::Rc, time::Duration};

use serve::{Answer, App, Peer, RequestBody, Routes};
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
    /// Whether a service in [`crate::Config::routes`] handles a request. Takes and returns the request by value,
    /// because borrowing it would enlarge the caller's future.
    fn judge(&self, request: http2::Request<Opening>) -> (http2::Request<Opening>, bool) {
        let opening = request.head.note.get_or_init(|| Opening::of(self, &request.head.parts));
        let is_mounted = matches!(opening, Opening::Mounted);
        (request, is_mounted)
    }

    async fn call_mounted(
        self: Rc<Self>,
        net: Rc<serve::Thread>,
        peer: Rc<Peer>,
        request: http2::Request<Opening>,
    ) {
        if proto::pages::has_method(request.head.parts.uri.path()) {
            let handler = |call| Box::pin(pages::over_grpc::serve(self, call)) as _;
            return Routes::call_handler(Some(handler), net, peer, request).await;
        }
        self.common.routes.call(net, peer, request).await;
    }

    /// Passes the member's outages on to this thread's streams.
    async fn follow_outages(self: Rc<Self>) {
        loop {
            let seen = *self.outage.borrow();
            let outage = self.member.summary.outages().changed(seen).await;
            self.outage.send_replace(outage);
        }
    }
}

impl App for Thread {
    type Note = Opening;

    async fn call(self: Rc<Self>, net: Rc<serve::Thread>, peer: Rc<Peer>, request: http2::Request<Opening>) {
        let (request, is_mounted) = self.judge(request);
        if is_mounted {
            return Box::pin(self.call_mounted(net, peer, request)).await;
        }
        // The `Call` is large, so it is used in place instead of being moved.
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
            // If a background task panics, calls would wait forever. Propagating the panic ends the thread, which the
            // server detects.
            if let Err(Ok(panic)) = ended.map_err(JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

/// Updates `lost` whenever the member has been without a leader for too long (contract/semantics.md 5.16).
async fn watch_leader(summary: Summary, election_timeout: Duration, lost: watch::Sender<u64>) {
    let pause = election_timeout.max(Duration::from_millis(2));
    loop {
        summary.has_leader().changed(true).await;
        // etcd gives up on its leader later than we do, and then checks periodically. It ends these streams three to five
        // election timeouts after the fault, and a client that must list everything again gains nothing from an earlier end.
        sleep(pause * 3 / 2).await;
        let mut without = 0;
        while summary.leader().is_none() {
            without += 1;
            if without >= LEADERLESS_TIMEOUTS_MAX {
                lost.send_modify(|count| *count += 1);
            }
            // Not an `interval`, which would fire all missed ticks in a burst after the process was paused.
            sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// A process is paused when its machine is suspended, for example. The member may then briefly have no leader.
    #[tokio::test]
    async fn a_pause_of_the_process_counts_as_one_check() {
        let timeout = Duration::from_millis(20);
        let lost = watch::Sender::new(0);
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
