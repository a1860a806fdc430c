//! The member list for clients. With `--advertise-client-url`, it contains the proxies instead of the
//! members.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use client::{Client, Session, prefix_end};
use os::IgnorePoison;
use prost::Message;
use proto::{
    etcdserverpb::{
        Member, MemberListResponse, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
        request_op::Request,
    },
    mvccpb::{KeyValue, event::EventType},
};
use telemetry::log;
use tokio::{sync::watch::Receiver, time::sleep};

use super::{Proxy, namespace::Namespace};

/// Pause after a failure to register or to read the registrations.
const PAUSE: Duration = Duration::from_secs(1);

/// The addresses of this proxy and of the other proxies.
pub(crate) struct Members {
    /// `--advertise-client-url`; if empty, clients see the members of the cluster.
    advertised: String,
    /// `--resolver-prefix`; if empty, the proxy does not register.
    prefix: String,
    /// Registrations by key.
    registered: Mutex<BTreeMap<Bytes, Member>>,
}

/// A registration in the format of etcd's resolvers.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Update {
    #[serde(default)]
    op: u8,
    #[serde(default)]
    addr: String,
    #[serde(default)]
    metadata: serde_json::Value,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Metadata {
    name: String,
}

impl Members {
    pub(crate) fn new(advertised: &str, prefix: &str) -> Members {
        Members { advertised: advertised.to_owned(), prefix: prefix.to_owned(), registered: Mutex::default() }
    }

    /// The member list for clients, or `None` if they should see the cluster's real member list.
    pub(crate) fn list(&self) -> Option<Bytes> {
        if self.advertised.is_empty() {
            return None;
        }
        let registered = self.registered.lock().ignore_poison();
        let mut members: Vec<Member> = registered.values().cloned().collect();
        if members.is_empty() {
            members.push(member(os::net::host_name(), self.advertised.clone()));
        }
        Some(MemberListResponse { members, ..Default::default() }.encode_to_vec().into())
    }

    fn folder(&self, namespace: &Namespace) -> Bytes {
        namespace.key(format!("{}/", self.prefix).as_bytes())
    }

    fn put(&self, pair: KeyValue) {
        match read(&pair.value) {
            Ok(member) => {
                self.registered.lock().ignore_poison().insert(pair.key, member);
            }
            Err(error) => log!(Warn, "unmarshal endpoint update failed",
                "key" => String::from_utf8_lossy(&pair.key).into_owned(), "error" => error.to_string()),
        }
    }

    fn remove(&self, key: &Bytes) {
        self.registered.lock().ignore_poison().remove(key);
    }
}

fn member(name: String, url: String) -> Member {
    Member { name, client_ur_ls: vec![url], ..Default::default() }
}

fn read(value: &[u8]) -> serde_json::Result<Member> {
    let update: Update = serde_json::from_slice(value)?;
    // The metadata is a string that contains JSON.
    let metadata: Metadata = serde_json::from_str(update.metadata.as_str().unwrap_or_default())?;
    Ok(member(metadata.name, update.addr))
}

fn registration(name: String, url: &str) -> serde_json::Result<Vec<u8>> {
    let metadata = serde_json::to_string(&Metadata { name })?.into();
    serde_json::to_vec(&Update { op: 0, addr: url.to_owned(), metadata })
}

/// Registers this proxy below `--resolver-prefix` while it runs, with a lease of `ttl` seconds. Revokes the
/// lease when `stopped` is set.
pub(crate) async fn register(proxy: Arc<Proxy>, ttl: i64, mut stopped: Receiver<bool>) {
    loop {
        let client = proxy.store.upstream.client(proxy.store.upstream.background());
        let session = match register_once(&proxy, &client, ttl).await {
            Ok(session) => session,
            Err(error) => {
                log!(Warn, "failed to create a session", "error" => error.to_string());
                tokio::select! {
                    () = sleep(PAUSE) => continue,
                    () = stops(&mut stopped) => return,
                }
            }
        };
        tokio::select! {
            () = session.expired() => {
                log!(Warn, "session expired; possible network partition or server restart");
                log!(Warn, "creating a new session to rejoin");
            }
            () = stops(&mut stopped) => {
                // If etcd cannot be reached, the lease expires by itself.
                let _ = session.close().await;
                return;
            }
        }
    }
}

