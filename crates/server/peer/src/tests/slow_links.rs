//! Links on which a new connection carries its first byte after more than the dial timeout. etcd serves on them.

use std::{net::SocketAddr, time::Duration};

use node::{PeerAddress, Peers};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use super::{
    harness::{DIAL_TIMEOUT, TestMember, until},
    messages::secure_pair,
};
use crate::{Confirmation, confirm};

/// Lets `from` reach `to` only by a slow link.
fn link(from: &mut TestMember, to: &TestMember) {
    let runtime = &to.transport.shared().runtime;
    let relay = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = to.url.replace(&to.address.to_string(), &relay.local_addr().unwrap().to_string());
    let address = to.address;
    runtime.spawn(async move {
        while let Ok((near, _)) = relay.accept().await {
            tokio::spawn(forward_late(near, address));
        }
    });
    from.transport.set_peers(vec![PeerAddress { id: to.id, urls: vec![url] }]);
}

async fn forward_late(mut near: TcpStream, address: SocketAddr) -> std::io::Result<(u64, u64)> {
    tokio::time::sleep(DIAL_TIMEOUT + Duration::from_millis(200)).await;
    copy_bidirectional(&mut near, &mut TcpStream::connect(address).await?).await
}

#[test]
fn a_slow_handshake_opens_the_streams() {
    let [mut a, mut b] = secure_pair();
    b.knows(&[&a]);
    link(&mut a, &b);
    b.wait_streams(&a);
}

#[test]
fn a_slow_member_is_waited_for_only_if_the_request_has_a_proof() {
    let (mut a, b) = (TestMember::start(0xa), TestMember::start(0xb));
    link(&mut a, &b);
    let shared = a.transport.shared();
    let peer = shared.peer(b.id.0).unwrap();
    let answer = |proof| shared.runtime.block_on(confirm::by_member(shared, &peer, proof));
    let proof = b.transport.shared().config.secret.proof(a.id);
    assert_eq!(answer(None), Confirmation::Failed("it does not answer in time".into()));
    until("the member confirms", || answer(Some(&proof)) == Confirmation::Confirmed);
}
