//! Keeps members that have lost their disks from creating an empty cluster beside the backup of their data. The same flags
//! describe a first start, and only the backup's location remembers the difference.

use std::{
    sync::mpsc::{RecvTimeoutError, channel},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use backup::Target;
use telemetry::log;
use usertext::escape::{shell_path, shell_word};

use crate::{lifecycle::stop::Stop, membership::peers::LOOK_AROUND, plan::Plan, setup::Setup};

/// Pause between two attempts to read the location.
const PAUSE: Duration = Duration::from_secs(1);
/// Interval between two warnings.
const REMINDER: Duration = Duration::from_secs(10);

/// Waits until it is known that this start creates no empty cluster in the place of one that has a backup. Returns
/// `false` if a stop was requested first.
///
/// # Errors
/// Fails if it would.
pub(crate) fn check(plan: &Plan, setup: &Setup, stop: &Stop) -> Result<bool> {
    let config = &plan.node;
    let Some(target) = setup.backup.as_ref().map(|known| known.location()) else { return Ok(true) };
    let only_joins = config.join_existing || !config.may_found && !config.urls_of_others().is_empty();
    // The start itself reports an unreadable directory.
    let is_new = || node::is_new(config, &*setup.storage.disk).unwrap_or(false);
    if only_joins || !is_new() {
        return Ok(true);
    }
    // A call to a file server that is away never returns, so one thread makes all attempts.
    let (answers, answer) = channel();
    let location = target.clone();
    thread::Builder::new().name("backup-owner".into()).spawn(move || {
        while answers.send(backup::is_owned(&location)).is_ok() {
            thread::sleep(PAUSE);
        }
    })?;
    let mut reminder = Instant::now();
    loop {
        let found = answer.recv_timeout(2 * PAUSE);
        // The others are asked after the location: if they have just begun the backup, they answer as a cluster.
        if matches!(found, Ok(Ok(false))) || !is_new() || has_running_cluster(plan)? {
            return Ok(true);
        }
        let why = match found {
            Ok(Ok(_)) => bail!(refusal(target, config)),
            Ok(Err(error)) => error.to_string(),
            Err(RecvTimeoutError::Timeout) => format!("the backup at {} does not answer", target.url()),
            Err(RecvTimeoutError::Disconnected) => bail!("the thread that reads the backup has failed"),
        };
        if Instant::now() >= reminder {
            reminder = Instant::now() + REMINDER;
            log!(Warn, "this member has no data, and will not create a cluster while --backup-to may hold the backup of one; waiting for it",
                "error" => why, "advice" => "repair the location; to create an empty cluster without it, start once without --backup-to");
        }
        if stop.came() {
            return Ok(false);
        }
    }
}

/// Whether another of the initial members belongs to a cluster that has had a quorum. The start then joins that
/// cluster, or says why it cannot.
fn has_running_cluster(plan: &Plan) -> Result<bool> {
    let Some(peers) = &plan.peers else { return Ok(false) };
    let answers = peer::survey(&plan.node.urls_of_others(), peers.way.clone(), LOOK_AROUND)?;
    Ok(answers
        .into_iter()
        .filter_map(peer::Presence::listing)
        .any(|listing| !listing.cluster.started.is_empty()))
}

fn refusal(target: &Target, config: &node::Config) -> String {
    let from = target.directory().map_or_else(|| "BACKUP".to_owned(), |dir| shell_path(dir).to_string());
    format!(
        "this member has no data, and would create an empty cluster, but the backup at {} belongs to a cluster. If other members \
         still have their data, start them, and then start this one with --replace-lost-member and --join ADDRESS of one of \
         them; a restore would create a second cluster. If no member has data, restore the backup, with all members in \
         --initial-cluster: `mainstay restore --from {from} --data-dir {} --name {} --initial-cluster {} --take-over`. To start \
         empty on purpose, give --backup-to another location, or rename owner/cluster.json there to owner/free",
        target.url(),
        shell_path(&config.data_dir),
        shell_word(&config.name),
        shell_word(&config.initial_cluster)
    )
}
