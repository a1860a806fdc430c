//! The commands of `mainstay` itself, for keys, leases, locks and clusters. They work with any server of etcd's v3 API.
//!
//! `tree` declares the commands, `commands` implements them, and `output` prints rows in the selected format.
//! Exit codes: 0 success, 1 failure, 2 invalid command line, 3 unhealthy cluster.

mod change;
mod clusters;
mod commands;
mod context;
mod fail;
pub mod flag;
mod kubernetes;
mod kv;
mod left_out;
mod output;
mod progress;
mod secrets;
mod table;
mod time;
mod tree;
mod usual;

use std::process::ExitCode;

use advice::Cluster;
use cmdline::{Call, Flags, Outcome};

pub use table::wrap_help;
pub use tree::moving::TRIAL_FLAGS;
pub use usual::UsualFlags;

use crate::{context::Context, fail::Failed, output::say};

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
    // `get` has the same flags, and those of a connection.
    let given = flags
        .iter()
        .filter(|entry| entry.changed)
        .map(|entry| format!("--{}={}", entry.flag.name, entry.value));
    let call = parse(&["get".to_owned(), String::new()].into_iter().chain(given).collect::<Vec<_>>())?;
    let context = Context::new(call, variables()).map_err(|failed| end(Err(failed)))?;
    let cluster = context.cluster.clone();
    let load = async {
        let context = commands::backup::own::required(context).await?;
        commands::backup::past::load(&context, prefix).await
    };
    let read = event_loop().and_then(|runtime| runtime.block_on(load));
    read.map_err(|failed| end_for(&cluster, Err(failed)))
}

fn event_loop() -> fail::Done<tokio::runtime::Runtime> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failed::new(format!("the event loop cannot be started: {error}")))
}

/// Reads the context or the `MAINSTAY_` variables for `mainstay etcdctl`, and removes `--context` from its words.
///
/// # Errors
/// The exit code. The error has already been printed.
pub fn usual_flags(words: &mut Vec<String>) -> Result<UsualFlags, ExitCode> {
    usual::read(words, &variables()).map_err(|failed| end(Err(failed)))
}

/// Runs `version`, whose plain text has a line `Some Name: value` for each field.
pub fn version(words: &[String], plain: &str) -> ExitCode {
    let print = |call| {
        let mut row = table::Row::new([], vec![env!("CARGO_PKG_VERSION").to_owned()]);
        let fields = plain.lines().filter_map(|line| line.split_once(": "));
        row.fields
            .extend(fields.map(|(name, value)| (name.to_lowercase().replace([' ', '/'], "_"), value.into())));
        output::one(Context::new(call, Vec::new())?.format, row, plain)
    };
    parse(words).map_or_else(|code| code, |call| end(print(call)))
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
    match words {
        [first, rest @ ..] if first == tree::completion::REQUEST => {
            return end(event_loop().and_then(|runtime| {
                let done = runtime.block_on(tree::completion::answer(rest, &variables()));
                runtime.shutdown_background();
                done
            }));
        }
        [first, rest @ ..]
            if first == "help"
                && let Some(page) = tree::foreign::page(rest) =>
        {
            return end(page.and_then(say));
        }
        _ => {}
    }
    if let Err(failed) = time::check_quoted(words) {
        return end(Err(failed));
    }
    let call = match parse(words) {
        Ok(call) => call,
        Err(code) => return code,
    };
    secrets::check(&call.path, &call.flags);
    secrets::show_keys(&call.path, &call.flags, &call.args);
    let run = call.run;
    let goes_back = call.path.first().copied().filter(|name| ["restore", "undo"].contains(name));
    let context = match Context::on_this_machine(call, variables()) {
        Ok(context) => context,
        Err(failed) => return end(Err(failed)),
    };
    if let Some(Err(failed)) = goes_back.map(|name| time::check_one_meaning(&context, name)) {
        return end(Err(failed));
    }
    let again = context.again();
    let done = event_loop().and_then(|runtime| {
        let done = runtime.block_on(async {
            match run(context).await {
                // Members without a quorum do not answer, so the reason must be found separately.
                Err(failed) if failed.unanswered => Err(outage(&again).await.unwrap_or(failed)),
                done => done,
            }
        });
        // A normal shutdown would wait for a thread that is reading input.
        runtime.shutdown_background();
        done
    });
    end_for(&again.cluster, done.map_err(|failed| again.explain(failed)))
}

async fn outage(context: &Context) -> Option<Failed> {
    let (what, next) = survey::outage(&context.settings().ok()?).await?;
    Some(Failed::new(what).next(next))
}

/// The environment variables. Invalid UTF-8 is replaced.
fn variables() -> Vec<(String, String)> {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))).collect()
}

/// For a command that has not chosen a cluster.
fn end(done: fail::Done) -> ExitCode {
    end_for(&Cluster::default(), done)
}

fn end_for(cluster: &Cluster, done: fail::Done) -> ExitCode {
    match done.and(output::flush()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failed) => {
            output::eprint_text(&failed.render(cluster));
            ExitCode::from(failed.code)
        }
    }
}
