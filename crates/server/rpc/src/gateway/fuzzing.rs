//! Private functions of the gateway, for `tests/fuzz`.

use std::rc::Rc;

use futures_util::FutureExt;
use http::request::Parts;

use super::{
    metadata, routes,
    websocket::{Opening, read_frames},
};
use serve::budget::{Budget, Share};

/// The head of a request.
pub(crate) fn request(head: &Parts) {
    let _ = metadata::parse(&head.headers);
    let _ = ::routes::Route::find(::routes::Program::Member, ::routes::Port::Client, head.uri.path());
    let _ = routes::method_of(&head.method, head.uri.path());
    let _ = serve::websocket::is_asked_for(head);
    if let Ok(opening) = Opening::of(head.clone()) {
        let _ = opening.response();
    }
}

/// The bytes that a client sends on a WebSocket.
pub fn websocket(bytes: &[u8]) {
    let share: Rc<Share> = Share::new(Budget::new(64 << 20));
    // All bytes are available, so no read has to wait.
    let messages = read_frames(bytes, 2 << 20, share).now_or_never();
    assert!(messages.is_some(), "the read waited although all bytes were available");
}
