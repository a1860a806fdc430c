//! `cert rotate-ca`: replaces the authority in three steps, between which the operator copies files.
//!
//! The new authority waits in the folder `next`, which stays until the last step. So each step can be repeated after a
//! failure.

mod evidence;

use std::collections::BTreeSet;

use advice::{Advice, advice, mainstay};
use client::Client;
use tls::{
    issued::{has_same_key, has_signed, key_id},
    revocation::revokes,
};

use self::evidence::Evidence;
use super::{
    AUTHORITY, DAY, HEADS,
    authority::{Authority, own},
    end, folder,
    folder::Folder,
    ledger::{self, Issued},
    lists::{self, Stored},
    now, read_back, row,
};
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, Format},
    table::Row,
};

const NEXT: &str = "next";
/// The name under which the old authority is kept in [`NEXT`] once it no longer signs.
const PREVIOUS: &str = "previous";
/// Has the certificates of replaced authorities, so that members can be checked for them.
const RETIRED: &str = "retired";
/// The life of the new authority.
const AUTHORITY_DAYS: i64 = 3650;

/// The certificate of the new authority; `None` if no rotation has begun.
fn new_authority(folder: &Folder) -> Done<Option<Vec<u8>>> {
    let path = folder.below(NEXT).certificate_of(AUTHORITY);
    path.exists().then(|| folder.certificate(&path)).transpose()
}

fn begun(folder: &Folder) -> Done<Vec<u8>> {
    let none = || {
        Failed::new(format!("no rotation has begun in {folder}"))
            .next(advice!("`{}`", mainstay!("cert rotate-ca trust")))
    };
    new_authority(folder)?.ok_or_else(none)
}

/// Whether the new authority signs already, while the old one is still trusted.
fn has_issued(folder: &Folder) -> Done<bool> {
    let Some(new) = new_authority(folder)? else { return Ok(false) };
    Ok(has_same_key(&folder.certificate(&folder.certificate_of(AUTHORITY))?, &new))
}

/// The old authority, while it is still trusted but no longer signs.
pub(super) fn previous(folder: &Folder) -> Done<Option<Authority>> {
    has_issued(folder)?.then(|| Authority::open_named(&folder.below(NEXT), PREVIOUS)).transpose()
}

/// The certificates of replaced authorities.
fn retired(folder: &Folder) -> Done<Vec<Vec<u8>>> {
    folder.below(RETIRED).files()?.iter().map(|file| folder.certificate(file)).collect()
}

/// The certificates of `authority` whose keys only an earlier authority has revoked in the cluster. A copy of the
/// directory from before the rotation signs such lists, and members drop them with that authority.
pub(super) async fn revoked_by_earlier(
    folder: &Folder,
    client: &Client,
    authority: &Authority,
) -> Done<Vec<Issued>> {
    let mut earlier = retired(folder)?;
    earlier.extend(previous(folder)?.map(|previous| previous.certificate));
    if earlier.is_empty() {
        return Ok(Vec::new());
    }
    let mut known = ledger::all(folder)?;
    let mut keys = BTreeSet::new();
    for old in &earlier {
        let entries = Stored::read(client, old).await?.entries();
        keys.extend(
            known.iter().filter(|one| revokes(&entries, old, &one.der)).filter_map(|one| key_id(&one.der)),
        );
    }
    let own = Stored::read(client, &authority.certificate).await?.entries();
    known.retain(|Issued { der, .. }| {
        key_id(der).is_some_and(|key| keys.contains(&key))
            && authority.has_signed(der)
            && !revokes(&own, &authority.certificate, der)
    });
    Ok(known)
}

