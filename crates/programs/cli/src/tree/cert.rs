//! Commands for certificates of members and users.

use cmdline::{Action, Command, Flag, Positional};

use super::TOOLS;
use crate::{commands::cert, context::Run, flag};

const DIR: Flag = flag::DIR.help("directory of the certificates and their keys").default("certs").hidden();
const DAYS: Flag = flag::DAYS.help("days until it expires").default("365");
const OVERWRITE: Flag = flag::OVERWRITE.help("replace files that exist, with new keys");
const OFFLINE: Flag = flag::OFFLINE.help("only write ca.crl, although endpoints are given");
const WITHOUT: Flag =
    flag::WITHOUT.help("comma-separated members that are not checked, and may be locked out");

pub(super) static CERT: Command<Run> = Command {
    name: "cert",
    short: "Make, renew and show certificates for members and users",
    long: "Make, renew and show certificates for members and users, of Mainstay and of etcd. The directory holds the certificate \
           authority (CA): anyone who can read its ca.key can sign certificates for any name.",
    example: "  mainstay cert init\n  mainstay cert member db1 db1.example 10.0.0.1\n  mainstay cert user ann --role reader\n  mainstay cert renew",
    group: TOOLS,
    commands: &[&INIT, &MEMBER, &USER, &EXPORT, &RENEW, &REVOKE, &SYNC, &RESET, &ROTATE_CA, &SHOW],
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
        flag::YES
            .help("grant the roles although authentication is not enabled, so that they limit nothing yet"),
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
    usage: "NAME|FILE|SERIAL...",
    short: "Revoke certificates at all members",
    long: "Revoke all certificates that a name has had so far, or those for the key of one certificate. This writes ca.crl. With \
           --endpoints or its variable, it also stores the list in the cluster, and checks that each member applies it. \
           Otherwise you have to copy the file. The revoked files move to the folder `revoked`.",
    example: "  mainstay cert revoke ann --endpoints db1\n  mainstay cert user root --overwrite && mainstay cert revoke root --replaced --endpoints db1",
    flags: &[
        DIR,
        flag::FORCE.help("also revoke a current member, the last root, or a name or serial number that the directory lacks"),
        OFFLINE,
        flag::REPLACED.help("revoke only the earlier keys of each name, and keep its current one"),
    ],
    positional: Positional::AtLeast(1),
    action: run!(cert::revoke::revoke),
    ..Command::NEW
};

static SYNC: Command<Run> = Command {
    name: "sync",
    short: "Store the directory's revocations in the cluster, and check each member",
    long: "Merge the revocations of the directory and of the cluster, write the result to both, and check that each member \
           applies it. Run it after a restore, after a revocation without endpoints, or when a member is back.",
    example: "  mainstay cert sync --endpoints db1",
    flags: &[
        DIR,
        flag::FORCE.help("continue although the list has a current member or the last root"),
        OFFLINE,
    ],
    positional: Positional::Never,
    action: run!(cert::revoke::sync),
    ..Command::NEW
};

static RESET: Command<Run> = Command {
    name: "reset",
    usage: "DATA_DIR",
    short: "Make a stopped member ignore the revocation lists that it has applied",
    long: "Make a stopped member ignore all revocation lists that it has applied so far, in its files and in the cluster. \
           This is the way back if a revocation has locked everybody out. Later lists apply as usual.",
    example: "  mainstay cert reset /var/lib/mainstay/data",
    flags: &[flag::DRY_RUN.help("only show what would be done"), flag::YES.help("do not ask")],
    positional: Positional::Exactly(1),
    action: run!(cert::reset::run),
    ..Command::NEW
};

static ROTATE_CA: Command<Run> = Command {
    name: "rotate-ca",
    short: "Replace the authority in three steps, without a restart",
    long: "Replace the authority in three steps, without a restart of members: trust, issue, finish. Each says which files to copy. The \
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
    flags: &[DIR, DAYS, WITHOUT],
    positional: Positional::Never,
    example: "  mainstay cert rotate-ca issue --endpoints db1",
    action: run!(cert::rotate::issue),
    ..Command::NEW
};

static FINISH: Command<Run> = Command {
    name: "finish",
    short: "Step 3: remove the old authority from ca.crt, and delete its key; repeat it to check the members",
    flags: &[
        DIR,
        WITHOUT,
        flag::YES.help(
            "continue although old certificates are still in the directory, or were lately used by clients",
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
