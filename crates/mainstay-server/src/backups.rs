//! `--backup-to`: a member that writes backups of its cluster. It reads the keys like any other client.

mod database;
mod known;

use std::{
    path::Path,
    sync::{
        Arc, Mutex,
        mpsc::{Receiver, channel},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow};
use backup::{Access, Coverage, Event, Inspection, Packing, Retention, Schedule, Target};
use config::{ClusterState, Settings};
use os::IgnorePoison;
use telemetry::{
    log, metrics,
    scope::{self, Scope},
};
use tokio::{runtime, sync::oneshot};

pub(crate) use self::known::Known;
use self::known::seconds;
use crate::membership::peers;

/// Timeout for a call.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How often a member's hash of all keys is recorded.
const CHECK_EVERY: Duration = Duration::from_secs(3600);
/// Maximum time to store the last changes when the member stops.
const STOP: Duration = Duration::from_secs(5);
/// Maximum time that the start of a new cluster waits for the location.
const FIRST_LOOK: Duration = Duration::from_secs(3);
/// Time after which the same error is logged again.
const AGAIN: Duration = Duration::from_secs(60);
/// Maximum size of a credentials file, in bytes.
const LOGIN_BYTES_MAX: u64 = 4096;

/// The thread that writes backups.
pub(crate) struct Backup {
    stop: oneshot::Sender<()>,
    /// Disconnected when the thread has exited.
    ended: Receiver<()>,
}

/// The settings of the backup, and where its state is kept.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) settings: backup::Settings,
    known: Arc<Known>,
}

impl Plan {
    pub(crate) fn known(&self) -> Arc<Known> {
        Arc::clone(&self.known)
    }
}

/// Converts the settings. Returns `None` if backups are disabled.
///
/// # Errors
/// Fails if the settings are invalid.
pub(crate) fn plan(settings: &Settings) -> Result<Option<Plan>> {
    let Some(wanted) = &settings.backup else { return Ok(None) };
    let login = wanted.login_file.as_deref().map(read_login).transpose().context("--backup-login-file")?;
    let login = login.or(crate::configure::root_login::read(settings)?);
    let client = client::Settings {
        endpoints: settings.cluster.advertise_client.iter().map(ToString::to_string).collect(),
        tls: peers::client_tls(settings),
        login,
        request_timeout: Some(TIMEOUT),
        ..client::Settings::default()
    };
    let packing = Packing::new(wanted.compress, &wanted.encrypt_to)
        .map_err(|error| anyhow!("--backup-encrypt-to: {error}"))?;
    let access = Access { instance_credentials: wanted.instance_credentials };
    let target = Target::open_with(&wanted.to, access).context("--backup-to")?;
    let target = target.outside_of(&settings.member.data_dir).packed(packing);
    check_meant(settings, &target)?;
    check_encrypted(settings, wanted)?;
    let planned = backup::Settings {
        client,
        target,
        schedule: Schedule::parse(&wanted.schedule).map_err(|error| anyhow!("--backup-schedule: {error}"))?,
        retention: Retention::parse(&wanted.keep).map_err(|error| anyhow!("--backup-keep: {error}"))?,
        check_every: CHECK_EVERY,
        member: None,
        peer_urls: Some(
            settings.cluster.advertise_peer.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
        ),
    };
    planned.check()?;
    let known = Known::new(&settings.member.name, &planned.target, wanted);
    Ok(Some(Plan { settings: planned, known }))
}

/// Refuses a doubtful location for a new cluster. An existing cluster may rely on it, and gets a finding instead. So does
/// a location that is slow to answer.
fn check_meant(settings: &Settings, target: &Target) -> Result<()> {
    if settings.cluster.state != ClusterState::New || settings.member.data_dir.join("member").exists() {
        return Ok(());
    }
    let doubt = target.doubt_within(FIRST_LOOK).filter(|doubt| !doubt.exists);
    doubt.map_or(Ok(()), |doubt| Err(anyhow!("--backup-to is not a safe location: {}", doubt.reason)))
}

/// Refuses a new encrypted cluster whose backup would be in plaintext. Any other member serves: its cluster may have such
/// a backup already, and the writer begins none.
fn check_encrypted(settings: &Settings, wanted: &config::Backup) -> Result<()> {
    let cluster = &settings.cluster;
    let founds =
        cluster.state == ClusterState::New && cluster.join.is_empty() && !cluster.replace_lost_member;
    anyhow::ensure!(
        settings.encryption.is_none()
            || !wanted.encrypt_to.is_empty()
            || !founds
            || settings.member.data_dir.join("member").exists(),
        "the data directory is encrypted, but the backup would not be: give --backup-encrypt-to a public key, or `none` \
         for a backup in plaintext"
    );
    Ok(())
}

