//! Paces requests with long queries. Authorization and audit depend on the selectors, so a query is parsed on the
//! network thread before its user is known, where flow control cannot limit it.

use http::request::Parts;
use kube_model::status::Result;
use serve::Thread;

use super::charges::unparsed_head_bytes;
use crate::{engine::Engine, memory::Stage};

/// The longest query that is parsed at once, in bytes.
const UNPACED_MAX: usize = 4 << 10;
/// The account of all waiting requests. It is not that of long heads, so that a flood refuses no long token.
const ACCOUNT: &str = "(long queries)";

/// Waits until the query of a request may be parsed.
///
/// # Errors
/// `TooManyRequests` if the waiting requests have used up their share of memory.
pub(super) async fn wait(engine: &Engine, thread: &Thread, parts: &Parts) -> Result<()> {
    if parts.uri.query().is_some_and(|query| query.len() > UNPACED_MAX) {
        let _hold = engine.memory.accounts.of(ACCOUNT).hold(unparsed_head_bytes(parts), Stage::Begin)?;
        thread.long_query_permit().await;
    }
    Ok(())
}
