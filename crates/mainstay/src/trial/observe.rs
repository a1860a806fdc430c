//! The rounds of a trial: it samples the members' metrics, compares when that is due, and saves its record.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use doctor::Metrics;
use node::NodeHandle;
use proto::etcdserverpb as pb;

use super::{
    cluster::Cluster,
    compare,
    disk::Keeper,
    learner::Learner,
    options::Options,
    record::{Ending, Record, Verdict},
    remarks, tell,
    usage::Sample,
};

/// The longest interval between two rounds.
const ROUND: Duration = Duration::from_secs(15);
/// The same before the first comparison.
const FIRST_ROUNDS: Duration = Duration::from_secs(1);
/// After this time, the user is told why nothing is compared.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// etcd applies no write while it reads its database for a hash. A voter then rests this many times as long.
const REST_FACTOR: u32 = 100;

/// What is remembered of a voter between rounds.
#[derive(Default)]
struct Visit {
    sample: Option<Sample>,
    due: Option<Instant>,
    /// The compaction whose hash was asked for last.
    compaction: i64,
}

struct Observer<'a> {
    cluster: &'a mut Cluster,
    record: &'a mut Record,
    options: &'a Options,
    visits: BTreeMap<u64, Visit>,
    sample: Option<Sample>,
    /// The trial's compact revision when it had caught up. It has the hashes of later compactions.
    first_compaction: Option<i64>,
}

/// Runs until the voters no longer list the trial as a learner, which its own member may not hear of.
/// `record` is consistent at each `await`.
pub(super) async fn run(
    learner: &Learner,
    cluster: &mut Cluster,
    record: &mut Record,
    keeper: &Keeper,
    options: &Options,
) -> Ending {
    let mut observer =
        Observer { cluster, record, options, visits: BTreeMap::new(), sample: None, first_compaction: None };
    let (begun, seconds) = (Instant::now(), observer.record.seconds);
    let mut told = None;
    loop {
        let own = learner.handle();
        observer.record.seconds = seconds + begun.elapsed().as_secs_f64();
        let round = observer.round(own.as_ref()).await;
        if let Ok(Some(ending)) = round {
            return ending;
        }
        let record = &mut *observer.record;
        record.obstacle = round.err().map(|error| format!("{error:#}"));
        record.seconds = seconds + begun.elapsed().as_secs_f64();
        let trouble = keeper.save(record).or(record.obstacle.clone());
        if begun.elapsed() > SILENCE_MAX && trouble != told {
            trouble.iter().for_each(|why| tell(&format!("Warning: {why}")));
            told = trouble;
        }
        // The rounds slow down, so that a short trial has figures too.
        let pause =
            if own.is_some() { (begun.elapsed() / 4).clamp(FIRST_ROUNDS, ROUND) } else { FIRST_ROUNDS };
        tokio::time::sleep(pause.min(options.compare_every)).await;
    }
}

/// Asks the voters once more, since they may show what has ended the trial, such as a client of the v2 API.
pub(super) async fn renew_remarks(cluster: &mut Cluster, record: &mut Record) {
    for member in cluster.members().await.map(|(_, members)| members).unwrap_or_default() {
        if let Some(voter) = record.voters.get_mut(&format!("{:x}", member.id))
            && let Ok(reached) = cluster.reach(&member).await
        {
            let page = cluster.metrics(&reached.endpoint).await;
            voter.remarks = remarks::of_voter(&member.name, &reached.status, page.as_ref(), record.has_users);
        }
    }
}

