//! Requests to a store that is slow, or does not answer.

use std::sync::atomic::{AtomicBool, Ordering};

use kube_access::outbound::concurrently;
use kube_storage::{Gate, Passage};

use super::*;

/// Lets other requests run after each read of a config map, and never answers once it is paused.
#[derive(Debug, Default)]
struct Slow {
    is_paused: AtomicBool,
}

impl Gate for Slow {
    fn hold(&self, value: &[u8]) -> Option<Passage> {
        if !value.windows(9).any(|word| word == b"ConfigMap") {
            return None;
        }
        Some(match self.is_paused.load(Ordering::Relaxed) {
            true => Box::pin(std::future::pending()),
            false => Box::pin(tokio::task::yield_now()),
        })
    }
}

async fn start() -> (Api, Arc<Slow>) {
    let slow = Arc::new(Slow::default());
    let options = kube_storage::Options { gate: Some(Arc::clone(&slow) as _), ..Default::default() };
    let api = Api(crate::testing::engine_with(&[], options).await);
    api.ok("POST", MAPS, &map("a")).await;
    (api, slow)
}

#[tokio::test]
async fn patches_without_a_version_outlast_any_number_of_conflicts() {
    const CLIENTS: usize = 64;
    let (api, _) = start().await;
    let path = format!("{MAPS}/a");
    // All patches read the same version in each round, and only one of them wins.
    let patches: Vec<Value> =
        (0..CLIENTS).map(|client| json!({"data": {"a": format!("of {client}")}})).collect();
    let written = concurrently(patches.iter().map(|patch| api.ok("MERGE", &path, patch))).await;
    assert_eq!(written.len(), CLIENTS);
}

#[tokio::test]
async fn a_read_of_any_version_does_not_need_the_store() {
    let (api, slow) = start().await;
    let revision = api.0.store.cache.latest().await.unwrap().revision();
    slow.is_paused.store(true, Ordering::Relaxed);
    let code = async |uri: String| {
        let reply = timeout(Duration::from_millis(50), api.ask("GET", &uri, &Value::Null)).await;
        reply.ok().map(|reply| reply.code)
    };
    assert_eq!(code(format!("{MAPS}/a?resourceVersion=0")).await, Some(200));
    assert_eq!(code(format!("{MAPS}/a?resourceVersion={revision}")).await, Some(200));
    assert_eq!(code(format!("{MAPS}/b?resourceVersion=0")).await, Some(404));
    assert_eq!(code(format!("{MAPS}/a")).await, None);
}
