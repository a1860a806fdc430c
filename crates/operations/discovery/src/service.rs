//! The client of a discovery service: a cluster in which the members of new clusters register.

use std::time::Duration;

use client::{Client, Error, Settings};
use proto::{
    etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest},
    mvccpb::event::EventType,
};
use telemetry::log;
use types::MemberId;

use crate::{
    error::DiscoveryError,
    registry::{self, Keys, Registry},
};

/// How many times the backoff between attempts doubles: it grows to 2^8 seconds. The number of attempts is unlimited,
/// because the service may start later.
const BACKOFF_DOUBLINGS_MAX: u32 = 8;
/// Delay after a watch ends, before the members are read again.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// Registers the member `id` and its URLs (`name=url,..`) under `token`, and waits until all members have registered.
/// Returns them in the format of `--initial-cluster`.
///
/// # Errors
/// See [`DiscoveryError`]. If the service does not respond, the request is retried indefinitely, at least every 256 s.
pub async fn join(
    settings: &Settings,
    token: &str,
    id: MemberId,
    own: &str,
) -> Result<String, DiscoveryError> {
    let endpoints = settings.endpoints.join(",");
    let joined = async {
        let mut service = Service { settings, client: None, keys: Keys::of(token), id };
        service.look().await?;
        service.register(own).await?;
        let mut found = service.look().await?;
        while found.registry.len() < found.size {
            service.wait(&mut found).await?;
        }
        let cluster = found.registry.initial_cluster(found.size);
        cluster::InitialCluster::parse(&cluster).map_err(|_| DiscoveryError::InvalidUrl)?;
        Ok(cluster)
    };
    match joined.await {
        Ok(cluster) => {
            log!(Info, "discovery joined cluster successfully",
                "discovery-token" => token.to_owned(), "discovery-endpoints" => endpoints, "cluster" => cluster.clone());
            Ok(cluster)
        }
        Err(error) => {
            let text = DiscoveryError::to_string(&error);
            log!(Error, "discovery failed to join cluster",
                "discovery-token" => token.to_owned(), "discovery-endpoints" => endpoints, "error" => text);
            Err(error)
        }
    }
}

struct Service<'a> {
    settings: &'a Settings,
    /// Opened on first use, because the login may have to be retried.
    client: Option<Client>,
    keys: Keys,
    id: MemberId,
}

/// The state of a token.
struct Found {
    size: usize,
    registry: Registry,
    revision: i64,
}

