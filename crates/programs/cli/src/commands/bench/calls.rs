//! Sends requests at full speed, with a client that is much cheaper than the normal client.

use std::{
    rc::Rc,
    time::{Duration, Instant},
};

use bytes::Buf;
use client::{Client, Endpoint, Error};
use prost::Message;
use proto::etcdserverpb as pb;
use tokio::time::timeout;

use super::{Kind, Load};
use crate::{
    fail::{Done, Failed},
    output,
};

const RANGE: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";
const TXN: &str = "/etcdserverpb.KV/Txn";
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";

/// A connection to one member.
#[derive(Clone)]
pub(super) struct Caller {
    client: load_client::Client,
    timeout: Duration,
}

impl Caller {
    /// Opens `count` connections with the settings and credentials of `first`, rotating through its endpoints.
    /// Endpoints that do not serve requests are skipped, unless none of them does.
    pub(super) async fn connect_all(first: &Client, load: &Load, count: usize) -> Done<Vec<Caller>> {
        let mut endpoints = first.settings().endpoints.clone();
        let mut callers = Vec::new();
        while callers.len() < count {
            let next = callers.len() % endpoints.len();
            match Caller::connect(first, load, &endpoints[next]).await {
                Ok(caller) => callers.push(caller),
                Err(failed) if endpoints.len() == 1 => return Err(failed),
                Err(failed) => {
                    output::eprint_text(&format!(
                        "Warning: {} is left out: {}\n",
                        endpoints.remove(next),
                        failed.what
                    ));
                }
            }
        }
        Ok(callers)
    }

    async fn connect(first: &Client, load: &Load, endpoint: &str) -> Done<Caller> {
        let settings = first.settings();
        let endpoint = Endpoint::parse(endpoint, settings.secure)?;
        let socket = client::connect(&endpoint, settings, b"h2").await?;
        // The header table only takes static strings. Leaking is fine, because the program exits after this run.
        let authority = if endpoint.socket.is_some() { "localhost" } else { &*endpoint.authority.leak() };
        let mut client = load_client::Client::new(socket, authority, endpoint.secure, load_client::WINDOW);
        if let Some(token) = first.token() {
            client = client.with_token(&token);
        }
        let caller = Caller { client, timeout: settings.request_timeout.unwrap_or(Duration::MAX) };
        // A learner refuses this, and so does a member without a leader.
        caller.send(RANGE, &Load::get(load.key(0))).await?;
        Ok(caller)
    }

    /// Makes one request after the other, until the load has none left.
    pub(super) async fn work(self, load: Rc<Load>) -> Done {
        let mut begun = Instant::now();
        while load.take() {
            match load.kind {
                Kind::Put => self.send(PUT, &load.put(load.draw())).await?,
                Kind::Get => self.send(RANGE, &Load::get(load.draw())).await?,
                Kind::List => self.send(RANGE, &load.all()).await?,
                Kind::Txn => {
                    let key = load.draw();
                    let now: pb::RangeResponse = self.ask(RANGE, &Load::get(key.clone())).await?;
                    self.send(TXN, &load.update(key, now.kvs.first().map_or(0, |pair| pair.mod_revision)))
                        .await?;
                }
                Kind::Lease => {
                    let granted: pb::LeaseGrantResponse =
                        self.ask(GRANT, &pb::LeaseGrantRequest { ttl: 600, id: 0 }).await?;
                    load.leases.borrow_mut().push(granted.id);
                }
                Kind::Watch | Kind::Everyday => {
                    unreachable!("these benchmarks use the normal client, not the load client")
                }
            }
            let ended = Instant::now();
            load.finished(ended - begun);
            begun = ended;
        }
        Ok(())
    }

    /// Makes a call, and discards its reply.
    async fn send(&self, path: &'static str, request: &impl Message) -> Done {
        checked(timeout(self.timeout, self.client.count(path, &request.encode_to_vec())).await.ok()).map(drop)
    }

    async fn ask<R: Message + Default>(&self, path: &'static str, request: &impl Message) -> Done<R> {
        let mut reply =
            checked(timeout(self.timeout, self.client.call(path, &request.encode_to_vec())).await.ok())?;
        reply.advance(load_client::PREFIX.min(reply.len()));
        R::decode(reply).map_err(|error| Failed::new(format!("the reply to {path} is invalid: {error}")))
    }
}

/// Reports a failure like any other command does. `None` means a timeout.
fn checked<T>(answer: Option<Result<T, load_client::Error>>) -> Done<T> {
    let answer = answer.ok_or(Error::TimeUp(None))?;
    Ok(answer.map_err(|error| Error::from(client::Status::new(error.code.into(), error.text)))?)
}
