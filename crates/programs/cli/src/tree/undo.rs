//! The command that writes earlier values back.

use cmdline::{Action, Command, Flag, Kind, Positional};

use super::{BACKUPS, Run, YES, backup::INSTANCE_CREDENTIALS, encryption};
use crate::commands::backup::undo;

pub(super) static UNDO: Command<Run> = Command {
    name: "undo",
    short: "Roll the keys below a prefix back to an earlier time, from a backup",
    long: "Compare the keys below a prefix with an earlier state in a backup, show what differs, ask, and write it into the \
           running cluster. A key that changes after it was shown is never overwritten: it is reported, and the exit code is 4.",
    example: "  mainstay undo --from /var/backups/etcd --prefix app/ --at \"10m ago\"\n  mainstay undo --from /var/backups/etcd --prefix app/ --revision 4711 --only deleted --dry-run",
    group: BACKUPS,
    flags: &[
        Flag::text("from", "where the backup is: a directory, or the URL of a bucket").required(),
        INSTANCE_CREDENTIALS,
        Flag::text("prefix", "undo the keys that begin with this; '' for all keys"),
        Flag::text("at", "go back to a time, such as 2026-12-21T04:05:06Z or \"10m ago\""),
        Flag::int("revision", "go back to a revision"),
        Flag::text("lineage", "use this lineage only, by its name in `mainstay backup list`"),
        Flag::text("key-file", "file with the private key, if the backup is encrypted"),
        Flag::new(
            "only",
            Kind::List,
            "deleted,changed,created",
            "undo only the keys that were deleted, changed or created since",
        )
        .values(&["deleted", "changed", "created"]),
        Flag::switch(
            "include-leased",
            "also write keys whose lease has expired, without a lease, and keys that have another lease now",
        ),
        Flag::switch("other-cluster", "accept the backup of another cluster"),
        Flag::switch("dry-run", "list all differences, and write nothing"),
        Flag::switch("resume", "finish an interrupted undo of this prefix, as it was confirmed"),
        Flag::switch("restart", "forget an interrupted undo of this prefix, and compare the keys again"),
        Flag {
            help: "file with a key that encrypts the names of keys in the journal",
            ..encryption::KEY_FILE
        },
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
        YES,
    ],
    positional: Positional::Never,
    action: run!(undo::run),
    ..Command::NEW
};
