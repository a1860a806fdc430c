//! The lifecycle of a member: its starts, repairs and replacement, until it is stopped.

use std::{cell::OnceCell, sync::Arc, time::Duration};

use anyhow::Result;
use config::Settings;
use telemetry::log;

use crate::{
    backups::{self, Backup},
    chores::maintenance,
    configure::self_signed,
    directory,
    lifecycle::{
        cure,
        founding::{self, Confirmed, Doubt},
        running::{Damaged, Running},
        start_wait::StartWait,
        starting,
        stop::Stop,
    },
    membership::{
        join,
        replace::{self, Promotion, Replaced},
    },
    plan::{self, Plan},
    setup::{Embedded, Setup},
    storage::Storage,
    support::causes,
};

/// Maximum number of restarts within a process because of a damaged database.
const REPAIRS_MAX: u32 = 3;
/// Pause between two starts that wait for other members.
const PAUSE: Duration = Duration::from_secs(1);

/// The program in which a member runs.
pub trait Host {
    /// Called after each start, once the member serves clients.
    ///
    /// # Errors
    /// An error stops the member.
    fn ready(&mut self, running: &Running, settings: &Settings) -> Result<()>;

    /// Called twice a second while the member runs.
    fn idle(&mut self) {}
}

/// A member that knows its addresses and its first peers.
pub struct Prepared {
    settings: Settings,
    command_line: Vec<String>,
    plan: Plan,
    backup: Option<backups::Plan>,
    held: join::Held,
    pub(crate) embedded: Embedded,
}

impl Prepared {
    /// Checks the settings. With discovery, this waits for the other members, which can take forever.
    ///
    /// # Errors
    /// Fails if the member cannot start with these settings.
    pub fn new(mut settings: Settings, command_line: Vec<String>) -> Result<Prepared> {
        crate::configure::features::check(&settings)?;
        let held = join::settle(&mut settings)?;
        self_signed::make(&mut settings)?;
        #[cfg_attr(not(feature = "discovery"), expect(unused_mut))]
        let mut plan = plan::plan(&settings)?;
        let backup = backups::plan(&settings)?;
        directory::look(&plan.node);
        #[cfg(feature = "discovery")]
        crate::membership::discover::find_members(&mut plan.node, &settings)?;
        starting::announce(&settings, &plan.node);
        Ok(Prepared { settings, command_line, plan, backup, held, embedded: Embedded::default() })
    }

    /// Like [`Prepared::run`], for the member of a trial.
    ///
    /// # Errors
    /// Also fails if its database is damaged, which a repair would hide.
    pub fn run_trial(mut self, stop: &Stop, host: &mut dyn Host) -> Result<bool> {
        self.embedded.is_trial = true;
        crate::plan::trial::restrain_plan(&mut self.plan);
        self.run(stop, host)
    }

