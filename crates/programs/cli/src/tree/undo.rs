//! The command that writes earlier values back.

use cmdline::{Action, Command, Flag, Positional};

use super::{BACKUPS, YES, backup::INSTANCE_CREDENTIALS, encryption, past};
use crate::{commands::backup::undo, context::Run, flag};

pub(super) const ETCD_PREFIX: Flag =
    flag::ETCD_PREFIX.help("the --etcd-prefix of the API server").default("/registry");
pub(super) const ENCRYPTION_PROVIDER_CONFIG: Flag = flag::ENCRYPTION_PROVIDER_CONFIG
    .help("the API server's file of that name, which decrypts objects, and shows that it can read them");
pub(super) const ASSUME_READABLE: Flag = flag::ASSUME_READABLE.help("write objects under this key of the API server without evidence that it still has it, such as aescbc:key1, or identity for plain ones. It can be repeated");

pub(super) static UNDO: Command<Run> = Command {
    name: "undo",
    usage: "[KEY | --prefix PREFIX]",
    short: "Roll keys, or objects of Kubernetes, back to an earlier time",
    long: "Without a time or a revision, list the newest and the largest deletions, and offer to bring back what the newest took, or those \
           in --deletion. In Kubernetes, a deletion includes its cascade.\n\nOtherwise compare the selected keys with an earlier state, show what differs, ask for confirmation, and write \
           that state into the running cluster. A key that changes after it was shown is never overwritten: it is reported, and the exit code is 4. \
           Nothing is written without room under the limits and the quota, and no object that Kubernetes would delete again or may be unable to read. \
           The past comes from the cluster's history or its own backup, or from --from.",
    example: "  mainstay undo app/orders\n  mainstay undo --prefix app/\n  mainstay undo --prefix app/ --deletion 4712 --deletion 4530\n  mainstay undo --prefix app/ --before 4712\n  mainstay undo --prefix app/ --at \"yesterday 14:00\"\n  mainstay undo --from /var/backups/etcd --prefix app/ --revision 4711 --only deleted --dry-run\n  mainstay undo --from /var/backups/etcd --namespace shop\n  mainstay undo --namespace shop --resource deployments/web\n  mainstay undo --resource crd/tabs.example.com",
    group: BACKUPS,
    flags: &[
        flag::FROM.help("where the backup is: a directory, the URL of a bucket, or a snapshot file; the cluster's history and its own backup by default"),
        INSTANCE_CREDENTIALS,
        flag::KEY_PREFIXES.help("undo the keys that begin with this; '' for all keys. It can be repeated").or_empty(),
        flag::NAMESPACE.help("undo the objects of this namespace of Kubernetes"),
        flag::RESOURCE.help("undo these objects and those they own, such as crd/NAME; with --namespace, such as deployments/web, secrets or helm/RELEASE"),
        ETCD_PREFIX,
        ENCRYPTION_PROVIDER_CONFIG,
        ASSUME_READABLE,
        flag::DELETION.help("bring back what the deletion at this revision took, by its row in the list. It can be repeated"),
        flag::AT.help("go back to a time, such as 2h, 09:48, \"yesterday 14:00\" or 2026-12-21T04:05:06Z"),
        flag::REVISION.help("go back to a revision").alias("rev"),
        flag::BEFORE.help("go back to just before a change, by the revision or the time that history prints for it"),
        past::NO_BACKUP,
        past::LINEAGE,
        past::KEY_FILE,
        flag::ONLY
            .help("which keys to undo: deleted, changed or created ones")
            .default("deleted,changed,created")
            .values(&["deleted", "changed", "created"]),
        flag::INCLUDE_LEASED.help(
            "also restore keys whose lease has expired (they get no lease), and keys that now have another lease",
        ),
        flag::OTHER_CLUSTER.help("accept the backup of another cluster"),
        flag::DRY_RUN.help("list all differences, and write nothing"),
        flag::RESUME.help("finish an interrupted undo of this prefix, as it was confirmed"),
        flag::RESTART.help("forget an interrupted undo of this prefix, and compare the keys again"),
        Flag {
            help: "file with a key that encrypts the names of keys in the journal",
            ..encryption::KEY_FILE
        },
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
        encryption::HTTP_ENDPOINTS,
        YES,
    ],
    positional: Positional::Between(0, 1),
    action: run!(undo::run),
    ..Command::NEW
};