impl Observer<'_> {
    async fn round(&mut self, own: Option<&NodeHandle>) -> Result<Option<Ending>> {
        let (_, members) = self.cluster.members().await?;
        match members.iter().find(|member| self.record.is_own(member)) {
            None => return Ok(Some(Ending::Removed)),
            Some(seat) if !seat.is_learner => return Ok(Some(Ending::Promoted)),
            Some(_) => {}
        }
        for (id, voter) in &mut self.record.voters {
            if members.iter().all(|member| format!("{:x}", member.id) != *id) {
                voter.obstacle = Some("it has left the cluster".to_owned());
                voter.remarks.clear();
            }
        }
        let own = own.with_context(|| {
            format!(
                "the trial has not caught up yet. If that lasts, check that the voters can connect to {}, and read trial.log",
                self.record.peer_urls.join(",")
            )
        })?;
        let page = Metrics::read(&telemetry::page());
        self.record.usage.add(&mut self.sample, &page);
        let compacted = page.value("etcd_debugging_mvcc_compact_revision").unwrap_or(0.0) as i64;
        let compaction = Some(compacted).filter(|now| now > self.first_compaction.get_or_insert(compacted));
        for member in members.into_iter().filter(|member| !member.is_learner) {
            if let Err(error) = self.visit(&member, own, compaction).await {
                let voter = self.record.voters.entry(format!("{:x}", member.id)).or_default();
                voter.obstacle = Some(format!("{error:#}"));
                voter.name = member.name;
            }
        }
        Ok(None)
    }

    /// `compaction` is the newest one that the trial has carried out itself.
    async fn visit(&mut self, member: &pb::Member, own: &NodeHandle, compaction: Option<i64>) -> Result<()> {
        let reached = self.cluster.reach(member).await?;
        let page = self.cluster.metrics(&reached.endpoint).await;
        // What the cluster has now may have come with the copy.
        self.record.counted_to.get_or_insert(reached.status.header.unwrap_or_default().revision);
        let is_outdated = self.record.verdict() == Verdict::Outdated;
        let visit = self.visits.entry(member.id).or_default();
        let voter = self.record.voters.entry(format!("{:x}", member.id)).or_default();
        voter.name.clone_from(&member.name);
        voter.version.clone_from(&reached.status.version);
        voter.endpoint = Some(reached.endpoint);
        voter.remarks =
            remarks::of_voter(&member.name, &reached.status, page.as_ref(), self.record.has_users);
        page.iter().for_each(|page| voter.usage.add(&mut visit.sample, page));
        if visit.due.is_some_and(|due| Instant::now() < due) {
            return Ok(());
        }
        let revision = if reached.status.db_size.unsigned_abs() <= self.options.scan_bytes_max {
            0
        } else {
            match compaction.filter(|revision| page.as_ref().is_some_and(|page| has_hash(page, *revision))) {
                Some(revision) if revision != visit.compaction => revision,
                Some(_) if !is_outdated => return Ok(()),
                None if page.is_none() => {
                    bail!("its database is above --scan-up-to, and it shows no metrics")
                }
                Some(_) | None => {
                    bail!("its database is above --scan-up-to, so the trial waits for a compaction")
                }
            }
        };
        visit.compaction = revision;
        let mut spent = Duration::ZERO;
        let compared = compare::with(&reached.client, own, revision, &mut spent).await;
        let interval = if compared.is_ok() { self.options.compare_every } else { Duration::ZERO };
        visit.due = Some(Instant::now() + interval.max(spent * REST_FACTOR));
        let compare::Compared { compacted, revision, difference } = compared?;
        voter.obstacle = None;
        let count = if difference.is_some() { &mut voter.different } else { &mut voter.equal };
        *count += 1;
        if *count == 1 {
            let result = if difference.is_some() { "DIFFERS from" } else { "equals" };
            tell(&format!("At revision {revision}, the trial's data {result} that of {}.", member.name));
        }
        voter.first_difference = voter.first_difference.take().or(difference);
        self.record.note_comparison(compacted, revision);
        self.record.compared_at = Some(backup::clock().to_string());
        Ok(())
    }
}

/// Whether a voter has finished this compaction since its start, and so answers with the hash that it took on the way.
fn has_hash(page: &Metrics, revision: i64) -> bool {
    let value = |name: &str| page.value(&format!("etcd_debugging_mvcc_{name}"));
    let finished = value("db_compaction_total_duration_milliseconds_count");
    value("compact_revision") == Some(revision as f64)
        && finished > Some(0.0)
        && finished >= value("index_compaction_pause_duration_milliseconds_count")
}
