//! Declares the commands of etcdctl: their names, flags and functions.

mod auth;
mod cluster;
mod keys;

pub(crate) use keys::{DEL, GET, PUT, WATCH};

use cmdline::{Action, Command, Flag, Group, Positional, Program};

use crate::{
    commands::{check, elect, lock, mirror, tool},
    context::Run,
    flag,
};

const KEYS: &str = "kv";
const CLUSTER: &str = "cluster maintenance";
const CONCURRENCY: &str = "concurrency";
const AUTH: &str = "authentication";
const UTILITY: &str = "utility";

/// The whole program.
pub(crate) static PROGRAM: Program<Run> = Program {
    root: &Command {
        name: "etcdctl",
        short: "A command line client of etcd's v3 API.",
        flags: &[flag::HELP.help("").short('h').hidden()],
        persistent: GLOBAL,
        commands: &[
            &GET,
            &PUT,
            &DEL,
            &keys::TXN,
            &keys::COMPACTION,
            &cluster::ALARM,
            &cluster::DEFRAG,
            &cluster::ENDPOINT,
            &cluster::MOVE_LEADER,
            &WATCH,
            &VERSION,
            &keys::LEASE,
            &cluster::MEMBER,
            &cluster::SNAPSHOT,
            &MIRROR,
            &LOCK,
            &ELECT,
            &auth::AUTH_COMMAND,
            &auth::USER,
            &auth::ROLE,
            &CHECK,
            &COMPLETION,
            &cluster::DOWNGRADE,
            &OPTIONS,
            &HELP,
        ],
        ..Command::NEW
    },
    groups: &[
        Group { id: KEYS, title: "Key-value commands" },
        Group { id: CLUSTER, title: "Cluster maintenance commands" },
        Group { id: CONCURRENCY, title: "Concurrency commands" },
        Group { id: AUTH, title: "Authentication commands" },
        Group { id: UTILITY, title: "Utility commands" },
    ],
    prefixes: true,
    after_help: "Use \"etcdctl options\" for a list of global command-line options (applies to all commands).",
};

const GLOBAL: &[Flag] = &[
    flag::ENDPOINTS.help("addresses of members, separated by commas").default("127.0.0.1:2379").hidden(),
    flag::DEBUG.help("print the variables in effect").hidden(),
    flag::WRITE_OUT
        .help("the format of replies (fields, json, protobuf, simple, table)")
        .default("simple")
        .short('w')
        .hidden()
        .values(&["fields", "json", "protobuf", "simple", "table"]),
    flag::HEX.help("print bytes and ids as hexadecimal numbers").hidden(),
    flag::DIAL_TIMEOUT.help("time limit for connecting and logging in").default("2s").hidden(),
    flag::COMMAND_TIMEOUT
        .help("time limit for a command, except long-running commands")
        .default("5s")
        .hidden(),
    flag::KEEPALIVE_TIME.help("idle time after which the server is pinged").default("2s").hidden(),
    flag::KEEPALIVE_TIMEOUT.help("time limit for the answer to a ping").default("6s").hidden(),
    flag::MAX_REQUEST_BYTES.help("size limit of a request; 0 leaves it to the server").hidden(),
    flag::MAX_RECV_BYTES.help("size limit of a reply; 0 stands for 2147483647").hidden(),
    flag::INSECURE_TRANSPORT
        .help("connect without TLS to endpoints without a scheme")
        .default("true")
        .hidden(),
    flag::INSECURE_DISCOVERY.help("accept endpoints without TLS from DNS").default("true").hidden(),
    flag::INSECURE_SKIP_TLS_VERIFY.help("accept any certificate; for tests only").hidden(),
    flag::CERT.help("file with the client certificate").hidden(),
    flag::KEY.help("file with the key of the client certificate").hidden(),
    flag::CACERT.help("file with the certificates of trusted authorities").hidden(),
    flag::AUTH_JWT_TOKEN.help("signed token, in place of a login").hidden(),
    flag::USER.help("NAME[:PASSWORD] to log in with; a missing password is asked for").hidden(),
    flag::PASSWORD.help("password, if it is not in --user").hidden(),
    flag::DISCOVERY_SRV.help("domain whose SRV records name the endpoints").short('d').hidden(),
    flag::DISCOVERY_SRV_NAME.help("suffix of the service in SRV records").hidden(),
];

static VERSION: Command<Run> = Command {
    name: "version",
    short: "Prints the version of etcdctl",
    group: UTILITY,
    action: Action::Run(|context| Box::pin(tool::version(context))),
    ..Command::NEW
};

static OPTIONS: Command<Run> = Command {
    name: "options",
    short: "Lists the flags that every command takes",
    group: UTILITY,
    action: Action::Run(|context| Box::pin(tool::options(context))),
    ..Command::NEW
};