impl Service<'_> {
    async fn client(&mut self) -> Result<&Client, Error> {
        if self.client.is_none() {
            self.client = Some(Client::open(self.settings).await?);
        }
        Ok(self.client.as_ref().expect("it was opened above"))
    }

    /// Reads the token. Fails if there is no room for this member.
    async fn look(&mut self) -> Result<Found, DiscoveryError> {
        let mut pause = Pause::default();
        loop {
            match self.look_once().await? {
                Ok(found) if found.registry.has_room_for(&self.keys.member(self.id), found.size) => {
                    return Ok(found);
                }
                Ok(_) => return Err(DiscoveryError::Full),
                Err((what, error)) => pause.rest(what, "cluster status check", error).await?,
            }
        }
    }

    /// The inner error may be transient, and is subject to retries.
    async fn look_once(&mut self) -> Result<Result<Found, (&'static str, Error)>, DiscoveryError> {
        let size_key = self.keys.size();
        let prefix = self.keys.members();
        let client = match self.client().await {
            Ok(client) => client,
            Err(error) => return Ok(Err(("failed to get cluster size from discovery service", error))),
        };
        let request = RangeRequest { key: size_key.into(), ..RangeRequest::default() };
        let size = match client.range(request).await {
            Ok(reply) => match reply.kvs.first() {
                None => return Err(DiscoveryError::SizeNotFound),
                Some(kv) => registry::size(&kv.value)?,
            },
            Err(error) => return Ok(Err(("failed to get cluster size from discovery service", error))),
        };
        let range_end = after_prefix(&prefix).into();
        let request = RangeRequest { key: prefix.into(), range_end, ..RangeRequest::default() };
        Ok(match client.range(request).await {
            Ok(reply) => {
                let mut registry = Registry::default();
                reply.kvs.iter().for_each(|kv| registry.add(kv));
                let revision = reply.header.map_or(0, |header| header.revision);
                Ok(Found { size, registry, revision })
            }
            Err(error) => Err(("failed to get cluster members from discovery service", error)),
        })
    }

    async fn register(&mut self, own: &str) -> Result<(), DiscoveryError> {
        let key = self.keys.member(self.id);
        let mut pause = Pause::default();
        loop {
            let request =
                PutRequest { key: key.clone().into(), value: own.to_owned().into(), ..PutRequest::default() };
            let done = match self.client().await {
                Ok(client) => client.put(request).await,
                Err(error) => Err(error),
            };
            match done {
                Ok(_) => break,
                Err(error) => {
                    let what = "failed to register members itself to the discovery service";
                    pause.rest(what, "register member itself", error).await?;
                }
            }
        }
        log!(Info, "register member itself successfully", "memberKey" => key, "memberInfo" => own.to_owned());
        Ok(())
    }

    /// Waits for more members. If a watch breaks, the members are read again.
    async fn wait(&mut self, found: &mut Found) -> Result<(), DiscoveryError> {
        log!(Info, "waiting for peers from discovery service",
            "clusterSize" => found.size as u64, "found-peers" => found.registry.len() as u64);
        let prefix = self.keys.members();
        let create = WatchCreateRequest {
            range_end: after_prefix(&prefix).into(),
            key: prefix.into(),
            start_revision: found.revision + 1,
            ..WatchCreateRequest::default()
        };
        if self.follow(create, found).await.is_err() {
            // Avoids a busy loop if the service closes every watch immediately.
            tokio::time::sleep(WATCH_PAUSE).await;
            *found = self.look().await?;
        }
        if found.registry.len() >= found.size {
            log!(Info, "found all needed peers from discovery service",
                "clusterSize" => found.size as u64, "found-peers" => found.registry.len() as u64);
        }
        Ok(())
    }

    /// Handles events until all members have registered or the watch ends.
    async fn follow(&mut self, create: WatchCreateRequest, found: &mut Found) -> Result<(), Error> {
        let mut watch = self.client().await?.watch(create).await?;
        while found.registry.len() < found.size {
            let Some(reply) = watch.next().await? else { return Err(Error::TimeUp(None)) };
            for event in &reply.events {
                if let Some(kv) = event.kv.as_ref().filter(|_| event.r#type() == EventType::Put) {
                    found.registry.add(kv);
                }
            }
        }
        Ok(())
    }
}

/// The backoff between attempts.
#[derive(Default)]
struct Pause {
    tries: u32,
}

impl Pause {
    /// Waits before the next attempt. Fails if a retry cannot succeed.
    async fn rest(
        &mut self,
        what: &'static str,
        step: &'static str,
        error: Error,
    ) -> Result<(), DiscoveryError> {
        if matches!(error, Error::Endpoint { .. } | Error::Tls(_)) {
            return Err(error.into());
        }
        log!(Warn, what, "error" => error.to_string());
        self.tries = (self.tries + 1).min(BACKOFF_DOUBLINGS_MAX);
        let backoff = Duration::from_secs(1 << self.tries);
        log!(Warn, "retry connecting to discovery service",
            "reason" => step, "backoff" => log::duration(backoff));
        tokio::time::sleep(backoff).await;
        Ok(())
    }
}

/// The range end for all keys with `prefix`, which must end with an ASCII letter.
fn after_prefix(prefix: &str) -> Vec<u8> {
    let mut end = prefix.as_bytes().to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end
}
