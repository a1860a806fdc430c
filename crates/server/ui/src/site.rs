//! The pages that a member serves: `/ui/` for users, and its own figures for other members.

use std::{
    collections::BTreeMap,
    io,
    rc::Rc,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use doctor::{Event, Finding, Report, Seen, states};
use http::{Request, Response, StatusCode, request::Parts};
use incidents::Record;
use node::Summary;
use routes::{Mount, Route};
use serde_json::{Value, json};
use serve::{Answer, Peer, RequestBody, Routes};
use webpage::{
    Assets,
    data::{checks, cluster, data, page, redirect},
    guard::{Names, cluster_of, refuse_call, refuse_name, refuse_script, refuse_site},
    series::STEP,
};

use crate::{
    busy::{Busy, MethodTotals, Sample},
    cluster::{Gatherer, Others},
    events::merge,
    figures::figures,
    history::History,
    record::Memory,
};

/// Returns the findings about these members.
pub type Doctor = Box<dyn Fn(&[Seen]) -> Vec<Finding> + Send + Sync>;

/// Returns the counts of all methods.
pub type Methods = Box<dyn Fn() -> Vec<MethodTotals> + Send + Sync>;

/// The sources of figures that other crates keep.
pub struct Sources {
    /// Asks the other members; `None` if there is no way to reach them.
    pub others: Option<Box<dyn Others>>,
    /// See [`Doctor`].
    pub doctor: Doctor,
    /// Adds to the member's report what other crates know.
    pub complete: Box<dyn Fn(Report) -> Report + Send + Sync>,
    /// See [`Methods`].
    pub methods: Methods,
    /// Returns the data of `assets/backups.js`; `None` if the member has no backup target.
    pub backups: Option<Box<dyn Fn() -> Value + Send + Sync>>,
}

const ROOT: &str = Route::UiFiles.path();
/// The routes of the page, except its API calls.
const PAGE: [Route; 6] = [
    Route::UiFiles,
    Route::UiCluster,
    Route::UiChecks,
    Route::UiHistory,
    Route::UiIncidents,
    Route::UiBackups,
];

/// The pages of a member. Clones share their state.
#[derive(Clone)]
pub struct Site(Arc<Inner>);

struct Inner {
    summary: Arc<Summary>,
    others: Option<Box<dyn Others>>,
    names: Names,
    doctor: Doctor,
    complete: Box<dyn Fn(Report) -> Report + Send + Sync>,
    backups: Option<Box<dyn Fn() -> Value + Send + Sync>>,
    busy: Arc<Busy>,
    begun: Instant,
    history: History,
    memory: Arc<Memory>,
    gatherer: Gatherer,
    assets: Assets,
}

impl Site {
    /// Starts to record the history.
    ///
    /// # Errors
    /// Fails if its thread cannot be started.
    pub fn start(summary: Arc<Summary>, names: Names, sources: Sources) -> io::Result<Site> {
        let Sources { others, doctor, complete, methods, backups } = sources;
        let busy = Arc::new(Busy::default());
        let sampled = Arc::clone(&busy);
        let memory = Arc::new(Memory::new(Arc::clone(&summary)));
        Ok(Site(Arc::new(Inner {
            summary,
            others,
            names,
            doctor,
            complete,
            backups,
            busy,
            begun: Instant::now(),
            history: History::start(Arc::clone(&memory), move || {
                let totals = methods();
                sampled.sample(totals.clone());
                totals
            })?,
            memory,
            gatherer: Gatherer::default(),
            assets: Assets::default(),
        })))
    }

    /// Adds the page for users.
    #[must_use]
    pub fn mount(&self, routes: Routes) -> Routes {
        let moved = |_: Rc<Peer>, _: Request<RequestBody>| async { Answer::from(redirect()) };
        let routes = routes.mount(Route::UiRoot, moved).mount(Route::UiRedirect, moved);
        PAGE.into_iter().fold(routes, |routes, route| {
            let site = Arc::clone(&self.0);
            routes.mount(route, move |peer, request| {
                let site = Arc::clone(&site);
                async move { site.answer(route, peer, request).await }
            })
        })
    }

    /// Adds the pages that other members request.
    #[must_use]
    pub fn mount_for_members(&self, routes: Routes) -> Routes {
        let site = Arc::clone(&self.0);
        let routes = self.mount_figures(routes, Route::PeerSeries, |site| Some(site.history.series()));
        let routes = self.mount_figures(routes, Route::PeerRecord, |site| Some(json!(site.memory.record())));
        routes.mount(Route::Facts, move |_, _| {
            let report = json!(site.report());
            async move { data(&report).into() }
        })
    }

    /// Adds the endpoints from which commands read the backup and the charts.
    #[must_use]
    pub fn mount_for_commands(&self, routes: Routes) -> Routes {
        let routes = self.mount_figures(routes, Route::Backup, |site| Some(json!(site.report().backup)));
        let routes = self.mount_figures(routes, Route::Series, |site| Some(site.history.series()));
        let routes = self.mount_figures(routes, Route::Record, |site| Some(json!(site.memory.record())));
        self.mount_figures(routes, Route::Backups, |site| {
            let mut backups = site.backups.as_ref()?();
            backups["cluster"] = json!(site.summary.cluster_id.to_string());
            Some(backups)
        })
    }

    fn mount_figures(&self, routes: Routes, route: Route, figures: fn(&Inner) -> Option<Value>) -> Routes {
        let site = Arc::clone(&self.0);
        routes.mount(route, move |peer, request| {
            // The names are those of the client port.
            let refusal = refuse_site(&site.names, peer.secure, &request.into_parts().0)
                .filter(|_| peer.traffic != serve::Traffic::Peer);
            let answer = refusal.or_else(|| figures(&site).as_ref().map(data));
            async move {
                answer
                    .map_or_else(|| Answer::error(StatusCode::NOT_FOUND, "404 page not found"), Answer::from)
            }
        })
    }

    /// Adds the endpoint that gives CLI commands the cluster's events and the number of members that reported.
    #[must_use]
    pub fn mount_events(&self, routes: Routes) -> Routes {
        let site = Arc::clone(&self.0);
        routes.mount(Route::Events, move |peer, request| {
            let refusal = refuse_site(&site.names, peer.secure, &request.into_parts().0);
            let site = Arc::clone(&site);
            async move {
                if let Some(refusal) = refusal {
                    return refusal.into();
                }
                let seen = site.seen().await;
                let members = states(&seen).count();
                data(&json!({ "members": members, "events": events(&seen) })).into()
            }
        })
    }

    /// The figures of all members, which may be some hundred milliseconds old.
    pub async fn seen(&self) -> Arc<[Seen]> {
        self.0.seen().await
    }

    /// This member's report.
    pub fn report(&self) -> Report {
        self.0.report()
    }

    /// All events of this member, and the history of its figures.
    pub fn record(&self) -> Record {
        self.0.memory.record()
    }

    /// The first number changes with each new part of [`Site::record`], the second also when an event goes on.
    pub fn record_version(&self) -> (u64, u64) {
        self.0.memory.version()
    }

    /// Continues the record that the previous run has left. See [`Record::resume`].
    pub fn resume(&self, earlier: Record, written_ms: u64) {
        self.0.memory.resume(earlier, written_ms);
    }

    /// Keeps the names of the members by their ids, for the time after their removal.
    pub fn remember_names(&self, names: &BTreeMap<String, String>) {
        self.0.memory.remember_names(names);
    }

    /// Counts a sampled client call.
    pub fn sample(&self, sample: &Sample<'_>) {
        self.0.busy.add(sample);
    }

    /// The load of the member. Keys and clients are included if `with_keys`, which requires that the caller
    /// may read every key.
    pub fn top(&self, peer: &Peer, request: &Parts, with_keys: bool) -> Response<Bytes> {
        let refusal = refuse_site(&self.0.names, peer.secure, request);
        let slow = self.0.summary.slow_watchers();
        refusal.unwrap_or_else(|| data(&self.0.busy.json(STEP, &slow, with_keys)))
    }

    /// Figures about keys. The caller must have checked that the user may read these keys.
    pub fn figures(&self, peer: &Peer, request: &Parts, figures: &Value) -> Response<Bytes> {
        let refusal = refuse_site(&self.0.names, peer.secure, request);
        refusal.unwrap_or_else(|| data(figures))
    }

    /// The refusal of a request that names another host, or comes from another site.
    pub fn refuse_other_sites(&self, peer: &Peer, request: &Parts) -> Option<Response<Bytes>> {
        refuse_site(&self.0.names, peer.secure, request)
    }

    /// The refusal of a call below [`Route::UiCalls`]; `None` if the call is allowed.
    pub fn refuse(&self, peer: &Peer, request: &Parts) -> Option<Response<Bytes>> {
        refuse_call(&self.0.names, peer.secure, request)
    }
}

impl Inner {
    fn report(&self) -> Report {
        (self.complete)(figures(&self.summary, self.history.sync_seconds(), self.up()))
    }

    async fn seen(&self) -> Arc<[Seen]> {
        self.gatherer.gather(|| self.report(), &self.summary.learners(), self.others.as_deref()).await
    }

    fn up(&self) -> Duration {
        self.begun.elapsed()
    }

    async fn answer(&self, route: Route, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        // Request bodies are ignored.
        let (request, _) = request.into_parts();
        if request.method != http::Method::GET {
            return Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
        }
        let answered = if route == Route::UiFiles {
            let name = request.uri.path().strip_prefix(ROOT).unwrap_or_default();
            // Cross-site requests are allowed here: the files contain no cluster data, and other sites may
            // link to them.
            refuse_name(&self.names, peer.secure, &request)
                .or_else(|| self.assets.answer(name, &request.headers))
        } else {
            match refuse_script(&self.names, peer.secure, &request) {
                None => self.data(route, &cluster_of(peer.secure, &request)).await,
                refusal => refusal,
            }
        };
        answered.map_or_else(|| Answer::error(StatusCode::NOT_FOUND, "404 page not found"), Answer::from)
    }

    async fn data(&self, route: Route, address: &advice::Cluster) -> Option<Response<Bytes>> {
        Some(match route {
            Route::UiCluster => {
                let seen = self.seen().await;
                let fields = json!({
                    "self": self.summary.member_id.to_string(),
                    "cluster": self.summary.cluster_id.to_string(),
                    "auth_enabled": self.summary.auth_enabled(),
                    "events": events(&seen),
                    "backups": self.backups.is_some(),
                });
                data(&cluster(&seen, (self.doctor)(&seen), address, fields))
            }
            Route::UiBackups => data(&(self.backups.as_ref()?)()),
            Route::UiChecks => {
                data(&json!({ "findings": checks((self.doctor)(&self.seen().await), address) }))
            }
            Route::UiHistory => page(
                self.gatherer
                    .series(self.summary.member_id, || self.history.series(), self.others.as_deref())
                    .await,
            ),
            Route::UiIncidents => {
                page(self.gatherer.incidents(|| self.memory.record(), self.others.as_deref()).await)
            }
            _ => return None,
        })
    }
}

fn events(seen: &[Seen]) -> Vec<Event> {
    merge(states(seen).flat_map(|(_, report)| &report.events))
}
