//! The cache behind a gRPC proxy. Mainstay's proxy forwards the progress of a watch, and etcd's does not.

use std::{path::Path, process::Command, time::Duration};

use mainstay_cache::Options;
use mainstay_client::Error;
use starter::Process;

use crate::library::{connect, etcd::upstream, with_server};

/// A running proxy. Dropping it kills the process.
pub(super) struct Proxy {
    process: Process,
    pub(super) address: String,
}

impl Proxy {
    /// Starts a proxy, and waits until it listens.
    pub(super) async fn start(binary: &Path, server: &str) -> Proxy {
        loop {
            let address = starter::ports::free(1).unwrap()[0].to_string();
            let mut command = Command::new(binary);
            command.args(["grpc-proxy", "start", "--endpoints", server, "--listen-addr", &address]);
            let mut proxy = Proxy { process: Process::start(&mut command).unwrap(), address };
            // The port was free shortly before. If another test's server has taken it, a connection would reach that
            // server, and the proxy exits. So only the log tells who listens.
            while proxy.process.status().is_none() {
                if proxy.process.log().contains("listening for gRPC proxy client requests") {
                    return proxy;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    }
}

#[test]
fn the_latest_state_comes_through_our_proxy() {
    if e2e::binary::is_etcd() {
        return;
    }
    with_server(&[], async |address| {
        let proxy = Proxy::start(e2e::binary::mainstay(), &address).await;
        let client = connect(&proxy.address).await;
        let other = connect(&address).await;
        let cache = Options::new().open(&client, "app/").await.unwrap();
        for round in 0..5 {
            other.put("app/a", round.to_string()).await.unwrap();
            let elsewhere = other.put("other", "1").await.unwrap();
            let latest = cache.latest().await.unwrap();
            assert!(latest.revision() >= elsewhere);
            assert_eq!(latest.get("app/a").unwrap().value, round.to_string().as_str());
        }
    });
}

#[test]
fn a_proxy_without_progress_is_reported() {
    let Some(binary) = upstream("etcd-3.7") else { return };
    with_server(&[], async |address| {
        let proxy = Proxy::start(&binary, &address).await;
        let client = connect(&proxy.address).await;
        let other = connect(&address).await;
        let cache = Options::new().wait_max(Duration::from_millis(500)).open(&client, "app/").await.unwrap();
        other.put("other", "1").await.unwrap();
        // Only the first read has to wait to learn that the proxy forwards no progress.
        for _ in 0..2 {
            let latest = cache.latest().await;
            assert!(
                matches!(&latest, Err(Error::Unsupported { reason }) if reason.contains("proxy")),
                "{latest:?}"
            );
        }
        // Changes below the prefix still arrive.
        let mut follower = cache.follow(cache.any().revision());
        let written = other.put("app/a", "1").await.unwrap();
        assert_eq!(follower.next().await.unwrap().revision, written);
        assert_eq!(cache.at_least(written).await.unwrap().len(), 1);
        assert_eq!(cache.latest().await.unwrap().len(), 1);
    });
}
