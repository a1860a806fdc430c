//! Commands for members, endpoints and maintenance.

use cmdline::{Action, Command, Flag};

use super::CLUSTER;
use crate::{
    commands::{alarm, defrag, downgrade, endpoint, member, move_leader, snapshot},
    context::Run,
    flag,
};

const ALL: Flag = flag::CLUSTER.help("use the endpoints of all members");

pub(super) static ALARM: Command<Run> = Command {
    name: "alarm",
    usage: "<subcommand>",
    short: "Alarms. Use `etcdctl alarm --help` to see subcommands",
    long: "Alarms",
    group: CLUSTER,
    commands: &[
        &Command {
            name: "disarm",
            short: "Clears all alarms",
            action: Action::Run(|context| Box::pin(alarm::disarm(context))),
            ..Command::NEW
        },
        &Command {
            name: "list",
            short: "Lists all alarms",
            action: Action::Run(|context| Box::pin(alarm::list(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};

pub(super) static DEFRAG: Command<Run> = Command {
    name: "defrag",
    short: "Defragments the databases of members",
    group: CLUSTER,
    persistent: &[ALL],
    action: Action::Run(|context| Box::pin(defrag::run(context))),
    ..Command::NEW
};

pub(super) static ENDPOINT: Command<Run> = Command {
    name: "endpoint",
    usage: "<subcommand>",
    short: "State of endpoints. Use `etcdctl endpoint --help` to see subcommands",
    long: "State of endpoints",
    group: CLUSTER,
    persistent: &[ALL],
    commands: &[
        &Command {
            name: "health",
            short: "Checks whether each endpoint answers requests",
            action: Action::Run(|context| Box::pin(endpoint::health(context))),
            ..Command::NEW
        },
        &Command {
            name: "status",
            short: "Shows version, size and Raft state of each endpoint",
            long: "Shows version, size and Raft state of each endpoint. The table format has column headers.",
            action: Action::Run(|context| Box::pin(endpoint::status(context))),
            ..Command::NEW
        },
        &Command {
            name: "hashkv",
            short: "Shows a hash over the keys of each endpoint",
            persistent: &[flag::REV.help("hash the keys up to this revision (0 for the latest)")],
            action: Action::Run(|context| Box::pin(endpoint::hash_kv(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};

pub(super) static MOVE_LEADER: Command<Run> = Command {
    name: "move-leader",
    usage: "<transferee-member-id>",
    short: "Makes another member the leader",
    group: CLUSTER,
    action: Action::Run(|context| Box::pin(move_leader::run(context))),
    ..Command::NEW
};

const EXAMPLE: &str = "  # Save a snapshot to a file
  etcdctl snapshot save /backup/etcd-snapshot.db

  # Save a snapshot of one member, with certificates
  etcdctl --endpoints=https://127.0.0.1:2379 --cacert=ca.crt --cert=etcd.crt --key=etcd.key snapshot save /backup/etcd-snapshot.db";

pub(super) static SNAPSHOT: Command<Run> = Command {
    name: "snapshot",
    usage: "<subcommand>",
    short: "Snapshots of members",
    example: EXAMPLE,
    group: CLUSTER,
    commands: &[
        &Command {
            name: "save",
            usage: "<filename>",
            short: "Saves the state of a member to a file",
            example: EXAMPLE,
            action: Action::Run(|context| Box::pin(snapshot::save(context))),
            ..Command::NEW
        },
        // These two commands moved to etcdutl in 3.6, but scripts still use them.
        &Command {
            name: "status",
            usage: "<filename>",
            short: "[deprecated] Shows hash, revision and size of a snapshot: see etcdutl snapshot status",
            action: Action::Run(|context| Box::pin(snapshot::status(context))),
            ..Command::NEW
        },
        &Command {
            name: "restore",
            usage: "<filename> [options]",
            short: "[deprecated] Creates a data directory from a snapshot: see etcdutl snapshot restore",
            flags: etcdutl::snapshot_restore_flags(),
            action: Action::Run(|context| Box::pin(snapshot::restore(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};

pub(super) static MEMBER: Command<Run> = Command {
    name: "member",
    usage: "<subcommand>",
    short: "Members. Use `etcdctl member --help` to see subcommands",
    long: "Members",
    group: CLUSTER,
    commands: &[&ADD, &REMOVE, &UPDATE, &LIST, &PROMOTE],
    ..Command::NEW
};

static ADD: Command<Run> = Command {
    name: "add",
    usage: "<memberName> [options]",
    short: "Adds a member",
    flags: &[
        flag::PEER_URLS.help("its peer URLs, separated by commas"),
        flag::LEARNER.help("add it as a learner, without a vote"),
    ],
    action: Action::Run(|context| Box::pin(member::add(context))),
    ..Command::NEW
};

static REMOVE: Command<Run> = Command {
    name: "remove",
    usage: "<memberID>",
    short: "Removes a member",
    action: Action::Run(|context| Box::pin(member::remove(context))),
    ..Command::NEW
};

static UPDATE: Command<Run> = Command {
    name: "update",
    usage: "<memberID> [options]",
    short: "Changes the peer URLs of a member",
    flags: &[flag::PEER_URLS.help("its peer URLs, separated by commas")],
    action: Action::Run(|context| Box::pin(member::update(context))),
    ..Command::NEW
};

static LIST: Command<Run> = Command {
    name: "list",
    short: "Lists all members",
    long: "Lists all members. The table format has column headers.",
    flags: &[flag::CONSISTENCY.help("Linearizable(l) or Serializable(s)").default("l").values(&["l", "s"])],
    action: Action::Run(|context| Box::pin(member::list(context))),
    ..Command::NEW
};

static PROMOTE: Command<Run> = Command {
    name: "promote",
    usage: "<memberID>",
    short: "Makes a learner a voting member",
    action: Action::Run(|context| Box::pin(member::promote(context))),
    ..Command::NEW
};

pub(super) static DOWNGRADE: Command<Run> = Command {
    name: "downgrade",
    usage: "<TARGET_VERSION>",
    short: "Downgrades. Use `etcdctl downgrade --help` to see subcommands",
    long: "Downgrades of a cluster to an older version",
    group: CLUSTER,
    commands: &[
        &Command {
            name: "validate",
            usage: "<TARGET_VERSION>",
            short: "Checks whether a downgrade is possible",
            action: Action::Run(|context| Box::pin(downgrade::validate(context))),
            ..Command::NEW
        },
        &Command {
            name: "enable",
            usage: "<TARGET_VERSION>",
            short: "Starts a downgrade",
            action: Action::Run(|context| Box::pin(downgrade::enable(context))),
            ..Command::NEW
        },
        &Command {
            name: "cancel",
            short: "Cancels a downgrade",
            action: Action::Run(|context| Box::pin(downgrade::cancel(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};
