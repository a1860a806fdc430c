//! Information for tools: hashes, remaining lease times, and the state of authentication.

use std::time::Duration;

use crate::{
    Client, Error, Keys, LeaseId, Revision,
    call::{Method, STATUS},
    decide::retry::Class,
    wire,
};

/// A hash of all keys and their history, returned by [`Client::hash`]. If two members return the same hash
/// for the same revisions, their data is identical.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreHash {
    /// The hash.
    pub hash: u32,
    /// The last revision that the hash covers.
    pub revision: Revision,
    /// The revision of the last compaction. Older history is not covered.
    pub compacted: Revision,
}

/// The TTL of a lease, returned by [`Client::lease_times`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTimes {
    /// The TTL after the grant and after each renewal.
    pub granted: Duration,
    /// The remaining TTL.
    pub left: Duration,
}

/// The state of authentication, returned by [`Client::auth_status`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthStatus {
    /// Whether authentication is enabled.
    pub enabled: bool,
    /// The auth revision. It increases with each change of users, roles and permissions.
    pub revision: u64,
}

impl Client {
    /// The version of the member that responds, such as `3.6.1`.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn server_version(&self) -> Result<String, Error> {
        let method = Method { needs_leader: false, ..Method::new(STATUS, Class::Read) };
        Ok(self.call::<wire::Status>(method, &wire::Nothing {}).await?.version)
    }

    /// A hash of the responding member's data up to a revision; 0 means the current one.
    ///
    /// # Errors
    /// `Compacted` if that revision was compacted.
    pub async fn hash(&self, at: Revision) -> Result<StoreHash, Error> {
        let method = Method::new("/etcdserverpb.Maintenance/HashKV", Class::Read);
        match self.call::<wire::HashResponse>(method, &wire::HashRequest { revision: at.0 }).await {
            Ok(reply) => Ok(StoreHash {
                hash: reply.hash,
                revision: Revision(reply.hash_revision),
                compacted: Revision(reply.compact_revision.max(0)),
            }),
            Err(error) => Err(self.explain(error, &Keys::from("\0")).await),
        }
    }

    /// The TTL of a lease; `None` if it has expired.
    ///
    /// # Errors
    /// As for any read.
    pub async fn lease_times(&self, lease: impl Into<LeaseId>) -> Result<Option<LeaseTimes>, Error> {
        let method = Method::new("/etcdserverpb.Lease/LeaseTimeToLive", Class::Read);
        let reply: wire::LeaseTimes = self.call(method, &wire::LeaseId { id: lease.into().0 }).await?;
        let seconds = |count: i64| Duration::from_secs(count.unsigned_abs());
        Ok((reply.left >= 0)
            .then(|| LeaseTimes { granted: seconds(reply.granted), left: seconds(reply.left) }))
    }

    /// Whether authentication is enabled.
    ///
    /// # Errors
    /// As for any read.
    pub async fn auth_status(&self) -> Result<AuthStatus, Error> {
        let method = Method::new("/etcdserverpb.Auth/AuthStatus", Class::Read);
        let reply: wire::AuthStatus = self.call(method, &wire::Nothing {}).await?;
        Ok(AuthStatus { enabled: reply.enabled, revision: reply.revision })
    }
}
