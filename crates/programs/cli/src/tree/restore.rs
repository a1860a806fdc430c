//! The command that restores a backup.

use cmdline::{Action, Command, Flag, Positional};

use super::{
    BACKUPS,
    backup::{INSTANCE_CREDENTIALS, KEY_FILE},
    encryption,
};
use crate::{commands::backup, context::Run, flag};

pub(super) static RESTORE: Command<Run> = Command {
    name: "restore",
    short: "Make a data directory from a backup or a snapshot file",
    long: "Make the data directory of a new cluster from a backup: the newest state, or the state at a time or a revision. It also \
           takes a snapshot file, plain or as gzip or zstd. If it can see a loss, it writes nothing, and prints the command for each \
           choice. Run it \
           once for each member; the first run prints the command for the others. Keys with a lease that ended or changed hands \
           later are left out, so that no lock returns to a former holder. With --certs-dir, the member gets the \
           name and the https:// peer URL that a server with that directory has.",
    example: "  mainstay restore --from /var/backups/etcd --data-dir /var/lib/etcd\n  mainstay restore --from /var/backups/etcd --data-dir /var/lib/etcd --at \"10m ago\"",
    group: BACKUPS,
    flags: &[
        flag::FROM.help("the directory or the URL of a backup, or a snapshot file").required(),
        INSTANCE_CREDENTIALS,
        flag::DATA_DIR.help("the directory to create; it must be empty or not exist").required(),
        KEY_FILE,
        flag::AT.help("the state at a time, such as 2h, 09:48, \"yesterday 14:00\" or 2026-12-21T04:05:06Z"),
        flag::REVISION.help("the state at a revision").alias("rev"),
        flag::LINEAGE.help("restore from this lineage only, by its name in `mainstay backup list`"),
        flag::TAKE_OVER.help("confirm the new cluster as the successor, whose state later restores from this backup give; not for a practice copy"),
        flag::SIDE.help("which history to restore, if a lineage holds two; without it, the error lists them"),
        flag::EXACT.help("restore the keys as they were: also locks that have ended since, and no later users, limits or removals of members"),
        flag::USERS.help("which users, roles and permissions to restore if they were changed later: newest or old").values(&["newest", "old"]),
        flag::ACCEPT_LOSS.help("go on although changes of keys or users are known to be missing"),
        flag::KEEP_REVISIONS.help("continue at the restored revision, with its exact keys; watchers and caches then do not notice the restore"),
        flag::PLAN.help("the plan that the first member's restore printed, to restore the same state; \"new\" starts a separate cluster"),
        flag::NAME.help("name of the member").default("default"),
        flag::WAL_DIR.help("directory of the log, if it is not in the data directory"),
        flag::INITIAL_CLUSTER.help("all members of the new cluster: NAME=PEER_URL,...").default("default=http://localhost:2380").with_commas(),
        flag::INITIAL_CLUSTER_TOKEN.help("token of the new cluster; a unique one by default"),
        flag::INITIAL_ADVERTISE_PEER_URLS.help("peer URLs of this member, if they differ from --initial-cluster").with_commas(),
        Flag { help: "file with a key that encrypts the new data directory", ..encryption::KEY_FILE },
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
        flag::PLAINTEXT.help("make an unencrypted data directory, although the store was encrypted"),
    ],
    positional: Positional::Never,
    action: run_on_backup!(backup::restore),
    ..Command::NEW
};
