//! The list of a cluster's problems, which the log, the metrics, the web page and the commands all show
//! (`docs/findings.md`).
//!
//! Each member regularly examines what only it can see, and hands those findings to the others with its figures. From the
//! figures of all, every member then computes the same list.

mod announced;
mod certificates;
mod cluster;
mod own;

use std::{
    collections::BTreeMap,
    env,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use doctor::{Awaited, Finding, Kind};
use http::{Method, StatusCode};
use node::Caller;
use os::IgnorePoison;
use proto::etcdserverpb::MemberListRequest;
use routes::{Mount, Route};
use serde_json::{Value, json};
use serve::{Answer, Routes};
use ui::{Seen, Site, StartupSite};

pub(crate) use self::{announced::Announced, certificates::Certificates, cluster::backup_answer, own::Own};
use crate::{
    placement::page,
    startup_pages::{Reasons, StartupPages},
};

/// The time between two checks.
const INTERVAL: Duration = Duration::from_secs(10);
/// With this variable, tests shorten [`INTERVAL`].
const INTERVAL_VARIABLE: &str = "MAINSTAY_TEST_CHECK_MILLIS";

fn interval() -> Duration {
    let millis = env::var(INTERVAL_VARIABLE).ok().and_then(|text| text.parse().ok());
    millis.map_or(INTERVAL, Duration::from_millis).min(INTERVAL)
}

/// The findings of one member.
pub(crate) struct Findings {
    pub(crate) summary: Arc<node::Summary>,
    pub(crate) certificates: Certificates,
    /// The result of the last examination of this member.
    own: Mutex<Vec<Finding>>,
    /// The names of the members by their ids, at the last examination.
    names: Mutex<BTreeMap<String, String>>,
    /// Whether the member still waits for its first quorum, after the usual time of a start.
    is_waiting: AtomicBool,
    announced: Mutex<Announced>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().ignore_poison()
}

impl Findings {
    pub(crate) fn new(summary: Arc<node::Summary>, certificates: Certificates) -> Arc<Findings> {
        let announced = Mutex::new(Announced::new(Instant::now()));
        Arc::new(Findings {
            summary,
            certificates,
            own: Mutex::default(),
            names: Mutex::default(),
            is_waiting: AtomicBool::new(false),
            announced,
        })
    }

    /// Checks until the member stops.
    pub(crate) async fn run(self: Arc<Self>, mut own: Own, site: Site, port: node::Port) {
        // Members that start together have no quorum and no backup at first, so the first check leaves out the cluster.
        let mut found = self.examine(&mut own, &port).await;
        loop {
            let named = self.named(found);
            lock(&self.announced).update(named, Instant::now());
            tokio::time::sleep(interval()).await;
            self.examine(&mut own, &port).await;
            found = self.of_cluster(&site.seen().await);
        }
    }

    async fn examine(&self, own: &mut Own, port: &node::Port) -> Vec<Finding> {
        let list = port.member_list(Caller::internal(), MemberListRequest { linearizable: false }).await;
        let members = list.map(|list| list.members).unwrap_or_default();
        let started = members.iter().filter(|member| !member.name.is_empty());
        *lock(&self.names) =
            started.map(|member| (format!("{:x}", member.id), member.name.clone())).collect();
        let mut found = own.examine(&self.summary, &members);
        found.extend(self.certificates.examine());
        for finding in &mut found {
            finding.at = vec![self.summary.member_id.to_string()];
        }
        lock(&self.own).clone_from(&found);
        found
    }

    /// See [`ui::Facts::findings`].
    pub(crate) fn own(&self) -> Vec<Value> {
        let waiting = self.is_waiting.load(Relaxed).then(|| Awaited::Quorum.finding());
        let stall = lock(&self.announced).stall(Instant::now());
        let located = |finding| Finding { at: vec![self.summary.member_id.to_string()], ..finding };
        let current: Vec<Finding> = waiting.into_iter().chain(stall).map(located).collect();
        current.iter().chain(&*lock(&self.own)).map(|finding| json!(finding)).collect()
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
        cluster::findings(seen, &self.summary, &self.summary.learners())
    }

    /// The series of findings and certificates, in the text format of Prometheus.
    pub(crate) fn series(&self) -> String {
        self.certificates.series() + &lock(&self.announced).series(Instant::now())
    }

    /// Adds the pages for commands. `site` refuses cross-site browser requests.
    pub(crate) fn mount(self: &Arc<Self>, routes: Routes, site: &Site) -> Routes {
        [Route::Findings, Route::Authorities].into_iter().fold(routes, |routes, route| {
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
                            page(&json!(findings.certificates.authorities()))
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
