//! The commands for a move from another server.

use cmdline::{
    Action, Command, Flag, Positional,
    typed::{List, Period, Size},
};

use super::{DRY_RUN, SERVE, TOOLS, YES, encryption, tools::elsewhere};
use crate::{commands::migrate, context::Run, fail::Failed, flag};

const DATA_DIR: Flag = flag::DATA_DIR.help("the trial's own directory").required();
const JOIN: Flag = List("join").help("client addresses of voters, as HOST:PORT or URLs");
const USER: Flag =
    flag::USER.help("NAME:PASSWORD of a user with the role root; or NAME, with MAINSTAY_PASSWORD");
const PASSWORD: Flag = flag::PASSWORD.help("password, if it is not in --user");
const CACERT: Flag =
    flag::CACERT.help("file with the authority of the voters' client ports; by default --trusted-ca-file");
const CERT: Flag = flag::CERT.help("file with a client certificate; by default --cert-file");
const KEY: Flag = flag::KEY.help("file with the key of the client certificate");
const OUTPUT: Flag = flag::OUTPUT.help("json, for the report").short('o').values(&["json"]);
/// Subcommands are listed without a group.
const NO_GROUP: &str = "";

/// The flags of `mainstay trial` that are not the server's.
pub const TRIAL_FLAGS: &[Flag] = &[
    JOIN.required(),
    DATA_DIR,
    USER,
    PASSWORD,
    CACERT,
    CERT,
    KEY,
    Period("compare-every").help("interval between two comparisons with a voter").default("5m"),
    Size("scan-up-to")
        .help("the largest database that a voter is asked to read for a hash; larger ones are compared after compactions")
        .default("128MB"),
    flag::FOR.help("stop after this time; 0 to run until interrupted"),
    OUTPUT,
    DRY_RUN,
    YES,
];

pub(super) static TRIAL: Command<Run> = Command {
    long: "Run Mainstay as a learner in your etcd cluster, and compare its data with the voters' again and again. It has no \
           vote, serves no client, and leaves the cluster when it is stopped. Meanwhile it takes etcd's one seat for a learner. \
           After a kill, the same command resumes it.\n\nIt also takes the server's flags, such as --peer-cert-file, \
           --peer-key-file, --peer-trusted-ca-file and --listen-peer-urls.\n\nThe exit code is 0 if all comparisons were \
           equal, 3 after a difference, and 1 if nothing was compared or the trial had to end.",
    example: "  mainstay trial --join 10.0.0.1:2379 --data-dir /var/lib/trial\n  mainstay trial report --data-dir /var/lib/trial",
    flags: TRIAL_FLAGS,
    commands: &[&REPORT, &REMOVE],
    positional: Positional::Never,
    ..elsewhere!("trial", SERVE, "", "Try Mainstay in a running etcd cluster, without a vote")
};

static REPORT: Command<Run> = Command {
    example: "  mainstay trial report --data-dir /var/lib/trial",
    flags: &[DATA_DIR, OUTPUT],
    positional: Positional::Never,
    ..elsewhere!("report", NO_GROUP, "", "Print the results of a trial, while it runs or afterwards")
};

static REMOVE: Command<Run> = Command {
    example: "  mainstay trial remove --data-dir /var/lib/trial",
    flags: &[DATA_DIR, JOIN, USER, PASSWORD, CACERT, CERT, KEY, OUTPUT],
    positional: Positional::Never,
    ..elsewhere!("remove", NO_GROUP, "", "Take a trial out of its cluster, also one that was killed or hangs")
};

pub(super) static MIGRATE: Command<Run> = Command {
    example: "  mainstay migrate check /var/lib/etcd",
    commands: &[&CHECK, &FROM],
    ..elsewhere!("migrate", TOOLS, "", "Check etcd's files before a move, or copy the keys of another server")
};

static CHECK: Command<Run> = Command {
    example: "  mainstay migrate check /var/lib/etcd",
    ..elsewhere!(
        "check",
        NO_GROUP,
        "DIRECTORY",
        "Check a data directory or snapshot before another server takes it over"
    )
};

static FROM: Command<Run> = Command {
    name: "from",
    usage: "ENDPOINT",
    short: "Copy the keys of any server of etcd's API, such as kine, into a new data directory",
    long: "Copy all keys and leases of a server of etcd's API, at one revision, into the data directory of a new cluster with \
           one member. The source is only read. Keys keep their revisions; new revisions start far above them, so watchers \
           list again. Stop the source's clients first.",
    example: "  mainstay migrate from unix:///run/kine.sock --data-dir /var/lib/mainstay/default",
    flags: &[
        flag::DATA_DIR.help("the directory to create; it must be empty or not exist").required(),
        migrate::QUIET_FOR
            .help("how long the source must be without writes, from the start of the copy")
            .default("15s"),
        migrate::ALLOW_WRITES
            .help("copy a source that is still written to; later writes are not in the copy"),
        migrate::WITHOUT_USERS.help("copy a source that has authentication; the copy has none"),
        flag::NAME.help("name of the member").default("default"),
        flag::INITIAL_ADVERTISE_PEER_URLS
            .help("peer URLs of the member")
            .default("http://localhost:2380")
            .with_commas(),
        Flag { help: "file with a key that encrypts the new data directory", ..encryption::KEY_FILE },
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
    ],
    positional: Positional::Exactly(1),
    action: run!(migrate::run),
    ..Command::NEW
};
