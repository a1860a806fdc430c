//! Leases and sessions, and the clean-up after dropped futures.

use std::time::{Duration, Instant};

use e2e::client::Client;
use mainstay_client::{Error, Keys, Session, Settings};
use proto::etcdserverpb as pb;
use tokio::time::timeout;

use crate::{
    library::{connect, with_server},
    relay::Relay,
};

/// Queries a server without the crate under test, on a separate thread that may block.
pub(crate) fn beside<T: Send>(address: &str, ask: impl FnOnce(&Client) -> T + Send) -> T {
    let address = address.parse().unwrap();
    std::thread::scope(|scope| scope.spawn(|| ask(&Client::connect(address))).join().unwrap())
}

#[test]
fn a_session_lives_as_long_as_its_owner() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let direct = connect(&address).await;
        let mut session = outlive_ttl(&relay, Duration::from_secs(4)).await;
        if session.is_none() {
            // A busy machine may stall for longer than the first TTL, so retry with a TTL three times as long.
            session = outlive_ttl(&relay, Duration::from_secs(12)).await;
        }
        let session = session.expect("both were lost");
        assert!(!session.is_lost() && direct.get("a").await.unwrap().is_some());

        let clone = session.clone();
        drop(session);
        assert!(direct.get("a").await.unwrap().is_some());
        let mut watch = direct.watch("a").await.unwrap();
        drop(clone);
        assert!(watch.next().await.unwrap().events[0].entry().is_none());
    });
}

/// Opens a session with a key, and breaks its connections until it has lived longer than its TTL. Returns
/// `None` if the session is lost.
async fn outlive_ttl(relay: &Relay, ttl: Duration) -> Option<Session> {
    let client = connect(relay.address()).await;
    let session = client.session(ttl).await.unwrap();
    client.put("a", "1").lease(&session).await.unwrap();
    let begun = Instant::now();
    while begun.elapsed() < ttl * 6 / 5 {
        relay.cut();
        if timeout(Duration::from_millis(700), session.lost()).await.is_ok() {
            return None;
        }
    }
    Some(session)
}

#[test]
fn a_revoked_lease_is_reported_as_lost() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let session = client.session(Duration::from_secs(2)).await.unwrap();
        client.put("a", "1").lease(&session).await.unwrap();
        let _held = session.lock("m").await.unwrap();
        let request = pb::LeaseRevokeRequest { id: session.id().0 };
        beside(&address, |direct| direct.ok(request));
        session.lost().await;
        assert!(session.is_lost());
        assert!(matches!(client.put("a", "1").lease(&session).await, Err(Error::LeaseNotFound)));
        // Locking with a lost session fails instead of waiting forever, even if the same session already
        // holds the lock.
        for name in ["m", "free"] {
            assert!(matches!(session.lock(name).await, Err(Error::Lost { .. })), "{name}");
        }
        assert_eq!(client.range(Keys::all()).count().await.unwrap(), 0);
    });
}

#[test]
fn a_refused_lock_does_not_keep_its_session_alive() {
    with_server(&["--bcrypt-cost=4"], async |address| {
        let name = "guest".to_owned();
        let password = "p".to_owned();
        let guest = pb::AuthUserAddRequest { name, password, ..Default::default() };
        beside(&address, |direct| direct.ok(guest));
        enable_users(&address, "root", "p");
        let login = Settings::new([&address]).login("guest", "p");
        let client = mainstay_client::Client::connect(login).await.unwrap();
        let session = client.session(Duration::from_secs(600)).await.unwrap();
        let refused = session.lock("m").await;
        assert!(matches!(refused, Err(Error::PermissionDenied)), "{refused:?}");
        drop(session);

        let root = pb::AuthenticateRequest { name: "root".to_owned(), password: "p".to_owned() };
        let token = beside(&address, |direct| direct.ok(root).token);
        let lives = |direct: &Client| {
            !direct.with("token", token.as_bytes()).ok(pb::LeaseLeasesRequest {}).leases.is_empty()
        };
        // The lease is revoked in the background, on a runtime that this thread drives.
        while beside(&address, lives) {
            assert!(client.get("a").await.is_err());
        }
    });
}

#[test]
fn a_dropped_future_leaves_no_lease() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        let mut dropped = 0;
        for micros in (0..40).map(|step| step * 50) {
            let asked = client.lease(Duration::from_secs(600));
            match timeout(Duration::from_micros(micros), asked).await {
                Ok(lease) => lease.unwrap().revoke().await.unwrap(),
                Err(_) => dropped += 1,
            }
        }
        assert!(dropped > 0);
        // The lease is revoked in the background, on a runtime that this thread drives.
        while beside(&address, |direct| !direct.ok(pb::LeaseLeasesRequest {}).leases.is_empty()) {
            client.get("a").await.unwrap();
        }
    });
}

/// Enables authentication.
pub(crate) fn enable_users(address: &str, name: &str, password: &str) {
    let user = name.to_owned();
    let role = "root".to_owned();
    let password = password.to_owned();
    beside(address, |direct| {
        direct.ok(pb::AuthUserAddRequest { name: user.clone(), password, ..Default::default() });
        direct.ok(pb::AuthRoleAddRequest { name: role.clone() });
        direct.ok(pb::AuthUserGrantRoleRequest { user, role });
        direct.ok(pb::AuthEnableRequest {});
    });
}

/// Disables and enables authentication, which invalidates all tokens.
pub(crate) fn end_tokens(address: &str, name: &str, password: &str) {
    let login = pb::AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
    beside(address, |direct| {
        let token = direct.ok(login).token;
        direct.with("token", token.as_bytes()).ok(pb::AuthDisableRequest {});
        direct.ok(pb::AuthEnableRequest {});
    });
}
