//! What a member reports about zones and round trips, and the route that holds its leadership.

use std::{
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use doctor::{Id, Placement, PlacementReport};
use http::{HeaderValue, Method, Response, StatusCode, header::CONTENT_TYPE, request::Parts};
use node::NodeHandle;
use routes::{Mount, Route};
use serde_json::{Value, json};
use serve::{Answer, Routes};
use ui::Site;

/// The longest hold. `--leader-priority` is the way to choose a leader for good.
const HOLD_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The settings of a member that it reports.
pub(crate) struct Configured {
    own: Placement,
    warning_round_trip: Duration,
}

impl Configured {
    pub(crate) fn of(config: &node::Config) -> Configured {
        let own = Placement {
            zone: config.zone.clone(),
            leader_priority: config.leader_priority,
            quorum_round_trip_ms: None,
        };
        Configured { own, warning_round_trip: config.warning_quorum_round_trip }
    }
}

/// The source of a member's reports.
pub(crate) struct Reporter {
    configured: Configured,
    handle: NodeHandle,
    /// `None` if the member has no peer listener.
    questions: Option<peer::Questions>,
    /// See [`PlacementReport::start`].
    start: String,
}

fn millis(duration: Duration) -> f64 {
    duration.as_micros() as f64 / 1e3
}

impl Reporter {
    pub(crate) fn new(
        configured: Configured,
        handle: NodeHandle,
        questions: Option<peer::Questions>,
    ) -> Arc<Reporter> {
        let start = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().to_string();
        Arc::new(Reporter { configured, handle, questions, start })
    }

    pub(crate) fn report(&self) -> PlacementReport {
        let summary = self.handle.summary();
        let own = summary.member_id;
        let mut report = PlacementReport {
            id: Id(own.0),
            start: self.start.clone(),
            members: [(Id(own.0), self.configured.own.clone())].into(),
            connected: Vec::new(),
            warning_round_trip_ms: millis(self.configured.warning_round_trip),
            leadership_held_seconds: summary.leadership_held().as_secs(),
        };
        let Some(questions) = &self.questions else { return report };
        for id in questions.others().into_iter().chain([own]) {
            if questions.is_connected(id) {
                report.connected.push(Id(id.0));
            }
            if let Some(peer::Announcement { zone, standing }) = questions.announcement(id) {
                // A lone member has nothing to measure.
                let quorum_round_trip_ms = standing
                    .quorum_round_trip
                    .map(millis)
                    .or_else(|| questions.others().is_empty().then_some(0.0));
                let placement = Placement { zone, leader_priority: standing.priority, quorum_round_trip_ms };
                report.members.insert(Id(id.0), placement);
            }
        }
        report
    }

    /// Adds the report and the hold. `site` refuses cross-site browser requests.
    pub(crate) fn mount(self: &Arc<Self>, routes: Routes, site: &Site) -> Routes {
        [Route::Placement, Route::HoldLeader].into_iter().fold(routes, |routes, route| {
            let reporter = Arc::clone(self);
            let site = site.clone();
            routes.mount(route, move |peer, request| {
                let (request, _) = request.into_parts();
                let refusal = site.refuse_other_sites(&peer, &request);
                let answer = refusal.map_or_else(|| reporter.answer(route, &request), Answer::from);
                async move { answer }
            })
        })
    }

    fn answer(&self, route: Route, request: &Parts) -> Answer {
        match (route, &request.method) {
            (Route::Placement, &Method::GET) => page(&json!(self.report())),
            (Route::HoldLeader, &Method::POST) => self.hold(request.uri.query().unwrap_or_default()),
            _ => Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed"),
        }
    }

    fn hold(&self, query: &str) -> Answer {
        let seconds = query.strip_prefix("seconds=").and_then(|seconds| seconds.parse().ok());
        let Some(duration) = seconds.map(Duration::from_secs).filter(|duration| *duration <= HOLD_MAX) else {
            let max = HOLD_MAX.as_secs();
            let text = format!(
                "a hold lasts from 0 to {max} seconds (?seconds=N); --leader-priority chooses a leader for longer"
            );
            return Answer::error(StatusCode::BAD_REQUEST, &text);
        };
        let summary = self.handle.summary();
        if summary.leader() != Some(summary.member_id) {
            return Answer::error(StatusCode::CONFLICT, "this member is not the leader");
        }
        self.handle.hold_leadership(duration);
        page(&json!({ "leadership_held_seconds": duration.as_secs() }))
    }
}

/// An answer with JSON.
pub(crate) fn page(json: &Value) -> Answer {
    let mut response = Response::new(bytes::Bytes::from(json.to_string()));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response.into()
}
