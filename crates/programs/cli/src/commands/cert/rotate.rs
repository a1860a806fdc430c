//! `cert rotate-ca`: replaces the authority in three steps, between which the operator copies files.
//!
//! The new authority waits in the folder `next`, which stays until the last step. So each step can be repeated after a
//! failure.

use doctor::{Authorities, authority_id};
use routes::Route;

use super::{
    AUTHORITY, DAY, HEADS,
    authority::{Authority, own},
    end,
    facts::{issuer_bytes, subject_bytes},
    folder,
    folder::Folder,
    now, read_back, revoke, row,
};
use crate::{
    change::Goal,
    commands::{reports, survey},
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, Format},
    table::Row,
};

const NEXT: &str = "next";
/// The name under which the old authority is kept in [`NEXT`] once it no longer signs.
const PREVIOUS: &str = "previous";
/// The life of the new authority.
const AUTHORITY_DAYS: i64 = 3650;

/// The certificate of the new authority; `None` if no rotation has begun.
fn new_authority(folder: &Folder) -> Done<Option<Vec<u8>>> {
    let path = folder.below(NEXT).certificate_of(AUTHORITY);
    path.exists().then(|| folder.certificate(&path)).transpose()
}

fn begun(folder: &Folder) -> Done<Vec<u8>> {
    let none =
        || Failed::new(format!("no rotation has begun in {folder}")).next("`mainstay cert rotate-ca trust`");
    new_authority(folder)?.ok_or_else(none)
}

/// Whether the new authority signs already, while the old one is still trusted.
pub(super) fn has_issued(folder: &Folder) -> Done<bool> {
    let Some(new) = new_authority(folder)? else { return Ok(false) };
    Ok(subject_bytes(&folder.certificate(&folder.certificate_of(AUTHORITY))?) == subject_bytes(&new))
}

/// The certificates in `ca.crt` other than the new authority's.
fn old_authorities(folder: &Folder, new: &[u8]) -> Done<Vec<Vec<u8>>> {
    let mut all = folder.certificates(&folder.certificate_of(AUTHORITY))?;
    all.retain(|certificate| subject_bytes(certificate) != subject_bytes(new));
    Ok(all)
}

fn id_of(authority: &[u8]) -> String {
    authority_id(subject_bytes(authority).unwrap_or_default())
}

/// Step 1: makes the new authority, and adds it to `ca.crt`.
pub(crate) async fn trust(context: Context) -> Done {
    let folder = folder(&context);
    if has_issued(&folder)? {
        return Err(Failed::new("the new authority has signed the certificates already")
            .next("`mainstay cert rotate-ca finish`"));
    }
    // Fails in a directory that lacks the authority's key, such as a member's.
    Authority::open(&folder)?;
    let next = folder.below(NEXT);
    if new_authority(&folder)?.is_none() {
        // Certificates name their issuer, so the names of the two must differ.
        let (certificate, key) =
            own(&format!("mainstay {}", backup::clock().0), now() + AUTHORITY_DAYS * DAY)?;
        next.write(&next.pair(AUTHORITY)?, &certificate.pem(), &key.serialize_pem(), true)?;
    }
    let new = begun(&folder)?;
    let mut trusted = old_authorities(&folder, &new)?;
    trusted.push(new.clone());
    folder.write_authorities(&trusted)?;
    let rows = vec![row(&folder.certificate_of(AUTHORITY), &read_back(&new)?)];
    report(&context, rows, "copy ca.crt to all members and clients, then run `mainstay cert rotate-ca issue`")
}

/// Step 2: signs all certificates again, with the new authority.
pub(crate) async fn issue(context: Context) -> Done {
    let folder = folder(&context);
    let new = begun(&folder)?;
    let ends = end(&context)?;
    let mut ready = Goal::new();
    let members = ask(&context, &mut ready).await?;
    let lacks_trust = |found: &Authorities| !found.trusted.contains(&id_of(&new));
    note_if(
        &mut ready,
        &members,
        lacks_trust,
        "the new authority is not trusted",
        "copy ca.crt to all members",
    );
    unchanged_unless(ready)?;

    let next = folder.below(NEXT);
    let authority = Authority::open(&next)?;
    let old = old_authorities(&folder, &new)?;
    if !next.certificate_of(PREVIOUS).exists() {
        folder.copy_pair(AUTHORITY, &next, PREVIOUS)?;
    }
    let previous = next.certificate(&next.certificate_of(PREVIOUS))?;
    let mut goal = Goal::new();
    let mut rows = Vec::new();
    for name in signed_by(&folder, &previous)? {
        match sign_again(&folder, &authority, &name, ends) {
            Ok(row) => {
                super::warn_of_old_export(&context, &name);
                rows.push(row);
            }
            Err(failed) => goal.left(
                format!("{name} still has its old certificate: {}", failed.what),
                "put its key into the directory, or remove its certificate; then the same command",
            ),
        }
    }
    next.copy_key(AUTHORITY, &folder, AUTHORITY)?;
    folder.write_authorities(&[vec![new], old].concat())?;
    report(
        &context,
        rows,
        "copy each certificate to its member or client, then run `mainstay cert rotate-ca finish`",
    )?;
    goal.reached()
}

