//! `migrate from`: copies a server of etcd's API into the data directory of a new cluster.
//!
//! The source is read twice at one revision, in pages of different sizes, and both readings must equal the new file.
//! The directory appears only after that.

mod source;
mod staged;

use std::time::{Duration, Instant};

use advice::{Cluster, local, mainstay};
use client::{Client, Settings};
use cmdline::typed::{Bool, Period};
use serde_json::json;
use snapshots::NewMember;

use self::{
    source::Source,
    staged::{Digest, Staged},
};
use super::encryption;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, quoted, shown},
    table::Row,
};

pub(crate) const ALLOW_WRITES: Bool = Bool("allow-writes");
pub(crate) const QUIET_FOR: Period = Period("quiet-for");
pub(crate) const WITHOUT_USERS: Bool = Bool("without-users");

/// The timeout of a request without `--timeout`. An SQL database needs long for a page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(120);
/// The sizes of the first pages of the two readings.
const FIRST_PAGES: [i64; 2] = [32, 23];
/// Above this size, the default quota leaves little room.
const LARGE_BYTES: u64 = 1 << 30;

pub(crate) async fn run(context: Context) -> Done {
    let member = new_member(&context)?;
    let mut staged = Staged::create(&member)?;
    let source = connect(&context).await?;
    let begun = Instant::now();
    let revision = source.revision().await?;
    let raised_to = backup::raised_revision(revision, None, backup::clock())
        .ok_or_else(|| Failed::new("the source's revision is too high"))?;
    let mut copied = Digest::default();
    let copy = |pair: &_| {
        copied.add(pair);
        staged.put(pair)
    };
    source.read("copying", revision, FIRST_PAGES[0], copy).await?;

    let mut again = Digest::default();
    let add = |pair: &_| {
        again.add(pair);
        Ok(())
    };
    source.read("verifying", revision, FIRST_PAGES[1], add).await?;
    if again != copied {
        return Err(Failed::new(format!(
            "not done: two readings of the source at revision {revision} differ"
        ))
        .next("the address of a single server, whose clients are stopped"));
    }
    let allows_writes = context.flags.get(ALLOW_WRITES);
    let quiet = if allows_writes { 0 } else { context.flags.get(QUIET_FOR) };
    let write = later_write(&source, revision, &copied, begun + golang::duration::wait(quiet)).await?;
    match &write {
        Some(what) if allows_writes => {
            output::eprint_text(&format!("Warning: the copy lacks later writes: {what}\n"));
        }
        Some(what) => {
            return Err(Failed::new(format!("not done: the source is still written to: {what}"))
                .next("stop its clients, such as all API servers; or --allow-writes for a rehearsal"));
        }
        None => {}
    }
    // Last, because grants make no revision, and a lease that has ended meanwhile must not start again.
    let leases = source.leases(copied.leases.keys().copied().collect()).await?;
    staged.grant(&leases)?;
    let bytes = staged.finish(&member, &copied, raised_to)?;

    let row = Row::new(
        [
            ("revision", json!(revision)),
            ("next_revision", json!(raised_to + 1)),
            ("keys", json!(copied.keys)),
            ("leased", json!(copied.leased)),
            ("leases", json!(leases.len())),
            ("bytes", json!(bytes)),
            ("lacks_writes", json!(write.is_some())),
        ],
        vec![revision.to_string()],
    );
    let quota =
        if bytes > LARGE_BYTES { format!(" --quota-backend-bytes {}", 2 * bytes) } else { String::new() };
    let start = local!(
        "server --name {} --data-dir {}{quota}{} ...",
        quoted(&member.name),
        quoted(&member.data_dir),
        encryption::key_flags(&context)
    );
    let plain = format!(
        "revision {revision}: {} copied and verified, {} with a lease; the next revision is {}\n\
         start it:  {start}\n",
        output::count(copied.keys, "key"),
        copied.leased,
        raised_to + 1,
    );
    output::one(context.format, row, plain)
}

fn new_member(context: &Context) -> Done<NewMember> {
    let name = context.flags.get(flag::NAME);
    let urls = context.flags.get(flag::INITIAL_ADVERTISE_PEER_URLS);
    let member = NewMember {
        name: name.to_owned(),
        data_dir: context.flags.get(flag::DATA_DIR).to_owned(),
        advertise_peer_urls: urls.to_owned(),
        initial_cluster: urls.split(',').map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(","),
        // A cluster id that neither the source nor a rehearsal has.
        initial_cluster_token: format!("migrated-{}", backup::clock().0),
        ..NewMember::default()
    };
    member.check().map_err(|error| Failed::misused(error.text))?;
    Ok(member.encrypted(encryption::key(context)?.as_ref())?)
}

async fn connect(context: &Context) -> Done<Source> {
    let timeout = if context.flags.changed(flag::TIMEOUT) { context.timeout() } else { PAGE_TIMEOUT };
    let endpoints = vec![client::with_usual_port(context.arg(0))];
    let settings = Settings { endpoints, ..context.settings()? };
    // A wrong address is reported after the usual time.
    Source::new(Client::open(&settings).await.map_err(source::failed)?).await?;
    let patient = Settings { request_timeout: Some(timeout), ..settings };
    let source = Source::new(Client::open(&patient).await.map_err(source::failed)?).await?;
    if !context.flags.get(WITHOUT_USERS) && source.has_users().await? {
        let at = Cluster::default().with_flag("endpoints", &patient.endpoints.join(","));
        let save = mainstay!("etcdctl snapshot save FILE").render(&at);
        return Err(Failed::new(
            "the source has users, whose passwords cannot be read: the copy would be open to every client",
        )
        .next(format!("`{save}` as root, and a restore, which keep the users; or --without-users")));
    }
    Ok(source)
}

/// Watches the source until `deadline`, and describes a write after `revision`. Keys with a lease may vanish: they
/// expire without any client, and will in the copy.
async fn later_write(
    source: &Source,
    revision: i64,
    copied: &Digest,
    deadline: Instant,
) -> Done<Option<String>> {
    let rest = deadline.saturating_duration_since(Instant::now());
    if !rest.is_zero() {
        output::eprint_text(&format!(
            "watching the source for writes, for {} s\n",
            rest.as_secs_f64().ceil()
        ));
        tokio::time::sleep(rest).await;
    }
    let newest = source.revision().await?;
    if newest == revision {
        return Ok(None);
    }
    let mut now = Digest::default();
    let mut written = None;
    let look = |pair: &proto::mvccpb::KeyValue| {
        now.add(pair);
        if pair.mod_revision > revision {
            written.get_or_insert_with(|| {
                format!("{} has changed at revision {}", shown(&pair.key), pair.mod_revision)
            });
        }
        Ok(())
    };
    source.read("looking for writes among", newest, FIRST_PAGES[0], look).await?;
    for (id, keys) in &copied.leases {
        if written.is_none() && now.leases.get(id) != Some(keys) && source.is_alive(*id).await? {
            written = Some(format!("a key was deleted before its lease {id:x} had ended"));
        }
    }
    let expired = copied.leased - now.leased;
    let is_explained = copied.keys - now.keys == expired && (1..=expired).contains(&(newest - revision));
    if is_explained && written.is_none() {
        let keys = output::count(expired, "key");
        output::eprint_text(&format!(
            "Warning: the source has dropped {keys} with a lease meanwhile; the copy keeps such keys until they expire\n"
        ));
    }
    Ok(written.or_else(|| (!is_explained).then(|| format!("its revision went from {revision} to {newest}"))))
}
