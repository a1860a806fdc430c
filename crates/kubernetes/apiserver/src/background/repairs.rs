//! Brings back what a cluster cannot do without, and mends the reservations of services.

use std::{sync::Arc, time::Duration};

use kube_model::{clock::Moment, status::Result};
use telemetry::log;

use super::system;
use crate::{
    engine::{Engine, Repair},
    findings,
};

const PAUSE: Duration = Duration::from_secs(10);

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>) {
    let mut repair = Repair::default();
    let mut logged = None;
    loop {
        let failure = round(engine, &mut repair, Moment::now()).await.err().map(|status| status.message);
        if let Some(why) = failure.as_deref().filter(|_| failure != logged) {
            log!(Warn, "cannot repair the system objects or the reservations of services", "error" => why);
        }
        logged = failure;
        tokio::time::sleep(PAUSE).await;
    }
}

pub(crate) async fn round(engine: &Arc<Engine>, repair: &mut Repair, now: Moment) -> Result<()> {
    let shared = repair.run(engine, now.seconds).await;
    let repaired = shared.map(|cases| engine.findings.set(findings::SHARED_ADDRESS, cases));
    repaired.and(system::restore(engine).await)
}
