//! Commands for keys and leases.

use cmdline::{Action, Command};

use super::KEYS;
use crate::{
    commands::{compaction, delete, get, lease, put, txn, watch},
    context::Run,
    flag,
};

pub(crate) static GET: Command<Run> = Command {
    name: "get",
    usage: "[options] <key> [range_end]",
    short: "Reads a key or a range of keys",
    group: KEYS,
    flags: &[
        flag::CONSISTENCY.help("Linearizable(l) or Serializable(s)").default("l").values(&["l", "s"]),
        flag::ORDER.help("ASCEND (default) or DESCEND").values(&["ASCEND", "DESCEND"]),
        flag::SORT_BY
            .help("CREATE, KEY, MODIFY, VALUE, or VERSION")
            .values(&["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"]),
        flag::LIMIT.help("largest number of keys"),
        flag::PREFIX.help("all keys with this prefix"),
        flag::FROM_KEY.help("this key and all keys after it"),
        flag::REV.help("read at this revision"),
        flag::KEYS_ONLY.help("keys without values"),
        flag::COUNT_ONLY.help("print only the number of keys"),
        flag::PRINT_VALUE_ONLY.help("values without keys, in the simple format"),
        flag::MIN_CREATE_REV.help("only keys created at this revision or later"),
        flag::MAX_CREATE_REV.help("only keys created at this revision or before"),
        flag::MIN_MOD_REV.help("only keys changed at this revision or later"),
        flag::MAX_MOD_REV.help("only keys changed at this revision or before"),
        flag::STREAM.help("receive the reply in chunks (RangeStream)"),
    ],
    action: Action::Run(|context| Box::pin(get::run(context))),
    ..Command::NEW
};

pub(crate) static PUT: Command<Run> = Command {
    name: "put",
    usage: "[options] <key> <value> (<value> can also be given from stdin)",
    short: "Writes a key",
    long: "Writes a key. A value that is not given is read from standard input.

A value that begins with '-' looks like a flag; put '--' before it:

$ put <key> -- <value>",
    group: KEYS,
    flags: &[
        flag::LEASE.help("lease (a hexadecimal number) to attach the key to").default("0"),
        flag::PREV_KV.help("also show the previous key and value"),
        flag::IGNORE_VALUE.help("keep the current value"),
        flag::IGNORE_LEASE.help("keep the current lease"),
    ],
    action: Action::Run(|context| Box::pin(put::run(context))),
    ..Command::NEW
};

pub(crate) static DEL: Command<Run> = Command {
    name: "del",
    usage: "[options] <key> [range_end]",
    short: "Deletes a key or a range of keys [key, range_end)",
    group: KEYS,
    flags: &[
        flag::PREFIX.help("all keys with this prefix"),
        flag::PREV_KV.help("also show the previous key and value"),
        flag::FROM_KEY.help("this key and all keys after it"),
        flag::RANGE.help("delete [key, range_end) without a delay"),
    ],
    action: Action::Run(|context| Box::pin(delete::run(context))),
    ..Command::NEW
};

pub(super) static TXN: Command<Run> = Command {
    name: "txn",
    usage: "[options]",
    short: "Runs several requests in one transaction",
    long: "Reads a transaction from standard input and runs it. It has three blocks, each followed by an empty line:
compares, requests to run if all compares are true, and requests to run otherwise.

---
mod(\"key1\") > \"0\"

put key1 \"again\"

put key1 \"first\"
put key2 \"and another one\"

---

A compare is a key's version, create, mod, value or lease, then = != < or >, then a quoted value.",
    group: KEYS,
    flags: &[flag::INTERACTIVE.help("prompt for each block").short('i')],
    action: Action::Run(|context| Box::pin(txn::run(context))),
    ..Command::NEW
};

pub(super) static COMPACTION: Command<Run> = Command {
    name: "compaction",
    usage: "[options] <revision>",
    short: "Removes old revisions from the history",
    group: KEYS,
    flags: &[flag::PHYSICAL.help("wait until the old revisions are removed from the database")],
    action: Action::Run(|context| Box::pin(compaction::run(context))),
    ..Command::NEW
};

pub(crate) static WATCH: Command<Run> = Command {
    name: "watch",
    usage: "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
    short: "Prints changes of keys as they happen",
    group: KEYS,
    flags: &[
        flag::INTERACTIVE.help("read watch commands from standard input").short('i'),
        flag::PREFIX.help("all keys with this prefix"),
        flag::REV.help("start at this revision"),
        flag::PREV_KV.help("also show the previous key and value"),
        flag::PROGRESS_NOTIFY.help("report progress from time to time"),
    ],
    action: Action::Run(|context| Box::pin(watch::run(context))),
    ..Command::NEW
};

pub(super) static LEASE: Command<Run> = Command {
    name: "lease",
    usage: "<subcommand>",
    short: "Leases. Use `etcdctl lease --help` to see subcommands",
    long: "Leases",
    group: KEYS,
    commands: &[&GRANT, &REVOKE, &TIME_TO_LIVE, &LIST, &KEEP_ALIVE],
    ..Command::NEW
};

static GRANT: Command<Run> = Command {
    name: "grant",
    usage: "<ttl>",
    short: "Creates a lease",
    action: Action::Run(|context| Box::pin(lease::grant(context))),
    ..Command::NEW
};

static REVOKE: Command<Run> = Command {
    name: "revoke",
    usage: "<leaseID>",
    short: "Revokes a lease and deletes its keys",
    action: Action::Run(|context| Box::pin(lease::revoke(context))),
    ..Command::NEW
};

static TIME_TO_LIVE: Command<Run> = Command {
    name: "timetolive",
    usage: "<leaseID> [options]",
    short: "Shows the remaining time of a lease",
    flags: &[flag::KEYS.help("also show the keys of the lease")],
    action: Action::Run(|context| Box::pin(lease::time_to_live(context))),
    ..Command::NEW
};

static LIST: Command<Run> = Command {
    name: "list",
    short: "Lists all leases",
    action: Action::Run(|context| Box::pin(lease::list(context))),
    ..Command::NEW
};

static KEEP_ALIVE: Command<Run> = Command {
    name: "keep-alive",
    usage: "[options] <leaseID>",
    short: "Renews a lease until interrupted",
    flags: &[flag::ONCE.help("renew it once")],
    action: Action::Run(|context| Box::pin(lease::keep_alive(context))),
    ..Command::NEW
};
