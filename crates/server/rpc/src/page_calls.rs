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

/// The paths and the rules of such calls.
#[derive(Clone)]
pub struct PageCalls {
    /// The prefix of their paths, such as `/ui/api/`. The rest is the same as after `/v3/`.
    pub prefix: &'static str,
    /// Checks each request first.
    pub refuse: Refuse,
}
