//! etcdctl: etcd's command-line client, with the same output and exit codes.
//!
//! `commands::tree` declares the commands, its siblings implement them, and `print` writes replies in the requested
//! format. `docs/etcdctl.md` lists the intended differences from the original.

mod commands;
mod connect;
mod context;
mod fail;
mod flag;
mod output;
mod password;
mod print;
mod proxy;
mod text;

use std::{path::PathBuf, process::ExitCode};

use cmdline::Outcome;

use crate::{
    commands::tree,
    context::Context,
    output::{print_reason, say},
};

/// Settings for what neither the command line nor etcdctl's environment variables set.
#[derive(Debug, Default)]
pub struct Usual {
    /// Values of flags, by name.
    pub flags: Vec<(String, String)>,
    /// A directory of `mainstay cert`. It provides the authority, and the certificate of `--user`.
    pub certs_dir: Option<PathBuf>,
    /// Environment variables that are not read.
    pub ignored: Vec<String>,
}

/// Runs a command line. Its first word is the name of the program.
pub fn run(words: &[String], usual: Usual) -> ExitCode {
    let variables = std::env::vars_os()
        .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()));
    let call = match tree::PROGRAM.parse(words.get(1..).unwrap_or_default()) {
        Outcome::Run(call) => call,
        Outcome::Print { stdout, stderr } => {
            output::eprint_text(&stderr);
            return end(say(stdout));
        }
        Outcome::Failed(failure) => {
            output::eprint_text(&failure.text());
            return ExitCode::from(fail::ERROR);
        }
    };
    let run = call.run;
    // Keys can contain any bytes, but names of users and roles must be valid UTF-8.
    let names = match call.path.first() {
        Some(&"user") => &call.args[..],
        Some(&"role") => &call.args[..call.args.len().min(1)],
        _ => &[],
    };
    if !names.iter().all(|name| cmdline::words::is_text(name)) {
        let text = "rpc error: code = Internal desc = grpc: error while marshaling: string field contains invalid UTF-8";
        return end(Err(fail::Failed::error(text)));
    }
    let variables = variables.filter(|(name, _)| !usual.ignored.contains(name)).collect();
    proxy::follow_environment();
    let context = Context { usual, ..Context::new(call, words, variables) };
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::eprint_text(&format!("Error: {error}\n"));
            return ExitCode::from(fail::ERROR);
        }
    };
    let done = runtime.block_on(run(context));
    // A thread may still be waiting for input.
    runtime.shutdown_background();
    end(done)
}

/// Parses the words after the name of the program, without running the command.
///
/// # Errors
/// The reason why the command line is invalid.
pub fn check_words(words: &[String]) -> Result<(), String> {
    match tree::PROGRAM.parse(words) {
        Outcome::Failed(failure) => Err(failure.error),
        Outcome::Run(_) | Outcome::Print { .. } => Ok(()),
    }
}

fn end(done: fail::Done) -> ExitCode {
    telemetry::log::flush();
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failed) => {
            print_reason(failed.reason.as_deref());
            if let Some(text) = &failed.text {
                output::eprint_text(&format!("Error: {text}\n"));
            }
            ExitCode::from(failed.code)
        }
    }
}
