//! `cert`: manages a certificate authority in a directory, and signs certificates with it.

mod authority;
pub(super) mod facts;
mod folder;
mod ledger;
mod lists;
mod members;
mod pkcs12;
mod probe;
pub(crate) mod renew;
pub(crate) mod reset;
pub(crate) mod revoke;
mod roles;
pub(crate) mod rotate;

use std::{
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use advice::{advice, mainstay};
use cmdline::words;
use config::certs_dir::{AUTHORITY, LOCAL_HOSTS};
use serde_json::json;
use usertext::escape::shell_path;

use self::{
    authority::{Authority, Subject, own},
    facts::Facts,
    folder::{Folder, Pair},
};
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, quoted},
    table::{Row, Tone},
};

pub(super) const DAY: i64 = 86_400;
/// A thousand years.
const DAYS_MAX: i64 = 365_250;

fn folder(context: &Context) -> Folder {
    let is_shared = !context.flags.changed(flag::DIR) && !context.flags.get(flag::CERTS_DIR).is_empty();
    Folder::new(words::to_os(context.flags.get(if is_shared { flag::CERTS_DIR } else { flag::DIR })).into())
}

/// Seconds since 1970.
pub(super) fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// When a certificate that is created now expires, according to `--days`.
fn end(context: &Context) -> Done<i64> {
    let days = context.flags.get(flag::DAYS);
    match days {
        1..=DAYS_MAX => Ok(now() + days * DAY),
        _ => Err(Failed::misused(format!("--days must be from 1 to {DAYS_MAX}, not {days}"))),
    }
}

fn date(seconds: i64) -> String {
    let time = backup::Time(u64::try_from(seconds).unwrap_or(0).saturating_mul(1000)).to_string();
    time.split('T').next().unwrap_or_default().to_owned()
}

/// Prints the new files. `next` describes how to use them.
fn made(context: &Context, pair: &Pair, facts: &Facts, next: &str, exported: Option<&Exported>) -> Done {
    let certificate = pair.certificate.display();
    let key = pair.key.display();
    let mut row = Row::new(
        [
            ("certificate", json!(certificate.to_string())),
            ("key", json!(key.to_string())),
            ("hosts", json!(facts.hosts())),
            ("ends", json!(date(facts.ends))),
        ],
        vec![certificate.to_string()],
    );
    row.fields.extend(
        exported.into_iter().flat_map(Exported::fields).map(|(name, value)| (name.to_owned(), value)),
    );
    let browser = exported.map(Exported::text).unwrap_or_default();
    let files =
        format!("{} until {}, {}", shell_path(&pair.certificate), date(facts.ends), shell_path(&pair.key));
    // Another command may have written one of the two files at the same time.
    let mut goal = Goal::new();
    if let Err(error) = tls::identity(&pair.certificate, &pair.key) {
        goal.left(error.to_string(), "the same command with --overwrite");
    }
    goal.reached()?;
    output::one(context.format, row, format!("{files}\n{next}{browser}"))
}

/// Parses a newly created certificate.
fn read_back(der: &[u8]) -> Done<Facts> {
    Facts::of(der).ok_or_else(|| Failed::new("the new certificate cannot be read"))
}

pub(crate) async fn init(context: Context) -> Done {
    let folder = folder(&context);
    let ends = end(&context)?;
    let pair = folder.pair(AUTHORITY)?;
    let (certificate, key) = own(context.flags.get(flag::NAME), ends)?;
    folder.write(&pair, &certificate.pem(), &key.serialize_pem(), context.flags.get(flag::OVERWRITE))?;
    folder.set_revocations_aside()?;
    let others: Vec<String> = folder.names()?.into_iter().filter(|name| name != AUTHORITY).collect();
    if !others.is_empty() {
        let names = output::shown(others.join(", ").as_bytes());
        output::eprint_text(&format!(
            "Warning: the new authority has not signed these certificates: {names}\n"
        ));
    }
    let next = context.suggest(advice!(
        "next:  {}   and   {}\n",
        mainstay!("cert member NAME HOST..."),
        mainstay!("cert user NAME")
    ));
    made(&context, &pair, &read_back(certificate.der())?, &next, None)
}

