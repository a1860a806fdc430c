//! Runs a member as the whole process.

use std::process::ExitCode;

use anyhow::{Context, Result};
use config::Settings;
use mainstay_server::program::{Host, Prepared, Running};
use signal_hook::low_level::emulate_default_handler;
use telemetry::log;

use crate::{allocator, demo, memory, signals::StopSignal, systemd};

/// Runs a member until it exits or a signal arrives. The signal is then raised again with its default action, so that
/// the parent process sees it; PID 1 exits with 0 instead.
///
/// # Errors
/// Fails if the member does not start or cannot continue.
pub fn run_server(settings: Settings) -> Result<ExitCode> {
    demo::end_with_demo()?;
    memory::use_small_pages();
    use_all_files();
    // This can take forever, but a signal stops it.
    let prepared = Prepared::new(settings, config::command_line())?;
    // Signals are caught from now on, so that a signal during startup is not lost.
    let signals = StopSignal::catch()?;
    let is_stopped = prepared.run(&signals.stop, &mut Process)?;
    let signal = signals.came().filter(|_| is_stopped);
    drop(signals);
    telemetry::log::flush();
    match signal {
        Some(signal) if std::process::id() != 1 => {
            emulate_default_handler(signal).context("the signal cannot be raised again")?;
            Ok(ExitCode::FAILURE)
        }
        _ => Ok(ExitCode::SUCCESS),
    }
}

struct Process;

impl Host for Process {
    fn ready(&mut self, _: &Running, settings: &Settings) -> Result<()> {
        if settings.storage.memory_mlock {
            memory::lock()?;
        }
        systemd::notify_ready();
        Ok(())
    }

    fn idle(&mut self) {
        allocator::return_memory();
    }
}

/// Raises the limit of open files and connections to the allowed maximum, as Go programs do. With
/// systemd, that is half a million instead of 1,024.
pub fn use_all_files() {
    if let Err(error) = os::process::use_all_files() {
        log!(Warn, "cannot raise the limit of open files to its maximum", "error" => error.to_string());
    }
}
