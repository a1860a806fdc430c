//! Commands for users and roles.

use cmdline::{Action, Command, Flag};

use super::AUTH;
use crate::{
    commands::{auth, role, user},
    context::Run,
    flag,
};

pub(super) static AUTH_COMMAND: Command<Run> = Command {
    name: "auth",
    usage: "<enable or disable>",
    short: "Authentication. Use `etcdctl auth --help` to see subcommands",
    long: "Authentication",
    group: AUTH,
    commands: &[
        &Command {
            name: "enable",
            short: "Turns authentication on",
            action: Action::Run(|context| Box::pin(auth::enable(context))),
            ..Command::NEW
        },
        &Command {
            name: "disable",
            short: "Turns authentication off",
            action: Action::Run(|context| Box::pin(auth::disable(context))),
            ..Command::NEW
        },
        &Command {
            name: "status",
            short: "Shows whether authentication is on",
            action: Action::Run(|context| Box::pin(auth::status(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};

pub(super) static USER: Command<Run> = Command {
    name: "user",
    usage: "<subcommand>",
    short: "Users. Use `etcdctl user --help` to see subcommands",
    long: "Users",
    group: AUTH,
    commands: &[
        &USER_ADD,
        &Command {
            name: "delete",
            usage: "<user name>",
            short: "Deletes a user",
            action: Action::Run(|context| Box::pin(user::delete(context))),
            ..Command::NEW
        },
        &Command {
            name: "get",
            usage: "<user name> [options]",
            short: "Shows a user's roles",
            flags: &[flag::DETAIL.help("also show the permissions of the roles")],
            action: Action::Run(|context| Box::pin(user::get(context))),
            ..Command::NEW
        },
        &Command {
            name: "list",
            short: "Lists all users",
            action: Action::Run(|context| Box::pin(user::list(context))),
            ..Command::NEW
        },
        &Command {
            name: "passwd",
            usage: "<user name> [options]",
            short: "Changes a user's password",
            flags: &[INTERACTIVE],
            action: Action::Run(|context| Box::pin(user::change_password(context))),
            ..Command::NEW
        },
        &Command {
            name: "grant-role",
            usage: "<user name> <role name>",
            short: "Grants a role to a user",
            action: Action::Run(|context| Box::pin(user::grant_role(context))),
            ..Command::NEW
        },
        &Command {
            name: "revoke-role",
            usage: "<user name> <role name>",
            short: "Revokes a role from a user",
            action: Action::Run(|context| Box::pin(user::revoke_role(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};

const INTERACTIVE: Flag =
    flag::INTERACTIVE.help("prompt for the password; if false, read it from standard input").default("true");

static USER_ADD: Command<Run> = Command {
    name: "add",
    usage: "<user name or user:password> [options]",
    short: "Adds a user",
    flags: &[
        INTERACTIVE,
        flag::NEW_USER_PASSWORD.help("the password"),
        flag::NO_PASSWORD.help("the user logs in by a certificate's name only"),
    ],
    action: Action::Run(|context| Box::pin(user::add(context))),
    ..Command::NEW
};

pub(super) static ROLE: Command<Run> = Command {
    name: "role",
    usage: "<subcommand>",
    short: "Roles. Use `etcdctl role --help` to see subcommands",
    long: "Roles",
    group: AUTH,
    commands: &[
        &Command {
            name: "add",
            usage: "<role name>",
            short: "Adds a role",
            action: Action::Run(|context| Box::pin(role::add(context))),
            ..Command::NEW
        },
        &Command {
            name: "delete",
            usage: "<role name>",
            short: "Deletes a role",
            action: Action::Run(|context| Box::pin(role::delete(context))),
            ..Command::NEW
        },
        &Command {
            name: "get",
            usage: "<role name>",
            short: "Shows the permissions of a role",
            action: Action::Run(|context| Box::pin(role::get(context))),
            ..Command::NEW
        },
        &Command {
            name: "list",
            short: "Lists all roles",
            action: Action::Run(|context| Box::pin(role::list(context))),
            ..Command::NEW
        },
        &Command {
            name: "grant-permission",
            usage: "[options] <role name> <permission type> <key> [endkey]",
            short: "Grants a permission for keys to a role",
            flags: &[
                flag::PREFIX.help("all keys with this prefix"),
                flag::FROM_KEY.help("this key and all keys after it"),
            ],
            action: Action::Run(|context| Box::pin(role::grant_permission(context))),
            ..Command::NEW
        },
        &Command {
            name: "revoke-permission",
            usage: "<role name> <key> [endkey]",
            short: "Revokes a permission for keys from a role",
            flags: &[
                flag::PREFIX.help("all keys with this prefix"),
                flag::FROM_KEY.help("this key and all keys after it"),
            ],
            action: Action::Run(|context| Box::pin(role::revoke_permission(context))),
            ..Command::NEW
        },
    ],
    ..Command::NEW
};
