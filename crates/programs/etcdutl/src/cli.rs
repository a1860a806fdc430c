//! The command line of etcdutl, and that of `mainstay migrate check`.

mod check;
mod commands;
mod repair;

use std::{
    io::{self, BufWriter, Write},
    time::Duration,
};

use cmdline::{Call, Flags, Outcome, Program, Shell, script};
use snapshot_commands::{key, print::Format, snapshot_restore, snapshot_status};
use snapshots::{Failure, dbfile::LockTimeout, logs::Log};

use self::commands::PROGRAM;
use crate::{
    defrag, flag, hashkv,
    migrate::{Migrate, parse_target},
    print,
};

pub use self::{
    check::{database_problems, migrate_check},
    repair::repair,
};

/// The etcdutl version whose output, files and exit codes this tool matches.
const VERSION: &str = "3.7.5";
const API_VERSION: &str = "3.7";

/// The function of a command. It returns the text for standard output.
#[derive(Clone, Copy, Debug)]
struct Run(fn(&Call<Run>) -> Result<String, Failure>);

/// Runs etcdutl with the words after its name. Returns the exit code.
pub fn run(words: &[String]) -> u8 {
    // Help pages do not list this command, since etcdutl 3.7 does not have it.
    if let Some((word, rest)) = words.split_first()
        && word == "bbolt"
    {
        return run_bbolt(rest);
    }
    match PROGRAM.parse(words) {
        Outcome::Print { stdout, stderr } => {
            print(&stdout);
            complain(&stderr);
            0
        }
        Outcome::Failed(failure) => {
            // Print the error twice, like etcdutl, where both the command-line library and the tool print it.
            complain(&format!("{}Error: {}\n", failure.text(), failure.error));
            1
        }
        Outcome::Run(call) => finish((call.run.0)(&call)),
    }
}

/// Parses a command line without running it. `program` is `etcdutl`, `migrate` or `repair`.
///
/// # Errors
/// The reason why the program would reject the command line.
pub fn check_words(program: &str, words: &[String]) -> Result<(), String> {
    let program = match program {
        "migrate" => &check::PROGRAM,
        "repair" => &repair::PROGRAM,
        _ => &PROGRAM,
    };
    match program.parse(words) {
        Outcome::Failed(failure) => Err(failure.error),
        Outcome::Run(_) | Outcome::Print { .. } => Ok(()),
    }
}

/// The exit code of our own commands for an invalid command line.
const MISUSED: u8 = 2;

/// Runs a command line of one of our own programs. Returns the exit code: 0, 1, or 2 if the command line is
/// invalid.
fn answer(program: &'static Program<Run>, words: &[String]) -> u8 {
    match program.parse(words) {
        Outcome::Print { stdout, stderr } => {
            print(&stdout);
            complain(&stderr);
            0
        }
        Outcome::Failed(failure) => {
            complain(&failure.text());
            MISUSED
        }
        Outcome::Run(call) => match finish((call.run.0)(&call)) {
            code @ (0 | 1) => code,
            _ => MISUSED,
        },
    }
}

/// Runs a bbolt command. `words` are the words after `bbolt`. Returns the exit code.
pub fn run_bbolt(words: &[String]) -> u8 {
    crate::bbolt::run(words, &mut BufWriter::new(io::stdout().lock()), &mut io::stderr())
}

fn finish(result: Result<String, Failure>) -> u8 {
    match result {
        Ok(text) => {
            print(&text);
            0
        }
        Err(failure) => {
            complain(&format!("Error: {failure}\n"));
            failure.code as u8
        }
    }
}

/// Prints to standard output. A closed pipe is ignored instead of causing a panic.
fn print(text: &str) {
    let _ = io::stdout().write_all(text.as_bytes());
}

fn complain(text: &str) {
    let _ = io::stderr().write_all(usertext::secret::scrub(text).as_bytes());
}

/// Returns the value of `--timeout`. Zero or less means that there is no timeout.
fn lock_timeout(flags: &Flags) -> LockTimeout {
    match u64::try_from(flags.get(flag::TIMEOUT)) {
        Ok(0) | Err(_) => None,
        Ok(nanos) => Some(Duration::from_nanos(nanos)),
    }
}

fn format(flags: &Flags) -> Result<Format, Failure> {
    Format::from_name(flags.get(flag::WRITE_OUT))
}

fn completion(call: &Call<Run>) -> Result<String, Failure> {
    let shell = call.args.first().and_then(|name| Shell::from_name(name));
    shell.map(|shell| script(&PROGRAM, shell)).ok_or_else(|| Failure::new("no such shell"))
}

fn version(_: &Call<Run>) -> Result<String, Failure> {
    Ok(format!("etcdutl version: {VERSION}\nAPI version: {API_VERSION}\n"))
}

fn run_defrag(call: &Call<Run>) -> Result<String, Failure> {
    defrag::defrag(
        call.flags.get(flag::DATA_DIR),
        lock_timeout(&call.flags),
        key(&call.flags)?.as_ref(),
        Log::Stderr,
    )?;
    Ok(String::new())
}

fn run_hash_kv(call: &Call<Run>) -> Result<String, Failure> {
    let format = format(&call.flags)?;
    let revision = call.flags.get(flag::REV);
    let key = key(&call.flags)?;
    let found = hashkv::hash_kv(call.args[0].as_ref(), revision, lock_timeout(&call.flags), key.as_ref());
    if let Some(count) = hashkv::unapplied_entries(call.args[0].as_ref(), key.as_ref()) {
        complain(&format!(
            "Warning: the database lacks the last {count} entries of its log, and so does the hash. Start the member and stop it with SIGTERM to include them\n"
        ));
    }
    print::hash_kv(format, &found?)
}

fn run_migrate(call: &Call<Run>) -> Result<String, Failure> {
    let migrate = Migrate {
        data_dir: call.flags.get(flag::DATA_DIR).to_owned(),
        target: parse_target(call.flags.get(flag::TARGET_VERSION))?,
        force: call.flags.get(flag::FORCE),
        lock_timeout: lock_timeout(&call.flags),
    };
    migrate.run(key(&call.flags)?.as_ref(), Log::Stderr)?;
    Ok(String::new())
}

fn run_status(call: &Call<Run>) -> Result<String, Failure> {
    snapshot_status(
        call.flags.get(flag::WRITE_OUT),
        lock_timeout(&call.flags),
        key(&call.flags)?.as_ref(),
        &call.args,
    )
}

fn run_restore(call: &Call<Run>) -> Result<String, Failure> {
    snapshot_restore(&call.flags, &call.args)?;
    Ok(String::new())
}
