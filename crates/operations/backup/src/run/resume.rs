//! Decides where a backup continues: after the last changes that were stored, if the cluster still has the same history.

use std::time::Duration;

use client::Code;

use crate::{
    Cause, FORMAT, State, Target,
    archive::Archive,
    belonging::{
        owner::Claim,
        rival::{self, Role},
    },
    decide::{
        catalogue::{Full, History, Marker, View},
        chain::Chain,
        feed::Feed,
        follow::RevisionSum,
        names::{Lineage, Name},
        rival::{remaining_silence, silence_max},
    },
    error::{Error, Result},
    full::create_document,
    source::{Now, Source},
};

use super::{
    blocking,
    feed::{Ended, Watched},
    lock, memory,
};

/// Timeout for a member to resend the backup's newest revisions, so that they can be compared.
const TIMEOUT: Duration = Duration::from_secs(10);
/// After this many failed reads the newest changes count as lost.
const READS: u32 = 5;
/// The pause between two of these reads.
const READ_PAUSE: Duration = Duration::from_secs(5);

/// The initial state of a writer.
pub(crate) struct Start {
    /// The target, with the cluster's secret as its mask.
    pub(crate) target: Target,
    pub(crate) lineage: Lineage,
    /// The first revision to store.
    pub(crate) next: i64,
    pub(crate) watched: Watched,
    /// Why a new lineage was begun; `None` if the last one continues.
    pub(crate) anew: Option<String>,
    /// The newest full backup of the lineage before `next`.
    pub(crate) full: Option<Full>,
    /// The last state that the previous writer recorded.
    pub(crate) state: Option<State>,
    /// Links the next delta to the stored ones.
    pub(crate) chain: Option<Chain>,
    /// The size of the changes since the newest full backup.
    pub(crate) grown: u64,
    /// See [`History::ends_with_users`].
    pub(crate) doubts_users: bool,
}

/// A lineage that the last writer has found it cannot continue.
pub(crate) struct DeadEnd {
    pub(crate) lineage: Lineage,
    pub(crate) reason: String,
}

/// Decides whether the cluster's last lineage continues, or a new one begins.
///
/// # Errors
/// If the target or the cluster cannot be read, or the target belongs to another cluster.
pub(crate) async fn start(
    source: &Source,
    target: &Target,
    role: Role,
    dead_end: Option<DeadEnd>,
) -> Result<Start> {
    let mut archive = read(target).await?;
    let listed = tokio::time::Instant::now();
    let mut at = source.ask().await?;
    rival::check_unbarred(source, &archive).await?;
    let mut has_waited = false;
    for history in archive.catalogue.all().filter(|history| history.lineage.cluster == at.cluster) {
        let silence =
            history.state.map_or(0, |state| remaining_silence(&state, crate::clock(), target.pace()));
        has_waited |=
            rival::await_silence(source, &archive, history, role, Duration::from_millis(silence)).await?;
    }
    if has_waited {
        archive = read(target).await?;
        at = source.ask().await?;
    }
    // What a copy stores later must not stop the original's backup.
    let own = archive.viewed(View::Only(at.cluster));
    check_form(if own.catalogue.restorable().is_some() { &own } else { &archive })?;
    crate::plaintext::check_backup(source.client.settings(), &archive).await?;
    let memory = memory::recall(source, at.cluster, target).await?.memory;
    // Each process that gives up stays out of the queue for a while, so the last one begins anew.
    let has_vanished = !memory.fulls.is_empty() && archive.catalogue.fulls().next().is_none();
    if has_vanished && role != Role::Guest && lock::is_awaited(&source.client, target).await? {
        return Err(Error::Missing(format!(
            "{} is empty here, but the cluster has had a backup there: a mount may be missing, so another writer tries first",
            target.url()
        )));
    }
    let claim = Claim::new(source, &archive, &at, memory.owner).await?;
    archive.target = claim.mask(archive.target);
    let all = archive;
    let archive = all.viewed(View::Only(at.cluster));
    let last = archive.catalogue.lineages.last().cloned();
    // The names of vanished lineages are not used again: their objects may return.
    let numbers = memory.fulls.iter().map(|full| full.lineage.number.saturating_add(1));
    let number = numbers.fold(archive.catalogue.next_number(), u32::max);
    let dead_end = dead_end.filter(|end| last.as_ref().is_some_and(|last| last.lineage == end.lineage));
    let anew = match (&last, dead_end) {
        (None, _) if memory.fulls.is_empty() => "the cluster has no backup there yet".to_owned(),
        (None, _) => "the location is empty, but the cluster has had a backup there".to_owned(),
        (_, Some(end)) => end.reason,
        (Some(history), None) => match prove(source, &archive, history, &at).await? {
            Ok(start) => {
                let earlier = match role {
                    Role::Writer { .. } => go_back(source, &archive, history, &at).await?,
                    Role::Guest => None,
                };
                let target = claim.renew(source, archive.target).await?;
                return Ok(Start {
                    target,
                    doubts_users: history.ends_with_users(),
                    ..earlier.unwrap_or(start)
                });
            }
            Err(reason) => reason,
        },
    };
    let target = claim.begin(source, all, &at).await?.of_cluster(at.cluster);
    // A new lineage hides the last one, so no clock is trusted to show that its writer is gone.
    if let Some(history) = last {
        let silence = Duration::from_millis(silence_max(target.pace())).saturating_sub(listed.elapsed());
        if rival::await_silence(source, &archive, &history, role, silence).await? {
            at = source.ask().await?;
        }
    }
    let lineage = Lineage { number, cluster: at.cluster };
    // Without a quorum, no lineage is begun beside others.
    if !archive.catalogue.is_settled_on(at.cluster) && !source.is_without_quorum {
        let target = target.clone();
        blocking(move || target.create(&Marker::Unconfirmed(lineage).name(), b"")).await?;
    }
    let state = match role {
        Role::Writer { lease } => Some(claim_lineage(&target, lineage, &at, lease).await?),
        Role::Guest => None,
    };
    Ok(Start {
        chain: target.chain(at.revision + 1, None),
        target,
        lineage,
        next: at.revision + 1,
        watched: Watched::new(source.clone(), Feed::new(at.revision + 1, Vec::new())),
        anew: Some(anew),
        full: None,
        state,
        grown: 0,
        doubts_users: false,
    })
}