/// Signs a certificate for a new key and writes both.
fn issue(context: &Context, name: &str, subject: &Subject) -> Done<(Folder, Pair, Facts)> {
    let folder = folder(context);
    let ends = end(context)?;
    let pair = folder.pair(name)?;
    if name == AUTHORITY {
        return Err(Failed::misused("the name ca is reserved for the authority").next("another name"));
    }
    let authority = Authority::open(&folder)?;
    let key = authority::new_key()?;
    let certificate = authority.sign(subject, &key, ends)?;
    let overwrites = context.flags.get(flag::OVERWRITE);
    // A file that is no certificate has nothing to keep.
    let replaced =
        folder.certificate(&pair.certificate).ok().filter(|old| overwrites && authority.has_signed(old));
    if let Some(old) = &replaced {
        ledger::keep_earlier(&folder, name, old)?;
    }
    folder.write(&pair, &certificate.pem(), &key.serialize_pem(), overwrites)?;
    ledger::record(&folder, name, certificate.der())?;
    if replaced.is_some() {
        context.tell(advice!(
            "Note: the replaced key is not revoked. Once the new one is in use, run `{}`\n",
            mainstay!("cert revoke --replaced {}", quoted(name))
        ));
    }
    let facts = read_back(certificate.der())?;
    Ok((folder, pair, facts))
}

pub(crate) async fn member(context: Context) -> Done {
    let name = context.arg(0).to_owned();
    let mut hosts = if context.args.len() > 1 { context.args[1..].to_vec() } else { vec![name.clone()] };
    hosts.extend(
        LOCAL_HOSTS.iter().map(|host| (*host).to_owned()).filter(|host| !context.args[1..].contains(host)),
    );
    let (folder, pair, facts) = issue(&context, &name, &Subject { name: name.clone(), hosts })?;
    // etcd's flags are not offered: with one authority, they would let users connect to the peer port.
    let next = format!(
        "start the member with\n  --certs-dir {} --name {}\n",
        shell_path(folder.dir()),
        quoted(&name)
    );
    made(&context, &pair, &facts, &next, None)
}

pub(crate) async fn user(context: Context) -> Done {
    let name = context.arg(0).to_owned();
    let for_browser = context.flags.get(flag::PKCS12);
    if for_browser {
        can_export(&context, &name)?;
    }
    let roles = context.flags.get(flag::ROLE).to_vec();
    let is_anonymous = context.flags.get(flag::ANONYMOUS);
    if is_anonymous && !roles.is_empty() {
        return Err(Failed::misused(
            "a certificate with --anonymous names no user, so it cannot have a --role",
        )
        .next(advice!("`{}` adds a user with a password", mainstay!("etcdctl user add NAME"))));
    }
    // The cluster is checked before any file is written, because the certificate gets all roles of its user.
    let grant =
        if roles.is_empty() { None } else { Some(roles::Grant::check(&context, &name, roles).await?) };
    let subject =
        Subject { name: if is_anonymous { String::new() } else { name.clone() }, hosts: Vec::new() };
    let (folder, pair, facts) = issue(&context, &name, &subject)?;
    if let Some(grant) = grant {
        grant.apply().await.map_err(|failed| {
            let what =
                format!("the certificate {} was created, but {}", pair.certificate.display(), failed.what);
            failed.about(what).next("the same command with --overwrite")
        })?;
    }
    let own = match context.flags.find(flag::ENDPOINTS.0).filter(|entry| entry.changed) {
        Some(entry) => advice::Cluster::default().with_flag(flag::ENDPOINTS.0, &entry.given.join(",")),
        None => advice::Cluster::default(),
    };
    let status = mainstay!(
        "--cacert {} --cert {} --key {} status",
        shell_path(&folder.certificate_of(AUTHORITY)),
        shell_path(&pair.certificate),
        shell_path(&pair.key)
    );
    let next = format!(
        "use it with\n  {}\nor with\n  --certs-dir {} --user {}\n",
        status.render(&own),
        shell_path(folder.dir()),
        quoted(&name)
    );
    let exported = for_browser.then(|| Exported::write(&folder, &name)).transpose()?;
    if !for_browser {
        warn_of_old_export(&context, &name);
    }
    made(&context, &pair, &facts, &next, exported.as_ref())
}

