//! Decides where a backup continues: after its newest revision, if the cluster still has the same history.

use std::time::Duration;

use crate::{
    State, Target,
    archive::Archive,
    decide::{
        catalogue::{Full, History},
        feed::Feed,
        follow::RevisionSum,
        names::Lineage,
    },
    error::{Error, Result},
    source::{Now, Source},
};

use super::{
    blocking,
    feed::{Ended, Watched},
    owner::Claim,
};

/// A cluster that has written to a target within this many milliseconds is considered to be still using it.
const IN_USE: u64 = 60_000;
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
    /// The newest full backup of the lineage.
    pub(crate) full: Option<Full>,
    /// The last state that the previous writer recorded.
    pub(crate) state: Option<State>,
}

/// Decides whether the last lineage continues, or a new one begins.
///
/// # Errors
/// If the target or the cluster cannot be read, or the target belongs to another cluster.
pub(crate) async fn start(source: &Source, target: &Target) -> Result<Start> {
    let target = target.clone();
    let mut archive = blocking(move || Ok(Archive::read(&target)?.without_noted_damage())).await?;
    let at = source.ask().await?;
    check_unused(&archive, &at)?;
    check_form(&archive)?;
    let claim = Claim::new(source, &archive, &at).await?;
    archive.target = claim.mask(archive.target);
    let last = archive.catalogue.lineages.last().cloned();
    let numbers =
        last.iter().map(|last| &last.lineage).chain(&archive.catalogue.foreign).map(|lineage| lineage.number);
    let number = numbers.max().unwrap_or(0).saturating_add(1);
    let anew = match last {
        None => "there is no backup yet".to_owned(),
        Some(history) => match go_on(source, &archive, history, &at).await? {
            Ok(start) => return Ok(Start { target: claim.renew(source, archive.target).await?, ..start }),
            Err(reason) => reason,
        },
    };
    Ok(Start {
        target: claim.begin(source, archive, &at).await?,
        lineage: Lineage { number, cluster: at.cluster },
        next: at.revision + 1,
        watched: Watched::new(source.clone(), Feed::new(at.revision + 1, Vec::new())),
        anew: Some(anew),
        full: None,
        state: None,
    })
}

/// Fails if another cluster still uses the target, such as the cluster that this one was restored from. The two
/// clusters would remove each other's backups.
fn check_unused(archive: &Archive, at: &Now) -> Result<()> {
    let other = archive.catalogue.lineages.iter().find(|history| {
        history.lineage.cluster != at.cluster
            && history.state.is_some_and(|state| state.time.0.abs_diff(at.time.0) < IN_USE)
    });
    other.map_or(Ok(()), |other| {
        let cluster = other.lineage.cluster.0;
        Err(Error::Foreign {
            url: archive.target.url().to_owned(),
            action: "it is in use".to_owned(),
            reason: format!(
                "cluster {cluster:x} has written there within the last minute; if this cluster was restored from it, wait a minute; otherwise each cluster needs its own location"
            ),
        })
    })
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
    })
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
    if history.lineage.cluster != at.cluster {
        return Ok(Err("the last lineage belongs to another cluster, or predates a restore".to_owned()));
    }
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
            let (archive, history) = (archive.clone(), history.clone());
            blocking(move || archive.last_sums(&history, newest)).await
        };
        reads += 1;
        match sums {
            // A damaged file stays damaged.
            Err(error @ Error::Object { .. }) => return Ok(Err(error.to_string())),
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
