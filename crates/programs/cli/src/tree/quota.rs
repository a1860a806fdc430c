//! Commands for the space of prefixes, and for limits.

use cmdline::{Action, Command, Flag, Positional};

use super::{CLUSTER, encryption::HTTP_ENDPOINTS};
use crate::{
    commands::{du, quota},
    context::Run,
    flag,
};

const EACH: Flag = flag::EACH.help("the limit for each child of the prefix, up to the next slash");
const FOR_USER: Flag = flag::FOR_USER.help("name of a user, instead of a prefix");

pub(super) static DU: Command<Run> = Command {
    name: "du",
    usage: "[PREFIX]",
    short: "Show which keys hold the space, with their history",
    long: "Show the children of a prefix with their keys, their live bytes, the bytes of their history, and what was written \
           in the last five minutes, the largest first. Only keys that the user may read are counted. With etcd, all keys \
           are read, and the history is only known from a snapshot.",
    group: CLUSTER,
    flags: &[
        flag::LIMIT.help("number of children to show, at most 10000; the others are added up").default("20"),
        super::IS_PREFIX,
        flag::FROM.help("snapshot file to read instead of a cluster"),
        HTTP_ENDPOINTS,
    ],
    positional: Positional::Between(0, 1),
    empty_from: 0,
    example: "  mainstay du --prefix /registry/",
    action: run!(du::run),
    ..Command::NEW
};

pub(super) static QUOTA: Command<Run> = Command {
    name: "quota",
    short: "Limit prefixes and users, so that one writer cannot fill the database",
    group: CLUSTER,
    commands: &[&SET, &LIST, &REMOVE],
    instead: &[
        ("delete", "mainstay quota remove PREFIX"),
        ("get", "mainstay quota list"),
        ("ls", "mainstay quota list"),
        ("rm", "mainstay quota remove PREFIX"),
    ],
    ..Command::NEW
};

static SET: Command<Run> = Command {
    name: "set",
    usage: "[PREFIX]",
    short: "Set limits of a prefix or a user",
    long: "Set limits of a prefix or a user; only root may. Limits that are not named stay, and the value none removes one. \
           At its limit a prefix gets no new keys. Deletions always pass, and updates may exceed the bytes by a quarter.",
    flags: &[
        super::IS_PREFIX,
        EACH,
        flag::BYTES.help("space with history, such as 500MB, 2Gi, or 50% of --quota-backend-bytes"),
        flag::KEYS_MAX.help("number of keys"),
        flag::WRITE_RATE.help("bytes written per second, such as 1MB/s"),
        FOR_USER,
        flag::LEASES.help("number of the user's leases"),
        flag::WATCHES.help("number of the user's watches at each member"),
    ],
    positional: Positional::Between(0, 1),
    empty_from: 0,
    example: "  mainstay quota set --prefix /registry/ --each --bytes 40%",
    action: run!(quota::set),
    ..Command::NEW
};

static LIST: Command<Run> = Command {
    name: "list",
    short: "List limits and their use",
    flags: &[HTTP_ENDPOINTS],
    positional: Positional::Never,
    example: "  mainstay quota list",
    action: run!(quota::list),
    ..Command::NEW
};

static REMOVE: Command<Run> = Command {
    name: "remove",
    usage: "[PREFIX]",
    short: "Remove all limits of a prefix or a user",
    flags: &[super::IS_PREFIX, EACH, FOR_USER, flag::IF_EXISTS.help("succeed if there is no such limit")],
    positional: Positional::Between(0, 1),
    empty_from: 0,
    example: "  mainstay quota remove --prefix /registry/ --each",
    action: run!(quota::remove),
    ..Command::NEW
};
