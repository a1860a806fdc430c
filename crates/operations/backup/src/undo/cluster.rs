//! How a backup relates to the cluster into which one of its states is to be written: whether it is that cluster's, and
//! how far it is behind. A backup's newest state is not the present.

use std::time::Duration;

use proto::etcdserverpb as pb;
use tokio::time::{Instant, sleep};
use types::KeyRange;

use super::range_of;
use crate::{
    Archive, Belonging, Target, Time, Until, belonging,
    belonging::Live,
    decide::jump::is_jump,
    error::{Error, Result},
    past::{Progress, Source, State, no_times},
    task::ticking,
};

/// How long a backup is waited for. One in a bucket is up to ten seconds behind.
const WAIT_MAX: Duration = Duration::from_secs(15);
/// The interval between two listings of a backup that is waited for.
const LIST_EVERY: Duration = Duration::from_millis(500);
/// The writer notes the revision once a second, so a state may be this many milliseconds older than a time.
const NOTED_EVERY: u64 = 1500;

/// Where a lineage of a backup ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct End {
    /// The newest revision that can be restored.
    pub revision: i64,
    /// All revisions from this one up to the newest can be restored.
    pub since: i64,
    /// Whether the cluster itself has written this lineage, and no later one.
    pub is_own: bool,
}

impl Live<'_> {
    /// The cluster's id and revision.
    ///
    /// # Errors
    /// `Cluster`.
    pub async fn header(self) -> Result<pb::ResponseHeader> {
        let request =
            pb::RangeRequest { key: range_of(self.prefix).key, count_only: true, ..Default::default() };
        Ok(self.client.range(request).await?.header.unwrap_or_default())
    }
}

async fn list(target: &Target, report: &dyn Fn(Progress)) -> Result<Archive> {
    let target = target.clone();
    ticking(move || Archive::read(&target), &|| report(Progress::Read(0))).await
}

fn foreign(target: &Target, why: &str) -> Error {
    Error::Misused(format!(
        "the backup at {} seems to belong to another cluster: {why}. Check --from and --endpoints; \
         --other-cluster compares them anyway",
        target.url()
    ))
}

impl Source {
    /// Like [`Source::state`], for a state that is to be written into a cluster. If a time is asked for that the backup
    /// has not reached, it is waited for.
    ///
    /// # Errors
    /// Also `Misused`, unless the state is an earlier one of that cluster, or `may_be_foreign` is set.
    pub async fn state_for(
        &self,
        live: Live<'_>,
        may_be_foreign: bool,
        until: Until,
        ranges: Vec<KeyRange>,
        report: &dyn Fn(Progress),
    ) -> Result<State> {
        if !may_be_foreign {
            self.check_owner(live, report).await?;
        }
        let Source::Backup { target, lineage } = self else { return self.state(until, ranges, report).await };
        if let Until::Time(time) = until {
            wait_for_time(target, lineage.as_deref(), live, time, report).await?;
        }
        let state = self.state(until, ranges, report).await?;
        let revision = live.header().await?.revision;
        if !may_be_foreign && revision < state.revision {
            let why = format!(
                "the cluster is at revision {revision}, behind the backup's revision {}",
                state.revision
            );
            return Err(foreign(target, &why));
        }
        Ok(state)
    }

    /// Checks that the cluster has written this backup, or was restored from it.
    ///
    /// # Errors
    /// `Misused` if not, and for a snapshot; `Cluster`, and the errors of a restore.
    pub async fn check_owner(&self, live: Live<'_>, report: &dyn Fn(Progress)) -> Result<()> {
        let target = match self {
            Source::Backup { target, .. } => target,
            Source::Snapshot(path) => {
                return Err(Error::Misused(format!(
                    "{} is a snapshot, which does not say which cluster it is from. If it is the right one, add \
                     --other-cluster",
                    path.display()
                )));
            }
        };
        match belonging(live, &live.header().await?, target, report).await? {
            Belonging::Own { .. } => Ok(()),
            Belonging::Other(why) | Belonging::Unknown(why) => Err(foreign(target, &why)),
        }
    }

    /// The end of the chosen lineage, or of the newest. If it is before the cluster's `revision`, it is waited for some
    /// seconds.
    ///
    /// # Errors
    /// `Misused` for a snapshot or an unknown lineage; `Missing`, `Target` and `Cluster`.
    pub async fn end(&self, live: Live<'_>, revision: i64, report: &dyn Fn(Progress)) -> Result<End> {
        let (target, lineage) = match self {
            Source::Backup { target, lineage } => (target, lineage),
            Source::Snapshot(path) => return Err(no_times(path)),
        };
        let cluster = live.header().await?.cluster_id;
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let archive = list(target, report).await?.without_noted_damage();
            let newest = archive.catalogue.restorable().ok_or_else(|| archive.nothing())?;
            let history = match lineage {
                Some(text) => archive.catalogue.lineage(text).map_err(Error::Misused)?,
                None => newest,
            };
            let is_own = history.lineage == newest.lineage && history.lineage.cluster.0 == cluster;
            let (since, newest) = history.spans().pop().unwrap_or_default();
            let end = End { revision: newest, since, is_own };
            // Nothing happens in the revisions that a restore skips.
            if newest >= revision || !is_own && is_jump(newest + 1, revision) || Instant::now() >= deadline {
                return Ok(end);
            }
            sleep(LIST_EVERY).await;
        }
    }
}

/// Waits until the backup knows what the cluster had at a time. Its newest state may lack the last writes before that
/// time, and an undo would take them back, too. Fails if it will never know.
async fn wait_for_time(
    target: &Target,
    lineage: Option<&str>,
    live: Live<'_>,
    time: Time,
    report: &dyn Fn(Progress),
) -> Result<()> {
    let header = live.header().await?;
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let (target, lineage) = (target.clone(), lineage.map(str::to_owned));
        let look = move || {
            let archive = Archive::read(&target)?;
            // Reading the state reports a time that the backup does not cover.
            let Ok((found, choice)) = archive.at_time(time, lineage.as_deref()) else { return Ok(None) };
            Ok(archive.catalogue.history(choice.full.name.lineage).cloned().map(|history| (found, history)))
        };
        let Some((found, history)) = ticking(look, &|| report(Progress::Read(0))).await? else {
            return Ok(());
        };
        let is_last =
            history.lineage.cluster.0 == header.cluster_id && history.newest() == Some(found.revision);
        let (known, revision) = (found.time.rounded_up(), found.revision);
        if !is_last && found.is_before_gap(time) {
            return Err(Error::Missing(format!(
                "the backup has no times between {known} and {time}, so writes from before that time could be undone, \
                 too; go back to {known} with --revision {revision}; \
                 the history of the prefix shows the later revisions"
            )));
        }
        if !is_last || revision >= header.revision || time.since(found.time) <= NOTED_EVERY {
            return Ok(());
        }
        // Only a writer that was running has noted the times of the later writes. Single full backups have no writer.
        let is_over = history.state.is_none_or(|state| state.ended);
        if is_over || Instant::now() >= deadline {
            let again = if is_over { "" } else { "try again when it has caught up, or " };
            return Err(Error::Missing(format!(
                "the backup ends at {known}, before {time}, and the cluster has later writes; {again}go back to its end \
                 with --revision {revision}"
            )));
        }
        sleep(LIST_EVERY).await;
    }
}
