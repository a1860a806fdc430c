//! `mainstay migrate check`: reports whether a server would start with existing files.

use cmdline::{Action, Call, Command, Positional, Program};
use snapshots::Failure;

use super::{Run, answer, print};
use crate::{flag, report};

const HELP: Command<Run> = Command::help("");

const CHECK: Command<Run> = Command {
    name: "check",
    usage: "<data-dir|snapshot>",
    short: "Shows what a data directory or snapshot holds, and what to know before migrating",
    long: "Reads a snapshot or a stopped member's data directory, from etcd or Mainstay. Reports its contents and any problems to expect when another server takes it over. Never writes.",
    flags: &[
        flag::OUTPUT.help("table or json").default("table").short('o').values(&["table", "json"]),
        flag::WAL_DIR.help("where the log is, if not in the data directory"),
        flag::MAX_LEARNERS.help("the --max-learners that the server will have").default("1"),
        keysource::FLAGS[0],
        keysource::FLAGS[1],
        keysource::FLAGS[2],
        keysource::FLAGS[3],
    ],
    positional: Positional::Exactly(1),
    action: Action::Run(Run(run_check)),
    ..Command::NEW
};

pub(super) static PROGRAM: Program<Run> = Program {
    root: &Command {
        plain: true,
        name: "mainstay migrate",
        short: "What to know before another server uses a data directory",
        commands: &[&CHECK, &HELP],
        ..Command::NEW
    },
    groups: &[],
    prefixes: false,
    after_help: "",
};

/// Runs `mainstay migrate`. `words` are the words after it. Returns the exit code: 1 if the files cannot be
/// read or a server would not start with them, otherwise 0, even if there are warnings.
pub fn migrate_check(words: &[String]) -> u8 {
    answer(&PROGRAM, words)
}

fn run_check(call: &Call<Run>) -> Result<String, Failure> {
    let json = match call.flags.get(flag::OUTPUT) {
        "json" => true,
        "table" => false,
        other => {
            return Err(Failure::bad_args(format!("--output must be table or json, not {other:?}")));
        }
    };
    let wal_dir = Some(call.flags.get(flag::WAL_DIR)).filter(|dir| !dir.is_empty());
    let start = report::Start {
        wal_dir: wal_dir.map(AsRef::as_ref),
        learners_max: usize::try_from(call.flags.get(flag::MAX_LEARNERS)).unwrap_or(usize::MAX),
    };
    let report = report::read(call.args[0].as_ref(), start, super::key(&call.flags)?.as_ref())?;
    let text = if json { report.to_json() } else { report.to_table() };
    if report.blocked() {
        print(&text);
        return Err(Failure::new("a server would refuse to start on it, see above"));
    }
    Ok(text)
}
