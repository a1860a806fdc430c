//! With `--replace-lost-member`, a member that has lost its log asks the other members to replace it. `node::replace`
//! decides the next step. This module sends ordinary client requests, so that etcd members accept them as well.

use std::{
    sync::mpsc::{RecvTimeoutError, Sender, channel},
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::{Result, anyhow};
use config::Settings;
use node::{
    BootError,
    replace::{Note, Step, next_step, set_aside},
};
use proto::etcdserverpb as pb;
use telemetry::log;
use types::MemberId;
use vfs::RealDisk;

use crate::membership::others::{Others, Trouble, joining};

/// Interval between two attempts.
const PAUSE: Duration = Duration::from_secs(1);

/// The other members have removed this member.
#[derive(Debug, thiserror::Error)]
#[error(
    "the member has been permanently removed from the cluster: its data directory must be removed before it can be added again. If this is an old copy of the directory of a current member, start with --replace-lost-member"
)]
pub(crate) struct Removed;

/// This member has learned from the others that it cannot continue with its directory. The text includes a remedy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Lost(pub(crate) String);

/// Whether a replacement can solve this error.
pub(crate) fn would_help(error: &anyhow::Error) -> bool {
    error.downcast_ref::<BootError>().is_some_and(BootError::needs_replacement)
        || error.is::<Removed>()
        || error.is::<Lost>()
}

/// Whether a replacement has begun, but the member has no log yet. With the normal settings, the member would create a
/// new cluster.
///
/// # Errors
/// Fails if the directory is unreadable.
pub(crate) fn is_unfinished(config: &node::Config) -> Result<bool> {
    Ok(node::is_new(config, &RealDisk)? && is_noted(config)?)
}

fn is_noted(config: &node::Config) -> Result<bool> {
    Ok(!Note::of(config, &RealDisk).ids()?.is_empty())
}

/// The result of a replacement.
pub(crate) enum Replaced {
    /// The member joins the cluster with this configuration.
    Joins(Box<node::Config>),
    /// Nothing has changed yet. The lost data may still return: from other members, or on a disk that is
    /// mounted late.
    NotYet,
    /// The process must stop.
    Stopped,
}

/// Asks the other members to remove this member and add it as a learner. Moves the data directory aside. Returns
/// the configuration for joining. A started replacement continues until it is complete or `pause` requests a
/// stop.
///
/// # Errors
/// Fails if a replacement is impossible or not allowed.
pub(crate) fn replace(
    config: &node::Config,
    settings: &Settings,
    pause: impl Fn(Duration) -> bool,
) -> Result<Replaced> {
    let others = Others::new(config, settings)?;
    anyhow::ensure!(others.are_known(), "neither --initial-cluster nor --join names another member to ask");
    let note = Note::of(config, &RealDisk);
    let mut begun = false;
    loop {
        match advance(&others, config, &note) {
            Ok(Some(members)) => return Ok(Replaced::Joins(Box::new(joining(&members, config)))),
            Ok(None) => begun = true,
            Err(Trouble::Now(why)) => {
                log!(Warn, "cannot replace this member yet; trying again", "error" => why);
            }
            Err(Trouble::Forever(error)) => return Err(error),
        }
        if pause(PAUSE) {
            return Ok(Replaced::Stopped);
        }
        if !begun {
            return Ok(Replaced::NotYet);
        }
    }
}

/// Executes the next step. Returns the member list once this member can start.
fn advance(
    others: &Others,
    config: &node::Config,
    note: &Note<'_>,
) -> Result<Option<Vec<pb::Member>>, Trouble> {
    let (client, members) = others.members()?;
    match next_step(config, &note.ids()?, &members, |member| others.runs(member)) {
        Step::Remove(id) => {
            note.add(id)?;
            log!(Warn, "this member has lost its log; asking the other members to remove it",
                "local-member-id" => id.to_string());
            others.wait(client.member_remove(pb::MemberRemoveRequest { id: id.0 }))?;
        }
        Step::Add => {
            log!(Warn, "asking the other members to add this member again, as a learner");
            others.add(&client, config)?;
        }
        Step::Join(id) => {
            for path in set_aside(config, &RealDisk)? {
                log!(Warn, "moved the remaining files of the lost member", "path" => path.display().to_string());
            }
            log!(Warn, "the member starts again with an empty data directory", "local-member-id" => id.to_string());
            return Ok(Some(members));
        }
        Step::Wait(id) => {
            let why = format!(
                "member {id} has not started or is still a learner, and only one can be replaced at a time: `mainstay member promote {id}`, or `mainstay member remove {id}`"
            );
            return Err(Trouble::Now(why));
        }
        Step::Refuse(why) => return Err(Trouble::Forever(anyhow!(why))),
    }
    Ok(None)
}

/// A background thread that requests this member's promotion after the others have added it as a learner.
pub(crate) struct Promotion {
    /// Dropping it stops the thread.
    _goes_on: Sender<()>,
    thread: JoinHandle<()>,
}

impl Promotion {
    /// Starts the thread if a promotion is needed. `added` requests a promotion even if the member was not replaced.
    ///
    /// # Errors
    /// Fails if the directory is unreadable, or if the thread cannot be started.
    pub(crate) fn start(
        config: &node::Config,
        settings: &Settings,
        id: MemberId,
        added: bool,
    ) -> Result<Option<Promotion>> {
        let replaced = is_noted(config)?;
        if !replaced && !added {
            return Ok(None);
        }
        let others = Others::new(config, settings)?;
        let config = config.clone();
        let (goes_on, over) = channel();
        let body = move || {
            while over.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                match others.promote(id) {
                    Ok(false) => {}
                    Ok(true) => {
                        let what = if replaced {
                            "the lost member is replaced"
                        } else {
                            "this member is now a voter"
                        };
                        log!(Info, what, "local-member-id" => id.to_string());
                        if replaced && let Err(error) = Note::of(&config, &RealDisk).end() {
                            log!(Warn, "cannot remove the record of the replacement", "error" => error.to_string());
                        }
                        return;
                    }
                    Err(Trouble::Now(why)) => {
                        log!(Warn, "this member is not promoted yet; trying again", "error" => why);
                    }
                    Err(Trouble::Forever(error)) => {
                        log!(Error, "cannot request the promotion of this member", "error" => error.to_string());
                        return;
                    }
                }
            }
        };
        let thread =
            thread::Builder::new().name("promotion".into()).spawn(telemetry::scope::inherit(body))?;
        Ok(Some(Promotion { _goes_on: goes_on, thread }))
    }

    /// Stops the thread, after any request in flight.
    pub(crate) fn stop(self) {
        let Promotion { _goes_on, thread } = self;
        drop(_goes_on);
        // A panic was already reported.
        let _ = thread.join();
    }
}
