//! Asks about many leases. The API has only a call for one.

use proto::etcdserverpb as pb;
use tokio::task::JoinSet;

use crate::{Client, Error};

/// Maximum number of calls that run at the same time.
const CALLS_MAX: usize = 64;

impl Client {
    /// [`Client::lease_time_to_live`] for each id, in their order. The calls overlap.
    ///
    /// # Errors
    /// The error of a call that has failed.
    pub async fn leases_time_to_live(
        &self,
        ids: &[i64],
        keys: bool,
    ) -> Result<Vec<pb::LeaseTimeToLiveResponse>, Error> {
        let mut tasks = JoinSet::new();
        for (position, share) in ids.chunks(ids.len().div_ceil(CALLS_MAX).max(1)).enumerate() {
            let (client, share) = (self.clone(), share.to_vec());
            tasks.spawn(async move {
                let mut replies = Vec::new();
                for id in share {
                    replies.push(client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys }).await?);
                }
                Ok::<_, Error>((position, replies))
            });
        }
        let mut shares = Vec::new();
        while let Some(ended) = tasks.join_next().await {
            match ended {
                Ok(share) => shares.push(share?),
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // Only a runtime that shuts down cancels these tasks, and it drops the caller too.
                Err(_) => std::future::pending().await,
            }
        }
        shares.sort_unstable_by_key(|(position, _)| *position);
        Ok(shares.into_iter().flat_map(|(_, replies)| replies).collect())
    }
}
