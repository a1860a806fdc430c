//! Finds the cluster's own backup, for commands without `--from`: in the context, or from a member. Members name it to
//! users who may read every key.

use backup::{Belonging, Target, undo::Live};
use client::{Client, Reason, get_page};
use cmdline::words;
use keyspace::Own;
use proto::etcdserverpb as pb;
use routes::Route;
use serde::Deserialize;
use survey::logged_in;
use tokio::task::JoinSet;

use super::target;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

const NAME_IT: &str = "--from with the directory or the URL of a backup; a context keeps it as --backup";

/// Why there is no backup to read.
enum Missing {
    /// The cluster names none to this user.
    Unknown(String),
    /// It cannot be read from here.
    Unusable(Failed),
}

/// The command with the flags of its backup.
pub(crate) async fn required(context: Context) -> Done<Context> {
    if is_given(&context) {
        return with_key(context);
    }
    find(&context).await.map_err(|missing| match missing {
        Missing::Unknown(why) if context.flags.changed(flag::AT) => {
            Failed::misused(format!("--at is for backups, and {why}")).next(NAME_IT)
        }
        Missing::Unknown(why)
            if [flag::SINCE, flag::UNTIL, flag::BEFORE].iter().any(|name| context.flags.changed(name)) =>
        {
            Failed::misused(format!("the cluster's own history has no times, and {why}"))
                .next(format!("a revision; or {NAME_IT}"))
        }
        Missing::Unknown(why) => {
            Failed::misused(format!("--from must say where the backup is: {why}")).next(NAME_IT)
        }
        Missing::Unusable(failed) => failed,
    })
}

/// Like [`required`], for a command that has only `--to`.
pub(super) async fn for_writing(context: Context) -> Done<Context> {
    if is_given(&context) {
        return Ok(context);
    }
    find(&context).await.map_err(|missing| {
        let why = match missing {
            Missing::Unknown(why) => why,
            Missing::Unusable(failed) => failed.what,
        };
        Failed::misused(format!("--to must say where the backup goes: {why}"))
    })
}

/// Like [`required`], if a flag is given that only a backup can serve.
pub(crate) async fn if_implied(context: Context) -> Done<Context> {
    let is_implied =
        [flag::FROM, flag::AT, flag::LINEAGE, flag::KEY_FILE].iter().any(|name| context.flags.changed(name));
    if is_implied { required(context).await } else { Ok(context) }
}

/// For a command that can do without. `None` also if `--from` is given.
pub(in crate::commands) async fn optional(context: &Context) -> Option<Context> {
    if is_given(context) {
        return None;
    }
    let found = find(context).await;
    if let Err(Missing::Unusable(failed)) = &found {
        warn_unused(context, failed);
    }
    found.ok()
}

/// The command with the flags of its backup, if the cluster has compacted this revision. The user may read `key`.
pub(in crate::commands) async fn if_compacted(context: Context, key: &[u8], revision: i64) -> Done<Context> {
    if is_given(&context) || revision <= 0 {
        return Ok(context);
    }
    let request =
        pb::RangeRequest { key: key.to_vec().into(), revision, count_only: true, ..Default::default() };
    match context.connect().await?.range(request).await {
        Err(error) if error.reason() == Some(Reason::Compacted) => {
            Ok(optional(&context).await.unwrap_or(context))
        }
        _ => Ok(context),
    }
}

pub(in crate::commands) fn warn_unused(context: &Context, failed: &Failed) {
    output::eprint_text(&failed.render(&context.cluster).replacen(
        "Error: ",
        "Warning: only the cluster's history is read: ",
        1,
    ));
}

fn is_given(context: &Context) -> bool {
    context.flags.changed(flag::FROM) || context.flags.changed(flag::TO)
}

/// Adds the key of the context, unless the command has one, or reads a snapshot file.
fn with_key(mut context: Context) -> Done<Context> {
    let is_file = std::path::Path::new(context.flags.optional(flag::FROM).unwrap_or_default()).is_file();
    let lacks_key = context.flags.optional(flag::KEY_FILE) == Some("") && !is_file;
    if let Some(file) = context.named().and_then(|entry| entry.key_file.clone()).filter(|_| lacks_key) {
        context.set(flag::KEY_FILE, &words::from_os(file.as_os_str()))?;
    }
    Ok(context)
}

fn reading(context: &Context, location: &str) -> Done<Context> {
    let mut context = context.clone();
    let name = if context.flags.optional(flag::FROM).is_some() { flag::FROM } else { flag::TO };
    context.set(name, location)?;
    if context.named().is_some_and(|entry| entry.instance_credentials) {
        context.set(flag::INSTANCE_CREDENTIALS, "true")?;
    }
    with_key(context)
}