/// The names of the certificates that an authority has signed, apart from its own.
fn signed_by(folder: &Folder, authority: &[u8]) -> Done<Vec<String>> {
    let mut names = Vec::new();
    for name in folder.names()?.into_iter().filter(|name| name != AUTHORITY) {
        if issuer_bytes(&folder.certificate(&folder.certificate_of(&name))?) == subject_bytes(authority) {
            names.push(name);
        }
    }
    Ok(names)
}

fn sign_again(folder: &Folder, authority: &Authority, name: &str, ends: i64) -> Done<Row> {
    let pair = folder.pair(name)?;
    let earlier = folder.certificate(&pair.certificate)?;
    let again = authority.sign_again(&earlier, &folder.key_of(&pair)?, ends)?;
    revoke::keep_earlier(folder, name, &earlier)?;
    folder.replace(&pair.certificate, &again.pem())?;
    Ok(row(&pair.certificate, &folder.facts(&pair.certificate)?))
}

/// Step 3: removes the old authority.
pub(crate) async fn finish(context: Context) -> Done {
    let folder = folder(&context);
    let new = begun(&folder)?;
    if !has_issued(&folder)? {
        return Err(Failed::new("the new authority has not signed the certificates yet")
            .next("`mainstay cert rotate-ca issue`"));
    }
    let next = folder.below(NEXT);
    let previous = next.certificate(&next.certificate_of(PREVIOUS))?;
    let mut ready = Goal::new();
    let members = ask(&context, &mut ready).await?;
    let shows_old = |found: &Authorities| found.own_issuers.iter().any(|issuer| *issuer != id_of(&new));
    note_if(
        &mut ready,
        &members,
        shows_old,
        "the old certificate is still in use",
        "copy each member's certificate to it",
    );
    if !context.flags.get(flag::YES) {
        let has_old_client = |found: &Authorities| found.client_issuers.contains(&id_of(&previous));
        let what = "a client has used its old certificate within the last hour";
        let how = "let all clients connect with their new certificates; --yes goes on without them";
        note_if(&mut ready, &members, has_old_client, what, how);
        for name in signed_by(&folder, &previous)? {
            let how = "`mainstay cert rotate-ca issue`; --yes goes on without these certificates";
            ready.left(format!("{name} has no certificate of the new authority"), how);
        }
    }
    unchanged_unless(ready)?;
    let mut trusted = folder.certificates(&folder.certificate_of(AUTHORITY))?;
    trusted.retain(|certificate| subject_bytes(certificate) != subject_bytes(&previous));
    folder.write_authorities(&trusted)?;
    folder.remove(next.dir())?;
    let rows = vec![row(&folder.certificate_of(AUTHORITY), &read_back(&new)?)];
    report(&context, rows, "copy ca.crt to all members and clients")
}

/// The name and the report of each member that gives one. The others are noted in `ready`: the next step would lock
/// out a member that is down and lacks the files of this one.
async fn ask(context: &Context, ready: &mut Goal) -> Done<Vec<(String, Authorities)>> {
    let seen = survey::members(&context.connect().await?).await?;
    let mut reports = reports::ask::<Authorities>(&context.settings()?, &seen, Route::Authorities).await;
    let mut members = Vec::new();
    for one in &seen {
        let Some(index) = reports.iter().position(|(id, _)| *id == one.id) else {
            let why = one
                .status
                .as_ref()
                .err()
                .map_or("it runs etcd or an earlier release", |absence| &absence.reason);
            let what = format!("{} does not say which authorities it uses: {why}", one.title());
            ready.left(what, "`mainstay status`; all members must answer");
            continue;
        };
        members.push((one.label(), reports.swap_remove(index).1));
    }
    Ok(members)
}

fn note_if(
    ready: &mut Goal,
    members: &[(String, Authorities)],
    is_behind: impl Fn(&Authorities) -> bool,
    what: &str,
    how: &str,
) {
    let behind: Vec<&str> =
        members.iter().filter(|(_, found)| is_behind(found)).map(|(name, _)| name.as_str()).collect();
    if !behind.is_empty() {
        ready.left(format!("{what} at {}", behind.join(", ")), how);
    }
}

/// Refuses a step unless the one before has reached its goal everywhere.
fn unchanged_unless(ready: Goal) -> Done {
    ready.reached().map_err(|failed| {
        let what = format!("{}; nothing was changed", failed.what);
        failed.about(what)
    })
}

fn report(context: &Context, rows: Vec<Row>, next: &str) -> Done {
    output::rows(context.format, HEADS, rows)?;
    if context.format == Format::Plain { output::say(format!("next:  {next}\n")) } else { Ok(()) }
}
