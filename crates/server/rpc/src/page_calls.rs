//! API calls that built-in pages make on behalf of their user.
//!
//! They are ordinary calls of the JSON gateway, with two differences. First, the page's own rules decide whether the
//! request is allowed at all, because a browser also sends its certificate with cross-site requests. Second, if the
//! request is allowed, the name in the certificate identifies the user, as in gRPC.

use std::sync::Arc;

use bytes::Bytes;
use http::{Response, request::Parts};
use serve::Peer;

/// Checks a request before it becomes a call. Returns the answer if the request is refused.
pub type Refuse = Arc<dyn Fn(&Peer, &Parts) -> Option<Response<Bytes>> + Send + Sync>;

/// The rules of such calls. Below the path of [`routes::Route::UiCalls`], their paths are the same as below `/v3/`.
#[derive(Clone)]
pub struct PageCalls {
    /// Checks each request first.
    pub refuse: Refuse,
}
