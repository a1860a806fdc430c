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

/// For the help page. The binary passes this command to the crate `cli`.
const FROM: Command<Run> = Command {
    name: "from",
    usage: "<endpoint>",
    short: "Copies the keys of any server of etcd's API, such as kine, into a new data directory",
    action: Action::Run(Run(|_| Err(Failure::bad_args("write the flags after the word from")))),
    ..Command::NEW
};

pub(super) static PROGRAM: Program<Run> = Program {
    root: &Command {
        plain: true,
        name: "mainstay migrate",
        short: "Check etcd's files before a move, or copy the keys of another server",
        commands: &[&CHECK, &FROM, &HELP],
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

/// What the check finds in the database of a data directory, apart from notes: the weight and the text of each remark.
///
/// # Errors
/// When the database cannot be read at all.
pub fn database_problems(
    data_dir: &std::path::Path,
    key: Option<&keysource::Settings>,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let source = key.map(keysource::Source::new).transpose().map_err(Failure::new)?;
    let key = source.map(|source| cipher::KeySource::new(std::sync::Arc::new(source)));
    let report = report::read(&data_dir.join("member/snap/db"), report::Start::default(), key.as_ref())?;
    let problems = report.remarks.into_iter().filter(|remark| remark.weight > report::Weight::Note);
    Ok(problems.map(|remark| (remark.weight.name(), remark.text)).collect())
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
