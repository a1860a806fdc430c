//! Commands for certificates of members and users.

use cmdline::{Action, Command, Flag, Positional};

use super::TOOLS;
use crate::{commands::cert, context::Run, flag};

const DIR: Flag = flag::DIR.help("directory of the certificates and their keys").default("certs").hidden();
const DAYS: Flag = flag::DAYS.help("days until it expires").default("365");
const OVERWRITE: Flag = flag::OVERWRITE.help("replace files that exist, with new keys");

pub(super) static CERT: Command<Run> = Command {
    name: "cert",
    short: "Make, renew and show certificates for members and users",
    long: "Make, renew and show certificates for members and users, of Mainstay and of etcd. The directory holds the certificate \
           authority (CA): anyone who can read its ca.key can sign certificates for any name.",
    example: "  mainstay cert init\n  mainstay cert member db1 db1.example 10.0.0.1\n  mainstay cert user ann --role reader\n  mainstay cert renew",
    group: TOOLS,
    commands: &[&INIT, &MEMBER, &USER, &EXPORT, &RENEW, &REVOKE, &ROTATE_CA, &SHOW],
    instead: &[
        ("ca", "mainstay cert init"),
        ("client", "mainstay cert user NAME"),
        ("create", "mainstay cert member NAME HOST..., or mainstay cert user NAME"),
        ("inspect", "mainstay cert show"),
        ("issue", "mainstay cert member NAME HOST..., or mainstay cert user NAME"),
        ("list", "mainstay cert show"),
    ],
    ..Command::NEW
};

static INIT: Command<Run> = Command {
    name: "init",
    short: "Make a certificate authority: ca.crt for members and clients to trust, and the secret ca.key",
    flags: &[
        DIR,
        flag::NAME.help("name of the authority").default("mainstay"),
        flag::DAYS.help("days until it expires").default("3650"),
        OVERWRITE,
    ],
    positional: Positional::Never,
    example: "  mainstay cert init --certs-dir certs",
    action: run!(cert::init),
    ..Command::NEW
};

static MEMBER: Command<Run> = Command {
    name: "member",
    usage: "NAME [HOST...]",
    short: "Make the certificate of a member, for clients and for other members",
    long: "Make the certificate of a member, for clients and for other members. HOST is a host name or an IP address \
           of the member; the default is NAME. localhost, 127.0.0.1 and ::1 are added.",
    flags: &[DIR, DAYS, OVERWRITE],
    positional: Positional::AtLeast(1),
    example: "  mainstay cert member db1 db1.example 10.0.0.1",
    action: run!(cert::member),
    ..Command::NEW
};

static USER: Command<Run> = Command {
    name: "user",
    usage: "NAME",
    short: "Make the certificate of a user; with --role, also add the user to the cluster",
    long: "Make the certificate of a user: with authentication enabled, it logs in as NAME without a password. With --role the \
           user is added to the cluster at --endpoints, and gets these roles. If the user exists and has other roles, \
           nothing is created.",
    flags: &[
        DIR,
        DAYS,
        OVERWRITE,
        flag::ANONYMOUS
            .help("name no user in it: for JSON clients and proxies, which log in with a password"),
        flag::PKCS12.help("also write NAME.p12 for a browser, and print its random password"),
        flag::ROLE.help("comma-separated roles for the user"),
    ],
    positional: Positional::Exactly(1),
    example: "  mainstay cert user ann --role reader",
    action: run!(cert::user),
    ..Command::NEW
};

static EXPORT: Command<Run> = Command {
    name: "export",
    usage: "NAME",
    short: "Write an existing certificate and its key to NAME.p12, for a browser",
    long: "Write an existing certificate and its key to NAME.p12, a PKCS#12 file that browsers import. Its password is random, \
           and is printed but not stored.",
    flags: &[DIR, flag::OVERWRITE.help("replace NAME.p12 if it exists")],
    positional: Positional::Exactly(1),
    example: "  mainstay cert export ann",
    action: run!(cert::export),
    ..Command::NEW
};

static RENEW: Command<Run> = Command {
    name: "renew",
    usage: "[NAME...]",
    short: "Renew certificates that expire soon, or the named ones; keep keys and names",
    long: "Renew certificates that expire soon, or the named ones (`ca` is the authority). Keys and names are kept, so members and \
           clients load the new files at the next connection, and trust the same authority.",
    flags: &[
        DIR,
        DAYS,
        flag::WITHIN.help("renew certificates that expire within this many days").default("30"),
    ],
    positional: Positional::Any,
    example: "  mainstay cert renew --within 60",
    action: run!(cert::renew::run),
    ..Command::NEW
};

static REVOKE: Command<Run> = Command {
    name: "revoke",
    usage: "NAME...",
    short: "Revoke certificates: write ca.crl, which members with --certs-dir read",
    long: "Revoke the certificates with these names, and those that they have replaced in renewals. This writes ca.crl, which \
           takes effect once it is in the --certs-dir of a member. The files move to the folder `revoked`.",
    flags: &[DIR],
    positional: Positional::AtLeast(1),
    action: run!(cert::revoke::revoke),
    ..Command::NEW
};

static ROTATE_CA: Command<Run> = Command {
    name: "rotate-ca",
    short: "Replace the authority in three steps, without a restart",
    long: "Replace the authority in three steps, without a restart: trust, issue, finish. Each says which files to copy. The \
           second and the third ask the members at --endpoints, and refuse until all of them have the files of the step before.",
    commands: &[&TRUST, &ISSUE, &FINISH],
    ..Command::NEW
};

static TRUST: Command<Run> = Command {
    name: "trust",
    short: "Step 1: make the new authority, and add it to ca.crt",
    flags: &[DIR],
    positional: Positional::Never,
    example: "  mainstay cert rotate-ca trust",
    action: run!(cert::rotate::trust),
    ..Command::NEW
};

static ISSUE: Command<Run> = Command {
    name: "issue",
    short: "Step 2: sign all certificates with the new authority; keep keys and names",
    flags: &[DIR, DAYS],
    positional: Positional::Never,
    example: "  mainstay cert rotate-ca issue --endpoints db1",
    action: run!(cert::rotate::issue),
    ..Command::NEW
};

static FINISH: Command<Run> = Command {
    name: "finish",
    short: "Step 3: remove the old authority from ca.crt, and delete its key",
    flags: &[
        DIR,
        flag::YES.help(
            "go on although old certificates are still in the directory, or were lately used by clients",
        ),
    ],
    positional: Positional::Never,
    example: "  mainstay cert rotate-ca finish --endpoints db1",
    action: run!(cert::rotate::finish),
    ..Command::NEW
};

static SHOW: Command<Run> = Command {
    name: "show",
    usage: "[FILE...]",
    short: "Show the names in certificates, and when they expire",
    flags: &[DIR],
    positional: Positional::Any,
    example: "  mainstay cert show",
    action: run!(cert::show),
    ..Command::NEW
};
