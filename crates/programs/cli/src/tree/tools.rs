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
    ($name:literal, $shell:ident, $example:literal) => {
        Command {
            name: $name,
            short: concat!("For ", $name),
            example: $example,
            action: Action::Run(|_| Box::pin(completion::run(Shell::$shell))),
            positional: Positional::Never,
            ..Command::NEW
        }
    };
}

static BASH: Command<Run> = shell!("bash", Bash, "  source <(mainstay completion bash)");
static ZSH: Command<Run> = shell!("zsh", Zsh, "  source <(mainstay completion zsh)");
static FISH: Command<Run> = shell!("fish", Fish, "  mainstay completion fish | source");
static POWERSHELL: Command<Run> =
    shell!("powershell", PowerShell, "  mainstay completion powershell | Out-String | Invoke-Expression");

pub(super) static MAN: Command<Run> = Command {
    name: "man",
    usage: "[DIRECTORY]",
    short: "Write the man pages of all commands into a directory",
    group: TOOLS,
    positional: Positional::Between(0, 1),
    example: "  mainstay man ~/.local/share/man/man1",
    action: run!(man::run),
    ..Command::NEW
};

pub(super) static HELP: Command<Run> = Command {
    short: "Print the help of a command",
    example: "  mainstay help member add",
    ..Command::help(TOOLS)
};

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

pub(super) use elsewhere;

pub(super) static SERVER: Command<Run> = Command {
    example: "  mainstay server --data-dir data   # one member, on localhost\n  mainstay server --data-dir data --certs-dir certs   # with TLS\n  mainstay server --data-dir data --certs-dir certs --join db1   # a further member\n  mainstay server --data-dir data --backup-to /var/backups/etcd --ui\n  mainstay server --config-file etcd.conf.yml --check-config",
    ..elsewhere!("server", SERVE, "[flags of etcd]", "Start a member; flags are those of etcd")
};
pub(super) static DEMO: Command<Run> = Command {
    flags: &[
        flag::STAY.help("with one member, keep serving until interrupted, with a backup and commands to try"),
        flag::NODES.help("number of members, 1 to 7; they take free ports, and with 2 or more they use TLS").default("1"),
        flag::LOAD.help("puts per second"),
        flag::KILL_LEADER_EVERY.help("kill the leader at this interval; 0 for never"),
        flag::FOR.help("stop after this time; 0 to run until interrupted"),
        flag::KUBERNETES.help("serve the Kubernetes API with a backup, look at its past, and undo a deleted namespace; needs kubectl"),
    ],
    example: "  mainstay demo --stay\n  mainstay demo --nodes 3 --load 500 --kill-leader-every 30s\n  mainstay demo --kubernetes",
    positional: Positional::Never,
    ..elsewhere!("demo", SERVE, "", "Start a member or a cluster in an empty directory and show it at work")
};
pub(super) static APISERVER: Command<Run> = Command {
    example: "  mainstay apiserver --data-dir api --write-kubeconfig kubeconfig\n  mainstay apiserver --at 2h --write-kubeconfig past.kubeconfig",
    ..elsewhere!(
        "apiserver",
        SERVE,
        "[flags of kube-apiserver]",
        "Serve the Kubernetes API from its own store or an existing cluster"
    )
};
pub(super) static ETCDCTL: Command<Run> =
    Command { example: "  mainstay etcdctl user list", ..elsewhere!("etcdctl", TOOLS, "...", "Run etcdctl") };
pub(super) static ETCDUTL: Command<Run> = Command {
    example: "  mainstay etcdutl snapshot status snapshot.db",
    ..elsewhere!("etcdutl", TOOLS, "...", "Run etcdutl, for snapshots and data directories")
};
pub(super) static BBOLT: Command<Run> = Command {
    example: "  mainstay bbolt check snapshot.db",
    ..elsewhere!("bbolt", TOOLS, "...", "Inspect database files: check, stats, buckets, keys, pages ...")
};
pub(super) static REPAIR: Command<Run> = Command {
    example: "  mainstay repair --show-loss /var/lib/etcd",
    ..elsewhere!("repair", TOOLS, "--show-loss DIRECTORY", "Show what a damaged data directory has lost")
};
pub(super) static VERSION: Command<Run> = Command {
    flags: &[flag::OUTPUT
        .help("json, jsonl, yaml or name; readable text by default, or with ''")
        .short('o')
        .or_empty()],
    example: "  mainstay version -o json",
    ..elsewhere!("version", TOOLS, "", "Print the version")
};
pub(super) static GATEWAY: Command<Run> = Command {
    example: "  mainstay gateway start --endpoints db1:2379,db2:2379",
    ..elsewhere!("gateway", SERVE, "start [flags]", "Forward client connections to the members of a cluster")
};
pub(super) static GRPC_PROXY: Command<Run> = Command {
    example: "  mainstay grpc-proxy start --endpoints db1:2379,db2:2379",
    ..elsewhere!("grpc-proxy", SERVE, "start [flags]", "Serve many clients with few connections to a cluster")
};