pub(crate) async fn export(context: Context) -> Done {
    let name = context.arg(0);
    can_export(&context, name)?;
    let folder = folder(&context);
    let certificate = folder.pair(name)?.certificate;
    if folder.facts(&certificate)?.ends <= now() {
        let what = format!("{} has expired, and no member would accept it", certificate.display());
        let next = advice!("`{}` first", mainstay!("cert renew {}", quoted(name)));
        return Err(Failed::new(what).next(next));
    }
    let exported = Exported::write(&folder, name)?;
    output::one(context.format, Row::new(exported.fields(), vec![exported.path.clone()]), exported.text())
}

/// Checks what can be checked before any file is written.
fn can_export(context: &Context, name: &str) -> Done {
    if name == AUTHORITY {
        return Err(Failed::misused("the key of the authority cannot be exported")
            .next("import ca.crt into the browser, and export the certificate of a user"));
    }
    if context.format == output::Format::Name {
        return Err(
            Failed::misused("-o name would not print the password of the PKCS#12 file").next("-o json")
        );
    }
    let path = folder(context).pkcs12_of(name);
    if path.symlink_metadata().is_ok() && !context.flags.get(flag::OVERWRITE) {
        let what = format!("{} exists, and was left as it is", path.display());
        return Err(Failed::new(what).next("--overwrite replaces it"));
    }
    Ok(())
}

fn warn_of_old_export(context: &Context, name: &str) {
    let path = folder(context).pkcs12_of(name);
    if path.exists() {
        context.tell(advice!(
            "Warning: {} still has the old certificate; `{}` replaces it\n",
            shell_path(&path),
            mainstay!("cert export {} --overwrite", quoted(name))
        ));
    }
}

/// A PKCS#12 file that was written.
struct Exported {
    path: String,
    password: String,
    authority: PathBuf,
}

impl Exported {
    fn write(folder: &Folder, name: &str) -> Done<Exported> {
        let pair = folder.pair(name)?;
        // This also detects a key that belongs to another certificate.
        let identity =
            tls::identity(&pair.certificate, &pair.key).map_err(|error| Failed::new(error.to_string()))?;
        let bundle = self::pkcs12::bundle(name, &identity.cert, &folder.pkcs8(&pair.key)?)?;
        let path = folder.write_pkcs12(name, &bundle.bytes)?.display().to_string();
        Ok(Exported { path, password: bundle.password, authority: folder.certificate_of(AUTHORITY) })
    }

    fn fields(&self) -> [(&'static str, serde_json::Value); 2] {
        [("pkcs12", json!(self.path)), ("pkcs12_password", json!(self.password))]
    }

    fn text(&self) -> String {
        let (Exported { path, password, .. }, authority) = (self, shell_path(&self.authority));
        let path = quoted(path);
        format!(
            "in a browser, import {authority} as an authority, and {path} with this password, which is not stored:\n  {password}\n"
        )
    }
}

const HEADS: &[&str] = &["FILE", "FOR", "NAME", "HOSTS", "EXPIRES"];

fn row(path: &Path, facts: &Facts) -> Row {
    let days = (facts.ends - now()).div_euclid(DAY);
    let left = match days {
        ..0 => "has expired".to_owned(),
        days => format!("in {}", output::count(days, "day")),
    };
    let name = facts.names.common_name.clone().unwrap_or_default();
    let tone = match days {
        ..0 => Some((4, Tone::Bad)),
        0..30 => Some((4, Tone::Warn)),
        _ => None,
    };
    let row = Row::new(
        [
            ("file", json!(path.display().to_string())),
            ("for", json!(facts.kind())),
            ("name", json!(name)),
            ("hosts", json!(facts.hosts())),
            ("ends", json!(date(facts.ends))),
            ("days", json!(days)),
            ("serial", json!(facts.serial)),
        ],
        vec![
            path.display().to_string(),
            facts.kind().to_owned(),
            name,
            facts.hosts().join(","),
            format!("{}, {left}", date(facts.ends)),
        ],
    );
    Row { tone, ..row }
}

pub(crate) async fn show(context: Context) -> Done {
    let folder = folder(&context);
    let files: Vec<PathBuf> = if context.args.is_empty() {
        folder.names()?.iter().map(|name| folder.certificate_of(name)).collect()
    } else {
        context.args.iter().map(|file| words::to_os(file).into()).collect()
    };
    let rows = files.iter().map(|file| Ok(row(file, &folder.facts(file)?)));
    output::rows(context.format, HEADS, rows.collect::<Done<_>>()?)
}