fn read_login(path: &Path) -> Result<(String, String)> {
    let shown = path.display();
    let about = std::fs::metadata(path).with_context(|| format!("{shown} cannot be read"))?;
    anyhow::ensure!(about.len() <= LOGIN_BYTES_MAX, "{shown} is too large to be a user name and password");
    let bytes = usertext::read_file(path).with_context(|| format!("{shown} cannot be read"))?;
    let bytes = usertext::encoding::to_utf8(&bytes);
    let text = std::str::from_utf8(&bytes).map_err(|_| anyhow!("{shown} is not UTF-8"))?;
    let (name, password) = text
        .trim_end_matches(['\r', '\n'])
        .split_once(':')
        .with_context(|| format!("{shown} must hold NAME:PASSWORD"))?;
    Ok((name.to_owned(), password.to_owned()))
}

impl Backup {
    /// Starts the thread.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub(crate) fn start(Plan { mut settings, known }: Plan, member: node::NodeHandle) -> Result<Backup> {
        settings.member = Some(database::of(member));
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel::<()>();
        let (ends, ended) = channel::<()>();
        let body = move || {
            let _ends = ends;
            let url = settings.target.url().to_owned();
            known.restart();
            log!(Info, "keeping backups", "target" => url);
            let stopped = async {
                // An error means that the sender was dropped, which also requests a stop.
                let _ = stopped.await;
            };
            // The backup's own threads also report events, so the callback must carry this member's scope.
            let hears = Arc::clone(&known);
            let scope = Scope::current();
            let logged = Logged::default();
            let report = move |event| scope::within(scope.clone(), || hear(&hears, &logged, event));
            let ended = runtime.block_on(backup::run(settings, Arc::new(report), stopped));
            let error = ended.err().map(|error| error.to_string());
            if let Some(error) = &error {
                log!(Error, "this member is not taking backups", "error" => error.as_str());
            }
            known.set_stopping(error.is_none());
            // The target is no longer inspected, so the last result must not be kept.
            let coverage = Coverage::unknown(
                error.unwrap_or_else(|| "the member is stopping".to_owned()),
                backup::clock(),
            );
            known.set_inspection(Arc::new(Inspection { coverage, archive: None }));
            // A full backup that is still being written is abandoned. Incomplete backups are never listed.
            runtime.shutdown_background();
        };
        thread::Builder::new().name("backup".into()).spawn(scope::inherit(body))?;
        Ok(Backup { stop, ended })
    }

    /// Stores the last changes, and stops. The wait has a timeout, so that a hanging target does not prevent the member
    /// from stopping.
    pub(crate) fn stop(self) {
        // Sending fails if the thread has already exited.
        let _ = self.stop.send(());
        let _ = self.ended.recv_timeout(STOP);
    }
}

/// The last error that was logged, and when.
type Logged = Mutex<Option<(String, Instant)>>;

/// Whether an error should be logged: it differs from the last one, or the last one was logged long enough
/// ago. Without this limit, a full disk would be logged every second.
fn is_news(logged: &Logged, error: &str) -> bool {
    let mut last = logged.lock().ignore_poison();
    let is_known = last.as_ref().is_some_and(|(text, at)| text == error && at.elapsed() < AGAIN);
    if !is_known {
        *last = Some((error.to_owned(), Instant::now()));
    }
    !is_known
}

fn hear(known: &Known, logged: &Logged, event: Event) {
    let metrics = metrics();
    match event {
        Event::Waits => log!(Info, "another member writes the backup"),
        Event::Ends => known.set_writes(false),
        Event::Inspected(inspection) => {
            if let Some(reason) = known.new_doubt(&inspection.coverage) {
                log!(Warn, "--backup-to is not a safe location", "target" => known.target(), "reason" => reason);
            }
            known.set_inspection(inspection);
        }
        Event::CaughtUp { revision } => {
            log!(Info, "stored the last changes without a quorum", "revision" => revision);
        }
        Event::Begins { lineage, revision, anew } => {
            known.set_writes(true);
            log!(Info, "this member writes the backup", "lineage" => lineage.to_string(), "revision" => revision,
                "new-because" => anew.unwrap_or_default());
        }
        Event::Full { revision, bytes, took } => {
            metrics.backup_full_timestamp_seconds.set(seconds(backup::clock()));
            log!(Info, "stored a full backup", "revision" => revision, "bytes" => bytes, "took" => format!("{took:?}"));
        }
        Event::Safe { time, .. } => known.set_stored(time),
        Event::Pruned(objects) => log!(Info, "removed old backups", "objects" => objects),
        Event::Trouble(error) | Event::Unfinished(error) => {
            metrics.backup_failures_total.inc();
            known.note(&error, backup::clock());
            if is_news(logged, &error) {
                log!(Warn, "the backup has failed; trying again", "error" => error.as_str());
            }
        }
        _ => {}
    }
}
