//! `backup drill`: checks that a backup can be restored, and measures how long that takes.

mod key;

use std::{
    fs::DirBuilder,
    hash::{BuildHasher, RandomState},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use backup::{Archive, Coverage, Drill, Inspection, Restore, Restored, Target, Until};
use client::{Client, Reason, Settings};
use proto::etcdserverpb as pb;
use serde_json::json;
use snapshots::NewMember;

use self::key::DrillKey;
use super::{answer, bytes, span, target};
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed, MISUSED},
    flag,
    output::{self, quoted},
    table::Row,
};

/// Timeout for startup and for each request. Both take a long time with a large database.
const TIMEOUT: Duration = Duration::from_secs(600);
const PAUSE: Duration = Duration::from_millis(50);
const NAME: &str = "drill";
const DATA_DIR: &str = "data";
const AGAIN: &str = "repeat the drill";
/// The key that the drill writes to its member.
const PROBE: &[u8] = b"mainstay/backup/drill";

/// The temporary directory of a drill, and the member that runs in it. Both are removed on drop.
struct Scratch {
    path: PathBuf,
    /// The directory of the member's sockets. Only its owner may enter it: the member contains all data, and
    /// may not require a password.
    sockets: PathBuf,
    member: Option<Child>,
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Some(member) = &mut self.member {
            // The member may have exited by itself. Its files are not needed any more.
            let _ = member.kill();
            let _ = member.wait();
        }
        let _ = std::fs::remove_dir_all(&self.path);
        let _ = std::fs::remove_dir_all(&self.sockets);
    }
}

fn scratch(context: &Context) -> Done<Scratch> {
    // The path of a socket must be short, so the sockets are not in the directory that the user has chosen.
    // Other users can write to the temporary directory, but they cannot guess this name and create it first.
    let name = format!("mainstay-drill-{:016x}", RandomState::new().hash_one(0_u8));
    let sockets = std::env::temp_dir().join(name);
    let path = match context.flags.get(flag::SCRATCH_DIR) {
        "" => sockets.join("scratch"),
        path => PathBuf::from(path),
    };
    let is_empty =
        !path.exists() || std::fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_none());
    if !is_empty {
        return Err(Failed::misused(format!("--scratch-dir {}: it is not empty", path.display())));
    }
    // A directory that the user has made stays. It may be a mount point.
    let path = if path.exists() { path.join("drill") } else { path };
    let failed = |path: &Path| {
        let path = path.display().to_string();
        move |error| Failed::new(format!("{path} cannot be made: {error}"))
    };
    let mut private = DirBuilder::new();
    private.mode(0o700);
    private.create(&sockets).map_err(failed(&sockets))?;
    let scratch = Scratch { path, sockets, member: None };
    private.recursive(true).create(&scratch.path).map_err(failed(&scratch.path))?;
    Ok(scratch)
}

/// The measurements of a drill.
struct Shown {
    restored: Restored,
    keys: u64,
    writes: Writes,
    /// The time until the files were restored, and the time until a member served them.
    built: Duration,
    served: Duration,
}

pub(crate) async fn run(context: Context) -> Done {
    let target = target(&context)?;
    let key = DrillKey::of(&context)?;
    let mut scratch = scratch(&context)?;
    let shown = prove(&context, &target, &key, &mut scratch).await;
    let data_dir = scratch.path.join(DATA_DIR);
    drop(scratch);
    // A usage error, such as a missing flag, is not recorded as a failed drill.
    if shown.as_ref().is_err_and(|failed| failed.code == MISUSED) {
        return shown.map(drop);
    }
    note(&target, &shown);
    let mut goal = Goal::new();
    if data_dir.exists() {
        let path = data_dir.display().to_string();
        goal.left(
            format!("{path} cannot be removed, and holds the restored data"),
            format!("rm -r {}", quoted(&path)),
        );
    }
    // The restore has only read what the newest state needs.
    match (shown, answer::read_all(&target)) {
        (Ok(shown), Ok(Inspection { coverage, .. })) => {
            print(&context, shown, &coverage)?;
            if let Err(failed) = answer::check_intact(&context, &coverage) {
                goal.stopped(failed, AGAIN);
            }
        }
        (Err(failed), found) => {
            found.iter().for_each(|found| output::eprint_text(&answer::full_text(&found.coverage)));
            goal.stopped(failed, AGAIN);
        }
        // The newest state was restored, so only older objects can lack their key.
        (Ok(_), Err(failed)) if failed.code == MISUSED => goal.left(
            format!("the newest state can be restored, but older objects cannot be checked: {}", failed.what),
            "add the earlier private keys to the file of --key-file, one on each line",
        ),
        (Ok(_), Err(failed)) => goal.stopped(failed, AGAIN),
    }
    goal.reached()
}