async fn read(target: &Target) -> Result<Archive> {
    let target = target.clone();
    blocking(move || Ok(Archive::read(&target)?.without_noted_damage())).await
}

/// Creates the first state of a lineage. If two clones begin it at the same time, only one succeeds.
async fn claim_lineage(target: &Target, lineage: Lineage, at: &Now, lease: Option<i64>) -> Result<State> {
    let state =
        State { format: FORMAT, time: at.time, revision: at.revision, writer: lease, ..State::default() };
    let target = target.clone();
    blocking(move || {
        if create_document(&target, &Name::State(lineage), &state)? {
            Ok(state)
        } else {
            Err(Error::Target {
                url: target.url().to_owned(),
                action: format!("{lineage} cannot be begun"),
                reason: "another process has just begun it".to_owned(),
                obstacle: None,
            })
        }
    })
    .await
}

/// Fails if this process would write unencrypted data to an encrypted backup, for example if `now` is called without keys.
fn check_form(archive: &Archive) -> Result<()> {
    let is_encrypted = archive.catalogue.fulls().next_back().is_some_and(|full| full.form.age);
    if !is_encrypted || archive.target.form().age {
        return Ok(());
    }
    Err(Error::Target {
        url: archive.target.url().to_owned(),
        action: "it is encrypted".to_owned(),
        reason: "--encrypt-to (on a member, --backup-encrypt-to) is missing; an unencrypted backup needs its own location"
            .to_owned(),
        obstacle: None,
    })
}

/// Like [`go_on`], if the cluster also has the users of the lineage. Equal keys prove all changes of users before the last
/// revision, but a cluster that went back may lack those after it.
async fn prove(
    source: &Source,
    archive: &Archive,
    history: &History,
    at: &Now,
) -> Result<std::result::Result<Start, String>> {
    let resumed = go_on(source, archive, history.clone(), at).await?;
    // Without a quorum, the cluster does not tell its users, and no change of them is stored.
    if resumed.is_err() || source.is_without_quorum {
        return Ok(resumed);
    }
    let stored = {
        let (archive, history) = (archive.clone(), history.clone());
        blocking(move || Ok(archive.last_users(&history))).await?
    };
    let current = match source.users(false, None).await {
        // etcd 3.4 lacks the call. Only full backups are taken of it.
        Err(Error::Cluster(error))
            if error.status().is_some_and(|status| status.code() == Code::Unimplemented) =>
        {
            stored
        }
        users => users?.0,
    };
    if current < stored {
        return Ok(Err("the users of the cluster went back to an earlier state: it was restored".to_owned()));
    }
    Ok(resumed)
}

