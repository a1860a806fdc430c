//! Runs a member with its network servers.

use std::{cell::OnceCell, process::ExitCode, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use config::Settings;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use signal_hook::low_level::emulate_default_handler;
use telemetry::log;

use crate::{
    backups::{self, Backup},
    causes,
    corruption::Checks,
    demo, directory, discover,
    founding::{self, Confirmed, Doubt},
    join,
    maintenance::Maintenance,
    memory,
    peers::PeerPlan,
    plan,
    replace::{self, Promotion, Replaced},
    self_signed,
    signals::StopSignal,
    starting, systemd,
};
pub use crate::{network::Network, running::Running, signals::wait_for_signal, storage::Storage};

/// Maximum number of restarts within a process because of a damaged database.
const REPAIRS_MAX: u32 = 3;
/// Pause between two starts that wait for other members.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs a member until it ends or a signal arrives. The signal is then raised again with its default effect,
/// so that the parent process sees it; process 1 exits with 0 instead.
///
/// # Errors
/// Fails if the member does not start or cannot continue.
pub fn run_server(mut settings: Settings) -> Result<ExitCode> {
    demo::end_with_demo()?;
    memory::use_small_pages();
    use_all_files();
    let mut held = join::settle(&mut settings)?;
    self_signed::make(&mut settings)?;
    let mut plan = plan::plan(&settings)?;
    let backup = backups::plan(&settings)?;
    directory::look(&plan.node);
    // This can take forever, but a signal stops it.
    discover::find_members(&mut plan.node, &settings)?;
    starting::announce(&settings, &plan.node);
    // Signals are caught from now on, so that one during the start is not lost.
    let stop = StopSignal::catch()?;
    let storage = Storage::open(&plan.node, &settings, |pause| stop.comes_within(pause))?;
    let mut repairs = 0;
    let mut lost = None;
    let (signal, stopped) = loop {
        let Some(storage) = &storage else { break (stop.came(), Ok(())) };
        let node = plan.node.clone();
        let Some(running) = start(plan, storage, &settings, std::mem::take(&mut held), lost.take(), &stop)?
        else {
            break (stop.came(), Ok(()));
        };
        if settings.storage.memory_mlock
            && let Err(error) = memory::lock()
        {
            // The first error is more important.
            let _ = running.stop();
            return Err(error);
        }
        systemd::notify_ready();
        let id = running.member.handle().summary().member_id;
        let joins = !settings.cluster.join.is_empty();
        let promotion = if joins || settings.cluster.replace_lost_member {
            let added = joins && running.member.handle().summary().is_learner();
            Promotion::start(&node, &settings, id, added)?
        } else {
            None
        };
        let backup = backup.clone().map(Backup::start).transpose()?;
        let maintenance = Maintenance::start(&running, &settings)?;
        let superseded = OnceCell::new();
        let signal = stop.wait(|| {
            running.has_ended() || running.superseded().is_some_and(|why| superseded.set(why).is_ok())
        });
        // The backup is a client, so it must end before the server does.
        backup.into_iter().for_each(Backup::stop);
        let damaged = running.is_damaged();
        starting::closes(&settings, "closing etcd server");
        let stopped = running.stop();
        starting::closes(&settings, "closed etcd server");
        maintenance.into_iter().for_each(Maintenance::join);
        promotion.into_iter().for_each(Promotion::stop);
        let stopped = superseded.into_inner().map_or(stopped, |why| Err(why.into()));
        let replaces = signal.is_none() && settings.cluster.replace_lost_member;
        if replaces && stopped.as_ref().is_err_and(replace::would_help) {
            lost = stopped.err();
            plan = plan::plan_again(&mut settings)?;
            continue;
        }
        if signal.is_some() || !damaged || repairs == REPAIRS_MAX {
            break (signal, stopped);
        }
        // The log is intact, so nothing is lost. The next start receives a valid database from another
        // member.
        repairs += 1;
        log!(Warn, "starting again, to repair the database from other members", "starts" => repairs);
        plan = plan::plan_again(&mut settings)?;
    };
    drop(stop);
    stopped?;
    telemetry::log::flush();
    match signal {
        Some(signal) if std::process::id() != 1 => {
            emulate_default_handler(signal).context("the signal cannot be raised again")?;
            Ok(ExitCode::FAILURE)
        }
        _ => Ok(ExitCode::SUCCESS),
    }
}

/// Raises the limit of open files and connections to the allowed maximum, like programs in Go do. With
/// systemd, that is half a million instead of 1,024.
pub fn use_all_files() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        log!(Warn, "cannot raise the limit of open files to its maximum", "error" => error.to_string());
    }
}

