//! Connects the web page to the member and its servers.

use std::{
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use doctor::{Report, Seen};
use routes::Route;
use serde_json::json;
use types::MemberId;
use ui::{Asked, MethodTotals, Names, Site, Sources};

use crate::{findings::Findings, pages::placement::Reporter, setup::Setup, storage::encryption};

/// Timeout for fetching another member's state. The page shows a slower member as unavailable.
const TIMEOUT: Duration = Duration::from_millis(800);

/// Requests the state of the other members.
struct Others(peer::Questions);

impl ui::Others for Others {
    fn ids(&self) -> Vec<MemberId> {
        self.0.others()
    }

    fn ask(&self, id: MemberId, route: Route) -> Asked {
        let questions = self.0.clone();
        Box::pin(async move { questions.page(id, route.path(), TIMEOUT).await })
    }
}

/// Starts to collect the data for the page.
///
/// # Errors
/// Fails if the thread cannot be started.
pub(crate) fn start(
    findings: &Arc<Findings>,
    questions: Option<peer::Questions>,
    names: Names,
    counters: Arc<OnceLock<Arc<rpc::Metrics>>>,
    setup: &Setup,
    keys: encryption::Handle,
    placement: Arc<Reporter>,
) -> io::Result<Site> {
    let others = questions.map(|questions| Box::new(Others(questions)) as Box<dyn ui::Others>);
    let for_page = Arc::clone(findings);
    let doctor = Box::new(move |seen: &[Seen]| for_page.of_cluster(seen));
    let for_report = Arc::clone(findings);
    let known = setup.backup.clone();
    let (settings, has_ui) = (setup.shared.clone(), setup.has_ui);
    let complete = Box::new(move |figures: Report| {
        let placement = placement.report();
        Report {
            backup: known.as_ref().and_then(|known| known.answer()),
            encryption: Some(keys.report()),
            start: Some(placement.start.clone()),
            placement: Some(placement),
            findings: for_report.own(),
            settings: settings.clone(),
            has_ui,
            sync_seconds: for_report.slow_sync_seconds().unwrap_or(figures.sync_seconds),
            ..figures
        }
    });
    let methods = Box::new(move || counters.get().map_or_else(Vec::new, |counters| totals(counters)));
    let backups = setup.backup.clone().map(|known| Box::new(move || known.to_json()) as Box<_>);
    let sources = Sources { others, doctor, complete, methods, backups };
    Site::start(Arc::clone(&findings.summary), names, sources)
}

/// The call counts and durations of all methods.
fn totals(counters: &rpc::Metrics) -> Vec<MethodTotals> {
    let all = rpc::Method::ALL.iter().map(|&method| {
        let sum =
            |of: &dyn Fn(&rpc::metrics::MethodCounts) -> u64| counters.sum(|shard| of(shard.method(method)));
        let mut count = 0;
        let bounds = rpc::metrics::HANDLING_BUCKETS.iter().enumerate().map(|(index, bound)| {
            count += sum(&|counts| counts.handling.counts[index].value());
            (*bound, count)
        });
        let bounds = bounds.collect();
        let beyond = sum(&|counts| counts.handling.counts[rpc::metrics::HANDLING_BUCKETS.len()].value());
        let seconds = sum(&|counts| counts.handling.nanos.value()) as f64 / 1e9;
        MethodTotals { name: method.name(), seconds, calls: (bounds, count + beyond) }
    });
    all.filter(|totals| totals.calls.1 > 0).collect()
}

/// Passes sampled calls to the web page, which shows their methods, keys and clients.
pub(crate) fn insight(site: Site) -> rpc::Insight {
    let watcher = site.clone();
    rpc::Insight {
        sample: Arc::new(move |sampled| {
            watcher.sample(&ui::Sample {
                method: sampled.method.name(),
                request: sampled.request,
                remote: sampled.remote,
                user: sampled.user,
                weight: rpc::SAMPLED_EVERY,
            });
        }),
        page: Arc::new(move |peer, request, shown| match shown {
            rpc::Shown::Busy { with_keys } => site.top(peer, request, with_keys),
            rpc::Shown::Space(totals) => {
                site.figures(peer, request, &json!({ "keys": totals.count, "bytes": totals.framed_bytes }))
            }
            rpc::Shown::Usage(breakdown) => site.figures(peer, request, &json!(breakdown)),
            rpc::Shown::Quotas(report) => site.figures(peer, request, &json!(report)),
        }),
    }
}

/// The calls that the page makes itself.
pub(crate) fn calls(site: Site) -> rpc::PageCalls {
    rpc::PageCalls { refuse: Arc::new(move |peer, request| site.refuse(peer, request)) }
}
