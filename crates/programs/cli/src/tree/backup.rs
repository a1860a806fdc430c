//! Commands for backups.

use cmdline::{Action, Command, Flag, Positional};

use super::{BACKUPS, DRY_RUN, YES, encryption};
use crate::{commands::backup, context::Run, flag};

pub(super) const WHERE: &str =
    "where the backup is: a directory, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX or gs://BUCKET/PREFIX";
const TO: Flag = flag::TO.help(WHERE).required();
/// Read-only commands accept either `--from` or `--to`.
const FROM: Flag = flag::FROM
    .help("where the backup is: a directory, or the URL of a bucket; the cluster's own backup by default");
const OR_TO: Flag = flag::TO.help("the same as --from");
pub(super) const INSTANCE_CREDENTIALS: Flag = flag::INSTANCE_CREDENTIALS
    .help("if the bucket has no other credentials, get them from this instance's metadata service");
const KEEP: Flag = flag::KEEP.help("full backups to keep; with last=N, any point in time since the Nth newest can be restored. points=2d limits that to two \
     days; before that, one point per hour is kept").default("last=5,daily=7,weekly=4").with_commas();

const COMPRESS: Flag = flag::COMPRESS.help("compress what is stored; full backups are then .db.gz");
const ENCRYPT_TO: Flag = flag::ENCRYPT_TO
    .help("encrypt the backup to these public keys (age1...) or key files, separated by commas; \"none\" allows a plaintext backup of an encrypted store")
    .with_commas();
pub(super) const KEY_FILE: Flag =
    flag::KEY_FILE.help("file with the private key, if the backup is encrypted");

pub(super) static BACKUP: Command<Run> = Command {
    name: "backup",
    short: "Keep backups of a cluster: every change, within seconds",
    long: "Keep backups of a cluster of etcd or Mainstay. Full backups are snapshots that every etcdutl reads; between \
           them each change is stored within seconds, so that `mainstay restore` can restore any point in time.",
    group: BACKUPS,
    commands: &[&RUN, &NOW, &LIST, &SHOW, &GET, &VERIFY, &DRILL, &PRUNE, &NEW_KEY],
    instead: &[
        ("create", "mainstay backup now --to DIRECTORY"),
        ("ls", "mainstay backup list --to DIRECTORY"),
        ("restore", "mainstay restore --from DIRECTORY --data-dir DIRECTORY"),
        ("save", "mainstay backup now --to DIRECTORY"),
        ("start", "mainstay backup run --to DIRECTORY"),
    ],
    ..Command::NEW
};

static RUN: Command<Run> = Command {
    name: "run",
    short: "Back up until interrupted; if several instances run, only one writes",
    example: "  mainstay backup run --endpoints 10.0.0.1:2379,10.0.0.2:2379 --to /var/backups/etcd",
    flags: &[
        TO,
        INSTANCE_CREDENTIALS,
        flag::SCHEDULE
            .help("when to take full backups: \"every 12h\", or \"at 00:00,12:00\" in UTC")
            .default("every 12h"),
        KEEP,
        flag::CHECK_EVERY.help("how often to record a member's hash of all keys").default("10m"),
        COMPRESS,
        ENCRYPT_TO,
    ],
    positional: Positional::Never,
    action: run!(backup::run),
    ..Command::NEW
};

static NOW: Command<Run> = Command {
    name: "now",
    short: "Take a full backup now",
    flags: &[
        flag::TO.help(
            "where the backup goes: a directory, or the URL of a bucket; the cluster's own backup by default",
        ),
        INSTANCE_CREDENTIALS,
        COMPRESS,
        ENCRYPT_TO,
        flag::TAKE_OVER.help("confirm this cluster as the one whose state restores from this location give"),
    ],
    positional: Positional::Never,
    example: "  mainstay backup now --to /var/backups/etcd",
    action: run!(backup::now),
    ..Command::NEW
};

static LIST: Command<Run> = Command {
    name: "list",
    short: "List the full backups, and the last revision that can be restored from each",
    flags: &[FROM, OR_TO, INSTANCE_CREDENTIALS],
    positional: Positional::Never,
    example: "  mainstay backup list",
    action: run_on_backup!(backup::list),
    ..Command::NEW
};

static SHOW: Command<Run> = Command {
    name: "show",
    usage: "[TIME]",
    short: "Show what can be restored, or the revision at a given time",
    example: "  mainstay backup show --from /var/backups/etcd \"10m ago\"",
    flags: &[FROM, OR_TO, INSTANCE_CREDENTIALS],
    positional: Positional::Between(0, 1),
    action: run_on_backup!(backup::show),
    ..Command::NEW
};

static GET: Command<Run> = Command {
    name: "get",
    usage: "FILE",
    short: "Copy a full backup to a file that every etcdutl can restore",
    example: "  mainstay backup get --from s3://backups/one --key-file key.txt snapshot.db\n  mainstay restore --from snapshot.db --data-dir restored",
    flags: &[
        FROM,
        OR_TO,
        INSTANCE_CREDENTIALS,
        KEY_FILE,
        flag::REVISION
            .help("the full backup of this revision, as `list` shows it; the newest by default")
            .alias("rev"),
    ],
    positional: Positional::Exactly(1),
    action: run_on_backup!(backup::get),
    ..Command::NEW
};

static NEW_KEY: Command<Run> = Command {
    name: "new-key",
    usage: "FILE",
    short: "Make a key for --encrypt-to: write the private key to a file, print the public key",
    positional: Positional::Exactly(1),
    example: "  mainstay backup new-key backup.key",
    action: run!(backup::new_key),
    ..Command::NEW
};

static VERIFY: Command<Run> = Command {
    name: "verify",
    short: "Read everything, and fail if any part of the backup cannot be restored",
    flags: &[FROM, OR_TO, INSTANCE_CREDENTIALS, KEY_FILE],
    positional: Positional::Never,
    example: "  mainstay backup verify --from /var/backups/etcd",
    action: run_on_backup!(backup::verify),
    ..Command::NEW
};

static DRILL: Command<Run> = Command {
    name: "drill",
    short: "Restore the newest state into a scratch member, check it and measure the time",
    flags: &[
        FROM,
        OR_TO,
        INSTANCE_CREDENTIALS,
        KEY_FILE,
        flag::SCRATCH_DIR
            .help("an empty or missing directory for the member; by default in the temporary directory"),
        Flag { help: "file with a key that encrypts the scratch member", ..encryption::KEY_FILE },
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
    ],
    positional: Positional::Never,
    example: "  mainstay backup drill --key-file backup.key",
    action: run_on_backup!(backup::drill),
    ..Command::NEW
};

static PRUNE: Command<Run> = Command {
    name: "prune",
    short: "Remove backups beyond the retention policy, as `run` does after each full backup",
    flags: &[
        TO,
        INSTANCE_CREDENTIALS,
        Flag {
            help: "full backups to keep, as for `run`. Without the flag, the policy that the writer has stored applies, if there is one",
            ..KEEP
        },
        KEY_FILE,
        ENCRYPT_TO,
        flag::ACCEPT_LOSS.help("remove damaged objects instead, and stop reporting lost changes"),
        flag::SIDE
            .help("with --accept-loss: keep this one of two histories in a lineage, and remove the other"),
        YES,
        DRY_RUN,
    ],
    positional: Positional::Never,
    example: "  mainstay backup prune --to /var/backups/etcd --keep last=3 --dry-run",
    action: run!(backup::prune),
    ..Command::NEW
};
