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
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use doctor::Finding;
use http::{Method, StatusCode};
use routes::{Mount, Route};
use serde_json::{Value, json};
use serve::{Answer, Routes};
use ui::{Seen, Site};

pub(crate) use self::{certificates::Certificates, cluster::backup_answer, own::Own};
use crate::placement::page;

/// The time between two checks.
const INTERVAL: Duration = Duration::from_secs(10);

/// The findings of one member.
pub(crate) struct Findings {
    pub(crate) summary: Arc<node::Summary>,
    pub(crate) certificates: Certificates,
    /// The result of the last examination of this member.
    own: Mutex<Vec<Finding>>,
    announced: Mutex<announced::Announced>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Findings {
    pub(crate) fn new(summary: Arc<node::Summary>, certificates: Certificates) -> Arc<Findings> {
        let announced = Mutex::new(announced::Announced::new(Instant::now()));
        Arc::new(Findings { summary, certificates, own: Mutex::default(), announced })
    }

    /// Checks until the member stops.
    pub(crate) async fn run(self: Arc<Self>, mut own: Own, site: Site, port: node::Port) {
        // Members that start together have no quorum and no backup at first, so the first check leaves out the cluster.
        let mut found = self.examine(&mut own, &port).await;
        loop {
            lock(&self.announced).update(found, Instant::now());
            tokio::time::sleep(INTERVAL).await;
            self.examine(&mut own, &port).await;
            found = self.of_cluster(&site.seen().await);
        }
    }

    async fn examine(&self, own: &mut Own, port: &node::Port) -> Vec<Finding> {
        let mut found = own.examine(&self.summary, port).await;
        found.extend(self.certificates.examine());
        for finding in &mut found {
            finding.at = vec![self.summary.member_id.to_string()];
        }
        lock(&self.own).clone_from(&found);
        found
    }

    /// See [`ui::Facts::findings`].
    pub(crate) fn own(&self) -> Vec<Value> {
        lock(&self.own).iter().map(|finding| json!(finding)).collect()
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
        let found = lock(&self.announced).confirmed(self.of_cluster(seen), Instant::now());
        doctor::document(found)
    }
}
