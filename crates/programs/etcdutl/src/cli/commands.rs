//! The commands and flags of etcdutl, with its help texts.

use cmdline::{Action, Command, Flag, Positional, Program};

use super::{Run, completion, run_defrag, run_hash_kv, run_migrate, run_restore, run_status, version};
use crate::flag;

/// Hides the heading on help pages.
const HEADLESS: &str = " ";

const SHELLS: &[&str] = &["bash", "zsh", "fish", "powershell"];
const FORMATS: &[&str] = &["fields", "json", "protobuf", "simple", "table"];

const COMPLETION: Command<Run> = Command {
    name: "completion",
    usage: "[bash|zsh|fish|powershell]",
    short: "Generate completion script",
    long: HEADLESS,
    positional: Positional::OneOf(SHELLS),
    flags_in_usage: false,
    action: Action::Run(Run(completion)),
    ..Command::NEW
};
const DEFRAG: Command<Run> = Command {
    name: "defrag",
    short: "Defragments the storage of the etcd",
    long: HEADLESS,
    flags: &[flag::DATA_DIR.help("Required. Defragments a data directory not in use by etcd.").required()],
    action: Action::Run(Run(run_defrag)),
    ..Command::NEW
};
const HASHKV: Command<Run> = Command {
    name: "hashkv",
    usage: "<filename>",
    short: "Prints the KV history hash of a given file",
    long: HEADLESS,
    flags: &[flag::REV.help("maximum revision to hash (default: latest revision)")],
    positional: Positional::Exactly(1),
    action: Action::Run(Run(run_hash_kv)),
    ..Command::NEW
};
const HELP: Command<Run> = Command { short: "Help about any command", long: HEADLESS, ..Command::help("") };
const MIGRATE: Command<Run> = Command {
    name: "migrate",
    short: "Migrates schema of etcd data dir files to make them compatible with different etcd version",
    long: HEADLESS,
    flags: &[
        flag::DATA_DIR.help("Path to the etcd data dir").required(),
        flag::FORCE.help("Ignore migration failure and forcefully override storage version. Not recommended."),
        flag::TARGET_VERSION.help("Target etcd version to migrate contents of data dir. Minimal value 3.5. Format \"X.Y\" for example 3.6.")
        .required(),
    ],
    action: Action::Run(Run(run_migrate)),
    ..Command::NEW
};
const SNAPSHOT: Command<Run> = Command {
    name: "snapshot",
    short: "Manages etcd node snapshots",
    long: HEADLESS,
    commands: &[&RESTORE, &STATUS],
    ..Command::NEW
};
const RESTORE: Command<Run> = Command {
    name: "restore",
    usage: "<filename> --data-dir {output dir} [options]",
    short: "Restores an etcd member snapshot to an etcd directory",
    long: HEADLESS,
    flags: RESTORE_FLAGS,
    action: Action::Run(Run(run_restore)),
    ..Command::NEW
};
const STATUS: Command<Run> = Command {
    name: "status",
    usage: "<filename>",
    short: "Gets backend snapshot status of a given file",
    long: HEADLESS,
    action: Action::Run(Run(run_status)),
    ..Command::NEW
};
const VERSION_COMMAND: Command<Run> = Command {
    name: "version",
    short: "Prints the version of etcdutl",
    long: HEADLESS,
    action: Action::Run(Run(version)),
    ..Command::NEW
};

pub(super) const RESTORE_FLAGS: &[Flag] = &[
    flag::BUMP_REVISION.help("How much to increase the latest revision after restore"),
    flag::DATA_DIR.help("Path to the output data directory"),
    flag::INITIAL_ADVERTISE_PEER_URLS.help("List of this member's peer URLs to advertise to the rest of the cluster").default("http://localhost:2380"),
    flag::INITIAL_CLUSTER.help("Initial cluster configuration for restore bootstrap").default("default=http://localhost:2380"),
    flag::INITIAL_CLUSTER_TOKEN.help("Initial cluster token for the etcd cluster during restore bootstrap").default("etcd-cluster"),
    flag::INITIAL_MEMORY_MAP_SIZE.help("Initial memory map size of the database in bytes. It uses the default value if not defined or defined to 0").default("10737418240"),
    flag::MARK_COMPACTED.help("Mark the latest revision after restore as the point of scheduled compaction (required if --bump-revision > 0, disallowed otherwise)"),
    flag::NAME.help("Human-readable name for this member").default("default"),
    flag::SKIP_HASH_CHECK.help("Ignore snapshot integrity hash value (required if copied from data directory)"),
    flag::WAL_DIR.help("Path to the WAL directory (use --data-dir if none given)"),
];

pub(super) static PROGRAM: Program<Run> = Program {
    root: &Command {
        name: "etcdutl",
        short: "An administrative command line tool for etcd3.",
        long: HEADLESS,
        persistent: &[
            flag::TIMEOUT
                .help("time to wait to obtain a file lock on db file, 0 to block indefinitely")
                .default("10s"),
            flag::WRITE_OUT
                .help("set the output format (fields, json, protobuf, simple, table)")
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