/// The rotation must not take a revocation back, whatever `--yes` says.
async fn check_revocations(context: &Context, client: &Client, authority: &Authority, goal: &mut Goal) {
    let revoked = revoked_by_earlier(&folder(context), client, authority).await.unwrap_or_else(|failed| {
        let what = format!("the revocations of the old authority cannot be checked: {}", failed.what);
        goal.left(what, "the same command, as root, while the cluster has a quorum");
        Vec::new()
    });
    for name in revoked.iter().map(|one| &one.name).collect::<BTreeSet<_>>() {
        goal.left(
            format!("only the old authority has revoked {name}, whose new certificate works once that is not trusted"),
            advice!("`{}`, then the same command", mainstay!("cert sync")),
        );
    }
}

/// The certificates in `ca.crt` other than those of this authority.
fn other_authorities(folder: &Folder, authority: &[u8]) -> Done<Vec<Vec<u8>>> {
    let mut all = folder.authorities()?;
    all.retain(|certificate| !has_same_key(certificate, authority));
    Ok(all)
}

/// Step 1: makes the new authority, and adds it to `ca.crt`.
pub(crate) async fn trust(context: Context) -> Done {
    let folder = folder(&context);
    if has_issued(&folder)? {
        return Err(Failed::new("the new authority has signed the certificates already")
            .next(advice!("`{}`", mainstay!("cert rotate-ca finish"))));
    }
    // Fails in a directory that lacks the authority's key, such as a member's.
    Authority::open(&folder)?;
    let next = folder.below(NEXT);
    if new_authority(&folder)?.is_none() {
        // An interrupted `finish` may have left the authority before the last one, which `issue` would take for the old one.
        folder.remove(next.dir())?;
        // Certificates name their issuer, so the names of the two must differ.
        let (certificate, key) =
            own(&format!("mainstay {}", backup::clock().0), now() + AUTHORITY_DAYS * DAY)?;
        next.write(&next.pair(AUTHORITY)?, &certificate.pem(), &key.serialize_pem(), true)?;
    }
    let new = begun(&folder)?;
    let mut trusted = other_authorities(&folder, &new)?;
    trusted.push(new.clone());
    folder.write_authorities(&trusted)?;
    let rows = vec![row(&folder.certificate_of(AUTHORITY), &read_back(&new)?)];
    report(
        &context,
        rows,
        advice!(
            "copy ca.crt to all members and clients. Restart those written in Go, such as kube-apiserver and etcd: they read it only at their start.\n       Then run `{}`",
            mainstay!("cert rotate-ca issue")
        ),
    )
}

/// Step 2: signs all certificates again, with the new authority.
pub(crate) async fn issue(context: Context) -> Done {
    let folder = folder(&context);
    let new = begun(&folder)?;
    let ends = end(&context)?;
    let next = folder.below(NEXT);
    let authority = Authority::open(&next)?;
    let client = context.connect().await?;
    let mut evidence = Evidence::gather(&context, &client).await?;
    evidence.check_trusted(&authority).await;
    unchanged_unless(evidence.goal)?;

    let old = other_authorities(&folder, &new)?;
    if !next.certificate_of(PREVIOUS).exists() {
        folder.copy_pair(AUTHORITY, &next, PREVIOUS)?;
    }
    let previous = next.certificate(&next.certificate_of(PREVIOUS))?;
    let revoked = &lists::of_folder(&folder)? | &Stored::read(&client, &previous).await?.entries();
    let mut goal = Goal::new();
    let mut rows = Vec::new();
    for name in signed_by(&folder, &previous)? {
        match ledger::sign_again(&folder, &authority, &name, ends, &revoked) {
            Ok(path) => {
                super::warn_of_old_export(&context, &name);
                rows.push(row(&path, &folder.facts(&path)?));
            }
            Err(failed) => {
                let how = failed.next.or("put its key into the directory, or remove its certificate");
                goal.left(
                    format!("{name} still has its old certificate: {}", failed.what),
                    advice!("{}; then the same command", how),
                );
            }
        }
    }
    next.copy_key(AUTHORITY, &folder, AUTHORITY)?;
    folder.write_authorities(&[vec![new], old].concat())?;
    report(
        &context,
        rows,
        advice!(
            "copy each certificate to its member or client. Restart the clients that stay connected, such as kube-apiserver.\n       Then run `{}`",
            mainstay!("cert rotate-ca finish")
        ),
    )?;
    goal.reached()
}

