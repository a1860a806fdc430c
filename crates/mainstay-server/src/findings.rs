//! The list of a cluster's problems, which the log, the metrics, the web page and the commands all show
//! (`docs/findings.md`).
//!
//! Each member regularly examines what only it can see, and hands those findings to the others with its figures. From the
//! figures of all, every member then computes the same list.
//!
//! Files are examined apart, on a thread of their own, so that a directory that hangs stops no other check.

mod announced;
mod belonging;
mod certificates;
mod events;
mod own;
mod restart;
mod settings;
mod usage;
mod vitals;

use std::{
    collections::BTreeMap,
    env,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use backup::Writers;
use doctor::{Action, Awaited, Finding, Kind, Report, Seen, Step, Vitals, Weight};
use http::{Method, StatusCode};
use node::Caller;
use os::IgnorePoison;
use proto::etcdserverpb::{MemberListRequest, RangeRequest};
use routes::{Mount, Route};
use serde_json::{Value, json};
use serve::{Answer, Routes};
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use ui::{Site, StartupSite};

pub(crate) use self::{
    announced::Announced, certificates::Certificates, own::Own, restart::NextStart,
    settings::shared_settings, usage::PeerUsages,
};
use crate::{
    chores::record::Counters,
    pages::{
        placement::page,
        startup_pages::{Reasons, StartupPages},
    },
};

/// The time between two checks.
const INTERVAL: Duration = Duration::from_secs(10);
/// With this variable, tests shorten [`INTERVAL`].
const INTERVAL_VARIABLE: &str = "MAINSTAY_TEST_CHECK_MILLIS";
/// An examination of the files that takes this many checks has hung.
const STALLED_CHECKS: u32 = 12;
/// Everybody may ask for an examination, so there is at least this pause between two.
const EXAMINATION_PAUSE: Duration = Duration::from_millis(100);
/// How long a report waits for the examination that was asked for.
const FRESH_WAIT: Duration = Duration::from_millis(1500);

pub(crate) fn interval() -> Duration {
    let millis = env::var(INTERVAL_VARIABLE).ok().and_then(|text| text.parse().ok());
    millis.map_or(INTERVAL, Duration::from_millis).min(INTERVAL)
}

/// The findings of one member.
pub(crate) struct Findings {
    pub(crate) summary: Arc<node::Summary>,
    pub(crate) certificates: Certificates,
    /// The result of the last examination of this member.
    own: Mutex<Vec<Finding>>,
    /// When that examination began.
    examined: watch::Sender<Instant>,
    /// Begins the next one early.
    examine_now: Notify,
    /// The checks since that examination. They are counted, because a pause of the whole process is no stall.
    checks_since: AtomicU32,
    vitals: Mutex<Vitals>,
    /// The state of the continuous backups at the last check.
    writers: Mutex<Writers>,
    /// The names of the members by their ids, at the last examination.
    names: Mutex<BTreeMap<String, String>>,
    /// Whether the member still waits for its first quorum, after the usual time of a start.
    is_waiting: AtomicBool,
    announced: Mutex<Announced>,
    pub(crate) belonging: belonging::Belonging,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().ignore_poison()
}

fn stalled() -> Finding {
    Finding {
        kind: Kind::ChecksStalled,
        weight: Weight::Warn,
        what: "the member does not finish the checks of its files".into(),
        at: Vec::new(),
        why: "other problems may go unnoticed, and a start would hang too".into(),
        next: "make its data directory and its certificates readable again; do not restart it before".into(),
        cure: vec![Step::of(Action::FixDisk)],
    }
}

impl Findings {
    pub(crate) fn new(summary: Arc<node::Summary>, certificates: Certificates) -> Arc<Findings> {
        Arc::new(Findings {
            summary,
            certificates,
            own: Mutex::default(),
            names: Mutex::default(),
            is_waiting: AtomicBool::new(false),
            announced: Mutex::default(),
            examined: watch::Sender::new(Instant::now()),
            examine_now: Notify::new(),
            checks_since: AtomicU32::new(0),
            vitals: Mutex::default(),
            writers: Mutex::default(),
            belonging: belonging::Belonging::default(),
        })
    }

    /// Checks until the member stops.
    pub(crate) async fn run(self: Arc<Self>, own: Own, site: Site, counters: Counters, port: node::Port) {
        let compacts = own.compacts;
        let own = Arc::new(own);
        let examinations = async {
            loop {
                self.examine(&own, &port).await;
                sleep(EXAMINATION_PAUSE).await;
                self.examine_now.notified().await;
            }
        };
        tokio::join!(self.check(&site, &counters, compacts, &port), examinations);
    }

    async fn check(&self, site: &Site, counters: &Counters, compacts: bool, port: &node::Port) {
        let mut window = vitals::Window::new(counters);
        let mut recovered_ms = None;
        // Members that start together have no quorum and no backup at first, so the first check leaves out the cluster.
        let _ = timeout(FRESH_WAIT, self.examined.subscribe().changed()).await;
        let mut found = self.own();
        loop {
            site.remember_names(&lock(&self.names));
            let named = self.named(found);
            lock(&self.announced).update(named, Instant::now());
            sleep(interval()).await;
            self.checks_since.fetch_add(1, Relaxed);
            self.refresh(FRESH_WAIT.min(interval())).await;
            let recovered_before =
                std::mem::replace(&mut recovered_ms, events::Recent::of(&self.summary).disk_recovered_ms);
            let mut vitals = window.advance(counters, recovered_ms != recovered_before);
            vitals.is_never_compacted &= !compacts;
            *lock(&self.vitals) = vitals;
            let request = RangeRequest { serializable: true, ..Writers::request() };
            if let Ok(Ok(reply)) = timeout(FRESH_WAIT, crate::trust::read(port, request)).await {
                *lock(&self.writers) = Writers::of(&reply);
            }
            found = self.of_cluster(&site.seen().await);
        }
    }

    /// Returns whether an examination has begun and ended in this time.
    async fn refresh(&self, time: Duration) -> bool {
        let asked = Instant::now();
        self.examine_now.notify_one();
        timeout(time, self.examined.subscribe().wait_for(|begun| *begun >= asked)).await.is_ok()
    }

    async fn examine(self: &Arc<Self>, own: &Arc<Own>, port: &node::Port) {
        let begun = Instant::now();
        let list = port.member_list(Caller::internal(), MemberListRequest { linearizable: false }).await;
        let members = list.map(|list| list.members).unwrap_or_default();
        let started = members.iter().filter(|member| !member.name.is_empty());
        *lock(&self.names) =
            started.map(|member| (format!("{:x}", member.id), member.name.clone())).collect();
        let findings = Arc::clone(self);
        let own = Arc::clone(own);
        let work = move || {
            let mut found =
                [own.examine(&findings.summary, &members), findings.certificates.examine()].concat();
            // The other findings say more exactly what a start would lack.
            if !found.iter().any(Finding::blocks_restart) {
                found.extend(own.next_start.examine(members.len() > 1));
            }
            found
        };
        // After a panic, the examination counts as stalled.
        if let Ok(found) = tokio::task::spawn_blocking(telemetry::scope::inherit(work)).await {
            *lock(&self.own) = found;
            self.checks_since.store(0, Relaxed);
            self.examined.send_replace(begun);
        }
    }

    /// See [`Report::findings`].
    pub(crate) fn own(&self) -> Vec<Finding> {
        let recent = events::Recent::of(&self.summary);
        let mut found = Vec::from_iter(if self.is_waiting.load(Relaxed) {
            Some(recent.receiving.map_or(Awaited::Quorum, Awaited::Database).finding())
        } else {
            recent.receiving.map(doctor::of_transfer)
        });
        found.extend(doctor::of_crashes(&recent.crashes));
        found.extend(recent.is_disk_full.then(own::of_full_disk));
        found.extend((self.checks_since.load(Relaxed) > STALLED_CHECKS).then(stalled));
        found.extend(self.belonging.examine(self.summary.member_id));
        found.extend(vitals::of_log());
        found.extend(lock(&self.vitals).findings());
        found.extend(lock(&self.own).iter().cloned());
        found.into_iter().map(|finding| finding.located(self.summary.member_id.to_string())).collect()
    }

    /// The latency of syncs while the disk is found slow. The last seconds alone may have had no sync.
    pub(crate) fn slow_sync_seconds(&self) -> Option<f64> {
        let vitals = lock(&self.vitals);
        vitals.findings().iter().any(|finding| finding.kind == Kind::DiskSlow).then(|| vitals.syncs.p99())
    }

    /// With `is_fresh`, the report has what a restart would meet now.
    async fn report(&self, site: &Site, is_fresh: bool) -> Report {
        let is_stale = is_fresh && !self.refresh(FRESH_WAIT).await;
        let mut report = site.report();
        report.findings.extend(is_stale.then(|| stalled().located(report.id.to_string())));
        report
    }

    fn named(&self, found: Vec<Finding>) -> Vec<Finding> {
        let names = lock(&self.names);
        let label = |word: &str| names.get(word).map_or(word, String::as_str).to_owned();
        found.into_iter().map(|finding| finding.named(label)).collect()
    }

    /// The pages that say why the member waits. It counts as waiting until [`Findings::end_wait`].
    pub(crate) fn startup_pages(
        self: &Arc<Self>,
        site: Site,
        names: ui::Names,
        has_ui: bool,
    ) -> StartupPages {
        self.is_waiting.store(true, Relaxed);
        let for_reasons = Arc::clone(self);
        let reasons: Reasons = Arc::new(move || {
            let findings = Arc::clone(&for_reasons);
            let site = site.clone();
            Box::pin(async move {
                let mut found = findings.of_cluster(&site.seen().await);
                found.sort_by_key(|finding| finding.kind != Kind::NotServing);
                findings.named(found)
            })
        });
        let for_series = Arc::clone(self);
        StartupPages {
            reasons,
            series: Arc::new(move || for_series.series()),
            site: StartupSite::new(names),
            has_ui,
        }
    }

    pub(crate) fn end_wait(&self) {
        self.is_waiting.store(false, Relaxed);
    }

    /// All findings about these members, which are named by their ids.
    pub(crate) fn of_cluster(&self, seen: &[Seen]) -> Vec<Finding> {
        let mut found = doctor::as_seen_by(self.summary.member_id.0, seen);
        self.belonging.drop_guesses(&mut found);
        if self.summary.leader().is_some() {
            found.extend(doctor::of_writers(&lock(&self.writers), seen));
        }
        let quotas = self.summary.quotas();
        found.extend(doctor::of_quotas_in_public(&quotas));
        if !quotas.rules.is_empty() {
            let lax =
                seen.iter().filter(|one| one.status.as_ref().is_ok_and(|report| !report.enforces_quotas));
            found.extend(lax.map(|one| doctor::of_unenforced_quotas(one.label())));
        }
        found
    }

    /// The series of findings and certificates, in the text format of Prometheus.
    pub(crate) fn series(&self) -> String {
        self.certificates.series() + &lock(&self.announced).series()
    }

    /// Adds the pages for commands. `site` refuses cross-site browser requests.
    pub(crate) fn mount(self: &Arc<Self>, routes: Routes, site: &Site) -> Routes {
        [Route::Findings, Route::Report, Route::Authorities].into_iter().fold(routes, |routes, route| {
            let findings = Arc::clone(self);
            let site = site.clone();
            routes.mount(route, move |peer, request| {
                let (request, _) = request.into_parts();
                let findings = Arc::clone(&findings);
                let site = site.clone();
                async move {
                    match site.refuse_other_sites(&peer, &request) {
                        Some(refusal) => refusal.into(),
                        None if request.method != Method::GET => {
                            Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed")
                        }
                        None if route == Route::Authorities => {
                            page(&json!(findings.certificates.authorities().await))
                        }
                        None if route == Route::Report => {
                            page(&json!(findings.report(&site, request.uri.query() == Some("fresh")).await))
                        }
                        None => page(&findings.for_commands(&site.seen().await)),
                    }
                }
            })
        })
    }

    /// A command asks the members itself, so it needs no word of a restart or an election that is in progress.
    fn for_commands(&self, seen: &[Seen]) -> Value {
        let found = self.of_cluster(seen);
        doctor::document(lock(&self.announced).confirmed(found))
    }
}
