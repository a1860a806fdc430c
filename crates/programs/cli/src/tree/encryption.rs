//! Commands for encryption at rest.

use cmdline::{Action, Command, Flag, Positional};
use keysource::FLAGS;

use super::CLUSTER;
use crate::{commands::encryption, context::Run, flag};

pub(super) const KEY_FILE: Flag = FLAGS[0];
pub(super) const KEY_COMMAND: Flag = FLAGS[1];
pub(super) const KMS_SOCKET: Flag = FLAGS[2];
pub(super) const KEY_TIMEOUT: Flag = Flag { has_units: true, ..FLAGS[3] };

pub(super) const HTTP_ENDPOINTS: Flag =
    flag::HTTP_ENDPOINTS.help("comma-separated --listen-client-http-urls of members that run etcd");
const CONVERT: &[Flag] = &[
    KEY_FILE,
    KEY_COMMAND,
    KMS_SOCKET,
    KEY_TIMEOUT,
    flag::WAL_DIR.help("directory of the log, if it is not in the data directory"),
];

pub(super) static ENCRYPTION: Command<Run> = Command {
    name: "encryption",
    short: "Encrypt data directories, and rotate their keys",
    long: "Encrypt data directories, and rotate their keys. A member with --encryption-key-file, --encryption-key-command or \
           --encryption-kms-socket writes no keys, values or password hashes in plaintext. Each member decides that for itself.",
    group: CLUSTER,
    commands: &[&NEW_KEY, &STATUS, &ROTATE, &ENABLE, &DISABLE],
    ..Command::NEW
};

static NEW_KEY: Command<Run> = Command {
    name: "new-key",
    usage: "FILE",
    short: "Write a random key for --encryption-key-file",
    example: "  mainstay encryption new-key /etc/mainstay/key\n  mainstay encryption new-key /etc/mainstay/key --add",
    flags: &[flag::ADD.help("add the new key at the top of the file; a running member switches to it")],
    positional: Positional::Exactly(1),
    action: run!(encryption::new_key),
    ..Command::NEW
};

static STATUS: Command<Run> = Command {
    name: "status",
    usage: "[DIRECTORY]",
    short: "Show which key each member uses, or which key a data directory needs",
    flags: &[HTTP_ENDPOINTS],
    positional: Positional::Between(0, 1),
    example: "  mainstay encryption status",
    action: run!(encryption::status),
    ..Command::NEW
};

static ROTATE: Command<Run> = Command {
    name: "rotate",
    usage: "[MEMBER...]",
    short: "Encrypt all data again with a new data key, while the members serve",
    long: "Give every encrypted member, or only those named, a new data key, encrypted with the current key of its key source. The \
           source's old key is not needed from then on. Each member encrypts its data again in the background, and resumes after a restart. \
           With authentication, this needs the role root.",
    flags: &[flag::WAIT.help("wait until no data needs an old data key"), HTTP_ENDPOINTS],
    positional: Positional::Any,
    example: "  mainstay encryption rotate --wait",
    action: run!(encryption::rotate::run),
    ..Command::NEW
};

static ENABLE: Command<Run> = Command {
    name: "enable",
    usage: "DIRECTORY",
    short: "Encrypt a data directory that is not in use",
    example: "  mainstay encryption enable /var/lib/etcd --encryption-key-file /etc/mainstay/key",
    flags: CONVERT,
    positional: Positional::Exactly(1),
    action: run!(encryption::enable),
    ..Command::NEW
};

static DISABLE: Command<Run> = Command {
    name: "disable",
    usage: "DIRECTORY",
    short: "Decrypt a data directory that is not in use, so that etcd can open it",
    flags: CONVERT,
    positional: Positional::Exactly(1),
    example: "  mainstay encryption disable /var/lib/etcd --encryption-key-file /etc/mainstay/key",
    action: run!(encryption::disable),
    ..Command::NEW
};
