//! Commands for clusters and their members.

use cmdline::{Action, Command, Flag, Positional};

use super::{CLUSTER, DRY_RUN, YES, encryption::HTTP_ENDPOINTS};
use crate::{
    commands::{bench, compact, debug, disk, doctor, fleet, health, member, status, top, ui},
    context::Run,
    flag,
};

pub(super) static STATUS: Command<Run> = Command {
    name: "status",
    short: "Show the state of the cluster and of each member",
    long: "Show the state of the cluster and of each member. The cluster is healthy, unknown (it works, but a member could \
           not be checked), degraded (it works, but has \
           a problem that is listed with its cure), read-only (a database is full) or unavailable. The exit code is 3 for the last two.",
    group: CLUSTER,
    flags: &[
        flag::SINCE.help(
            "list the incidents since this time, such as 12h or \"yesterday 22:00\", with their causes",
        ),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Never,
    example: "  mainstay status --endpoints db1,db2,db3\n  mainstay status --since 12h",
    action: run!(status::status),
    ..Command::NEW
};

pub(super) static TOP: Command<Run> = Command {
    name: "top",
    short: "Show what the cluster is busy with, until interrupted",
    long: "Show what the cluster is busy with, until q is pressed: calls and how long they take, keys that are in use, clients, slow \
           watchers. For etcd only the calls are shown. Keys and clients are shown to users who may read every key.",
    group: CLUSTER,
    flags: &[
        flag::INTERVAL.help("time between two updates").default("2s"),
        flag::SORT
            .help("order of the rows: rate, writes, latency or name")
            .default("rate")
            .values(top::ORDERS),
        flag::FILTER.help("show only calls, keys and clients that contain this text"),
        flag::ONCE.help("print once and exit, even on a terminal"),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Never,
    example: "  mainstay top --sort writes --filter /registry/",
    action: run!(top::run),
    ..Command::NEW
};

pub(super) static UI: Command<Run> = Command {
    name: "ui",
    short: "Serve the web page of a cluster on this machine, with your credentials",
    long: "Serve the web page of a cluster on this machine, until interrupted. It works with etcd, and with members without --ui. \
           The page only reads, with the rights of this command. It opens only with the token in the printed address.",
    example: "  mainstay ui\n  mainstay ui --context staging --listen 127.0.0.1:9381",
    group: CLUSTER,
    flags: &[
        flag::LISTEN.help("loopback address to serve at; port 0 takes a free one").default("127.0.0.1:0"),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Never,
    action: run!(ui::run),
    ..Command::NEW
};

pub(super) static HEALTH: Command<Run> = Command {
    name: "health",
    short: "Check that each endpoint answers reads, and that there is no alarm",
    long: "Check that each endpoint answers linearizable reads, and that there is no alarm. The exit code is 3 otherwise.",
    group: CLUSTER,
    positional: Positional::Never,
    example: "  mainstay health -o json",
    action: run!(health::run),
    ..Command::NEW
};

pub(super) static MEMBER: Command<Run> = Command {
    name: "member",
    short: "List, add, remove, update and promote members; choose who leads; check a stop",
    group: CLUSTER,
    commands: &[&MEMBERS, &ADD, &REMOVE, &UPDATE, &PROMOTE, &LEAD, &OK_TO_STOP],
    instead: &[
        ("delete", "mainstay member remove MEMBER"),
        ("ls", "mainstay member list"),
        ("rm", "mainstay member remove MEMBER"),
        ("move-leader", "mainstay member lead MEMBER"),
    ],
    ..Command::NEW
};

static MEMBERS: Command<Run> = Command {
    name: "list",
    short: "List members",
    positional: Positional::Never,
    example: "  mainstay member list",
    action: run!(member::list),
    ..Command::NEW
};

static ADD: Command<Run> = Command {
    name: "add",
    usage: "NAME PEER_URL...",
    short: "Add a member, as a learner unless --voter is given, and print how to start it",
    flags: &[flag::VOTER.help("make it a voting member at once, before it has caught up"), DRY_RUN, YES],
    positional: Positional::AtLeast(2),
    example: "  mainstay member add db4 https://10.0.0.4:2380",
    action: run!(member::add),
    ..Command::NEW
};

static REMOVE: Command<Run> = Command {
    name: "remove",
    usage: "MEMBER",
    short: "Remove a member by its id or name",
    flags: &[
        DRY_RUN,
        YES,
        flag::IF_EXISTS.help("succeed if a quorum confirms there is no such member"),
        flag::KEEP_CERTIFICATE.help("let its certificate remain a member's, so that it can join again"),
    ],
    positional: Positional::Exactly(1),
    example: "  mainstay member remove db3 --dry-run",
    action: run!(member::remove),
    ..Command::NEW
};

static UPDATE: Command<Run> = Command {
    name: "update",
    usage: "MEMBER PEER_URL...",
    short: "Change the peer URLs of a member",
    positional: Positional::AtLeast(2),
    example: "  mainstay member update db3 https://10.0.0.9:2380",
    action: run!(member::update),
    ..Command::NEW
};

static PROMOTE: Command<Run> = Command {
    name: "promote",
    usage: "MEMBER",
    short: "Make a learner that has caught up a voting member",
    positional: Positional::Exactly(1),
    example: "  mainstay member promote db4",
    action: run!(member::promote),
    ..Command::NEW
};

static LEAD: Command<Run> = Command {
    name: "lead",
    usage: "MEMBER",
    short: "Make another member the leader",
    flags: &[
        flag::FOR.help("how long it keeps the leadership if another member is preferred").default("15m"),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Exactly(1),
    example: "  mainstay member lead db2 --for 1h",
    action: run!(member::lead::run),
    ..Command::NEW
};

static OK_TO_STOP: Command<Run> = Command {
    name: "ok-to-stop",
    usage: "MEMBER",
    short: "Check that the cluster keeps its quorum if a member stops",
    long: "Check that the cluster keeps its quorum if a member stops: the other voting members are a majority that is up to date \
           and could start again, and no other tool holds a stop. The exit code is 3 otherwise. It works with any etcd.",
    example: "  mainstay member ok-to-stop m1 --wait --hold && systemctl restart etcd",
    flags: &[
        flag::WAIT.help("wait until the answer is yes"),
        flag::HOLD.help("after a yes, refuse all other checks until the member has restarted"),
        flag::FOR.help("with --hold: time after which the hold expires").default("10m"),
        flag::RELEASE.help("end the hold for this member, if it will not be stopped after all"),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Exactly(1),
    action: run!(member::gate::run),
    ..Command::NEW
};

pub(super) static COMPACT: Command<Run> = Command {
    name: "compact",
    short: "Remove old revisions of keys and free their space",
    long: "Remove old revisions of keys and free their space: compacts the history, defragments one member after the \
           other, and clears the alarm that stops writes when a database is full. The exit code is 1 if a member \
           could not be defragmented, or is still full.",
    group: CLUSTER,
    flags: &[
        flag::KEEP_COUNT.help("number of revisions to keep, for watches and reads of older revisions"),
        flag::ACCEPT_LOSS.help("also remove revisions that a backup still lacks"),
        DRY_RUN,
        YES,
    ],
    positional: Positional::Never,
    example: "  mainstay compact --keep 1000 --dry-run",
    action: run!(compact::run),
    ..Command::NEW
};

pub(super) static DOCTOR: Command<Run> = Command {
    name: "doctor",
    short: "Find problems of the cluster and say what to do about them",
    long: "Find problems of the cluster and say what to do about them. It only reads, from the API and the metrics pages, and \
           works with any etcd. The exit code is 3 when there is a failure.",
    group: CLUSTER,
    flags: &[HTTP_ENDPOINTS],
    positional: Positional::Never,
    example: "  mainstay doctor --context prod",
    action: run!(doctor::run),
    ..Command::NEW
};

pub(super) static FLEET: Command<Run> = Command {
    name: "fleet",
    usage: "[FILE]",
    short: "Show the health of many clusters, what is wrong, and what to do",
    long: "Show the health of many clusters, of Mainstay or etcd, what is wrong, and what to do. FILE lists them, in YAML or JSON; paths \
           in it are relative to it. Without FILE, all contexts are shown. The exit code is 3 when a cluster is red.",
    example: "  clusters:\n  - name: shop\n    endpoints: [https://db1:2379, https://db2:2379]\n    cacert: shop/ca.pem       # or certs-dir, as the flag\n    cert: shop/client.pem\n    key: shop/client-key.pem\n    backup: /backups/shop     # a Mainstay backup (directory or s3://...),\n                              # or a directory of snapshot files\n    backup-age: 26h           # maximum age of the newest backup, if there are\n                              # only snapshot files or only full backups\n\n  mainstay fleet clusters.yaml\n  mainstay fleet clusters.yaml --listen 127.0.0.1:9380",
    group: CLUSTER,
    flags: &[
        flag::LISTEN.help("HOST:PORT to serve the results at, as a page that is kept up to date"),
        flag::DISCOVERY.help("print the members in the format of Prometheus' file_sd_configs"),
    ],
    positional: Positional::Between(0, 1),
    action: run!(fleet::run),
    ..Command::NEW
};

pub(super) static DEBUG: Command<Run> = Command {
    name: "debug",
    usage: "[FILE]",
    short: "Write an archive for a bug report, without values or readable keys",
    group: CLUSTER,
    flags: &[
        flag::LOG.help("log file of a member; its end is included, without text that could contain keys"),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Between(0, 1),
    example: "  mainstay debug report.tar.gz --log member.log",
    action: run!(debug::run),
    ..Command::NEW
};

pub(super) static BENCH: Command<Run> = Command {
    name: "bench",
    short: "Measure a cluster, or a disk",
    group: CLUSTER,
    commands: &[
        &BENCH_PUT,
        &BENCH_GET,
        &BENCH_LIST,
        &BENCH_TXN,
        &BENCH_WATCH,
        &BENCH_LEASE,
        &BENCH_EVERYDAY,
        &BENCH_DISK,
    ],
    ..Command::NEW
};

macro_rules! bench {
    ($name:literal, $kind:ident, $short:literal) => {
        Command {
            name: $name,
            short: $short,
            example: concat!("  mainstay", " bench ", $name, " --value-size 1KiB"),
            flags: BENCH_FLAGS,
            positional: Positional::Never,
            action: Action::Run(|context| Box::pin(bench::run(context, bench::Kind::$kind))),
            ..Command::NEW
        }
    };
}

const BENCH_PREFIX: Flag = flag::KEY_PREFIX
    .help("prefix for the test keys, which are deleted at the end")
    .default("mainstay-bench/");
const BENCH_FLAGS: &[Flag] = &[
    flag::REQUESTS.help("number of requests").default("10000"),
    flag::CLIENTS.help("connections").default("10"),
    flag::IN_FLIGHT.help("concurrent requests per connection").default("10"),
    flag::VALUE_SIZE.help("size of a value in bytes").default("256"),
    flag::KEYS.help("number of different keys; a list reads all of them").default("1000"),
    BENCH_PREFIX,
];

static BENCH_EVERYDAY: Command<Run> = Command {
    flags: &[
        flag::RATE.help("updates per second, plus half as many gets").default("300"),
        flag::FOR.help("how long the load runs").alias("duration").default("10s"),
        flag::VALUE_SIZE.help("size of a value in bytes").default("4096"),
        flag::KEYS.help("number of different keys").default("2000"),
        BENCH_PREFIX,
    ],
    ..bench!(
        "everyday",
        Everyday,
        "The load of a control plane: updates, gets, and a watcher at each endpoint"
    )
};
static BENCH_PUT: Command<Run> = bench!("put", Put, "Puts of random keys");
static BENCH_GET: Command<Run> = bench!("get", Get, "Linearizable gets of random keys");
static BENCH_LIST: Command<Run> = bench!("list", List, "Lists of all keys");
static BENCH_TXN: Command<Run> = bench!("txn", Txn, "Compare-and-put updates, as Kubernetes makes them");
static BENCH_WATCH: Command<Run> =
    bench!("watch", Watch, "Time from a put to its event, with a watcher for each connection");
static BENCH_LEASE: Command<Run> = bench!("lease", Lease, "New leases, revoked at the end");

static BENCH_DISK: Command<Run> = Command {
    name: "disk",
    usage: "[DIRECTORY]",
    short: "Measure how long a disk takes to sync small writes, and rate it",
    flags: &[
        flag::REQUESTS.help("number of writes").default("1000"),
        flag::VALUE_SIZE.help("size of a write in bytes").default("2300"),
    ],
    positional: Positional::Between(0, 1),
    example: "  mainstay bench disk /var/lib/etcd",
    action: run!(disk::run),
    ..Command::NEW
};
