//! Commands for keys, leases and locks.

use cmdline::{Action, Command, Flag, Positional};

use super::{DRY_RUN, KEYS, YES, backup::INSTANCE_CREDENTIALS, past, undo};
use crate::{
    commands::{del, keys, leases, locks, transfer, txn, watch},
    context::Run,
    flag,
};

const PREFIX: Flag = flag::PREFIX.help("all keys with the prefix KEY; every key if it is empty");
const REV: Flag = flag::REVISION.help("as of this revision; 0 for now").alias("rev");
const TTL: Flag = flag::TTL_TEXT
    .help("time until it is released if this client fails, such as 90 (seconds) or 2m")
    .default("60");

pub(super) static GET: Command<Run> = Command {
    name: "get",
    usage: "KEY [END]",
    short: "Print a value, or a range of keys and values",
    long: "Print a value, or a range of keys and values. A single value ends with a line feed; -o raw prints exactly its bytes.",
    example: "  mainstay get greeting\n  mainstay get logo -o raw > logo.png\n  mainstay get --prefix /registry/pods/ --keys-only\n  mainstay get --prefix '' -o jsonl\n  mainstay get /registry/deployments/shop/web --decode --from /var/backups/etcd --at \"10m ago\"",
    group: KEYS,
    flags: &[
        PREFIX,
        REV,
        flag::LIMIT.help("maximum number of keys; 0 for all"),
        flag::KEYS_ONLY.help("keys without values"),
        flag::COUNT_ONLY.help("print the number of keys only"),
        flag::STALE.help("read from the member itself, which may be behind the others"),
        past::DECODE,
        past::SHOW_SECRETS,
        past::FROM,
        flag::AT.help(
            "from the backup, as of a time, such as 2h, 09:48, \"yesterday 14:00\" or 2026-12-21T04:05:06Z",
        ),
        past::LINEAGE,
        past::KEY_FILE,
        INSTANCE_CREDENTIALS,
    ],
    positional: Positional::Between(1, 2),
    empty_from: 0,
    action: run!(keys::get),
    ..Command::NEW
};

pub(super) static PUT: Command<Run> = Command {
    name: "put",
    usage: "KEY [VALUE | -]",
    short: "Write a value, from an argument or standard input",
    example: "  mainstay put greeting hello\n  mainstay put config - < config.json\n  mainstay put greeting hello --if-absent",
    group: KEYS,
    flags: &[
        flag::LEASE.help("attach the key to this lease"),
        flag::TTL_TEXT
            .help("delete the key after this time, such as 90 (seconds) or 2m, unless it is written again"),
        flag::IF_ABSENT.help("only if the key does not exist"),
        flag::IF_REVISION.help("only if this is the key's mod_revision"),
    ],
    positional: Positional::Between(1, 2),
    empty_from: 0,
    action: run!(keys::put),
    ..Command::NEW
};

pub(super) static DEL: Command<Run> = Command {
    name: "del",
    usage: "KEY [END]",
    short: "Delete a key or a range",
    long: "Delete a key or a range. Mainstay's own keys, such as limits, stay unless the range begins with their prefix.",
    group: KEYS,
    flags: &[PREFIX, DRY_RUN, YES],
    positional: Positional::Between(1, 2),
    empty_from: 0,
    example: "  mainstay del --prefix app/ --dry-run",
    action: run!(del::run),
    ..Command::NEW
};

pub(super) static TXN: Command<Run> = Command {
    name: "txn",
    usage: "[if CONDITION...] then OPERATION... [else OPERATION...]",
    short: "Run operations in one transaction, depending on conditions",
    long: "Run operations in one transaction, depending on conditions. Conditions are `value|version|create|mod|lease KEY =|!=|<|> X`, \
           operations `get KEY`, `put KEY VALUE` and `del KEY`; join them with `and`. The exit code is 1 when the \
           conditions do not hold.",
    example: "  mainstay txn if create lock = 0 then put lock me else get lock",
    group: KEYS,
    positional: Positional::AtLeast(1),
    empty_from: 0,
    action: run!(txn::run),
    ..Command::NEW
};

pub(super) static WATCH: Command<Run> = Command {
    name: "watch",
    usage: "KEY [END]",
    short: "Print changes as they happen",
    long: "Print changes as they happen. When a member fails the watch resumes on another member; no change is lost or repeated.",
    group: KEYS,
    flags: &[
        PREFIX,
        flag::REVISION.help("start with this revision; 0 for new changes only").alias("rev"),
        flag::KEYS_ONLY.help("keys without values"),
        flag::COUNT.help("stop after this number of changes; 0 for never"),
        past::DECODE,
        past::SHOW_SECRETS,
    ],
    positional: Positional::Between(1, 2),
    empty_from: 0,
    example: "  mainstay watch --prefix app/ --revision 100",
    action: run!(watch::run),
    ..Command::NEW
};

pub(super) static KV: Command<Run> = Command {
    name: "kv",
    short: "Export and import keys",
    group: KEYS,
    commands: &[&EXPORT, &IMPORT],
    ..Command::NEW
};