/// The names of the certificates that an authority has signed, apart from its own.
fn signed_by(folder: &Folder, authority: &[u8]) -> Done<Vec<String>> {
    let mut names = Vec::new();
    for name in folder.names()?.into_iter().filter(|name| name != AUTHORITY) {
        if has_signed(authority, &folder.certificate(&folder.certificate_of(&name))?) {
            names.push(name);
        }
    }
    Ok(names)
}

/// Step 3: removes the old authority. When it is repeated, it checks that the members have done so too.
pub(crate) async fn finish(context: Context) -> Done {
    let folder = folder(&context);
    if new_authority(&folder)?.is_none() && !folder.below(RETIRED).files()?.is_empty() {
        return check_finished(&context, &folder).await;
    }
    let new = begun(&folder)?;
    if !has_issued(&folder)? {
        return Err(Failed::new("the new authority has not signed the certificates yet")
            .next(advice!("`{}`", mainstay!("cert rotate-ca issue"))));
    }
    let next = folder.below(NEXT);
    let previous = next.certificate(&next.certificate_of(PREVIOUS))?;
    let (client, authority) = (context.connect().await?, Authority::open(&folder)?);
    let mut evidence = Evidence::gather(&context, &client).await?;
    evidence.check_members(&authority).await;
    check_revocations(&context, &client, &authority, &mut evidence.goal).await;
    if !context.flags.get(flag::YES) {
        evidence.check_clients(&new, &previous);
        for name in signed_by(&folder, &previous)? {
            let how = advice!(
                "`{}`; --yes continues without these certificates",
                mainstay!("cert rotate-ca issue")
            );
            evidence.goal.left(format!("{name} has no certificate of the new authority"), how);
        }
    }
    unchanged_unless(evidence.goal)?;
    folder.below(RETIRED).keep(&previous)?;
    folder.write_authorities(&other_authorities(&folder, &previous)?)?;
    // Without this file the rotation is over, whatever an interruption leaves of the others.
    folder.remove(&next.certificate_of(AUTHORITY))?;
    folder.remove(next.dir())?;
    let rows = vec![row(&folder.certificate_of(AUTHORITY), &read_back(&new)?)];
    report(
        &context,
        rows,
        advice!(
            "copy ca.crt to all members and clients; until then they trust the old authority.\n       Then run `{}` again, which checks the members",
            mainstay!("cert rotate-ca finish")
        ),
    )
}

async fn check_finished(context: &Context, folder: &Folder) -> Done {
    let authority = Authority::open(folder)?;
    folder.remove(folder.below(NEXT).dir())?;
    let client = context.connect().await?;
    let mut evidence = Evidence::gather(context, &client).await?;
    evidence.check_retired(folder, &retired(folder)?).await?;
    check_revocations(context, &client, &authority, &mut evidence.goal).await;
    let checked = evidence.labels();
    evidence.goal.reached()?;
    if context.format == Format::Plain {
        return output::say(format!(
            "the rotation is complete: the old authority is no longer trusted at {checked}\n"
        ));
    }
    output::rows(
        context.format,
        HEADS,
        vec![row(&folder.certificate_of(AUTHORITY), &read_back(&authority.certificate)?)],
    )
}

/// Refuses a step unless the one before has reached its goal everywhere.
fn unchanged_unless(ready: Goal) -> Done {
    ready.reached().map_err(|failed| {
        let what = format!("{}; nothing was changed", failed.what);
        failed.about(what)
    })
}

fn report(context: &Context, rows: Vec<Row>, next: Advice) -> Done {
    output::rows(context.format, HEADS, rows)?;
    if context.format == Format::Plain {
        output::say(context.suggest(advice!("next:  {}\n", next)))
    } else {
        Ok(())
    }
}