async fn stops(stopped: &mut Receiver<bool>) {
    // An error means that the sender was dropped, which also requests a stop.
    let _ = stopped.wait_for(|stopped| *stopped).await;
}

async fn register_once(proxy: &Proxy, client: &Client, ttl: i64) -> Result<Session, client::Error> {
    let session = Session::open(client, ttl).await?;
    let Members { advertised, prefix, .. } = &proxy.members;
    let value = registration(os::net::host_name(), advertised)
        .map_err(|error| client::Error::Tls(error.to_string()))?;
    let put = PutRequest {
        key: proxy.store.namespace.key(format!("{prefix}/{advertised}").as_bytes()),
        value: value.into(),
        lease: session.lease(),
        ..Default::default()
    };
    let success = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
    client.txn_repeatable(TxnRequest { success, ..Default::default() }).await?;
    log!(Info, "registered session with lease", "addr" => advertised.clone(), "lease-ttl" => ttl);
    Ok(session)
}

/// Watches the registrations of all proxies.
pub(crate) async fn follow(proxy: Arc<Proxy>) {
    loop {
        if let Err(error) = follow_once(&proxy).await {
            log!(Warn, "watch failed", "target" => proxy.members.prefix.clone(), "error" => error.to_string());
        }
        sleep(PAUSE).await;
    }
}

async fn follow_once(proxy: &Proxy) -> Result<(), client::Error> {
    let client = proxy.store.upstream.client(proxy.store.upstream.background());
    let key = proxy.members.folder(&proxy.store.namespace);
    let range_end: Bytes = prefix_end(&key).into();
    let range = RangeRequest { key: key.clone(), range_end: range_end.clone(), ..Default::default() };
    let found = client.range(range).await?;
    proxy.members.registered.lock().ignore_poison().clear();
    found.kvs.into_iter().for_each(|pair| proxy.members.put(pair));
    let start_revision = found.header.map_or(0, |header| header.revision) + 1;
    let mut watch =
        client.watch(WatchCreateRequest { key, range_end, start_revision, ..Default::default() }).await?;
    while let Some(reply) = watch.next().await? {
        for event in reply.events {
            let Some(pair) = event.kv else { continue };
            if event.r#type == i32::from(EventType::Put) {
                proxy.members.put(pair);
            } else {
                proxy.members.remove(&pair.key);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registrations_are_etcds() {
        let value = registration("host".into(), "127.0.0.1:23790").expect("JSON");
        let text = r#"{"Op":0,"Addr":"127.0.0.1:23790","Metadata":"{\"name\":\"host\"}"}"#;
        assert_eq!(String::from_utf8(value.clone()).expect("text"), text);
        assert_eq!(read(&value).expect("a member"), member("host".into(), "127.0.0.1:23790".into()));
        for wrong in ["", "{}", r#"{"Addr":"a"}"#, r#"{"Metadata":"x"}"#] {
            assert!(read(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }

    #[test]
    fn without_registrations_the_proxy_is_the_member() {
        assert_eq!(Members::new("", "").list(), None);
        let members = Members::new("a:1", "p");
        let urls = |members: &Members| {
            let list = MemberListResponse::decode(members.list().expect("a list")).expect("a list");
            list.members.into_iter().flat_map(|member| member.client_ur_ls).collect::<Vec<_>>()
        };
        assert_eq!(urls(&members), ["a:1"]);
        let value = registration("other".into(), "b:1").expect("JSON").into();
        members.put(KeyValue { key: "p/b:1".into(), value, ..Default::default() });
        assert_eq!(urls(&members), ["b:1"]);
        members.remove(&"p/b:1".into());
        assert_eq!(urls(&members), ["a:1"]);
    }
}
