//! `mainstay trial`: a learner in a running cluster that stays one, and compares its data with the voters'.
//!
//! The member runs on its own thread ([`learner`]), restrained by `mainstay_server::program::trial`. This thread adds it
//! after the checks of [`admission`], watches it, and removes it, whatever ends it. The removal comes before the
//! member's stop: if it was promoted, the quorum may need it for that. Between the member's start and its removal,
//! this thread touches no [`disk`].

mod admission;
mod cluster;
mod compare;
mod disk;
mod learner;
mod observe;
mod options;
mod record;
mod remarks;
mod report;
mod usage;

use std::{
    io::{self, IsTerminal, Write},
    path::Path,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use config::Settings;
use mainstay_server::program::{text_of, trial as member};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
use tokio::runtime::{self, Runtime};
use usertext::escape::shell_path;

pub use self::options::split;
use self::{
    cluster::Cluster,
    disk::Keeper,
    learner::Learner,
    options::Options,
    record::{Directory, Ending, Record, Verdict, WITHOUT_RECORD},
};

/// Interval between two looks at the signals, the member's role and the free space.
const GUARD_INTERVAL: Duration = Duration::from_millis(100);
/// How long a message may take. Standard error may be a file on a disk that hangs.
const TELL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long `trial remove` waits for the record.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The exit code of all commands for a question that nobody can answer.
const UNCONFIRMED: u8 = 2;
/// The exit code for a difference, which other commands have for an unhealthy cluster.
const DIFFERENT: u8 = 3;
/// Said before the files are closed, which takes as long as the disk needs.
const HAS_LEFT: &str = "The trial has left the cluster.";
/// Only the end of the process closes the connection on which a leader of etcd sends its database, without a deadline.
const IF_FROZEN: &str = "If it is frozen, kill it: the leader may wait for its connection";

/// Starts the process's log.
pub type StartLog = fn(&config::Log) -> io::Result<()>;

/// Runs a trial until it is stopped, and prints its report. `settings` come from the server's flags.
///
/// # Errors
/// Fails if the trial is refused or ends by itself, or if it is still a member at its end.
pub fn run(flags: &cmdline::Flags, mut settings: Settings, start_log: StartLog) -> Result<ExitCode> {
    let options = Options::of(flags)?;
    let earlier = Directory::inspect(&options.data_dir)?;
    let mut record = earlier.clone().unwrap_or_default();
    record.access = options.access(member::client_tls(&settings))?;
    options.apply(&mut settings);
    let runtime = event_loop()?;
    let mut cluster = Cluster::new(&record, options.login.clone());
    // A trial that resumes asks nothing first: if it was promoted meanwhile, the quorum may be waiting for it.
    let resumes = record.is_member && options.data_dir.join("member/wal").exists();
    if resumes {
        admission::keep_address(&mut settings, &record)?;
        tell("Resuming the trial.");
    } else {
        tell(&admission::check(&runtime, &mut cluster, &mut settings, &mut record, &options)?);
    }
    settings.ignored.iter().for_each(|ignored| tell(&format!("Warning: {}: {}", ignored.what, ignored.next)));
    if options.is_dry_run {
        tell("dry run: nothing was changed");
        return Ok(ExitCode::SUCCESS);
    }
    if !resumes && options.asks {
        if !io::stdin().is_terminal() {
            tell("Error: not done: the trial would join the cluster\nTry:   the same command with --yes");
            return Ok(ExitCode::from(UNCONFIRMED));
        }
        ask()?;
    }
    let directory = Directory::lock(&options.data_dir)?;
    ensure!(Record::read(&options.data_dir)? == earlier, "another trial has used the directory meanwhile");
    start_log(&settings.log).context("the log cannot be opened")?;
    let is_stopped = catch_signals()?;
    // If the machine runs out of memory, Linux should end the trial rather than a voter. Other systems lack the file.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    record.member = record.member.filter(|_| record.is_member);
    record.is_member = true;
    record.ending = None;
    record.database_remarks = None;
    record.interval_seconds = options.compare_every.as_secs_f64();
    directory.save(&record)?;

    let mut enter = || {
        if !resumes {
            record.counted_to = None;
            let members = runtime.block_on(cluster.enter(&mut record))?;
            directory.save(&record)?;
            directory.remove_data()?;
            member::set_members(&mut settings, &members)?;
        }
        anyhow::Ok(())
    };
    let entered = enter();
    let keeper =
        Keeper::start(directory, record.db_bytes).with_context(|| still_a_member(&options.data_dir))?;
    let (learner, ending) = match entered.and_then(|()| Learner::start(settings.clone())) {
        Ok(learner) => {
            tell(&format!(
                "Running as member {:x}. `mainstay trial report --data-dir {}` shows the results so far; Ctrl-C ends the trial.",
                record.member.unwrap_or_default(),
                shell_path(&options.data_dir)
            ));
            let ending = runtime.block_on(async {
                tokio::select! {
                    ending = guard(&learner, &keeper, &is_stopped, &options) => ending,
                    ending = observe::run(&learner, &mut cluster, &mut record, &keeper, &options) => ending,
                }
            });
            (Some(learner), ending)
        }
        Err(error) => (None, Ending::Failed(text_of(&error))),
    };
    let votes = |own: &Learner| own.votes() || ending == Ending::Promoted && own.failure().is_none();
    let left = runtime.block_on(cluster.leave(&record, || learner.as_ref().is_some_and(votes)));
    if left.is_ok() {
        tell(HAS_LEFT);
    }
    let directory = keeper.stop();
    let has_served = learner.as_ref().is_some_and(|learner| learner.handle().is_some());
    drop(learner);
    if left.is_ok() && matches!(ending, Ending::Failed(_)) {
        runtime.block_on(observe::renew_remarks(&mut cluster, &mut record));
    }
    runtime.shutdown_background();
    record.ending = Some(match &left {
        Ok(Some(seat)) if !seat.is_learner => Ending::Promoted,
        Ok(None) if record.member.is_some() => Ending::Removed,
        Ok(_) | Err(_) => ending,
    });
    record.is_member = left.is_err();
    if has_served {
        record.database_remarks = Some(remarks::of_database(&settings));
    }
    let closed = directory.close(&record);
    print_report(&record, false, &options);
    left.with_context(|| still_a_member(&options.data_dir))?;
    closed?;
    Ok(exit_code(&record))
}

/// `mainstay trial report`.
///
/// # Errors
/// Fails if the directory is not that of a trial.
pub fn report(flags: &cmdline::Flags) -> Result<ExitCode> {
    let options = Options::of(flags)?;
    let is_running = Directory::is_locked(&options.data_dir);
    let mut record = Record::require(&options.data_dir)?;
    if is_running {
        // A trial that hangs saves nothing, and its verdict must age all the same.
        let saved = options.data_dir.join(member::RECORD).metadata()?.modified()?;
        record.seconds += saved.elapsed().unwrap_or_default().as_secs_f64();
    }
    print_report(&record, is_running, &options);
    let is_left_over = record.is_member && !is_running && record.verdict() != Verdict::Different;
    Ok(if is_left_over { ExitCode::FAILURE } else { exit_code(&record) })
}

/// `mainstay trial remove`: takes a trial out of its cluster, whether it was killed, hangs or runs.
///
/// # Errors
/// Fails if the cluster does not confirm that it is gone.
pub fn remove(flags: &cmdline::Flags) -> Result<ExitCode> {
    let options = Options::of(flags)?;
    let dir = options.data_dir.clone();
    let read = disk::within(READ_TIMEOUT, move || {
        Record::require(&dir)?;
        anyhow::Ok((Directory::try_lock(&dir)?, Record::require(&dir)?))
    });
    let (directory, mut record) =
        read.with_context(|| format!("{} does not respond. {WITHOUT_RECORD}", options.data_dir.display()))??;
    let mut access = options.access(record.access.tls())?;
    access.endpoints.append(&mut record.access.endpoints);
    record.access = access;
    let mut cluster = Cluster::new(&record, options.login.clone());
    let seat = event_loop()?.block_on(cluster.leave(&record, || false)).with_context(|| match directory {
        Some(_) => "the trial was not removed".to_owned(),
        None => format!("the trial was not removed, and its process is still there. {IF_FROZEN}"),
    })?;
    let Some(directory) = directory else {
        ensure!(
            seat.is_some() || record.member.is_some(),
            "the trial is starting: stop it with SIGTERM or Ctrl-C"
        );
        tell(&format!("{HAS_LEFT} Its process ends when it notices that. {IF_FROZEN}."));
        if options.is_json {
            print_report(&Record { is_member: false, ..record }, true, &options);
        }
        return Ok(ExitCode::SUCCESS);
    };
    tell(HAS_LEFT);
    record.is_member = false;
    if seat.is_some_and(|seat| !seat.is_learner) {
        record.ending = Some(Ending::Promoted);
    }
    record.ending.get_or_insert(Ending::Stopped);
    directory.close(&record)?;
    print_report(&record, false, &options);
    Ok(ExitCode::SUCCESS)
}

/// Returns as soon as the trial must end.
async fn guard(learner: &Learner, keeper: &Keeper, is_stopped: &AtomicBool, options: &Options) -> Ending {
    let begun = Instant::now();
    loop {
        if let Some(why) = learner.failure() {
            return Ending::Failed(why);
        }
        if learner.votes() {
            return Ending::Promoted;
        }
        if is_stopped.load(Ordering::Relaxed) || options.duration.is_some_and(|time| begun.elapsed() >= time)
        {
            return Ending::Stopped;
        }
        if let Some(ending) = keeper.ending() {
            return ending;
        }
        tokio::time::sleep(GUARD_INTERVAL).await;
    }
}

fn catch_signals() -> Result<Arc<AtomicBool>> {
    let is_stopped = Arc::<AtomicBool>::default();
    for signal in [SIGINT, SIGTERM, SIGQUIT].into_iter().chain((!is_under_nohup()).then_some(SIGHUP)) {
        signal_hook::flag::register(signal, Arc::clone(&is_stopped))?;
    }
    // After Ctrl-Z, it would keep its seat and could not react to a promotion.
    for signal in [SIGTSTP, SIGHUP] {
        signal_hook::flag::register(signal, Arc::default())?;
    }
    Ok(is_stopped)
}

/// Whether the process was started with SIGHUP ignored. Without `/proc`, the sign is that neither output is a terminal.
fn is_under_nohup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    match status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok()) {
        Some(ignored) => ignored & (1 << (SIGHUP - 1)) != 0,
        None => !io::stdout().is_terminal() && !io::stderr().is_terminal(),
    }
}