static EXPORT: Command<Run> = Command {
    name: "export",
    usage: "[PREFIX]",
    short: "Write keys and values as JSON lines to standard output",
    long: "Write keys and values as JSON lines to standard output, all as of one revision. Bytes that are not UTF-8 \
           are written as base64, in fields whose names end in _base64. Mainstay's own keys, such as limits, are left out unless \
           PREFIX is theirs.",
    flags: &[REV, super::IS_PREFIX],
    positional: Positional::Between(0, 1),
    empty_from: 0,
    example: "  mainstay kv export --prefix app/ > app.jsonl",
    action: run!(transfer::export),
    ..Command::NEW
};

static IMPORT: Command<Run> = Command {
    name: "import",
    usage: "[FILE | -]",
    short: "Write keys and values from JSON lines",
    long: "Write keys and values from JSON lines, as export writes them; what `mainstay get KEY -o json` and `etcdctl get -w \
           json` print is read as well. It asks before overwriting existing values, unless --yes is given. Keys that another client \
           changes at the same time are left alone. Keys that had a lease are left out, and so are Mainstay's own keys, \
           except in a file that has only limits, or only marks of removed members.",
    flags: &[
        flag::DRY_RUN.help("only show what would be written"),
        flag::CAS.help("overwrite a key only if it still has its exported mod_revision"),
        flag::INCLUDE_LEASED
            .help("also write keys that had a lease, or have one now; they get none, and never expire"),
        undo::ETCD_PREFIX,
        undo::ENCRYPTION_PROVIDER_CONFIG,
        undo::ASSUME_READABLE,
        YES,
    ],
    positional: Positional::Between(0, 1),
    example: "  mainstay kv import app.jsonl --dry-run",
    action: run!(transfer::import),
    ..Command::NEW
};

pub(super) static LEASE: Command<Run> = Command {
    name: "lease",
    short: "Leases, which delete their keys when they expire",
    group: KEYS,
    commands: &[&GRANT, &LEASES, &LEASE_GET, &KEEP_ALIVE, &REVOKE],
    instead: &[
        ("ls", "mainstay lease list"),
        ("show", "mainstay lease get LEASE"),
        ("timetolive", "mainstay lease get LEASE"),
        ("create", "mainstay lease grant TTL"),
    ],
    ..Command::NEW
};

static GRANT: Command<Run> = Command {
    name: "grant",
    usage: "TTL",
    short: "Create a lease with a time to live, such as 90 (seconds) or 2m",
    positional: Positional::Exactly(1),
    example: "  mainstay lease grant 2m",
    action: run!(leases::grant),
    ..Command::NEW
};

static LEASES: Command<Run> = Command {
    name: "list",
    short: "List leases with their keys",
    positional: Positional::Never,
    example: "  mainstay lease list",
    action: run!(leases::list),
    ..Command::NEW
};

static LEASE_GET: Command<Run> = Command {
    name: "get",
    usage: "LEASE",
    short: "Show a lease and its keys",
    positional: Positional::Exactly(1),
    example: "  mainstay lease get 694d77aa9e38260f",
    action: run!(leases::get),
    ..Command::NEW
};

static KEEP_ALIVE: Command<Run> = Command {
    name: "keep-alive",
    usage: "LEASE",
    short: "Renew a lease until interrupted",
    flags: &[flag::ONCE.help("renew it once")],
    positional: Positional::Exactly(1),
    example: "  mainstay lease keep-alive 694d77aa9e38260f --once",
    action: run!(leases::keep_alive),
    ..Command::NEW
};

static REVOKE: Command<Run> = Command {
    name: "revoke",
    usage: "LEASE",
    short: "Revoke a lease and delete its keys",
    flags: &[DRY_RUN, YES],
    positional: Positional::Exactly(1),
    example: "  mainstay lease revoke 694d77aa9e38260f --dry-run",
    action: run!(leases::revoke),
    ..Command::NEW
};

pub(super) static LOCK: Command<Run> = Command {
    name: "lock",
    usage: "NAME [-- COMMAND...]",
    short: "Hold a lock until interrupted, or while a command runs",
    long: "Hold a lock until interrupted, or while a command runs. The command gets MAINSTAY_LOCK_KEY and \
           MAINSTAY_LOCK_REVISION, the fencing token, and is terminated when the lock is lost.",
    group: KEYS,
    flags: &[
TTL,
flag::WAIT_AT_MOST.help("give up, with exit code 1, if the lock is not free after this time; 0 for at once. Without the flag, it waits for ever"),
flag::STDIN.help("pass standard input on to the command, which otherwise gets none"),
],
    positional: Positional::AtLeast(1),
    empty_from: 1,
    example: "  mainstay lock backups --ttl 2m -- ./backup.sh",
    action: run!(locks::lock),
    ..Command::NEW
};

pub(super) static ELECT: Command<Run> = Command {
    name: "elect",
    usage: "NAME [VALUE]",
    short: "Become the leader of an election; without VALUE, watch the leader",
    group: KEYS,
    flags: &[TTL, flag::ONCE.help("print the current leader and exit")],
    positional: Positional::Between(1, 2),
    empty_from: 1,
    example: "  mainstay elect scheduler node-1",
    action: run!(locks::elect),
    ..Command::NEW
};
