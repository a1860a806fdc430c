//! The slow watchers. They run on their own thread, so that their cost is not attributed to the server.

use std::{
    rc::Rc,
    sync::{Arc, atomic::Ordering::Relaxed, mpsc::Sender},
    time::Duration,
};

use anyhow::{Context, Result};
use tokio::{task::LocalSet, time::sleep};

use super::{Plan, Test, watcher::Watcher};
use crate::client::Target;

/// Number of watchers that continue to read after the last write until they have received everything.
const DRAINED: usize = 10;
const DRAIN_TIME: Duration = Duration::from_secs(120);
/// The pause of each watcher after each message.
const PAUSE: Duration = Duration::from_secs(1);
/// Window of a stream in Go's gRPC client, in bytes.
const STREAM_WINDOW: u32 = 64 << 10;

/// Opens all watchers, signals that they are open, and reads until everything is written.
pub(super) fn run(
    address: &str,
    plan: &Plan,
    first: i64,
    test: &Arc<Test>,
    ready: &Sender<()>,
) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, async {
        let mut tasks = Vec::new();
        for connection in 0..plan.connections {
            let client = Rc::new(Target::plain(address).connect_with_window(STREAM_WINDOW).await?);
            for n in (connection..plan.watchers).step_by(plan.connections) {
                let watcher = Watcher::open(&client, first).await?;
                // The watchers' pauses end at different times within the second.
                let phase = PAUSE.mul_f64(n as f64 / plan.watchers as f64);
                tasks.push(tokio::task::spawn_local(read(watcher, Arc::clone(test), phase, n < DRAINED)));
            }
        }
        ready.send(())?;
        for task in tasks {
            tokio::time::timeout(DRAIN_TIME, task).await.context("a slow watcher makes no progress")???;
        }
        Ok(())
    })
}

async fn read(mut watcher: Watcher, test: Arc<Test>, phase: Duration, to_the_end: bool) -> Result<()> {
    sleep(phase).await;
    while !watcher.is_done(&test) {
        let response = watcher.next().await?;
        if test.last().is_none() {
            test.messages.fetch_add(1, Relaxed);
            test.events.fetch_add(response.events.len() as u64, Relaxed);
            sleep(PAUSE).await;
        } else if !to_the_end {
            break;
        }
    }
    Ok(())
}
