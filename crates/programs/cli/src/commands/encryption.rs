//! `encryption`: keys, rotations and conversions.

pub(super) mod members;
pub(crate) mod rotate;

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use advice::{advice, mainstay};
use cipher::KeySource;
use client::{Client, Settings};
use cmdline::words;
use etcdutl::Conversion;
use keysource::{KeyReport, Problem, Report};
use serde_json::json;

use self::members::Member;
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    flag,
    output::{self, Format, quoted, shown},
    table::Row,
};

const HEADS: &[&str] = &["MEMBER", "KEY", "SOURCE", "DATA KEY", "SINCE", "STATE"];

/// The source of the key that the flags name.
pub(super) fn key(context: &Context) -> Done<Option<KeySource>> {
    keysource::from_flags(&context.flags).map_err(Failed::misused)
}

/// The flags that name the key, for use in a printed command. A key command may contain a password, so it is omitted.
pub(super) fn key_flags(context: &Context) -> String {
    let flag = |(name, value): (&str, &str)| match name {
        "encryption-key-command" => format!(" --{name} COMMAND"),
        _ => format!(" --{name} {}", quoted(value)),
    };
    keysource::words_of(&context.flags).into_iter().map(flag).collect()
}

fn path_of(word: &str) -> PathBuf {
    words::to_os(word).into()
}

pub(crate) async fn new_key(context: Context) -> Done {
    let name = context.arg(0);
    let adds = context.flags.get(flag::ADD);
    let written =
        if adds { keysource::add_key(&path_of(name)) } else { keysource::create_key_file(&path_of(name)) };
    let id = written.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => Failed::new(format!("{name} exists, and data may need the key in it"))
            .next(mainstay!("encryption new-key {} --add", quoted(name))),
        _ => Failed::new(format!("no key was written to {name}: {error}")),
    })?;
    let row = Row::new([("key_id", json!(id)), ("file", json!(name))], vec![id.clone()]);
    let next = if adds {
        context.suggest(advice!(
            "The older keys can be removed from it once `{}` shows the new key.\n",
            mainstay!("encryption status")
        ))
    } else {
        String::new()
    };
    let plain = format!(
        "{id}\nKeep a copy of {name} in a safe place, away from the data. Without it the data is lost.\n{next}"
    );
    output::one(context.format, row, plain)
}

pub(crate) async fn enable(context: Context) -> Done {
    convert(&context, true)
}

pub(crate) async fn disable(context: Context) -> Done {
    convert(&context, false)
}

fn convert(context: &Context, encrypt: bool) -> Done {
    let source = key(context)?.ok_or_else(|| {
        Failed::misused("the key is missing").next(
            "--encryption-key-file FILE, --encryption-key-command COMMAND or --encryption-kms-socket SOCKET",
        )
    })?;
    let name = context.arg(0);
    let wal_dir = Some(context.flags.get(flag::WAL_DIR)).filter(|dir| !dir.is_empty()).map(path_of);
    let conversion = etcdutl::convert(&path_of(name), wal_dir.as_deref(), source, encrypt)?;
    let leftovers =
        if encrypt { etcdutl::plaintext_files(&path_of(name), wal_dir.as_deref()) } else { Vec::new() };
    let mut goal = Goal::new();
    for left in leftovers {
        let left = shown(left.as_os_str().as_encoded_bytes());
        goal.left(
            format!("{left} was not converted, and may have data in plaintext"),
            "remove these files, or move them to a safe place; the member can start with its key meanwhile",
        );
    }
    let changed = !matches!(conversion, Conversion::Unchanged);
    let is = if changed { "is now" } else { "was already" };
    let key_id = etcdutl::stored_status(&path_of(name))?.map(|status| status.key_id);
    if key_id.is_some() != encrypt {
        let state = if encrypt { "not encrypted" } else { "still encrypted" };
        goal.left(format!("{name} is {state}"), "the same command, while nothing else uses the directory");
        return goal.reached();
    }
    let plain = match &key_id {
        Some(id) => format!(
            "{name} {is} encrypted, with the key {}.\nStart its member with{}\n",
            shown(id.as_bytes()),
            key_flags(context)
        ),
        None => {
            format!("{name} {is} unencrypted. Start its member without the key flags, or start etcd on it.\n")
        }
    };
    let fields = [("directory", json!(name)), ("key_id", json!(key_id)), ("changed", json!(changed))];
    output::one(context.format, Row::new(fields, vec![name.to_owned()]), plain)?;
    goal.reached()
}

