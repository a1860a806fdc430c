//! The requests that a backup sends to the cluster.

use std::{
    io::Write,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use client::{Client, Reason, Replies};
use proto::{etcdserverpb as pb, mvccpb};

use snapshots::LocalFile;
use types::ClusterId;

use crate::{
    HashRecord, Time,
    decide::{feed, users::UsersVersion},
    error::{Error, Result, file},
};

/// Timeout for requests that make a member read all its keys.
const HASH_TIMEOUT: Duration = Duration::from_secs(600);

/// A client for the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) client: Client,
    /// If set, the member answers from its own data, which may be behind, and nothing is written to the cluster.
    pub(crate) is_without_quorum: bool,
}

/// The `UsersVersion`, and the raft index just before it was read.
pub(crate) type UsersSeen = (UsersVersion, Option<u64>);

/// The newest revision of a cluster at a time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Now {
    pub(crate) time: Time,
    pub(crate) revision: i64,
    pub(crate) cluster: ClusterId,
}

/// The current time of the system clock.
pub fn now() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

impl Source {
    pub(crate) fn new(client: Client) -> Source {
        Source { client, is_without_quorum: false }
    }

    /// The same client, for a cluster that has no quorum.
    pub(crate) fn without_quorum(&self) -> Source {
        Source { is_without_quorum: true, ..self.clone() }
    }

    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse> {
        Ok(self.client.range(pb::RangeRequest { serializable: self.is_without_quorum, ..request }).await?)
    }

    /// A client with a long timeout, for [`Source::hash`] and [`Source::snapshot`]: their duration grows with the number of
    /// keys. Keepalives detect members that have failed.
    pub(crate) async fn without_timeout(settings: &client::Settings) -> Result<Source> {
        let settings = client::Settings { request_timeout: Some(HASH_TIMEOUT), ..settings.clone() };
        Ok(Source::new(Client::open(&settings).await?))
    }

    /// The newest revision, from a linearizable read if there is a quorum. The time is taken after the answer, so the revision existed at that
    /// time.
    pub(crate) async fn ask(&self) -> Result<Now> {
        let request = pb::RangeRequest { key: vec![0].into(), count_only: true, ..Default::default() };
        let header = self.range(request).await?.header.unwrap_or_default();
        Ok(Now { time: now(), revision: header.revision, cluster: ClusterId(header.cluster_id) })
    }

    /// The value of a key; `None` if it does not exist.
    pub(crate) async fn value(&self, key: &str) -> Result<Option<Bytes>> {
        Ok(self.pair(key.as_bytes()).await?.map(|kv| kv.value))
    }

    /// A key with its value and its revisions; `None` if it does not exist.
    pub(crate) async fn pair(&self, key: &[u8]) -> Result<Option<mvccpb::KeyValue>> {
        let request = pb::RangeRequest { key: key.to_vec().into(), ..Default::default() };
        Ok(self.range(request).await?.kvs.pop())
    }

    /// The value that a key had at a revision; `None` if it did not exist, or the cluster lacks the revision.
    pub(crate) async fn value_at(&self, key: &str, revision: i64) -> Result<Option<Bytes>> {
        let request = pb::RangeRequest { key: key.to_owned().into(), revision, ..Default::default() };
        match self.range(request).await {
            Err(Error::Cluster(error))
                if matches!(error.reason(), Some(Reason::Compacted | Reason::FutureRevision)) =>
            {
                Ok(None)
            }
            read => Ok(read?.kvs.pop().map(|kv| kv.value)),
        }
    }

    /// The revision that last changed a key, and the row that it wrote; `None` if the key does not exist.
    pub(crate) async fn row(&self, key: &[u8]) -> Result<Option<(i64, Vec<u8>)>> {
        Ok(self.pair(key).await?.map(|kv| (kv.mod_revision, feed::row(&kv, false).row)))
    }

