//! Compares this member's keys with the other members' keys, and raises CORRUPT alarms (contract/semantics.md
//! 10): before clients are served, and periodically on the leader. A chore requests the hashes, and
//! `judge` evaluates them.

mod judge;

use std::{
    future::{Future, pending},
    io,
    sync::{Arc, mpsc},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail};
use judge::{Asked, Own, Verdict};
use node::{Caller, Port, Summary};
use peer::{HashRefusal, Questions};
use proto::etcdserverpb::{
    AlarmRequest, AlarmType, HashKvRequest, MemberListRequest, alarm_request::AlarmAction,
};
use telemetry::log;
use tokio::time::{MissedTickBehavior, interval_at};
use types::MemberId;

use crate::support::housekeeping::Housekeeping;

/// The enabled checks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Checks {
    /// Whether to compare before clients are served after a restart.
    pub(crate) initial: bool,
    /// Interval of complete comparisons; `None` for never.
    pub(crate) periodic: Option<Duration>,
    /// How often the hashes stored by compactions are compared; `None` for never.
    pub(crate) compaction: Option<Duration>,
}

/// Requests hashes from this member, and through it from its peers.
struct Checker {
    port: Port,
    summary: Arc<Summary>,
    questions: Questions,
    /// The timeout for each response.
    timeout: Duration,
}

/// Compares the keys before clients are served.
///
/// # Errors
/// Fails if another member has different keys, or if this member cannot compute its hash.
pub(crate) fn check_initially(
    housekeeping: &Housekeeping,
    summary: Arc<Summary>,
    questions: Questions,
    timeout: Duration,
) -> Result<()> {
    let (sender, result) = mpsc::channel();
    housekeeping.spawn(async move |port| {
        let _ = sender.send(Checker { port, summary, questions, timeout }.initial().await);
    })?;
    let checked = result.recv().unwrap_or_else(|_| Err(anyhow!("the member has stopped")));
    if let Err(error) = &checked {
        log!(Error, "checkInitialHashKV failed", "error" => error.to_string());
    }
    checked
}

/// Starts the periodic checks that are enabled.
///
/// # Errors
/// Like [`Housekeeping::spawn`].
pub(crate) fn start(
    checks: Checks,
    housekeeping: &Housekeeping,
    summary: Arc<Summary>,
    questions: Questions,
    timeout: Duration,
) -> io::Result<()> {
    if checks.periodic.is_none() && checks.compaction.is_none() {
        return Ok(());
    }
    if let Some(interval) = checks.periodic {
        log!(Info, "enabled corruption checking",
            "local-member-id" => summary.member_id.to_string(),
            "interval" => log::duration(interval));
    }
    housekeeping.spawn(async move |port| {
        let checker = Checker { port, summary, questions, timeout };
        let periodic = every(checks.periodic, async || checker.periodic().await);
        tokio::join!(periodic, checker.watch_compactions(checks.compaction));
    })
}

async fn every<F: Future<Output = ()>>(interval: Option<Duration>, mut work: impl FnMut() -> F) {
    let Some(interval) = interval else { return pending().await };
    let mut ticks = interval_at(tokio::time::Instant::now() + interval, interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        work().await;
    }
}

impl Checker {
    fn me(&self) -> MemberId {
        self.summary.member_id
    }

    fn leads(&self) -> bool {
        self.summary.leader() == Some(self.me())
    }

    async fn initial(&self) -> Result<()> {
        let me = self.me();
        log!(Info, "starting initial corruption check",
            "local-member-id" => me.to_string(), "timeout" => log::duration(self.timeout));
        let own = self.own().await.with_context(|| format!("{me} failed to fetch hash"))?;
        let asked = self.ask(own.hash.revision).await?;
        match judge::initial(me, &own.hash, &asked) {
            Verdict::Corrupt(_) => bail!("{me} found data inconsistency with peers"),
            Verdict::Incomplete => {
                log!(Warn, "initial corruption check: no other member to compare with",
                "local-member-id" => me.to_string());
            }
            Verdict::Equal(compared) => log!(Info, "initial corruption checking passed; no corruption",
                "local-member-id" => me.to_string(), "number-of-peers-checked" => compared),
        }
        Ok(())
    }