pub(crate) async fn status(context: Context) -> Done {
    let members = match context.args.first() {
        Some(name) => vec![of_directory(name, &path_of(name))?],
        None => ask(&context, &context.connect().await?).await?.1,
    };
    print(&context, &members)?;
    let is_well =
        |member: &Member| member.report.is_ok() && member.key().is_none_or(|key| key.problem.is_none());
    if members.iter().all(is_well) { Ok(()) } else { Err(Failed::quietly(UNHEALTHY)) }
}

fn of_directory(name: &str, path: &Path) -> Done<Member> {
    let key = etcdutl::stored_status(path)?.map(KeyReport::from);
    let report = Ok(Report { key, ..Report::default() });
    Ok(Member { name: name.to_owned(), id: String::new(), endpoint: String::new(), report })
}

/// The settings with the user's token, and the members with their reports.
async fn ask(context: &Context, client: &Client) -> Done<(Settings, Vec<Member>)> {
    let settings = survey::logged_in(client);
    let members = match context.flags.get(flag::HTTP_ENDPOINTS) {
        "" => survey::members(client).await?.iter().map(Member::of).collect(),
        list => {
            let at = |address: &str| Member {
                name: address.to_owned(),
                id: String::new(),
                endpoint: address.to_owned(),
                report: Ok(Report::default()),
            };
            list.split(',').map(str::trim).map(at).collect()
        }
    };
    let members = members::ask(&settings, members, context.timeout()).await;
    Ok((settings, members))
}

fn print(context: &Context, members: &[Member]) -> Done {
    output::rows(context.format, HEADS, members.iter().map(row).collect())?;
    if context.format != Format::Plain {
        return Ok(());
    }
    let reasons = members.iter().filter_map(|member| {
        let problem = member.key().and_then(|key| key.problem).map(doctor::explain);
        let reason = member.report.as_ref().err().map(|reason| shown(reason.as_bytes()));
        Some(format!(
            "\n{}: {}",
            member.name,
            reason.or(problem.map(|(what, next)| context.suggest(advice!("{what}; {}", next))))?
        ))
    });
    let reasons: String = reasons.collect();
    if reasons.is_empty() { Ok(()) } else { output::say(format!("{reasons}\n")) }
}

fn row(member: &Member) -> Row {
    let mut cells = vec![String::new(); HEADS.len()];
    cells[0].clone_from(&member.name);
    cells[5] = match (&member.report, member.key()) {
        (Err(_), _) => "unknown".to_owned(),
        (Ok(_), None) => "not encrypted".to_owned(),
        (Ok(_), Some(key)) => {
            let facts = [
                shown(key.key_id.as_bytes()),
                shown(key.source.as_bytes()),
                key.data_key.to_string(),
                members::since(key),
            ];
            cells.splice(1..5, facts);
            match (key.problem, key.rotation_percent) {
                (Some(Problem::Unavailable), _) => "source unavailable".to_owned(),
                (Some(Problem::WrongKey), _) => "key missing".to_owned(),
                (Some(Problem::RotationFailed), _) => "rotation failed".to_owned(),
                (None, Some(percent)) => format!("rotating, {percent} %"),
                (None, None) => "encrypted".to_owned(),
            }
        }
    };
    let fields = [
        ("member", json!(member.name)),
        ("encrypted", json!(member.report.as_ref().ok().map(|report| report.key.is_some()))),
        ("key", json!(member.key())),
        ("error", json!(member.report.as_ref().err())),
    ];
    Row::new(fields, cells)
}