fn ask() -> Result<()> {
    let _ = io::stderr().write_all(b"Continue? [y/N] ");
    match io::stdin().lines().next().transpose()?.as_deref().map(str::trim) {
        Some("y" | "Y" | "yes") => Ok(()),
        _ => bail!("not done"),
    }
}

fn event_loop() -> io::Result<Runtime> {
    runtime::Builder::new_current_thread().enable_all().build()
}

fn exit_code(record: &Record) -> ExitCode {
    match (record.verdict(), &record.ending) {
        (Verdict::Different, _) => ExitCode::from(DIFFERENT),
        (Verdict::Equal, None | Some(Ending::Stopped)) => ExitCode::SUCCESS,
        (Verdict::Equal | Verdict::Outdated | Verdict::NotCompared, _) => ExitCode::FAILURE,
    }
}

fn still_a_member(dir: &Path) -> String {
    format!(
        "the trial still has its seat in the cluster. Start it again, or run `mainstay trial remove --data-dir {}`",
        shell_path(dir)
    )
}

fn print_report(record: &Record, is_running: bool, options: &Options) {
    let text = if options.is_json {
        report::json(record, is_running)
    } else {
        report::text(record, is_running, &options.data_dir)
    };
    // A closed output must not end a trial before it has left.
    let _ = io::stdout().write_all(usertext::escape::controls(text).as_bytes());
}

/// Writes a line to standard error. It may quote a server.
fn tell(text: &str) {
    let line = usertext::escape::controls(format!("{}\n", usertext::secret::scrub(text)));
    disk::within(TELL_TIMEOUT, move || io::stderr().write_all(line.as_bytes()).is_ok());
}
