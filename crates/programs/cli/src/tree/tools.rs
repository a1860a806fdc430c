//! The server, etcd's tools, and commands for shells.

use cmdline::{Action, Command, Positional, Shell};

use super::{SERVE, TOOLS};
use crate::{
    context::Run,
    fail::Failed,
    flag,
    tree::{completion, man},
};

pub(super) static COMPLETION: Command<Run> = Command {
    name: "completion",
    short: "Print a completion script for a shell",
    group: TOOLS,
    commands: &[&BASH, &ZSH, &FISH, &POWERSHELL],
    ..Command::NEW
};

macro_rules! shell {
    ($name:literal, $shell:ident) => {
        Command {
            name: $name,
            short: concat!("For ", $name),
            action: Action::Run(|_| Box::pin(completion::run(Shell::$shell))),
            positional: Positional::Never,
            ..Command::NEW
        }
    };
}

static BASH: Command<Run> = shell!("bash", Bash);
static ZSH: Command<Run> = shell!("zsh", Zsh);
static FISH: Command<Run> = shell!("fish", Fish);
static POWERSHELL: Command<Run> = shell!("powershell", PowerShell);

pub(super) static MAN: Command<Run> = Command {
    name: "man",
    usage: "[DIRECTORY]",
    short: "Write the man pages of all commands into a directory",
    group: TOOLS,
    positional: Positional::Between(0, 1),
    action: run!(man::run),
    ..Command::NEW
};

pub(super) static HELP: Command<Run> =
    Command { short: "Print the help of a command", ..Command::help(TOOLS) };

/// Declares a command that the binary runs itself. The declaration is needed for help, completion and man pages.
macro_rules! elsewhere {
    ($name:literal, $group:ident, $usage:literal, $short:literal) => {
        Command {
            name: $name,
            usage: $usage,
            short: $short,
            group: $group,
            alone: true,
            action: Action::Run(|_| {
                Box::pin(async { Err(Failed::new(concat!($name, " is not part of this program"))) })
            }),
            ..Command::NEW
        }
    };
}

pub(super) static SERVER: Command<Run> =
    elsewhere!("server", SERVE, "[flags of etcd]", "Start a member; flags are those of etcd");
pub(super) static DEMO: Command<Run> = Command {
    flags: &[
        flag::STAY.help("with one member, keep serving until interrupted"),
        flag::NODES.help("number of members, 1 to 7; with 2 or more, they use TLS").default("1"),
        flag::LOAD.help("puts per second"),
        flag::KILL_LEADER_EVERY.help("kill the leader at this interval; 0 for never"),
        flag::FOR.help("stop after this time; 0 to run until interrupted"),
        flag::KUBERNETES.help("serve the Kubernetes API with a backup, look at its past, and undo a deleted namespace; needs kubectl"),
    ],
    example: "  mainstay demo\n  mainstay demo --nodes 3 --load 500 --kill-leader-every 30s\n  mainstay demo --kubernetes",
    positional: Positional::Never,
    ..elsewhere!("demo", SERVE, "", "Start a member or a cluster in an empty directory and show it at work")
};
pub(super) static APISERVER: Command<Run> = elsewhere!(
    "apiserver",
    SERVE,
    "[flags of kube-apiserver]",
    "Serve the Kubernetes API from its own store or an existing cluster"
);
pub(super) static ETCDCTL: Command<Run> = elsewhere!("etcdctl", TOOLS, "...", "Run etcdctl");
pub(super) static ETCDUTL: Command<Run> =
    elsewhere!("etcdutl", TOOLS, "...", "Run etcdutl, for snapshots and data directories");
pub(super) static BBOLT: Command<Run> =
    elsewhere!("bbolt", TOOLS, "...", "Inspect database files: check, stats, buckets, keys, pages ...");
pub(super) static MIGRATE: Command<Run> = elsewhere!(
    "migrate",
    TOOLS,
    "check DIRECTORY",
    "Check a data directory or snapshot before another server takes it over"
);
pub(super) static REPAIR: Command<Run> =
    elsewhere!("repair", TOOLS, "--show-loss DIRECTORY", "Show what a damaged data directory has lost");
pub(super) static VERSION: Command<Run> = elsewhere!("version", TOOLS, "", "Print the version");
pub(super) static GATEWAY: Command<Run> =
    elsewhere!("gateway", SERVE, "start [flags]", "Forward client connections to the members of a cluster");
pub(super) static GRPC_PROXY: Command<Run> =
    elsewhere!("grpc-proxy", SERVE, "start [flags]", "Serve many clients with few connections to a cluster");