fn print(context: &Context, shown: Shown, coverage: &Coverage) -> Done {
    let Shown { restored, keys, writes, built, served } = shown;
    let compared = restored.compared.map(|hash| hash.revision);
    let row = Row::new(
        [
            ("revision", json!(restored.plan.revision)),
            ("keys", json!(keys)),
            ("compared", json!(compared)),
            ("restored_seconds", json!(built.as_secs_f64())),
            ("served_seconds", json!(served.as_secs_f64())),
            ("backup", answer::full_document(coverage)),
        ],
        vec![restored.plan.revision.to_string()],
    );
    let proof = match compared {
        Some(revision) if restored.is_compacted => {
            format!(
                "the keys had the cluster's hash at revision {revision}, before they were compacted to fit the quota"
            )
        }
        Some(revision) => format!("the member has the hash that the cluster had at revision {revision}"),
        None => "the backup has no cluster hash to compare with yet".to_owned(),
    };
    let quota = match restored.quota {
        Some(quota @ 1..) => format!("with the cluster's quota of {}", output::size(quota)),
        Some(_) => "without a quota, like the cluster".to_owned(),
        None => "without a quota: --endpoints lets the drill ask the cluster for its own".to_owned(),
    };
    let writes = match writes {
        Writes::Accepted => format!("the member has accepted a write, {quota}"),
        Writes::NeedLogin => format!("the member has room for writes, {quota}; a write needs a login"),
    };
    let plain = format!(
        "revision {} can be restored: {} served after {}, {} of them for the files\n{proof}\n{writes}\n{}",
        restored.plan.revision,
        output::count(bytes(keys), "key"),
        span(served),
        span(built),
        answer::full_text(coverage)
    );
    output::one(context.format, row, plain)
}

/// Stores the result in the backup, where all commands and the web page read it.
fn note(target: &Target, shown: &Done<Shown>) {
    let drill = Drill {
        format: backup::FORMAT,
        time: backup::clock(),
        revision: shown.as_ref().map_or(0, |shown| shown.restored.plan.revision),
        took: shown.as_ref().map_or(0, |shown| u64::try_from(shown.served.as_millis()).unwrap_or(u64::MAX)),
        equal: shown.as_ref().ok().and_then(|shown| shown.restored.compared.map(|_| true)),
        compared: shown.as_ref().ok().and_then(|shown| shown.restored.compared).map(|hash| hash.revision),
        failed: shown.as_ref().err().map(|failed| failed.what.clone()),
    };
    // A drill also works if the backup is read-only.
    if let Err(error) = Archive::read(target).and_then(|archive| archive.note_drill(&drill)) {
        output::eprint_text(&format!("Warning: the result was not recorded: {error}\n"));
    }
}

/// Restores the newest state, and starts a member with it.
async fn prove(context: &Context, target: &Target, key: &DrillKey, scratch: &mut Scratch) -> Done<Shown> {
    let [clients, peers] =
        ["client", "peer"].map(|name| format!("unix://{}", scratch.sockets.join(name).display()));
    let data_dir = scratch.path.join(DATA_DIR);
    let restore = Restore {
        target: target.clone(),
        until: Until::Newest,
        lineage: None,
        // Revision numbers are not raised, so that the hashes can be compared with those of the cluster.
        keep_revisions: true,
        exact: true,
        users: None,
        // A loss fails the drill afterwards, with all that the backup lacks.
        accept_loss: true,
        plan: None,
        plaintext: true,
        member: NewMember {
            name: NAME.to_owned(),
            data_dir: data_dir.to_string_lossy().into_owned(),
            wal_dir: String::new(),
            advertise_peer_urls: peers.clone(),
            initial_cluster: format!("{NAME}={peers}"),
            initial_cluster_token: String::new(),
            keys: None,
        }
        .encrypted(key.source.as_ref())
        // A problem with the key is a usage error, not a failed drill.
        .map_err(|failure| Failed::misused(failure.text))?,
    };
    let begun = Instant::now();
    let mut restored = backup::restore(&restore, &|line| output::eprint_text(&format!("{line}\n")))?;
    let built = begun.elapsed();
    restored.quota = current_quota(context, &restored).await;
    let begun = Instant::now();
    output::eprint_text("starting a member on the restored data\n");
    scratch.member = Some(start(&data_dir, &clients, &peers, &scratch.path, key, restored.quota)?);
    let Served { keys, writes } = ask(scratch, &clients, &restored).await?;
    if keys != restored.keys {
        return Err(Failed::new(format!("the member has {keys} keys, but the backup has {}", restored.keys)));
    }
    Ok(Shown { restored, keys, writes, built, served: built + begun.elapsed() })
}

