//! Commands for the names of clusters.

use cmdline::{Action, Command, Positional};

use super::{
    CLUSTER,
    backup::{INSTANCE_CREDENTIALS, KEY_FILE},
    encryption::HTTP_ENDPOINTS,
};
use crate::{commands::contexts, context::Run, flag};

pub(super) static CONTEXT: Command<Run> = Command {
    name: "context",
    short: "Give clusters names, and choose the one that commands use",
    long: "A context holds the endpoints and credentials of a cluster, and the key of its backup. It is used whole or not at all: \
           --context beats variables, and endpoints in a flag or a variable disable the current context. The file is \
           ~/.config/mainstay/contexts.yaml, or the one in MAINSTAY_CONTEXT_FILE.",
    group: CLUSTER,
    commands: &[&ADD, &LIST, &USE, &REMOVE],
    instead: &[
        ("create", "mainstay context add NAME --endpoints HOST"),
        ("current", "mainstay context list"),
        ("delete", "mainstay context remove NAME"),
        ("ls", "mainstay context list"),
        ("rm", "mainstay context remove NAME"),
        ("show", "mainstay context list"),
        ("unset", "mainstay context use --none"),
    ],
    ..Command::NEW
};

static ADD: Command<Run> = Command {
    name: "add",
    usage: "NAME",
    short: "Save the flags and variables of a connection under a name",
    example: "  mainstay context add prod --endpoints db1,db2,db3 --certs-dir certs --key-file backup.key",
    flags: &[
        flag::BACKUP.help("where the backup is, if the members do not write it, or it has another path here"),
        KEY_FILE,
        INSTANCE_CREDENTIALS,
        HTTP_ENDPOINTS,
        flag::OVERWRITE.help("replace a context of this name"),
    ],
    positional: Positional::Exactly(1),
    action: run!(contexts::add),
    ..Command::NEW
};

static LIST: Command<Run> = Command {
    name: "list",
    short: "List the contexts, and mark the current one",
    example: "  mainstay context list",
    positional: Positional::Never,
    action: run!(contexts::list),
    ..Command::NEW
};

static USE: Command<Run> = Command {
    name: "use",
    usage: "CONTEXT",
    short: "Make a context the current one, in all shells",
    example: "  mainstay context use prod\n  mainstay context use --none",
    flags: &[flag::NONE.help("have no current context")],
    positional: Positional::Between(0, 1),
    action: run!(contexts::make_current),
    ..Command::NEW
};

static REMOVE: Command<Run> = Command {
    name: "remove",
    usage: "CONTEXT",
    short: "Forget a context; its cluster and its certificates stay",
    example: "  mainstay context remove staging",
    positional: Positional::Exactly(1),
    action: run!(contexts::remove),
    ..Command::NEW
};