    async fn periodic(&self) {
        if !self.leads() {
            return;
        }
        if let Err(error) = self.compare_all().await {
            log!(Warn, "failed to check hash KV", "error" => error.to_string());
        }
    }

    async fn compare_all(&self) -> Result<()> {
        let before = self.own().await?;
        let asked = self.ask(before.hash.revision).await?;
        // A linearizable read makes this member catch up with everything that its peers have applied so far.
        self.port.member_list(Caller::internal(), MemberListRequest { linearizable: true }).await?;
        let after = self.own().await?;
        match judge::periodic(self.me(), &before, &after, &asked) {
            Verdict::Corrupt(ids) => self.raise(&ids).await,
            Verdict::Incomplete => {
                log!(Warn, "peer corruption check: no other member to compare with");
            }
            Verdict::Equal(compared) => {
                log!(Info, "finished peer corruption check", "number-of-peers-checked" => compared);
            }
        }
        Ok(())
    }

    /// Compares the hashes that compactions have stored, newest first. Stops at the first hash that can be compared
    /// with all members.
    async fn watch_compactions(&self, interval: Option<Duration>) {
        // The newest revision that was compared with all members.
        let checked = std::cell::Cell::new(0);
        every(interval, async || {
            if self.leads()
                && let Err(error) = self.compare_compactions(&checked).await
            {
                log!(Warn, "failed to check compaction hashes", "error" => error.to_string());
            }
        })
        .await;
    }

    async fn compare_compactions(&self, checked: &std::cell::Cell<i64>) -> Result<()> {
        log!(Info, "starting compact hash check",
            "local-member-id" => self.me().to_string(), "timeout" => log::duration(self.timeout));
        let mut hashes = self.port.compaction_hashes(Caller::internal(), ()).await?;
        hashes.retain(|hash| hash.revision > checked.get());
        let mut looked_at = 0;
        for own in hashes.iter().rev() {
            looked_at += 1;
            let asked = self.ask(own.revision).await?;
            if asked.is_empty() {
                continue;
            }
            match judge::compaction(self.me(), own, &asked) {
                Verdict::Incomplete => continue,
                Verdict::Equal(_) => checked.set(own.revision),
                Verdict::Corrupt(ids) => self.raise(&ids).await,
            }
            break;
        }
        log!(Info, "finished compaction hash check", "number-of-hashes-checked" => looked_at);
        Ok(())
    }

    async fn own(&self) -> Result<Own> {
        let reply = self.port.hash_kv(Caller::internal(), HashKvRequest { revision: 0 }).await?;
        Ok(Own {
            hash: node::KvHash {
                hash: reply.hash,
                revision: reply.hash_revision,
                compacted: reply.compact_revision,
            },
            newest: reply.header.map_or(0, |header| header.revision),
        })
    }

    /// Requests the hash from all other members, one URL after the other.
    async fn ask(&self, revision: i64) -> Result<Vec<Asked>> {
        let list = MemberListRequest { linearizable: false };
        let members = self.port.member_list(Caller::internal(), list).await?.members;
        let mut asked = Vec::new();
        for member in members.into_iter().filter(|member| member.id != self.me().0) {
            let mut answer = Err(HashRefusal::Other("it has no peer URL".into()));
            for url in &member.peer_ur_ls {
                answer = self.questions.hash_kv(url, revision, self.timeout).await;
                let Err(error) = &answer else { break };
                log!(Warn, "failed hash kv request", "local-member-id" => self.me().to_string(),
                    "requested-revision" => revision, "remote-peer-endpoint" => url.as_str(),
                    "error" => error.to_string());
            }
            asked.push(Asked { id: MemberId(member.id), urls: member.peer_ur_ls, answer });
        }
        Ok(asked)
    }

    /// Raises the alarm for corrupt members.
    async fn raise(&self, ids: &[MemberId]) {
        for id in ids {
            let request = AlarmRequest {
                action: AlarmAction::Activate.into(),
                member_id: id.0,
                alarm: AlarmType::Corrupt.into(),
            };
            if let Err(error) = self.port.alarm(Caller::internal(), request).await {
                log!(Warn, "the alarm could not be raised; the next check tries again",
                    "member-id" => id.to_string(), "error" => error.to_string());
            }
        }
    }
}