    /// Runs the member until it exits or is stopped. Returns whether it was stopped.
    ///
    /// # Errors
    /// Fails if the member does not start or cannot continue.
    pub fn run(self, stop: &Stop, host: &mut dyn Host) -> Result<bool> {
        let Prepared { mut settings, command_line, mut plan, backup, mut held, embedded } = self;
        if !embedded.is_trial {
            crate::plan::trial::check_not_a_trial(&settings)?;
        }
        let Some(storage) = open_storage(&plan, &settings, stop)? else { return Ok(true) };
        let known = backup.as_ref().map(backups::Plan::known);
        let ignored = settings.ignored.clone();
        let shared = crate::findings::shared_settings(&settings, backup.as_ref().map(|plan| &plan.settings));
        let setup = Setup {
            command_line,
            storage,
            backup: known,
            ignored,
            shared,
            has_ui: settings.monitoring.ui,
            next_start: crate::findings::NextStart::of(&settings, plan::dry_start::check_settings),
            embedded,
        };
        let mut repairs = 0;
        let mut lost = None;
        loop {
            let node = plan.node.clone();
            let may_repair = repairs < REPAIRS_MAX && !embedded.is_trial;
            let running = match start(plan, &setup, &settings, std::mem::take(&mut held), lost.take(), stop) {
                Ok(Some(running)) => running,
                Ok(None) => return Ok(true),
                Err(error) if may_repair && error.is::<Damaged>() => {
                    count_repair(&mut repairs);
                    plan = plan::plan_again(&mut settings)?;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let helpers = host
                .ready(&running, &settings)
                .and_then(|()| Helpers::start(&running, &node, &settings, backup.clone()));
            let Helpers { promotion, backup } = match helpers {
                Ok(helpers) => helpers,
                Err(error) => {
                    // The first error is more important.
                    let _ = running.stop();
                    return Err(error);
                }
            };
            let superseded = OnceCell::new();
            let is_stopped = stop.wait(|| {
                host.idle();
                running.check_peer_port();
                running.has_ended() || running.superseded().is_some_and(|why| superseded.set(why).is_ok())
            });
            // The backup is a client, so it must stop before the server does.
            backup.into_iter().for_each(Backup::stop);
            let damaged = running.is_damaged();
            starting::closes(&settings, "closing etcd server");
            let stopped = if stop.is_kill() { running.kill() } else { running.stop() };
            starting::closes(&settings, "closed etcd server");
            promotion.into_iter().for_each(Promotion::stop);
            let stopped = superseded.into_inner().map_or(stopped, Err);
            let replaces = !is_stopped && settings.cluster.replace_lost_member;
            if replaces && stopped.as_ref().is_err_and(replace::would_help) {
                lost = stopped.err();
            } else if is_stopped || !damaged || !may_repair {
                return stopped.map(|()| is_stopped);
            } else {
                count_repair(&mut repairs);
            }
            plan = plan::plan_again(&mut settings)?;
        }
    }
}

/// The log is intact, so nothing is lost. The next start receives a valid database from another member.
fn count_repair(repairs: &mut u32) {
    *repairs += 1;
    log!(Warn, "starting again, to repair the database from other members", "starts" => *repairs);
}

/// `None` if a stop was requested while the member waited for its key.
fn open_storage(plan: &Plan, settings: &Settings, stop: &Stop) -> Result<Option<Storage>> {
    let wait = StartWait::new(plan, doctor::Awaited::Key);
    Storage::open(&plan.node, settings, |pause| {
        wait.go_on();
        stop.comes_within(pause)
    })
    .map_err(|error| cure::add(error, &plan.node, settings))
}

/// The threads that work for a running member.
struct Helpers {
    promotion: Option<Promotion>,
    backup: Option<Backup>,
}

impl Helpers {
    fn start(
        running: &Running,
        node: &node::Config,
        settings: &Settings,
        backup: Option<backups::Plan>,
    ) -> Result<Helpers> {
        let summary = running.member.handle().summary();
        let joins = !settings.cluster.join.is_empty();
        let promotion = if joins || settings.cluster.replace_lost_member {
            Promotion::start(node, settings, summary.member_id, joins && summary.is_learner())?
        } else {
            None
        };
        if joins && promotion.is_none() {
            join::ignored::check(node, settings, summary.member_id, &running.ignored_join)?;
        }
        let backup = backup.map(|plan| Backup::start(plan, running.member.handle())).transpose()?;
        maintenance::start(&running.member, &running.housekeeping, running.questions.clone(), settings)?;
        Ok(Helpers { promotion, backup })
    }
}

/// Starts a server. If the settings allow it, a new member first adds itself to a cluster, and a member that has lost
/// its log is replaced. `lost` is the error from the last run, if it revealed data loss. Returns `None` if a stop was
/// requested first.
fn start(
    mut plan: Plan,
    setup: &Setup,
    settings: &Settings,
    held: join::Held,
    lost: Option<anyhow::Error>,
    stop: &Stop,
) -> Result<Option<Running>> {
    let joins = !settings.cluster.join.is_empty()
        && node::is_new(&plan.node, &*setup.storage.disk)?
        && !replace::is_unfinished(&plan.node)?;
    if joins {
        match join::join(&plan.node, settings, |pause| stop.comes_within(pause))? {
            Some(node) => plan.node = node,
            None => return Ok(None),
        }
    }
    // Release the reserved ports, so that the member can listen on them.
    drop(held);
    let node = plan.node.clone();
    let started = start_as_member(plan, setup, settings, lost, stop);
    // If the member has a log, the next start resumes the join.
    if joins && started.is_err() && node::is_new(&node, &*setup.storage.disk).is_ok_and(|is_new| is_new) {
        join::withdraw(&node, settings);
    }
    started.map_err(|error| cure::add(error, &node, settings))
}

/// Like [`start`], for a server that need not add itself to a cluster.
fn start_as_member(
    mut plan: Plan,
    setup: &Setup,
    settings: &Settings,
    lost: Option<anyhow::Error>,
    stop: &Stop,
) -> Result<Option<Running>> {
    if settings.cluster.replace_lost_member {
        return begin_or_replace(plan, setup, settings, lost, stop);
    }
    let pause = |pause| stop.comes_within(pause);
    let node = plan.node.clone();
    let again = |may_found| {
        anyhow::Ok(Plan { node: node::Config { may_found, ..node.clone() }, ..plan::plan(settings)? })
    };
    plan.node.may_found = settings.cluster.majority_founds;
    loop {
        let error = match begin(plan, setup, stop) {
            Err(error) => error,
            started => return started,
        };
        let Some(doubt) = Doubt::of(&error, settings) else { return Err(error) };
        match founding::confirm(&node, settings, doubt, pause)? {
            Confirmed::New => return begin(again(true)?, setup, stop),
            Confirmed::NotNew if doubt == Doubt::Takeover => return Err(error),
            // The next start says what the others have, or finds the disk that was mounted meanwhile.
            Confirmed::NotNew if !pause(PAUSE) => plan = again(false)?,
            Confirmed::NotNew | Confirmed::Stopped => return Ok(None),
        }
    }
}

/// Starts a member with `--replace-lost-member`. It creates a cluster only if no other member has data.
fn begin_or_replace(
    plan: Plan,
    setup: &Setup,
    settings: &Settings,
    mut lost: Option<anyhow::Error>,
    stop: &Stop,
) -> Result<Option<Running>> {
    let pause = |pause| stop.comes_within(pause);
    let node = plan.node.clone();
    let mut first = Some(plan);
    let mut plan_of =
        |node| anyhow::Ok(Plan { node, ..first.take().map_or_else(|| plan::plan(settings), Ok)? });
    let mut may_found = false;
    let mut was_lost = false;
    loop {
        if lost.is_none() && !replace::is_unfinished(&node)? {
            let may_found_now = std::mem::take(&mut may_found);
            match begin(plan_of(node::Config { may_found: may_found_now, ..node.clone() })?, setup, stop) {
                // The members that know that this member lost its data are down. The replacement waits for them to
                // return.
                Err(error) if was_lost && Doubt::of(&error, settings).is_some() => {}
                Err(error) if Doubt::of(&error, settings).is_some() => {
                    match founding::confirm(&node, settings, Doubt::MayBeLost, pause)? {
                        Confirmed::New => may_found = true,
                        Confirmed::NotNew if !pause(PAUSE) => {}
                        Confirmed::NotNew | Confirmed::Stopped => return Ok(None),
                    }
                    continue;
                }
                Err(error) if replace::would_help(&error) => lost = Some(error),
                started => return started,
            }
        }
        was_lost = true;
        if let Some(error) = &lost {
            log!(Warn, "the member cannot continue, and will be replaced", "error" => causes::text_of(error));
        }
        let lost = lost.take();
        // The original error tells the operator what to do.
        let replaced = replace::replace(&node, settings, pause).map_err(|why| match lost {
            Some(lost) => lost.context(format!("the member cannot be replaced: {}", causes::text_of(&why))),
            None => why.context("the member cannot be replaced"),
        });
        match replaced? {
            Replaced::Joins(node) => return begin(plan_of(*node)?, setup, stop),
            Replaced::NotYet => {}
            Replaced::Stopped => return Ok(None),
        }
    }
}

/// Like [`Running::from_plan`]. If another process still has the database open, this waits for it, as in etcd.
fn begin(mut plan: Plan, setup: &Setup, stop: &Stop) -> Result<Option<Running>> {
    plan.node.start_ends = Some(Arc::clone(&stop.flag));
    plan.node.campaigns_first = setup.embedded.campaigns_first;
    let started = Running::from_plan(plan, setup, stop);
    let is_locked = |error: &anyhow::Error| {
        error.downcast_ref::<node::BootError>().is_some_and(node::BootError::is_locked)
    };
    match started {
        Err(error) if is_locked(&error) && stop.came() => Ok(None),
        started => started,
    }
}
