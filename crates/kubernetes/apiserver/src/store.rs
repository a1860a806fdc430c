//! The store: a client, and a local cache of all objects.

use std::time::Duration;

use mainstay_cache::{Cache, Options, Snapshot};
use mainstay_client::{Client, Error, Revision};

use crate::{
    catalog::Storage,
    status::{Result, Status},
};

/// How long past changes are kept for watches that resume, and their maximum size in bytes.
const HISTORY: Duration = Duration::from_secs(300);
const HISTORY_BYTES: usize = 128 << 20;
/// How long a request waits for a revision that the cache has not reached.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The client and the cache of the objects below one prefix.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(crate) client: Client,
    pub(crate) cache: Cache,
    /// With a leading slash and without a trailing one.
    prefix: String,
}

/// The state of the store that a list shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum At {
    /// The current state, which includes all earlier writes.
    Latest,
    /// The state of the cache, which can be a little old.
    Any,
    /// Any state that is at least as new as this revision.
    NotOlder(i64),
    Exactly(i64),
}

impl Store {
    pub(crate) async fn open(client: Client, prefix: &str) -> std::result::Result<Store, Error> {
        let options = Options::new().history(HISTORY, HISTORY_BYTES).wait_max(WAIT_MAX);
        let cache = options.open(&client, format!("{prefix}/")).await?;
        Ok(Store { client, cache, prefix: prefix.to_owned() })
    }

    /// Checks that the store answers. The read is linearizable, so a quorum has to respond.
    pub(crate) async fn answers(&self) -> std::result::Result<(), Error> {
        self.client.get(self.own_key("health")).await.map(drop)
    }

    /// The key prefix of a resource's objects, in one namespace or in all of them.
    pub(crate) fn prefix_of(&self, storage: &Storage, namespace: &str) -> String {
        match namespace {
            "" => format!("{}/{}/", self.prefix, storage.path),
            _ => format!("{}/{}/{namespace}/", self.prefix, storage.path),
        }
    }

    /// The key of an object. The namespace is empty for cluster-scoped objects.
    pub(crate) fn key(&self, storage: &Storage, namespace: &str, name: &str) -> String {
        self.prefix_of(storage, namespace) + name
    }

    /// A key for data of this server that is not an object.
    pub(crate) fn own_key(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    /// # Errors
    /// `Expired` if the revision has been compacted, `Timeout` if the cache does not reach it in time.
    pub(crate) async fn state(&self, at: At) -> Result<Snapshot> {
        let (state, wanted) = match at {
            At::Latest => (self.cache.latest().await, 0),
            At::Any => return Ok(self.cache.any()),
            At::NotOlder(revision) => (self.cache.at_least(Revision(revision)).await, revision),
            At::Exactly(revision) => (self.cache.exactly(Revision(revision)).await, revision),
        };
        state.map_err(|error| match error {
            Error::Unavailable { .. } if wanted > self.cache.any().revision().0 => {
                Status::too_large_version(wanted, self.cache.any().revision().0)
            }
            Error::Compacted { oldest } => {
                Status::expired(format!("too old resource version: {wanted} ({oldest})"))
            }
            other => other.into(),
        })
    }
}
