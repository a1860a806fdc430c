//! Says why a member does not serve yet, on the ports at which it will.
//!
//! Only pages without data are answered. Clients of gRPC get no answer until the member serves, as from etcd.

use std::{pin::Pin, rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use doctor::Finding;
use http::{Request, Response, StatusCode};
use routes::{Port, Program, Route};
use serde_json::json;
use serve::{Answer, App, Config, Peer, RequestBody, Sockets, Thread};
use telemetry::log;
use ui::{Names, StartupSite};

use crate::pages::placement::page;

/// The pages begin after this time. Until then connections wait, and a usual start serves them without a break.
pub(crate) const DELAY: Duration = Duration::from_secs(3);

/// Returns the findings, the first of which says what the member waits for.
pub(crate) type Reasons = Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Vec<Finding>>>> + Send + Sync>;

/// The names by which clients know the member.
pub(crate) fn site_names(config: &node::Config, listen: &rpc::Listen) -> Names {
    let listeners: Vec<String> = listen.listeners.iter().map(ToString::to_string).collect();
    Names::of(config.advertise_client_urls.iter().chain(&listeners).map(String::as_str))
}

/// What the pages show.
#[derive(Clone)]
pub(crate) struct StartupPages {
    pub(crate) reasons: Reasons,
    /// Returns the series of findings and certificates.
    pub(crate) series: Arc<dyn Fn() -> String + Send + Sync>,
    pub(crate) site: StartupSite,
    /// `--ui`.
    pub(crate) has_ui: bool,
}

impl StartupPages {
    /// Answers until the server is dropped. A failure is only logged, because the member can start without these pages.
    pub(crate) fn serve(self, sockets: &Sockets) -> Option<serve::Server> {
        let start = || -> anyhow::Result<serve::Server> {
            Ok(serve::start(Config::default(), sockets.for_pages()?, move |_| self.clone())?)
        };
        start()
            .inspect_err(
                |error| log!(Warn, "cannot serve the pages of a start", "error" => error.to_string()),
            )
            .ok()
    }
}

impl App for StartupPages {
    type Note = ();

    /// These listeners do not speak HTTP/2.
    async fn call(self: Rc<Self>, _: Rc<Thread>, _: Rc<Peer>, _: http2::Request<()>) {}

    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        let (request, _) = request.into_parts();
        let route = Route::find(Program::Member, Port::of(peer.traffic), request.uri.path());
        match route {
            Some(Route::Metrics) => Answer::text(telemetry::page() + &(self.series)()),
            // A restart does not help.
            Some(Route::Live | Route::LiveCheck) => Answer::text("ok\n"),
            Some(Route::Health) => {
                let health = json!({ "health": "false", "reason": "NOT SERVING YET" });
                Answer::error(StatusCode::SERVICE_UNAVAILABLE, &health.to_string())
            }
            Some(Route::Findings) => match self.site.refuse_other_sites(&peer, &request) {
                Some(refusal) => refusal.into(),
                None => page(&doctor::document((self.reasons)().await)),
            },
            Some(Route::UiFiles | Route::UiRedirect) if self.has_ui => {
                let response: Response<Bytes> =
                    self.site.answer(&peer, &request, &doctor::document((self.reasons)().await));
                response.into()
            }
            Some(_) => Answer::error(
                StatusCode::SERVICE_UNAVAILABLE,
                "this member does not serve yet; `mainstay doctor` says why",
            ),
            None => Answer::error(StatusCode::NOT_FOUND, "404 page not found"),
        }
    }
}
