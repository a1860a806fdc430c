//! The command and the flags that look at earlier states.

use cmdline::{Action, Command, Flag, Positional};

use super::{KEYS, backup::INSTANCE_CREDENTIALS};
use crate::{commands::history, context::Run, flag};

pub(super) const FROM: Flag = flag::FROM
    .help("read this backup (a directory or the URL of a bucket) or snapshot file instead of the cluster");
pub(super) const NO_BACKUP: Flag =
    flag::NO_BACKUP.help("read only the cluster's history, and do not look for its backup");
pub(super) const LINEAGE: Flag =
    flag::LINEAGE.help("use this lineage only, by its name in `mainstay backup list`");
pub(super) const KEY_FILE: Flag =
    flag::KEY_FILE.help("file with the private key, if the backup is encrypted");
pub(super) const DECODE: Flag =
    flag::DECODE.help("show objects of Kubernetes as YAML, or as the field `object` with --output");
pub(super) const SHOW_SECRETS: Flag = flag::SHOW_SECRETS.help("do not hide the data of Kubernetes' Secrets");

pub(super) static HISTORY: Command<Run> = Command {
    name: "history",
    usage: "KEY [END] | --namespace NAME | --resource KIND/NAME | --since TIME",
    short: "Print the versions of keys, or what has changed in Kubernetes",
    long: "Print the versions and deletions of keys, the oldest first, with the differences between them. The cluster knows \
           them since its last compaction. Its backup, which is read too if it can be found, also has older ones, and their times. Objects of Kubernetes are shown as YAML.\n\n\
           Without a key, print one line for each object of Kubernetes that was created, changed or deleted, with the fields that differ and their managers. \
           Leases and Events are shown only if --resource names them, and changes of the status only if it names one object.",
    example: "  mainstay history app/settings\n  mainstay history --prefix /registry/deployments/shop/ --since 2h\n  mainstay history --since 14:00 --until 14:10\n  mainstay history --namespace shop --resource deployments",
    group: KEYS,
    flags: &[
        flag::PREFIX.help("all keys with the prefix KEY; every key if it is empty"),
        flag::SINCE.help(
            "begin with this revision; with a backup also a time, such as 2h, 09:48 or \"yesterday 14:00\"",
        ),
        flag::UNTIL.help("end with this revision; with a backup also a time"),
        flag::NAMESPACE.help("only the objects of this namespace of Kubernetes"),
        flag::RESOURCE.help("only these objects, such as deployments/web, crd/NAME or secrets"),
        super::undo::ETCD_PREFIX,
        flag::ENCRYPTION_PROVIDER_CONFIG.help("the API server's file of that name, to decrypt objects"),
        flag::KEYS_ONLY.help("one line for each change, without values"),
        SHOW_SECRETS,
        FROM,
        NO_BACKUP,
        LINEAGE,
        KEY_FILE,
        INSTANCE_CREDENTIALS,
    ],
    positional: Positional::Between(0, 2),
    empty_from: 0,
    action: run!(history::run),
    ..Command::NEW
};
