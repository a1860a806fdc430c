//! The commands of `mainstay` itself, for keys, leases, locks and clusters. They work with any server of etcd's v3 API.
//!
//! `tree` declares the commands, `commands` implements them, and `output` prints rows in the selected format.
//! Exit codes: 0 success, 1 failure, 2 invalid command line, 3 unhealthy cluster.

mod change;
mod commands;
mod context;
mod fail;
pub mod flag;
mod kubernetes;
mod kv;
mod left_out;
mod output;
mod progress;
mod table;
mod tree;

use std::{path::PathBuf, process::ExitCode};

use cmdline::{Call, Flags, Outcome, value_of, variable_name};

pub use table::wrap_help;

use crate::{commands::status, context::Context, fail::Failed, output::say};

/// The index of the command's name in the words after `mainstay`. Flags may precede it.
pub fn command_at(words: &[String]) -> Option<usize> {
    tree::PROGRAM.command_at(words)
}

/// Whether the binary runs this command itself, with flags of its own.
pub fn is_elsewhere(name: &str) -> bool {
    tree::PROGRAM.root.commands.iter().any(|command| command.name == name && command.alone)
}

/// Parses the flags of a command that the binary runs itself.
///
/// # Errors
/// The exit code, if the arguments only ask for help or are invalid. The help or error has already been printed.
pub fn flags_of(words: &[String]) -> Result<Flags, ExitCode> {
    parse(words).map(|call| call.flags)
}

/// Loads the keys with a prefix from the state that `--from` names, with `--at` or `--revision`, `--lineage`, `--key-file` and
/// `--instance-credentials`. Shows the progress on standard error.
///
/// # Errors
/// The exit code. The error has already been printed.
pub fn load_past(flags: Flags, prefix: &[u8]) -> Result<backup::past::Loaded, ExitCode> {
    let context = Context::of_flags(flags);
    let read =
        event_loop().and_then(|runtime| runtime.block_on(commands::backup::past::load(&context, prefix)));
    read.map_err(|failed| end(Err(failed)))
}

fn event_loop() -> fail::Done<tokio::runtime::Runtime> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failed::new(format!("the event loop cannot be started: {error}")))
}

/// What `MAINSTAY_` variables mean for `mainstay etcdctl`.
#[derive(Debug)]
pub struct UsualFlags {
    /// Values of flags, by name. They apply where neither the flags nor etcdctl's variables are set.
    pub flags: Vec<(String, String)>,
    /// `MAINSTAY_CERTS_DIR`.
    pub certs_dir: Option<PathBuf>,
}

/// Reads the `MAINSTAY_` variables for `mainstay etcdctl`.
pub fn usual_flags() -> UsualFlags {
    const SHARED: [&str; 7] =
        ["endpoints", "cacert", "cert", "key", "insecure-skip-tls-verify", "user", "password"];
    let variables = variables();
    let value = |name: &str| value_of(&variables, &variable_name("MAINSTAY", name)).map(str::to_owned);
    let mut flags: Vec<_> =
        SHARED.iter().filter_map(|name| Some(((*name).to_owned(), value(name)?))).collect();
    if let Some((_, endpoints)) = flags.iter_mut().find(|(name, _)| name == "endpoints") {
        // Our commands accept a host without a port, and etcdctl does not.
        let entries = client::endpoint_entries(std::slice::from_ref(endpoints));
        *endpoints = entries.iter().map(|entry| client::with_usual_port(entry)).collect::<Vec<_>>().join(",");
    }
    flags.extend(value("timeout").map(|value| ("command-timeout".to_owned(), value)));
    UsualFlags { flags, certs_dir: value("certs-dir").map(PathBuf::from) }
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

fn parse(words: &[String]) -> Result<Call<context::Run>, ExitCode> {
    match tree::PROGRAM.parse(words) {
        Outcome::Run(call) => Ok(call),
        Outcome::Print { stdout, stderr } => {
            output::eprint_text(&stderr);
            Err(end(say(stdout)))
        }
        Outcome::Failed(failure) => {
            output::eprint_text(&failure.text());
            Err(ExitCode::from(fail::MISUSED))
        }
    }
}

/// Runs the command in the words after `mainstay`.
pub fn run(words: &[String]) -> ExitCode {
    let call = match parse(words) {
        Ok(call) => call,
        Err(code) => return code,
    };
    let run = call.run;
    let done = Context::new(call, variables()).and_then(|context| {
        let runtime = event_loop()?;
        let again = context.again();
        let done = runtime.block_on(async {
            match run(context).await {
                // Members without a quorum do not answer, so the reason must be found separately.
                Err(failed) if failed.unanswered => Err(status::no_quorum(&again).await.unwrap_or(failed)),
                done => done,
            }
        });
        // A normal shutdown would wait for a thread that is reading input.
        runtime.shutdown_background();
        done
    });
    end(done)
}

/// The environment variables. Invalid UTF-8 is replaced.
fn variables() -> Vec<(String, String)> {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))).collect()
}

fn end(done: fail::Done) -> ExitCode {
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failed) => {
            output::eprint_text(&failed.text());
            ExitCode::from(failed.code)
        }
    }
}
