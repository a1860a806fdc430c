//! Declares the commands of `mainstay` with their names, flags and functions.

/// Wraps an async function as the action of a command.
macro_rules! run {
    ($function:path) => {
        Action::Run(|context| Box::pin($function(context)))
    };
}

/// Like `run`, for a command that reads the cluster's own backup unless another is named.
macro_rules! run_on_backup {
    ($function:path) => {
        Action::Run(|context| {
            Box::pin(async { $function(crate::commands::backup::own::required(context).await?).await })
        })
    };
}

mod backup;
mod cert;
mod cluster;
pub(crate) mod completion;
mod contexts;
#[cfg(test)]
mod conventions;
#[cfg(test)]
mod empty_values;
mod encryption;
pub(crate) mod foreign;
#[cfg(test)]
mod goals;
mod keys;
mod man;
pub(crate) mod moving;
mod past;
mod quota;
mod recover;
mod restore;
mod tools;
mod undo;

use cmdline::{Command, Flag, Group, Program};

use self::{
    backup::BACKUP,
    cert::CERT,
    cluster::{BENCH, COMPACT, DEBUG, DOCTOR, FLEET, HEALTH, MEMBER, STATUS, TOP, UI},
    contexts::CONTEXT,
    encryption::ENCRYPTION,
    keys::{DEL, ELECT, GET, KV, LEASE, LOCK, PUT, TXN, WATCH},
    past::HISTORY,
    quota::{DU, QUOTA},
    recover::RECOVER,
    restore::RESTORE,
    tools::{
        APISERVER, BBOLT, COMPLETION, DEMO, ETCDCTL, ETCDUTL, GATEWAY, GRPC_PROXY, HELP, MAN, REPAIR, SERVER,
        VERSION,
    },
    undo::UNDO,
};
use crate::{context::Run, flag, output::Format};

const KEYS: &str = "keys";
const CLUSTER: &str = "cluster";
const BACKUPS: &str = "backups";
const SERVE: &str = "serve";
const TOOLS: &str = "tools";

/// `mainstay`.
pub(crate) static PROGRAM: Program<Run> = Program {
    root: &Command {
        name: "mainstay",
        short: "etcd, built again: the server and its tools",
        long: "Mainstay is etcd, built again: the server and its tools.\n\nWhen its file is named etcd, etcdctl or etcdutl, it behaves like that program, including output and exit codes.\n\nA context names a cluster: see `mainstay help context`. Without one, each global flag can also be a variable, such as MAINSTAY_ENDPOINTS or ETCDCTL_ENDPOINTS.\n\nExit codes: 0 done, 1 failed, 2 wrong command line, 3 not healthy, 4 undone in part.",
        persistent: GLOBAL,
        plain: true,
        instead: INSTEAD,
        commands: &[
            &SERVER,
            &DEMO,
            &moving::TRIAL,
            &APISERVER,
            &GATEWAY,
            &GRPC_PROXY,
            &GET,
            &PUT,
            &DEL,
            &TXN,
            &WATCH,
            &HISTORY,
            &KV,
            &LEASE,
            &LOCK,
            &ELECT,
            &STATUS,
            &TOP,
            &UI,
            &CONTEXT,
            &HEALTH,
            &MEMBER,
            &COMPACT,
            &DU,
            &QUOTA,
            &ENCRYPTION,
            &DOCTOR,
            &FLEET,
            &DEBUG,
            &BENCH,
            &BACKUP,
            &RESTORE,
            &UNDO,
            &RECOVER,
            &CERT,
            &ETCDCTL,
            &ETCDUTL,
            &BBOLT,
            &moving::MIGRATE,
            &REPAIR,
            &COMPLETION,
            &MAN,
            &VERSION,
            &HELP,
        ],
        ..Command::NEW
    },
    groups: &[
        Group { id: SERVE, title: "Serve" },
        Group { id: KEYS, title: "Keys" },
        Group { id: CLUSTER, title: "Clusters" },
        Group { id: BACKUPS, title: "Backups and recovery" },
        Group { id: TOOLS, title: "Tools" },
    ],
    prefixes: false,
    after_help: "",
};