    /// Writes a key. Returns `false` if an alarm or a lost quorum blocks writes: such a cluster must still be backed up.
    pub(crate) async fn put(&self, key: &str, value: &str) -> Result<bool> {
        if self.is_without_quorum {
            return Ok(false);
        }
        let key = key.to_owned().into_bytes().into();
        let value = value.to_owned().into_bytes().into();
        match self.client.put(pb::PutRequest { key, value, ..Default::default() }).await {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.reason(), Some(Reason::NoSpace | Reason::Corrupt)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// A member's hash over all changes up to a revision; `None` if the member has compacted the revision, or has not reached
    /// it.
    pub(crate) async fn hash(&self, revision: i64) -> Result<Option<HashRecord>> {
        match self.client.hash_kv(pb::HashKvRequest { revision }).await {
            Ok(reply) => {
                let pb::HashKvResponse { hash, compact_revision: compacted, .. } = reply;
                Ok(Some(HashRecord { time: now(), revision, compacted, hash }))
            }
            Err(error) if matches!(error.reason(), Some(Reason::Compacted | Reason::FutureRevision)) => {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The granted TTL of a lease in seconds; 0 if the lease no longer exists.
    pub(crate) async fn granted(&self, id: i64) -> Result<i64> {
        let reply = self.client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: false }).await?;
        Ok(reply.granted_ttl)
    }

    /// The granted TTLs of leases.
    pub(crate) async fn all_granted(&self, ids: &[i64]) -> Result<Vec<(i64, i64)>> {
        let replies = self.client.leases_time_to_live(ids, false).await?;
        Ok(ids.iter().zip(replies).map(|(id, reply)| (*id, reply.granted_ttl)).collect())
    }

    /// The ids of all leases.
    pub(crate) async fn leases(&self) -> Result<Vec<i64>> {
        let reply = self.client.lease_leases(pb::LeaseLeasesRequest {}).await?;
        Ok(reply.leases.iter().map(|lease| lease.id).collect())
    }

    /// See [`Seal::quota`](crate::Seal::quota). etcd 3.5 does not report it.
    pub(crate) async fn quota(&self) -> Option<i64> {
        let status = self.client.status(pb::StatusRequest {}).await.ok()?;
        Some(status.db_size_quota).filter(|quota| *quota != 0)
    }

    /// Reads the `UsersVersion`, which adds an entry to the cluster's log. If the cluster seems idle, pass the previous
    /// result as `last`. That result is reused if the log has gained no entry since, apart from the entry that its own
    /// read added.
    pub(crate) async fn users(&self, is_idle: bool, last: Option<UsersSeen>) -> Result<UsersSeen> {
        let index =
            if is_idle { Some(self.client.status(pb::StatusRequest {}).await?.raft_index) } else { None };
        if let Some(last) =
            last.filter(|(_, before)| index.is_some() && before.map(|before| before + 1) == index)
        {
            return Ok(last);
        }
        let status = self.client.auth_status(pb::AuthStatusRequest {}).await?;
        Ok((UsersVersion { revision: status.auth_revision, is_enabled: status.enabled }, index))
    }

    /// Writes a member's snapshot to a file. Calls `on_progress` with the bytes received and the bytes left. Returns the time
    /// at which the first chunk arrived.
    pub(crate) async fn snapshot(
        &self,
        to: &LocalFile,
        mut on_progress: impl FnMut(u64, u64),
    ) -> Result<Time> {
        let mut pieces: Replies<pb::SnapshotResponse> = self.client.snapshot().await?;
        let mut out = to.create().map_err(file(&to.path))?;
        let mut begun = None;
        let mut bytes = 0;
        let mut has_digest = false;
        while let Some(piece) = pieces.next().await? {
            begun.get_or_insert_with(now);
            out.write_all(&piece.blob).map_err(file(&to.path))?;
            // The last chunk is the digest of all previous chunks. It is compared when the file is read back.
            has_digest = piece.blob.len() as u64 == snapshots::digest::DIGEST_LEN;
            bytes += piece.blob.len() as u64;
            on_progress(bytes, piece.remaining_bytes);
        }
        // A connection that ends early can look like the end of the snapshot.
        if !has_digest {
            return Err(Error::Damaged(format!(
                "the snapshot of the member ended too early, after {bytes} bytes"
            )));
        }
        Ok(begun.unwrap_or_else(now))
    }
}
