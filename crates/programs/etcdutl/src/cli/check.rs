//! `mainstay migrate check`: reports whether a server would start with existing files, and whether etcd would with a
//! member's settings.

use cmdline::{Action, Call, Command, Positional, Program};
use snapshots::Failure;

use super::{Run, answer, print};
use crate::{flag, report};

/// The word before the flags of a member.
const DASHES: &str = "--";

const HELP: Command<Run> = Command::help("");

const CHECK: Command<Run> = Command {
    name: "check",
    usage: "<data-dir|snapshot> [flags] [-- MEMBER_FLAGS]",
    short: "Shows what a data directory or snapshot holds, and what to know before migrating",
    long: "Reads a snapshot or a stopped member's data directory, from etcd or Mainstay. Reports its contents and any problems to expect when another server takes it over. Never writes. For a rollback, add -- and the member's flags, and run it with the member's variables: it then names each setting that etcd would reject, and each protection that ends.",
    flags: &[
        flag::OUTPUT.help("table or json").default("table").short('o').values(&["table", "json"]),
        flag::WAL_DIR.help("where the log is, if not in the data directory"),
        flag::MAX_LEARNERS.help("the --max-learners that the server will have").default("1"),
        keysource::FLAGS[0],
        keysource::FLAGS[1],
        keysource::FLAGS[2],
        keysource::FLAGS[3],
    ],
    positional: Positional::AtLeast(1),
    empty_from: 2,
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
/// read, a server would not start with them, or etcd would reject a setting; otherwise 0, even if there are warnings.
pub fn migrate_check(words: &[String]) -> u8 {
    // The parser drops the first `--`. It counts even if no flag follows, because a member may have only variables.
    let mut words = words.to_vec();
    if let Some(at) = words.iter().position(|word| word == DASHES) {
        words.insert(at, DASHES.to_owned());
    }
    answer(&PROGRAM, &words)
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
    let (path, member) = match &call.args[..] {
        [dashes, path] if dashes == DASHES => (path, &[][..]),
        [path, member @ ..] if path != DASHES && member.first().is_none_or(|word| word == DASHES) => {
            (path, member)
        }
        _ => {
            return Err(Failure::bad_args(
                "give one directory or snapshot; a member's flags follow it after --",
            ));
        }
    };
    let mut report = report::read(path.as_ref(), start, super::key(&call.flags)?.as_ref())?;
    if !member.is_empty() {
        let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        let variables = Vec::from_iter(std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))));
        // The dashes are in the place of the program's name.
        let settings = config::Sources {
            args: member,
            variables: &variables,
            read: &usertext::read_file,
            default_host: &config::default_host,
        };
        report.look_back(&settings).map_err(|why| Failure::new(format!("the member's settings: {why}")))?;
    }
    let text = if json { report.to_json() } else { report.to_table() };
    if report.blocked() {
        print(&text);
        return Err(Failure::new("a server would refuse to start on it, see above"));
    }
    if report.is_rejected() {
        print(&text);
        return Err(Failure::new("etcd could not take this member's place, see above"));
    }
    Ok(text)
}
