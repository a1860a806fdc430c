//! The check of callers at the peer port. The binary provides it, because it needs connections to other members.

use std::pin::Pin;

use http::request::Parts;
use routes::Route;
use serve::{Answer, Peer};

/// The decision about a request; an error is the refusal.
pub type Admission<'a> = Pin<Box<dyn Future<Output = Result<(), Answer>> + 'a>>;

/// Enforces the kinds of [`routes::Access`] that are about members.
pub trait PeerGuard: Send + Sync {
    /// Decides whether the handler of `route` may run.
    fn admit<'a>(&'a self, route: Route, peer: &'a Peer, request: &'a Parts) -> Admission<'a>;
}