/// Starts a server. If the settings allow it, a new member first adds itself to a cluster, and one that has lost its log
/// is replaced. `lost` is the error of the last run, if that has revealed a loss. Returns `None` if a signal arrived
/// before.
fn start(
    mut plan: Plan,
    storage: &Storage,
    settings: &Settings,
    held: join::Held,
    lost: Option<anyhow::Error>,
    stop: &StopSignal,
) -> Result<Option<Running>> {
    let joins = !settings.cluster.join.is_empty()
        && node::is_new(&plan.node, &*storage.disk)?
        && !replace::is_unfinished(&plan.node)?;
    if joins {
        match join::join(&plan.node, settings, |pause| stop.comes_within(pause))? {
            Some(node) => plan.node = node,
            None => return Ok(None),
        }
    }
    // The member itself listens there now.
    drop(held);
    let node = plan.node.clone();
    let started = start_as_member(plan, storage, settings, lost, stop);
    // With a log, the next start continues.
    if joins && started.is_err() && node::is_new(&node, &*storage.disk).is_ok_and(|is_new| is_new) {
        join::withdraw(&node, settings);
    }
    started
}

/// Like [`start`], for a server that need not add itself to a cluster.
fn start_as_member(
    plan: Plan,
    storage: &Storage,
    settings: &Settings,
    lost: Option<anyhow::Error>,
    stop: &StopSignal,
) -> Result<Option<Running>> {
    if settings.cluster.replace_lost_member {
        return begin_or_replace(plan, storage, settings, lost, stop);
    }
    let node = plan.node.clone();
    let started = match begin(plan, storage, stop) {
        Err(error) if Doubt::of(&error, settings) == Some(Doubt::Takeover) => {
            match founding::confirm(&node, settings, Doubt::Takeover, |pause| stop.comes_within(pause))? {
                Confirmed::New => begin(Plan { node: node.clone(), ..plan::plan(settings)? }, storage, stop),
                Confirmed::NotNew => Err(error),
                Confirmed::Stopped => Ok(None),
            }
        }
        started => started,
    };
    started.map_err(|error| match replace::would_help(&error) {
        true => replace::advise(error, &node, settings),
        false => error,
    })
}

/// Starts a member with `--replace-lost-member`. It creates a cluster only if no other member has data.
fn begin_or_replace(
    plan: Plan,
    storage: &Storage,
    settings: &Settings,
    mut lost: Option<anyhow::Error>,
    stop: &StopSignal,
) -> Result<Option<Running>> {
    let pause = |pause| stop.comes_within(pause);
    let node = plan.node.clone();
    let mut first = Some(plan);
    let mut plan_of =
        |node| anyhow::Ok(Plan { node, ..first.take().map_or_else(|| plan::plan(settings), Ok)? });
    let (mut may_found, mut was_lost) = (false, false);
    loop {
        if lost.is_none() && !replace::is_unfinished(&node)? {
            let may_found_now = std::mem::take(&mut may_found);
            match begin(plan_of(node::Config { may_found: may_found_now, ..node.clone() })?, storage, stop) {
                // The members that know of the loss have stopped. The replacement waits for them.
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
            Replaced::Joins(node) => return begin(plan_of(*node)?, storage, stop),
            Replaced::NotYet => {}
            Replaced::Stopped => return Ok(None),
        }
    }
}

/// Like [`Running::start`]. If another process still has the database open, this waits for it, as in etcd.
fn begin(mut plan: Plan, storage: &Storage, stop: &StopSignal) -> Result<Option<Running>> {
    plan.node.start_ends = Some(Arc::clone(&stop.flag));
    let started = Running::start(plan, storage, &|| stop.came().is_some());
    let is_locked = |error: &anyhow::Error| {
        error.downcast_ref::<node::BootError>().is_some_and(node::BootError::is_locked)
    };
    match started {
        Err(error) if is_locked(&error) && stop.came().is_some() => Ok(None),
        started => started,
    }
}

/// Everything that is needed to start a server.
pub struct Plan {
    /// The configuration of the member.
    pub node: node::Config,
    /// The connections to other members; `None` if there are none.
    pub peers: Option<PeerPlan>,
    /// The comparisons with other members.
    pub checks: Checks,
    /// The configuration of the network servers, without their pages and log messages.
    pub network: Network,
}
