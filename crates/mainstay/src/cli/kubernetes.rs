//! The two command lines of the Kubernetes API server.

use std::{io, process::ExitCode};

use apiserver::{Program, Settings};
use mainstay::apiserver::past;
use mainstay_server::program::text_of;

use super::{FAILED, MISUSED, complain, print};
use crate::logging;

pub(super) fn apiserver(words: &[String]) -> ExitCode {
    run(Program::Mainstay, words)
}

pub(super) fn kube_apiserver(words: &[String]) -> ExitCode {
    run(Program::Kubernetes, words)
}

fn run(program: Program, words: &[String]) -> ExitCode {
    let is_ours = program == Program::Mainstay;
    let past = if is_ours { past::Request::parse(words) } else { Ok(None) };
    match Settings::check_values(words).and(past) {
        Ok(None) => {}
        Ok(Some(request)) => {
            return cli::load_past(request.flags.clone(), request.prefix().as_bytes()).map_or_else(
                |code| code,
                |loaded| serve_api(logging::start_default(), || request.serve(loaded)),
            );
        }
        Err(text) => {
            complain(&format!("Error: {text}\n"));
            return ExitCode::from(MISUSED);
        }
    }
    let settings = match Settings::parse(program, words) {
        Ok(apiserver::Command::Serve(settings)) => *settings,
        Ok(apiserver::Command::Check(settings, unused)) => {
            return serve_api(logging::start_quiet(), || mainstay::apiserver::check(*settings, &unused));
        }
        Ok(apiserver::Command::Help(text)) => {
            print(&if is_ours { text + &past::help() } else { text });
            return ExitCode::SUCCESS;
        }
        Ok(apiserver::Command::Version) => {
            let wanted = std::env::var(apiserver::VERSION_VARIABLE).unwrap_or_default();
            print(&format!("Kubernetes {}\n", apiserver::Release::of(&wanted).unwrap_or_default().version()));
            return ExitCode::SUCCESS;
        }
        Err(text) => {
            complain(&format!("Error: {text}\n"));
            return ExitCode::from(FAILED);
        }
    };
    // A store in this process would log a page about Raft before the address.
    let is_quiet = settings.data_dir.is_some() && !settings.is_verbose;
    let log = if is_quiet { logging::start_quiet() } else { logging::start_default() };
    serve_api(log, || mainstay::apiserver::run(settings))
}

/// Runs an API server. `log` is the result of starting its log.
fn serve_api(log: io::Result<()>, run: impl FnOnce() -> anyhow::Result<()>) -> ExitCode {
    if let Err(error) = log {
        complain(&format!("{error}\n"));
    }
    let ended = run();
    telemetry::log::flush();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            complain(&format!("Error: {}\n", text_of(&error)));
            ExitCode::from(FAILED)
        }
    }
}
