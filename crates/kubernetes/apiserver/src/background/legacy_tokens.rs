//! Records in a secret the day on which its token was last used. The controller manager invalidates generated tokens
//! after a year without use, and then deletes them.

use std::time::Duration;

use kube_access::authentication::LAST_USED;
use kube_json::json;
use kube_model::clock::Moment;
use telemetry::log;

use super::cleaning;
use crate::engine::Engine;
use kube_model::request::{Target, Verb};

/// Limits the retry rate: if a secret cannot be written, every use of its token triggers a retry.
const PAUSE: Duration = Duration::from_secs(1);

/// Never returns.
pub(super) async fn run(engine: &Engine) {
    loop {
        let used = engine.access.authenticators.accounts.used_secrets().await;
        let catalog = engine.registry.catalog();
        let Some(resource) = catalog.resource("", "v1", "secrets") else { continue };
        let patch = json!({"metadata": {"labels": {LAST_USED: Moment::now().date()}}});
        for (namespace, name) in used {
            let target = Target { namespace, ..cleaning::target(Verb::Patch, resource, &name) };
            if let Err(status) = cleaning::change(engine, resource, &target, &patch).await {
                log!(Warn, "cannot record the use of a token", "secret" => name, "error" => status.message);
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}
