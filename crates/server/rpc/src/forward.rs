//! Forwards requests that only the leader can answer (upstream: server/etcdserver/v3_server.go).

use std::{cell::Cell, future::Future, pin::Pin, sync::Arc, time::Duration};

use node::Error;
use proto::etcdserverpb::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Member};
use serve::Fate;
use tokio::time::{sleep, timeout};
use types::MemberId;

use crate::{errors::Reason, port::Summary};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);
/// How often to check whether the member that was asked is still the leader.
const LOOK: Duration = Duration::from_millis(100);

/// The result of a forwarded request. `None`: there was no usable answer, so the request may be retried.
pub type Asked<T> = Pin<Box<dyn Future<Output = Option<Result<T, Reason>>> + Send>>;

/// Sends requests to the leader. Dropping a future discards the answer, but does not cancel the leader's
/// work.
pub trait AskLeader: Send + Sync {
    /// Renews a lease. Returns its TTL, 0 when the lease is gone.
    fn renew(&self, leader: MemberId, id: i64) -> Asked<i64>;

    /// The remaining time of a lease; TTL -1 when the lease is gone. The header may be empty.
    fn time_to_live(
        &self,
        leader: MemberId,
        request: LeaseTimeToLiveRequest,
    ) -> Asked<LeaseTimeToLiveResponse>;

    /// Makes a learner a voter, on behalf of the user of `token`. Returns all members.
    fn promote(&self, leader: MemberId, id: u64, token: Option<String>) -> Asked<Vec<Member>>;
}

/// Forwards requests when this member is not the leader.
#[derive(Clone)]
pub(crate) struct Forward {
    pub(crate) ask: Arc<dyn AskLeader>,
    /// Timeout for all attempts together.
    pub(crate) timeout: Duration,
    /// This member.
    pub(crate) member_id: MemberId,
}

/// What happens if a request is executed twice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Nothing changes. An attempt is therefore abandoned when the member that was asked loses leadership.
    Harmless,
    /// The result may differ. An attempt is therefore never abandoned early, and after an attempt without an answer,
    /// no error may say that the request has had no effect.
    Harmful,
}

impl Forward {
    /// Asks the leader until there is an answer. If this member is the leader, calls `own`.
    pub(crate) async fn run<T>(
        &self,
        summary: &Summary,
        repeat: Repeat,
        own: impl AsyncFn() -> Result<T, Error>,
        ask: impl Fn(&dyn AskLeader, MemberId) -> Asked<T>,
    ) -> Result<T, Reason> {
        let is_unanswered = Cell::new(false);
        let attempts = async {
            loop {
                match summary.leader() {
                    None => {}
                    Some(leader) if leader == self.member_id => {
                        let before = is_unanswered.replace(true);
                        let answer = own().await;
                        is_unanswered.set(before);
                        if !matches!(answer, Err(Error::NotPrimary | Error::NotLeader)) {
                            return Ok(answer?);
                        }
                    }
                    Some(leader) => {
                        let before = is_unanswered.replace(true);
                        let lost = async {
                            while repeat == Repeat::Harmful || summary.leader() == Some(leader) {
                                sleep(LOOK).await;
                            }
                        };
                        tokio::select! {
                            answer = ask(&*self.ask, leader) => if let Some(answer) = answer {
                                is_unanswered.set(before);
                                return answer;
                            },
                            () = lost => {}
                        }
                    }
                }
                sleep(PAUSE).await;
            }
        };
        let answer = match timeout(self.timeout, attempts).await {
            Ok(answer) => answer,
            Err(_) if summary.leader().is_none() => Err(Reason::NoLeader),
            Err(_) => Err(Reason::Timeout),
        };
        let is_in_doubt = repeat == Repeat::Harmful && is_unanswered.get();
        answer.map_err(|reason| {
            if is_in_doubt && reason.status().fate() != Fate::Unknown {
                Reason::TimeoutConnectionLost
            } else {
                reason
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection that never answers.
    struct Silent;

    impl AskLeader for Silent {
        fn renew(&self, _: MemberId, _: i64) -> Asked<i64> {
            Box::pin(async { None })
        }

        fn time_to_live(&self, _: MemberId, _: LeaseTimeToLiveRequest) -> Asked<LeaseTimeToLiveResponse> {
            Box::pin(async { None })
        }

        fn promote(&self, _: MemberId, _: u64, _: Option<String>) -> Asked<Vec<Member>> {
            Box::pin(async { None })
        }
    }

    #[tokio::test]
    async fn without_a_leader_forwarding_fails_with_no_leader() {
        let forward = Forward { ask: Arc::new(Silent), timeout: 2 * PAUSE, member_id: MemberId(1) };
        let own = async || Err(Error::NotPrimary);
        let summary = Summary::Member(Arc::default());
        let answer = forward.run(&summary, Repeat::Harmless, own, |ask, leader| ask.renew(leader, 1));
        assert_eq!(answer.await, Err(Reason::NoLeader));
    }
}
