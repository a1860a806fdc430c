//! Paces requests with long queries. Authorization and audit depend on the selectors, so a query is parsed on the
//! network thread before its user is known, where flow control cannot limit it.

use std::sync::Arc;

use http::request::Parts;
use kube_model::status::{Result, Status};
use serve::Thread;

use super::charges::unparsed_head_bytes;
use crate::{
    engine::Engine,
    memory::{Accounts, Hold, Stage},
};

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
        let _hold = enqueue(&engine.memory.accounts, parts)?;
        thread.long_query_permit().await;
    }
    Ok(())
}

/// Charges the memory of a waiting request.
fn enqueue(accounts: &Arc<Accounts>, parts: &Parts) -> Result<Hold> {
    accounts.of(ACCOUNT).hold(unparsed_head_bytes(parts), Stage::Begin).map_err(|_| {
        let message = format!(
            "Too many requests: the queue for queries above {} KiB is full. All users share it. Send a shorter \
            selector, or try again later.",
            UNPACED_MAX >> 10
        );
        Status { message, ..Status::too_many_requests() }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{Limits, Memory};

    #[test]
    fn a_full_queue_refuses_long_queries_and_leaves_memory_for_users() {
        let accounts = Memory::new(Limits::within(Some(128 << 20))).accounts;
        let url = format!("/api/v1/pods?labelSelector={}", "a".repeat(60_000));
        let (parts, ()) = http::Request::get(url).body(()).unwrap().into_parts();
        let mut waiting: Vec<Hold> = (0..1000).map_while(|_| enqueue(&accounts, &parts).ok()).collect();
        let refusal = enqueue(&accounts, &parts).unwrap_err();
        assert_eq!(refusal.code, 429);
        assert!(refusal.message.contains("queries above 4 KiB"), "{}", refusal.message);
        assert!(accounts.of("jane").hold(1 << 20, Stage::Begin).is_ok());
        waiting.pop();
        assert!(enqueue(&accounts, &parts).is_ok());
    }
}