/// The quota that the restored state's cluster has now, if the command names that cluster. A backup only knows the quota
/// at the time of its last full backup.
async fn current_quota(context: &Context, restored: &Restored) -> Option<i64> {
    let is_named = context.named().is_some()
        || context.flags.changed(flag::ENDPOINTS)
        || !context.is_typed(flag::FROM) && !context.is_typed(flag::TO);
    if !is_named {
        return None;
    }
    let status = context.connect().await.ok()?.status(pb::StatusRequest {}).await.ok()?;
    let is_own = restored.plan.lineage.ends_with(&format!("-{:016x}", status.header?.cluster_id));
    Some(status.db_size_quota).filter(|quota| is_own && *quota != 0)
}

fn start(
    data_dir: &Path,
    clients: &str,
    peers: &str,
    folder: &Path,
    key: &DrillKey,
    quota: Option<i64>,
) -> Done<Child> {
    let failed = |error: std::io::Error| Failed::new(format!("a member cannot be started: {error}"));
    let log = std::fs::File::create(folder.join("log")).map_err(failed)?;
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.arg("server").arg("--data-dir").arg(data_dir);
    for (flag, value) in [
        ("--name", NAME),
        ("--listen-client-urls", clients),
        ("--advertise-client-urls", clients),
        ("--listen-peer-urls", peers),
        ("--initial-advertise-peer-urls", peers),
        ("--initial-cluster", &format!("{NAME}={peers}")),
    ] {
        command.args([flag, value]);
    }
    // The default quota would fail the drill of a large cluster whose own is not known.
    command.arg(format!("--quota-backend-bytes={}", quota.unwrap_or(-1)));
    // `ETCD_*` variables set flags for the member that normally runs on this machine, not for the drill's member.
    let variables = std::env::vars_os().map(|(name, _)| name);
    variables.filter(|name| name.to_string_lossy().starts_with("ETCD_")).for_each(|name| {
        command.env_remove(name);
    });
    key.pass_to(&mut command);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().map_err(failed)
}

/// How the drill has checked that its member takes writes.
#[derive(Clone, Copy)]
enum Writes {
    Accepted,
    /// The drill has no password, so it has only compared the size of the database with the quota.
    NeedLogin,
}

/// What the member has shown.
struct Served {
    keys: u64,
    writes: Writes,
}

fn no_room(quota: Option<i64>) -> Failed {
    let quota = output::size(quota.unwrap_or_default());
    Failed::new(format!(
        "the restored member refuses writes: its database fills the cluster's quota of {quota}"
    ))
    .next("raise --quota-backend-bytes on all members, or delete keys")
}

/// Waits for the member, compares its hash, and writes to it.
async fn ask(scratch: &mut Scratch, address: &str, restored: &Restored) -> Done<Served> {
    // Counting and hashing take longer the more keys there are.
    let request_timeout = Some(TIMEOUT);
    let endpoints = vec![address.to_owned()];
    let client = Client::open(&Settings { endpoints, request_timeout, ..Settings::default() }).await?;
    let begun = Instant::now();
    let all = pb::RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        count_only: true,
        ..Default::default()
    };
    let keys = loop {
        let error = match client.range(all.clone()).await {
            Ok(reply) => break u64::try_from(reply.count).unwrap_or_default(),
            Err(error) => error,
        };
        // If authentication is enabled, the member refuses this request. The refusal still shows that the member works.
        if error.reason() == Some(Reason::NoUser) {
            let has_room = restored.quota.is_none_or(|quota| quota < 0 || bytes(restored.bytes) < quota);
            let served = Served { keys: restored.keys, writes: Writes::NeedLogin };
            return if has_room { Ok(served) } else { Err(no_room(restored.quota)) };
        }
        let ended = scratch.member.as_mut().is_some_and(|member| !matches!(member.try_wait(), Ok(None)));
        if ended || begun.elapsed() > TIMEOUT {
            let log = std::fs::read_to_string(scratch.path.join("log")).unwrap_or_default();
            let last = log.lines().last().unwrap_or_default();
            return Err(Failed::new(format!("the member does not serve: {last}")));
        }
        tokio::time::sleep(PAUSE).await;
    };
    // The restore has compared the hash too, before it compacted the revisions that the hash covers.
    if let Some(known) = restored.compared.filter(|_| !restored.is_compacted) {
        let found = client.hash_kv(pb::HashKvRequest { revision: known.revision }).await?;
        if (found.hash, found.compact_revision) != (known.hash, known.compacted) {
            return Err(Failed::new(format!(
                "the member's hash at revision {} is {}, and the cluster's was {}",
                known.revision, found.hash, known.hash
            )));
        }
    }
    match client.put(pb::PutRequest { key: PROBE.into(), value: PROBE.into(), ..Default::default() }).await {
        Ok(_) => Ok(Served { keys, writes: Writes::Accepted }),
        Err(error) if error.reason() == Some(Reason::NoSpace) => Err(no_room(restored.quota)),
        Err(error) => Err(Failed::new(format!("the restored member refuses writes: {error}"))),
    }
}