static HELP: Command<Run> = Command::help(UTILITY);

static COMPLETION: Command<Run> = Command {
    name: "completion",
    usage: "[bash|zsh|fish|powershell]",
    short: "Prints a completion script",
    long: "Prints a script that completes etcdctl's command lines in a shell.

Bash, for this session or permanently:

  $ source <(etcdctl completion bash)
  $ etcdctl completion bash > /etc/bash_completion.d/etcdctl

Zsh, where `compinit` runs:

  $ etcdctl completion zsh > \"${fpath[1]}/_etcdctl\"

fish:

  $ etcdctl completion fish > ~/.config/fish/completions/etcdctl.fish

PowerShell:

  PS> etcdctl completion powershell | Out-String | Invoke-Expression
",
    group: UTILITY,
    positional: Positional::OneOf(&["bash", "zsh", "fish", "powershell"]),
    flags_in_usage: false,
    action: Action::Run(|context| Box::pin(tool::completion(context))),
    ..Command::NEW
};

static MIRROR: Command<Run> = Command {
    name: "make-mirror",
    usage: "[options] <destination>",
    short: "Copies keys to another cluster and keeps them in sync",
    group: UTILITY,
    flags: &[
        flag::KEY_PREFIX.help("copy only keys with this prefix"),
        flag::REV.help("start with the changes of this revision, without an initial copy"),
        flag::MAX_TXN_OPS.help("largest number of operations in a transaction").default("128"),
        flag::DEST_PREFIX.help("prefix at the destination, in place of --prefix"),
        flag::NO_DEST_PREFIX.help("remove the prefix at the destination"),
        flag::DEST_CERT.help("file with the client certificate for the destination"),
        flag::DEST_KEY.help("file with the key of the client certificate"),
        flag::DEST_CACERT.help("file with the certificates of authorities trusted for the destination"),
        flag::DEST_INSECURE_TRANSPORT.help("connect to the destination without TLS").default("true"),
        flag::DEST_USER.help("NAME[:PASSWORD] to log in with at the destination"),
        flag::DEST_PASSWORD.help("password to log in with at the destination"),
    ],
    action: Action::Run(|context| Box::pin(mirror::run(context))),
    ..Command::NEW
};

static LOCK: Command<Run> = Command {
    name: "lock",
    usage: "<lockname> [exec-command arg1 arg2 ...]",
    short: "Acquires a lock and holds it, or runs a command while it is held",
    group: CONCURRENCY,
    flags: &[flag::TTL.help("seconds until the lock is free if this client fails").default("10")],
    action: Action::Run(|context| Box::pin(lock::run(context))),
    ..Command::NEW
};

static ELECT: Command<Run> = Command {
    name: "elect",
    usage: "<election-name> [proposal]",
    short: "Takes part in an election, or follows its leader",
    group: CONCURRENCY,
    flags: &[flag::LISTEN.help("follow the leader without taking part").short('l')],
    action: Action::Run(|context| Box::pin(elect::run(context))),
    ..Command::NEW
};

static CHECK: Command<Run> = Command {
    name: "check",
    usage: "<subcommand>",
    short: "Measures a cluster. Use `etcdctl check --help` to see subcommands",
    long: "Measures a cluster",
    group: UTILITY,
    commands: &[&PERF, &DATASCALE],
    ..Command::NEW
};

const LOADS: &[&str] = &["small", "medium", "large", "xLarge"];

static PERF: Command<Run> = Command {
    name: "perf",
    usage: "[options]",
    short: "Measures how fast the cluster writes",
    flags: &[
        flag::LOAD.help("the workload: s(small), m(medium), l(large), xl(xLarge)").default("s").values(LOADS),
        flag::KEY_PREFIX.help("prefix for the test keys").default("/etcdctl-check-perf/"),
        flag::AUTO_COMPACT.help("compact afterwards"),
        flag::AUTO_DEFRAG.help("defragment afterwards"),
    ],
    action: Action::Run(|context| Box::pin(check::perf(context))),
    ..Command::NEW
};

static DATASCALE: Command<Run> = Command {
    name: "datascale",
    usage: "[options]",
    short: "Measures the memory that keys use in a server",
    long: "Measures the memory that keys use in the server at the first endpoint.",
    flags: &[
        flag::LOAD.help("the workload: s(small), m(medium), l(large), xl(xLarge)").default("s").values(LOADS),
        flag::KEY_PREFIX.help("prefix for the test keys").default("/etcdctl-check-datascale/"),
        flag::AUTO_COMPACT.help("compact afterwards"),
        flag::AUTO_DEFRAG.help("defragment afterwards"),
    ],
    action: Action::Run(|context| Box::pin(check::data_scale(context))),
    ..Command::NEW
};
