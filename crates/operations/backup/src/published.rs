//! The answers of members whose client URLs serve no HTTP, because they have `--listen-client-http-urls`. Commands
//! cannot fetch their pages, so these members keep their answer in a key, for as long as they live.

use std::{convert::Infallible, time::Duration};

use bytes::Bytes;
use client::{Client, Session};
use proto::etcdserverpb as pb;
use tokio::time::Instant;

use crate::{MemberAnswer, Summary, error::Result};

/// Prefix of the keys. The id of the lease follows.
const KEYS: &str = "mainstay/backup/answers/";
/// Seconds for which an answer outlives its member.
const LEASE_SECS: i64 = 10;
/// Time between two looks at the member's answer, and between two attempts.
const PAUSE: Duration = Duration::from_secs(1);
/// Time between two looks at the key, which a deletion of all keys takes with it.
const CHECK_EVERY: Duration = Duration::from_secs(10);

/// Keeps `answer` in the cluster, and retries after errors.
pub async fn publish(settings: &client::Settings, answer: impl Fn() -> Option<MemberAnswer>) -> Infallible {
    loop {
        // The writer reports why the cluster cannot be reached.
        let _ = publish_in_session(settings, &answer).await;
        tokio::time::sleep(PAUSE).await;
    }
}

async fn publish_in_session(
    settings: &client::Settings,
    answer: &impl Fn() -> Option<MemberAnswer>,
) -> Result<()> {
    let client = Client::open(settings).await?;
    let session = Session::open(&client, LEASE_SECS).await?;
    let mut published = None;
    let mut checked = Instant::now();
    while tokio::time::timeout(PAUSE, session.expired()).await.is_err() {
        let Some(mut answer) = answer() else { continue };
        // Each put is a change that must be backed up, so only a new verdict is written, without times that pass.
        let cause = answer.summary.obstacle.as_ref().map(|obstacle| obstacle.cause);
        let essence = Some((answer.writes, answer.summary.verdict, answer.summary.lineage, cause));
        let key = Bytes::from(format!("{KEYS}{:x}", session.lease()));
        if checked.elapsed() >= CHECK_EVERY {
            checked = Instant::now();
            let request = pb::RangeRequest { key: key.clone(), serializable: true, ..Default::default() };
            if client.range(request).await?.kvs.iter().all(|pair| pair.lease == 0) {
                published = None;
            }
        }
        if essence == published {
            continue;
        }
        answer.summary =
            Summary { details: Vec::new(), from: None, until: None, revision: None, ..answer.summary };
        let lease = session.lease();
        let value = serde_json::json!(answer).to_string().into_bytes().into();
        client.put(pb::PutRequest { key, value, lease, ..Default::default() }).await?;
        published = essence;
    }
    Ok(())
}

/// The newest answer that each member has published.
///
/// # Errors
/// If the cluster does not answer, or the user may not read the keys.
pub async fn published(client: &Client) -> Result<Vec<MemberAnswer>> {
    let range_end = client::prefix_end(KEYS.as_bytes()).into();
    let request =
        pb::RangeRequest { key: KEYS.as_bytes().into(), range_end, serializable: true, ..Default::default() };
    let mut pairs = client.range(request).await?.kvs;
    // Without a lease, it is the copy of an answer from another cluster or an earlier time.
    pairs.retain(|pair| pair.lease != 0);
    pairs.sort_unstable_by_key(|pair| std::cmp::Reverse(pair.mod_revision));
    let mut answers: Vec<MemberAnswer> =
        pairs.iter().filter_map(|pair| serde_json::from_slice(&pair.value).ok()).collect();
    // A member that has restarted has two keys for a while.
    answers.sort_by(|one, other| one.member.cmp(&other.member));
    answers.dedup_by(|one, other| one.member == other.member);
    Ok(answers)
}
