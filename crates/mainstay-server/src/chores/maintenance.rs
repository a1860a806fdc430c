//! `--auto-maintenance`: reclaims free space in the database, and clears NOSPACE alarms when there is room again.
//!
//! A chore makes the calls that an operator would make: `Defragment` for this member only (the call blocks an etcd
//! member), and `Alarm`, which goes through the log. It compacts only the store of the API server. [`rules`] decides
//! when to make the calls, and [`sizes`] asks the other members for their database sizes.

mod rules;
mod sizes;

use std::{
    collections::BTreeMap,
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use config::{AutoCompaction, Settings};
use node::{Caller, Port, RunningMember, Summary};
use proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use telemetry::log;
use types::MemberId;

use self::{
    rules::{Compactor, Defragmenter, Room, Size},
    sizes::Others,
};
use crate::{membership::peers, support::housekeeping::Housekeeping};

/// Interval between checks of the database and the alarms.
const INTERVAL: Duration = Duration::from_millis(500);
/// Time after which the reason for a persistent alarm is logged again.
const LOG_AGAIN: Duration = Duration::from_secs(60);

struct Maintainer {
    port: Port,
    summary: Arc<Summary>,
    others: Option<Others>,
    /// `--max-request-bytes`.
    request_bytes_max: u64,
    /// The advice to log when this member's own database is full.
    remedy: &'static str,
    /// Whether the history is compacted when the database is filling up.
    compacts: bool,
}

/// The state while alarms are active.
#[derive(Default)]
struct Waiting {
    /// The time since which each unresponsive member has not answered.
    silent: BTreeMap<MemberId, Instant>,
    /// The last remedy that was logged, and when.
    logged: Option<(&'static str, Instant)>,
}

/// Starts the maintenance if the flag is set. It ends with the member.
///
/// # Errors
/// Fails if a thread cannot be started.
pub(crate) fn start(
    member: &RunningMember,
    housekeeping: &Housekeeping,
    questions: Option<peer::Questions>,
    settings: &Settings,
) -> io::Result<()> {
    if !settings.compaction.auto_maintenance {
        return Ok(());
    }
    let others = questions.map(|questions| Others::new(questions, peers::client_tls(settings)));
    log!(Info, "enabled automatic maintenance");
    spawn(
        member,
        housekeeping,
        others,
        settings.limits.request_bytes_max,
        remedy(settings.compaction.auto),
        false,
    )
}

/// See [`crate::program::maintain_own_store`].
pub(crate) fn start_alone(
    member: &RunningMember,
    housekeeping: &Housekeeping,
    request_bytes_max: u64,
    compacts: bool,
) -> io::Result<()> {
    let remedy = if compacts {
        "delete objects, or restart with a higher --quota-backend-bytes"
    } else {
        "restart without --etcd-compaction-interval=0, or with a higher --quota-backend-bytes"
    };
    spawn(member, housekeeping, None, request_bytes_max, remedy, compacts)
}

fn spawn(
    member: &RunningMember,
    housekeeping: &Housekeeping,
    others: Option<Others>,
    request_bytes_max: u64,
    remedy: &'static str,
    compacts: bool,
) -> io::Result<()> {
    let summary = member.handle().summary();
    housekeeping.spawn(async move |port| {
        Maintainer { port, summary, others, request_bytes_max, remedy, compacts }.run().await;
    })
}

impl Maintainer {
    async fn run(&self) {
        let mut defragmenter = Defragmenter::default();
        let mut waiting = Waiting::default();
        let mut compactor = Compactor::default();
        loop {
            tokio::time::sleep(INTERVAL).await;
            if let Err(error) = self.look(&mut compactor, &mut defragmenter, &mut waiting).await
                && waiting.is_news("")
            {
                log!(Warn, "automatic maintenance has failed; trying again", "error" => error.to_string());
            }
        }
    }

    async fn look(
        &self,
        compactor: &mut Compactor,
        defragmenter: &mut Defragmenter,
        waiting: &mut Waiting,
    ) -> Result<(), node::Error> {
        let alarms = self.summary.alarms().into_iter().filter(|alarm| alarm.alarm() == AlarmType::Nospace);
        let alarmed: Vec<MemberId> = alarms.map(|alarm| MemberId(alarm.member_id)).collect();
        let (mut size, revision) = self.status().await?;
        if self.compacts
            && let Some(revision) = compactor.due(size, revision, !alarmed.is_empty())
        {
            let request = pb::CompactionRequest { revision, physical: true };
            // This fails if the API server has already compacted further.
            if self.port.compact(Caller::internal(), request).await.is_ok() {
                log!(Warn, "compacted the history early, because the store is filling up", "state" => size.to_string());
            }
            size = self.size().await?;
        }
        let begun = Instant::now();
        if defragmenter.is_due(size, !alarmed.is_empty(), begun) {
            self.port.defragment(Caller::internal(), pb::DefragmentRequest {}).await?;
            let before = std::mem::replace(&mut size, self.size().await?);
            defragmenter.finished(before, size, begun, Instant::now());
        }
        if alarmed.is_empty() {
            *waiting = Waiting::default();
            return Ok(());
        }
        self.clear(&alarmed, size, waiting).await
    }

    async fn size(&self) -> Result<Size, node::Error> {
        Ok(self.status().await?.0)
    }

    /// The size of the database, and its revision.
    async fn status(&self) -> Result<(Size, i64), node::Error> {
        let status = self.port.status(Caller::internal(), pb::StatusRequest {}).await?;
        let size = Size::new(status.db_size, status.db_size_in_use, status.db_size_quota);
        Ok((size, status.header.map_or(0, |header| header.revision)))
    }

    /// Clears the members' alarms if all members have room. Otherwise logs advice for the operator.
    async fn clear(&self, alarmed: &[MemberId], own: Size, waiting: &mut Waiting) -> Result<(), node::Error> {
        if !own.has_room(self.request_bytes_max) {
            waiting.explain(self.summary.member_id, &own.to_string(), self.remedy);
            return Ok(());
        }
        let list = pb::MemberListRequest { linearizable: false };
        let members = self.port.member_list(Caller::internal(), list).await?.members;
        for member in members.iter().filter(|member| member.id != self.summary.member_id.0) {
            let (id, Some(others)) = (MemberId(member.id), &self.others) else { continue };
            let answer = others.ask(member).await;
            let room = waiting.room(id, &answer);
            if let Some(remedy) = rules::obstacle(room, alarmed.contains(&id), self.request_bytes_max) {
                waiting.explain(id, &answer.to_string(), remedy);
                return Ok(());
            }
        }
        // Alarms for ids that are not members stay active, because they do not depend on any database size.
        for id in alarmed.iter().filter(|id| members.iter().any(|member| member.id == id.0)) {
            let action = AlarmAction::Deactivate.into();
            let alarm = AlarmType::Nospace.into();
            let reply = self
                .port
                .alarm(Caller::internal(), pb::AlarmRequest { action, member_id: id.0, alarm })
                .await?;
            // Another member may have cleared the alarm first.
            if !reply.alarms.is_empty() {
                log!(Info, "cleared the alarm NOSPACE: there is free space again", "member-id" => id.to_string());
            }
        }
        *waiting = Waiting::default();
        Ok(())
    }
}

/// The advice to log when a member's own database is full.
fn remedy(compaction: AutoCompaction) -> &'static str {
    match compaction {
        AutoCompaction::Off => {
            "no automatic compaction is set: `mainstay compact` removes the history now, and \
             --auto-compaction-retention does so regularly; if that frees too little, delete keys or raise \
             --quota-backend-bytes"
        }
        AutoCompaction::Periodic(_) | AutoCompaction::Revision(_) => {
            "wait for the next automatic compaction, which keeps the history within --auto-compaction-retention; \
             `mainstay compact` removes that history now; if this frees too little, delete keys or raise --quota-backend-bytes"
        }
    }
}

impl Waiting {
    fn room(&mut self, id: MemberId, answer: &sizes::Answer) -> Room {
        let since = self.silent.remove(&id).unwrap_or_else(Instant::now);
        match answer {
            sizes::Answer::Size(size) => Room::Known(*size),
            sizes::Answer::Unknown(_) => Room::Unknown,
            sizes::Answer::Silent(_) => {
                self.silent.insert(id, since);
                Room::Silent(since.elapsed())
            }
        }
    }

    fn is_news(&mut self, remedy: &'static str) -> bool {
        let is_known = self.logged.is_some_and(|(last, at)| last == remedy && at.elapsed() < LOG_AGAIN);
        if !is_known {
            self.logged = Some((remedy, Instant::now()));
        }
        !is_known
    }

    fn explain(&mut self, member: MemberId, state: &str, remedy: &'static str) {
        if self.is_news(remedy) {
            log!(Warn, "the alarm NOSPACE stays until there is free space",
                "member-id" => member.to_string(), "state" => state, "do" => remedy);
        }
    }
}
