//! The commands and flags of etcdutl. Names, types and defaults are upstream's; the descriptions are ours.

use cmdline::{Action, Command, Positional, Program};
use snapshot_commands::RESTORE_FLAGS;

use super::{Run, completion, run_defrag, run_hash_kv, run_migrate, run_restore, run_status, version};
use crate::flag;

/// Hides the heading on help pages.
const HEADLESS: &str = " ";

const SHELLS: &[&str] = &["bash", "zsh", "fish", "powershell"];
const FORMATS: &[&str] = &["fields", "json", "protobuf", "simple", "table"];

const COMPLETION: Command<Run> = Command {
    name: "completion",
    usage: "[bash|zsh|fish|powershell]",
    short: "Prints a completion script for a shell",
    long: HEADLESS,
    positional: Positional::OneOf(SHELLS),
    flags_in_usage: false,
    action: Action::Run(Run(completion)),
    ..Command::NEW
};
const DEFRAG: Command<Run> = Command {
    name: "defrag",
    short: "Frees the unused space in a stopped member's database",
    long: HEADLESS,
    flags: &[flag::DATA_DIR.help("data directory of a stopped member (required)").required()],
    action: Action::Run(Run(run_defrag)),
    ..Command::NEW
};
const HASHKV: Command<Run> = Command {
    name: "hashkv",
    usage: "<filename>",
    short: "Shows the hash of all keys and their history in a database file",
    long: HEADLESS,
    flags: &[flag::REV.help("hash the keys up to this revision (0 for the latest)")],
    positional: Positional::Exactly(1),
    action: Action::Run(Run(run_hash_kv)),
    ..Command::NEW
};
const HELP: Command<Run> = Command { long: HEADLESS, ..Command::help("") };
const MIGRATE: Command<Run> = Command {
    name: "migrate",
    short: "Changes the storage version of a data directory, for another etcd release",
    long: HEADLESS,
    flags: &[
        flag::DATA_DIR.help("data directory of a stopped member (required)").required(),
        flag::FORCE.help("set the storage version even if the migration fails; this is unsafe"),
        flag::TARGET_VERSION.help("storage version to set, such as 3.6; at least 3.5 (required)").required(),
    ],
    action: Action::Run(Run(run_migrate)),
    ..Command::NEW
};
const SNAPSHOT: Command<Run> = Command {
    name: "snapshot",
    short: "Inspects and restores snapshot files",
    long: HEADLESS,
    commands: &[&RESTORE, &STATUS],
    ..Command::NEW
};
const RESTORE: Command<Run> = Command {
    name: "restore",
    usage: "<filename> --data-dir {output dir} [options]",
    short: "Creates a data directory from a snapshot",
    long: HEADLESS,
    flags: RESTORE_FLAGS,
    action: Action::Run(Run(run_restore)),
    ..Command::NEW
};
const STATUS: Command<Run> = Command {
    name: "status",
    usage: "<filename>",
    short: "Shows the hash, revision, number of keys and size of a snapshot",
    long: HEADLESS,
    action: Action::Run(Run(run_status)),
    ..Command::NEW
};
const VERSION_COMMAND: Command<Run> = Command {
    name: "version",
    short: "Shows the program and API versions",
    long: HEADLESS,
    action: Action::Run(Run(version)),
    ..Command::NEW
};

pub(super) static PROGRAM: Program<Run> = Program {
    root: &Command {
        name: "etcdutl",
        short: "Tools for snapshots and data directories.",
        long: HEADLESS,
        persistent: &[
            flag::TIMEOUT.help("time to wait for a database that is in use; 0 for no limit").default("10s"),
            flag::WRITE_OUT
                .help("output format: fields, json, protobuf, simple or table")
                .default("simple")
                .short('w')
                .values(FORMATS),
            // Hidden, so that the help matches etcdutl's.
            keysource::FLAGS[0].hidden(),
            keysource::FLAGS[1].hidden(),
            keysource::FLAGS[2].hidden(),
            keysource::FLAGS[3].hidden(),
        ],
        commands: &[&COMPLETION, &DEFRAG, &HASHKV, &HELP, &MIGRATE, &SNAPSHOT, &VERSION_COMMAND],
        ..Command::NEW
    },
    groups: &[],
    prefixes: true,
    after_help: "",
};
