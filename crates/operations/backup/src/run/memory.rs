//! Keeps the [`Memory`] of a location in an etcd key.

use std::time::Duration;

use client::Client;
use proto::etcdserverpb as pb;
use tokio::time::{Instant, timeout};
use types::ClusterId;

use crate::{Inspection, Target, decide::memory::Memory, error::Result, source::Source};

/// An inspection does not wait longer than this for the cluster.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Progress alone is recorded once in this many write intervals. Each put is a change that must be backed up too.
const PACES: u64 = 60;

const KEYS: &str = crate::Writers::MARKS;

fn key(target: &Target) -> String {
    format!("{KEYS}{}", target.id())
}

/// The locations to which this cluster has been backed up continuously, whether or not their writers still run.
///
/// # Errors
/// If the cluster does not answer, or the user may not read the keys.
pub async fn locations(client: &Client) -> Result<Vec<String>> {
    let range_end = client::prefix_end(KEYS.as_bytes()).into();
    let reply = client.range(pb::RangeRequest { key: KEYS.into(), range_end, ..Default::default() }).await?;
    let cluster = cluster_name(ClusterId(reply.header.unwrap_or_default().cluster_id));
    let memories = reply.kvs.iter().filter_map(|pair| serde_json::from_slice::<Memory>(&pair.value).ok());
    Ok(memories.filter(|memory| memory.cluster == cluster).filter_map(|memory| memory.location).collect())
}

/// The memory as it was read.
#[derive(Clone, Debug, Default)]
pub(super) struct Recalled {
    pub(super) memory: Memory,
    /// The revision that last wrote the key; 0 if there is none.
    pub(super) written: i64,
}

/// Reads the memory. It is empty if the key is missing or invalid, or was inherited from another cluster.
pub(super) async fn recall(source: &Source, cluster: ClusterId, target: &Target) -> Result<Recalled> {
    let Some(pair) = source.pair(key(target).as_bytes()).await? else { return Ok(Recalled::default()) };
    let memory = serde_json::from_slice::<Memory>(&pair.value).ok();
    let memory = memory.filter(|memory| memory.cluster == cluster_name(cluster)).unwrap_or_default();
    Ok(Recalled { memory, written: pair.mod_revision })
}

/// Like [`recall`], but `None` if the cluster does not answer soon.
pub(super) async fn try_recall(source: &Source, cluster: ClusterId, target: &Target) -> Option<Recalled> {
    timeout(TIMEOUT, recall(source, cluster, target)).await.ok()?.ok()
}

fn cluster_name(cluster: ClusterId) -> String {
    format!("{:x}", cluster.0)
}

/// Updates the memory after the writer's inspections.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    last_put: Option<Instant>,
}

impl Recorder {
    /// `found` must have been computed with `before`. A failed put is repeated after the next inspection.
    pub(super) async fn record(
        &mut self,
        source: &Source,
        cluster: ClusterId,
        before: &Recalled,
        found: &Inspection,
    ) {
        let Some(archive) = &found.archive else { return };
        let mut memory = Memory::new(cluster_name(cluster), &archive.catalogue, &found.coverage.ranges);
        // An empty location has no identity until the writer gives it the old one.
        memory.owner = memory.owner.or_else(|| before.memory.owner.clone());
        memory.location = Some(archive.target.url().to_owned());
        let Some(newest) = memory.fulls.last() else { return };
        let every = Duration::from_millis(PACES * archive.target.pace());
        // The previous put is no progress: otherwise an idle cluster would never be idle.
        let is_due = newest.reach > before.written && self.last_put.is_none_or(|put| put.elapsed() >= every);
        if let (true, Ok(text)) =
            (is_due || !memory.only_extends(&before.memory), serde_json::to_string(&memory))
            && matches!(timeout(TIMEOUT, source.put(&key(&archive.target), &text)).await, Ok(Ok(true)))
        {
            self.last_put = Some(Instant::now());
        }
    }
}
