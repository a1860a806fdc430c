//! Connects the handler to a network thread.

use std::{rc::Rc, sync::Arc};

use http::{Request, StatusCode};
use serve::{Answer, App, Peer, RequestBody, Routes, Thread};

use super::{Api, answer};

/// Serves the API on one network thread.
pub(crate) struct ApiApp {
    pub(crate) api: Arc<Api>,
    pub(crate) thread: Rc<Thread>,
}

impl App for ApiApp {
    type Note = ();

    /// There are no gRPC services.
    async fn call(self: Rc<Self>, thread: Rc<Thread>, peer: Rc<Peer>, request: http2::Request<()>) {
        Routes::default().call(thread, peer, request).await;
    }

    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
        if !request.uri().path().starts_with('/') {
            return Answer::error(StatusCode::NOT_FOUND, "404 page not found");
        }
        // Boxed, because this large future would otherwise be a part of every connection and every open watch.
        Box::pin(answer(&self.api, &self.thread, &peer, request)).await
    }
}
