//! Commands for clusters that have lost most of their members.

use cmdline::{Action, Command, Flag, Positional};

use super::{BACKUPS, encryption};
use crate::{commands::recover, context::Run, flag};

const WAL_DIR: Flag = flag::WAL_DIR.help("directory of the log, if it is not in the data directory");

pub(super) static RECOVER: Command<Run> = Command {
    name: "recover",
    short: "Recover from the loss of most members, using a survivor",
    long: "Recover from the loss of most members, using a survivor. `plan` compares what the survivors hold, says which one \
           has the newest data, and prints the commands for each machine; `apply` is one of those commands. \
           It also brings back a single member whose files are damaged. Works with etcd, too.",
    group: BACKUPS,
    commands: &[&PLAN, &APPLY],
    ..Command::NEW
};

static PLAN: Command<Run> = Command {
    name: "plan",
    usage: "[SURVIVOR...]",
    short: "Compare survivors, choose one, and print what to do on each machine",
    long: "Compare survivors, choose one, and print what to do on each machine. It writes nothing. A survivor is the data directory \
           of a member that is stopped, the endpoint of a running member, or a file with this command's output from `-o json` on \
           another machine. Without survivors, it asks the members at --endpoints, and says what to do next.",
    example: "  mainstay recover plan\n  mainstay recover plan /var/lib/etcd\n  mainstay recover plan /var/lib/etcd -o json > m2.json     # on another machine\n  mainstay recover plan /var/lib/etcd m2.json",
    flags: &[
        WAL_DIR,
        encryption::KEY_FILE,
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
    ],
    positional: Positional::Any,
    action: run!(recover::plan),
    ..Command::NEW
};

static APPLY: Command<Run> = Command {
    name: "apply",
    usage: "DIRECTORY",
    short: "Turn the survivor in a data directory into a new cluster",
    long: "Turn the survivor in a data directory into a new cluster of one member, with all of its data. The old files stay beside \
           it, as they were. It succeeds only if the new files open with that data. `mainstay recover plan` prints this command with its flags.",
    flags: &[
        flag::STATE.help("the directory's state, as the plan printed it").required(),
        WAL_DIR,
        encryption::KEY_FILE,
        encryption::KEY_COMMAND,
        encryption::KMS_SOCKET,
        encryption::KEY_TIMEOUT,
        flag::ACCEPT_LOSS.help("go on although the backup is newer than the survivor, or entries of its log are lost"),
        flag::TAKE_OVER.help("confirm the new cluster as the successor, whose state later restores from the old cluster's backup give"),
        flag::KEEP_REVISIONS.help("continue at the survivor's revision; watchers and caches that have seen later revisions will not notice the recovery"),
    ],
    positional: Positional::Exactly(1),
    example: "  mainstay recover apply /var/lib/etcd --state STATE",
    action: run!(recover::apply),
    ..Command::NEW
};
