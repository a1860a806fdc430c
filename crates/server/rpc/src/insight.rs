//! Samples calls to show which keys and clients cause the load. Also shows how much space a key range uses.

use std::sync::Arc;

use bytes::Bytes;
use http::{Response, request::Parts};
use node::{Breakdown, QuotaReport, Totals};
use serve::Peer;

use crate::method::Method;

/// One call in this many is sampled, for each method.
pub const SAMPLED_EVERY: u64 = 16;

/// A sampled call. It represents [`SAMPLED_EVERY`] calls.
#[derive(Clone, Copy, Debug)]
pub struct Sampled<'a> {
    /// Its method.
    pub method: Method,
    /// Its request, encoded.
    pub request: &'a Bytes,
    /// `host:port` of the client.
    pub remote: &'a str,
    /// The user, if it is known without asking the core.
    pub user: Option<&'a str>,
}

/// The content of a page.
#[derive(Clone, Debug)]
pub enum Shown {
    /// The load of the member.
    Busy {
        /// Whether keys and clients are included. This requires permission to read every key.
        with_keys: bool,
    },
    /// The storage used by the keys in a range that the caller may read.
    Space(Totals),
    /// The children of a prefix that the caller may read.
    Usage(Breakdown),
    /// The limits that the caller may see.
    Quotas(QuotaReport),
}

/// Renders a page.
pub type InsightPage = Arc<dyn Fn(&Peer, &Parts, Shown) -> Response<Bytes> + Send + Sync>;

/// Receives the samples and renders the page about them.
#[derive(Clone)]
pub struct Insight {
    /// Called when a sampled call begins. It runs on network threads, so it must be fast.
    pub sample: Arc<dyn Fn(&Sampled<'_>) + Send + Sync>,
    /// Renders the pages of [`Shown`] for clients.
    pub page: InsightPage,
}