/// Resumes before full backups that were taken while no writer ran, as far back as the cluster has the changes. The cluster
/// must have proved that it has the history of the newest full backup too.
async fn go_back(source: &Source, archive: &Archive, history: &History, at: &Now) -> Result<Option<Start>> {
    for revision in history.interruptions() {
        if let Ok(start) = go_on(source, archive, history.up_to(revision), at).await? {
            return Ok(Some(start));
        }
    }
    Ok(None)
}

/// Resumes the last lineage. The inner error is the reason why it cannot be resumed.
async fn go_on(
    source: &Source,
    archive: &Archive,
    history: History,
    at: &Now,
) -> Result<std::result::Result<Start, String>> {
    let Some(newest) = history.newest() else {
        return Ok(Err("the last lineage has no full backup".to_owned()));
    };
    if history.origin.zip(archive.target.origin).is_some_and(|(stored, own)| stored != own) {
        return Ok(Err("the last lineage has a different owner".to_owned()));
    }
    if at.revision < newest {
        return Ok(Err(format!(
            "the cluster went back from revision {newest} to {}: it was restored",
            at.revision
        )));
    }
    let sums = match last_sums(archive, &history, newest, READ_PAUSE).await? {
        Ok(sums) => sums,
        Err(reason) => return Ok(Err(reason)),
    };
    if sums.is_empty() {
        return Ok(Err(format!("it is unknown whether the cluster still has revision {newest}")));
    }
    let link = {
        let archive = archive.clone();
        let history = history.clone();
        blocking(move || Ok(archive.last_link(&history, newest))).await?
    };
    let feed = archive.target.unmask(Feed::new(newest + 1, sums));
    let mut watched = Watched::new(source.clone(), feed);
    let proved = tokio::time::timeout(TIMEOUT, watched.prove()).await;
    Ok(match proved {
        Ok(Ok(())) => Ok(Start {
            target: archive.target.clone(),
            lineage: history.lineage,
            next: newest + 1,
            watched,
            anew: None,
            full: history.fulls.last().cloned(),
            state: history.state,
            chain: archive.target.chain(newest + 1, link),
            grown: archive.bytes_since_full(&history),
            doubts_users: false,
        }),
        Ok(Err(Ended::Refused(error))) => return Err(error),
        Ok(Err(Ended::Broken(broken))) => Err(broken.to_string()),
        Err(_) => return Err(Error::Missing(format!("no member has sent revision {newest} again"))),
    })
}

/// The last revisions of a lineage. The inner error means that they are permanently unreadable, and says why. The
/// caller then begins a new lineage, which needs none of the old files.
async fn last_sums(
    archive: &Archive,
    history: &History,
    newest: i64,
    pause: Duration,
) -> Result<std::result::Result<Vec<RevisionSum>, String>> {
    let mut reads = 0;
    loop {
        let sums = {
            let archive = archive.clone();
            let history = history.clone();
            blocking(move || archive.last_sums(&history, newest)).await
        };
        reads += 1;
        match sums {
            // A damaged file stays damaged.
            Err(error @ Error::Object { .. }) => return Ok(Err(error.to_string())),
            Err(error) if error.is_caused_by(Cause::Archived) => return Ok(Err(error.to_string())),
            Err(Error::Target { .. }) if reads < READS => tokio::time::sleep(pause).await,
            Err(error @ Error::Target { .. }) => {
                // If the whole target fails, a new lineage would fail, too.
                let target = archive.target.clone();
                blocking(move || Archive::read(&target)).await?;
                return Ok(Err(error.to_string()));
            }
            sums => return sums.map(Ok),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use types::ClusterId;

    use super::*;
    use crate::{
        Time,
        decide::names::{DeltaName, Name},
    };

    #[test]
    fn changes_that_can_never_be_read_end_their_lineage() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let lineage = Lineage { number: 1, cluster: ClusterId(1) };
        let name = Name::Delta(DeltaName { lineage, first: 8, last: 9, time: Time(5), is_thinned: false })
            .to_string();
        target.write(&name, b"").unwrap();
        let archive = Archive::read(&target).unwrap();
        // Replaces the file by a directory, which cannot be read even by root.
        fs::remove_file(dir.path().join(&name)).unwrap();
        fs::create_dir(dir.path().join(&name)).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let sums = last_sums(&archive, &archive.catalogue.lineages[0], 9, Duration::ZERO);
        let reason = runtime.block_on(sums).unwrap().unwrap_err();
        assert!(reason.contains(&name), "{reason}");
    }
}