/// Flags and commands that users may expect from other tools, and their equivalents.
const INSTEAD: &[(&str, &str)] = &[
    ("--cluster", "status, doctor and compact always ask all members"),
    ("--command-timeout", "use --timeout"),
    ("--consistency", "get has --stale"),
    ("--count-only", "get has --count"),
    ("--dial-timeout", "use --timeout"),
    ("--from-key", "give the end of the range as a second argument"),
    ("--json", "use -o json"),
    ("--learner", "a new member is a learner unless --voter is given"),
    ("--peer-urls", "give the URLs as arguments"),
    ("--print-value-only", "get prints only the value of a single key"),
    ("--write-out", "use -o, as in -o json"),
    ("-w", "use -o, as in -o json"),
    ("alarm", "mainstay etcdctl alarm list"),
    ("auth", "mainstay etcdctl auth"),
    ("compaction", "mainstay compact"),
    ("config", "mainstay context list"),
    ("defrag", "mainstay etcdctl defrag --cluster"),
    ("delete", "mainstay del KEY"),
    ("endpoint", "mainstay status, or mainstay health"),
    ("export", "mainstay kv export"),
    ("import", "mainstay kv import"),
    ("list", "mainstay get --prefix '' --keys-only"),
    ("ls", "mainstay get --prefix '' --keys-only"),
    ("members", "mainstay member list"),
    ("rm", "mainstay del KEY"),
    ("role", "mainstay etcdctl role"),
    ("run", "mainstay server"),
    ("set", "mainstay put KEY VALUE"),
    ("snapshot", "mainstay backup now --to DIRECTORY, or mainstay etcdctl snapshot save FILE"),
    ("start", "mainstay server"),
    ("unlock", "mainstay lock NAME releases it when it exits"),
    ("user", "mainstay etcdctl user"),
];

const GLOBAL: &[Flag] = &[
    flag::CONTEXT.help("the cluster, by the name of its context; the current one by default"),
    flag::ENDPOINTS
        .help("comma-separated addresses of members, as HOST:PORT or URLs")
        .default("127.0.0.1:2379"),
    flag::CERTS_DIR.help("directory with ca.crt and a client certificate (root, --user, or the only one); ./certs for the command cert"),
    flag::CACERT.help("file with the certificates of trusted authorities"),
    flag::CERT.help("file with the client certificate"),
    flag::KEY.help("file with the key of the client certificate"),
    flag::INSECURE_SKIP_TLS_VERIFY.help("accept any certificate; for tests only"),
    flag::USER.help("NAME or NAME:PASSWORD to log in with; a terminal asks for a missing password"),
    flag::PASSWORD.help("password, if it is not in --user"),
    flag::PASSWORD_FILE.help("file with the password"),
    flag::TIMEOUT.help("timeout for a request").default("5s"),
    flag::OUTPUT
        .help("table, json, jsonl, yaml or name; readable text by default, or with ''")
        .short('o')
        .or_empty()
        .values(Format::NAMES),
];

/// For commands whose argument is always a prefix, so that `--prefix P` works everywhere.
const IS_PREFIX: Flag = flag::PREFIX.help("may precede PREFIX, as in other commands");
const DRY_RUN: Flag = flag::DRY_RUN.help("show what would be done, and change nothing");
const YES: Flag = flag::YES.help("do not ask").short('y');

/// Each command that does more than group others, with the words that select it.
#[cfg(test)]
fn leaves() -> Vec<(Vec<&'static str>, &'static Command<Run>)> {
    let mut ahead = vec![(Vec::new(), PROGRAM.root)];
    let mut all = Vec::new();
    while let Some((path, command)) = ahead.pop() {
        ahead.extend(command.commands.iter().map(|below| ([&path[..], &[below.name]].concat(), *below)));
        if !matches!(command.action, cmdline::Action::Folder) {
            all.push((path, command));
        }
    }
    all
}
