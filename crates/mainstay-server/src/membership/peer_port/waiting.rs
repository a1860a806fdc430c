//! Servers that answer at the peer port before the member has started.

use std::{
    io,
    rc::Rc,
    sync::{Arc, Weak},
};

use http::{Request, StatusCode};
use routes::{Mount, Open, Program, Route};
use serve::{Answer, App, Config, Peer, RequestBody, Routes, Sockets, Streamed, Thread};

/// Confirms the member's own requests while it fetches lost data.
pub(crate) fn answer_donors(sockets: Weak<Sockets>, secret: peer::Secret) -> peer::AnswerDonors {
    Arc::new(move || {
        let sockets = sockets.upgrade().ok_or_else(|| io::Error::other("the member has already started"))?;
        let app = Repairing(secret.clone());
        let server = serve::start(Config::default(), sockets.try_clone()?, move |_| app.clone());
        Ok(Box::new(server.map_err(io::Error::other)?))
    })
}

#[derive(Clone)]
struct Repairing(peer::Secret);

impl App for Repairing {
    type Note = ();

    /// Peer listeners do not speak HTTP/2.
    async fn call(self: Rc<Self>, _: Rc<Thread>, _: Rc<Peer>, _: http2::Request<()>) {}

    async fn answer(self: Rc<Self>, _: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        if request.uri().path() == Route::Confirm.path() {
            return self.0.answer(request.headers()).map(|body| Box::pin(body) as Streamed).into();
        }
        // Not 404: other members would conclude that this one never has the page.
        Answer::error(StatusCode::SERVICE_UNAVAILABLE, "this member is repairing its files")
    }
}

/// Tells other members that this member has no data, until the server is dropped.
pub(crate) fn answer_founders(sockets: Sockets) -> Result<serve::Server, serve::StartError> {
    let routes = Routes::default()
        .mount(Route::Members, |_, _| async {
            peer::waiting_page().map(|body| Box::pin(body) as Streamed).into()
        })
        // Without this page the member would look like etcd, in whose name requests are accepted.
        .mount(Route::Confirm, |_, _| async {
            Answer::error(StatusCode::FORBIDDEN, "this member has not started")
        });
    let app = Open { program: Program::Member, routes };
    serve::start(Config::default(), sockets, move |_| app.clone())
}