async fn find(context: &Context) -> Result<Context, Missing> {
    if context.flags.optional(flag::NO_BACKUP) == Some(true) {
        return Err(Missing::Unknown("--no-backup is given".into()));
    }
    if let Some(location) = context.named().and_then(|entry| entry.backup.as_ref()) {
        return of_context(context, location).await.map_err(Missing::Unusable);
    }
    let client = context.connect().await.map_err(|failed| Missing::Unknown(failed.what))?;
    let kept = ask(&client).await.map_err(Missing::Unknown)?;
    checked(context, &client, &kept.target).await.map_err(|failed| {
        let what = format!("the members back up to {}, but {}", kept.target, failed.what);
        Missing::Unusable(Failed::misused(what).next(failed.next.or(NAME_IT)))
    })
}

/// The part of a member's page that says where its backup is.
#[derive(Deserialize)]
struct Kept {
    target: String,
}

/// The first answer that names a backup.
async fn ask(client: &Client) -> Result<Kept, String> {
    let mut asked = JoinSet::new();
    for endpoint in client.settings().endpoints.clone() {
        let settings = logged_in(client);
        asked.spawn(async move { get_page(&endpoint, &settings, Route::Backups.path()).await });
    }
    let mut why = "no member can be asked for its backup";
    while let Some(Ok(page)) = asked.join_next().await {
        match page.map(|page| serde_json::from_str(&page)).map_err(|error| error.http_status()) {
            Ok(Ok(kept)) => return Ok(kept),
            Err(Some(400 | 401 | 403)) => {
                return Err("the members name their backup only to users who may read every key".into());
            }
            Err(Some(404)) => why = "the members at these endpoints name no backup",
            _ => {}
        }
    }
    Err(why.into())
}

/// Whose backup the location of a command holds.
async fn belonging(context: &Context, client: &Client) -> Done<Belonging> {
    // Unlike a read, this needs no permission.
    let header = client.status(pb::StatusRequest {}).await?.header.unwrap_or_default();
    let live = Live { client, prefix: Own::Backup.prefix().as_bytes() };
    Ok(backup::belonging(live, &header, &target(context)?, &|_| {}).await?)
}

/// The backup that a context names. It is needed most when the cluster is lost, so only a proof refuses it.
async fn of_context(context: &Context, location: &str) -> Done<Context> {
    let context = reading(context, location)?;
    if context.flags.optional(flag::OTHER_CLUSTER) == Some(true) {
        return Ok(context);
    }
    let found = async { belonging(&context, &context.connect().await?).await };
    let why = match found.await {
        Ok(Belonging::Own { .. }) => return Ok(context),
        Ok(Belonging::Other(why)) => {
            let what =
                format!("{}its backup at {location} belongs to another cluster: {why}", context.header());
            return Err(Failed::misused(what).next(format!(
                "correct the context's `backup`; --from {} reads that backup anyway",
                output::quoted(location)
            )));
        }
        Ok(Belonging::Unknown(why)) => why,
        Err(failed) => failed.what,
    };
    output::eprint_text(&format!("Not checked: whether the backup at {location} is this cluster's: {why}\n"));
    Ok(context)
}

/// A location as a writer names it, in the form of `--from`. `open` gives its target.
pub(in crate::commands) fn located(
    url: &str,
    open: impl FnOnce(&str) -> Done<Target>,
) -> Done<(&str, Target)> {
    // The address of an object store comes only from the user's environment, like the credentials that go there.
    let (location, store) = match url.strip_prefix("file://") {
        Some(path) => (path, None),
        None => url.rsplit_once(" on ").map_or((url, None), |(bucket, store)| (bucket, Some(store))),
    };
    if url.starts_with("file://") && !std::path::Path::new(location).is_dir() {
        return Err(Failed::new("that directory cannot be opened on this machine"));
    }
    let target = open(location)?;
    if store.is_some() && target.url() == location {
        return Err(Failed::new("no variable here names that object store")
            .next("the variables that the members have, such as AWS_ENDPOINT_URL"));
    }
    Ok((location, target))
}

/// On this machine, the same path or bucket name may lead to nothing, or to the backup of another cluster.
async fn checked(context: &Context, client: &Client, url: &str) -> Done<Context> {
    let (location, _) = located(url, |location| target(&reading(context, location)?))?;
    let context = reading(context, location)?;
    if belonging(&context, client).await? != (Belonging::Own { is_newest: true }) {
        return Err(Failed::new("from here, the newest backup there is not this cluster's"));
    }
    Ok(context)
}
