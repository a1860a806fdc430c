//! Messages over streams, as separate requests, and over TLS.

use std::sync::Arc;

use consensus::{Message, MessageKind};
use node::{PeerAddress, PeerInput, Peers};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer},
    server::WebPkiClientVerifier,
};
use types::{ClusterId, MemberId, raft::Entry};

use super::harness::{Secure, TestMember, append, plain, until};

/// Every kind of message that needs no file. Together they use every field.
fn every_kind(from: &TestMember, to: &TestMember) -> Vec<Message> {
    let mut all = Vec::new();
    for (n, kind) in MessageKind::ALL.into_iter().enumerate() {
        if kind == MessageKind::Snapshot {
            continue;
        }
        let n = n as u64;
        let mut message = plain(kind, from, to, n + 1);
        if kind != MessageKind::Append {
            message.log_term = n;
            message.index = n * 1000;
            message.commit = n * 999;
            message.reject = n.is_multiple_of(2);
            message.reject_hint = u64::MAX - n;
            message.context = vec![7; n as usize].into();
        }
        if matches!(kind, MessageKind::Propose | MessageKind::ReadIndex | MessageKind::ReadIndexResp) {
            message.entries = vec![Entry { data: vec![9; 20].into(), ..Entry::default() }];
        }
        all.push(message);
    }
    all
}

/// Appends that continue the previous one, that skip entries, and that hold large entries.
fn appends(from: &TestMember, to: &TestMember) -> Vec<Message> {
    vec![
        append(from, to, 10, &[1, 0, 3]),
        append(from, to, 13, &[100]),
        append(from, to, 14, &[]),
        append(from, to, 14, &[8 << 20, 5]),
        append(from, to, 3, &[1 << 20]),
        append(from, to, 4, &[70_000, 60_000]),
    ]
}

fn by_kind(mut messages: Vec<Message>) -> Vec<Message> {
    // Appends use a dedicated connection, and order is only preserved within a connection.
    messages.sort_by_key(|message| message.kind);
    messages
}

fn exchange(a: &mut TestMember, b: &mut TestMember) {
    for _ in 0..2 {
        let mut sent = every_kind(a, b);
        sent.retain(|message| message.kind != MessageKind::Append);
        sent.extend(appends(a, b));
        a.transport.send(sent.clone());
        assert_eq!(by_kind(b.messages(sent.len())), by_kind(sent));
        std::mem::swap(a, b);
    }
}

#[test]
fn every_kind_arrives_over_streams_both_ways() {
    let mut a = TestMember::start(0xa);
    let mut b = TestMember::start(0xb);
    a.knows(&[&b]);
    b.knows(&[&a]);
    a.wait_streams(&b);
    b.wait_streams(&a);
    exchange(&mut a, &mut b);
    assert!(a.transport.active_since(b.id).is_some());
    assert!(a.transport.active_since(MemberId(99)).is_none());
}

#[test]
fn without_streams_messages_are_posted_and_the_sender_is_answered() {
    let mut a = TestMember::start(0xa);
    let b = TestMember::start(0xb);
    // `b` does not know `a`, so it refuses the dial, but learns which address to reply to.
    a.knows(&[&b]);
    for message in [plain(MessageKind::Vote, &a, &b, 7), append(&a, &b, 5, &[3 << 20])] {
        a.transport.send(vec![message.clone()]);
        assert_eq!(b.messages(1), [message]);
    }
    let answer = plain(MessageKind::VoteResp, &b, &a, 7);
    let mut b = b;
    b.transport.send(vec![answer.clone()]);
    assert_eq!(a.messages(1), [answer]);
    assert!(b.transport.active_since(a.id).is_none(), "it is not a member");
}

#[test]
fn connections_to_a_removed_member_are_closed() {
    let mut a = TestMember::start(0xa);
    let mut b = TestMember::start(0xb);
    a.knows(&[&b]);
    b.knows(&[&a]);
    a.wait_streams(&b);
    a.knows(&[]);
    a.transport.send(vec![plain(MessageKind::Heartbeat, &a, &b, 1)]);
    // After it is added again, messages arrive as before.
    a.knows(&[&b]);
    a.wait_streams(&b);
    let beat = plain(MessageKind::Heartbeat, &a, &b, 2);
    a.transport.send(vec![beat.clone()]);
    assert_eq!(b.messages(1), [beat]);
}

#[test]
fn other_addresses_are_tried_and_failures_are_reported() {
    let mut a = TestMember::start(0xa);
    let mut b = TestMember::start(0xb);
    let (socket, dead) = super::listener::bind();
    drop(socket);
    let dead = format!("http://{dead}");
    a.transport.set_peers(vec![PeerAddress { id: b.id, urls: vec![dead.clone()] }]);
    a.transport.send(vec![plain(MessageKind::Vote, &a, &b, 1)]);
    assert_eq!(a.input(), PeerInput::Unreachable(b.id));
    assert!(a.transport.active_since(b.id).is_none());
    a.transport.set_peers(vec![PeerAddress { id: b.id, urls: vec![dead, b.url.clone()] }]);
    b.knows(&[&a]);
    b.wait_streams(&a);
    until("active", || a.transport.active_since(b.id).is_some());
}

#[test]
fn a_late_failure_of_a_request_is_forgotten_while_the_streams_work() {
    let mut a = TestMember::start(0xa);
    let mut b = TestMember::start(0xb);
    a.knows(&[&b]);
    b.knows(&[&a]);
    a.wait_streams(&b);
    b.wait_streams(&a);
    exchange(&mut a, &mut b);
    a.transport.shared.peer(b.id.0).unwrap().status.deactivate("write", "pipeline", &"timed out");
    exchange(&mut a, &mut b);
    assert!(a.transport.active_since(b.id).is_some());
}

#[test]
fn a_member_that_cannot_be_sent_to_stays_inactive_although_it_sends() {
    let mut a = TestMember::start(0xa);
    let mut b = TestMember::start(0xb);
    // `b` cannot connect to `a`, so only the streams that `a` has opened carry messages.
    b.transport.set_peers(vec![PeerAddress { id: a.id, urls: vec!["http://127.0.0.1:1".into()] }]);
    a.knows(&[&b]);
    b.wait_streams(&a);
    let mut beat = |a: &TestMember, term| {
        b.transport.send(vec![plain(MessageKind::Heartbeat, &b, a, term)]);
        b.transport.send(vec![append(&b, a, 10, &[1])]);
        assert_eq!(a.messages(2).len(), 2);
    };
    // Opening a stream activates the member, so this first makes sure that both streams are open.
    beat(&a, 1);
    a.transport.shared.peer(0xb).unwrap().status.deactivate("write", "pipeline", &"timed out");
    beat(&a, 2);
    assert!(a.transport.active_since(MemberId(0xb)).is_none());
}

#[test]
fn a_member_whose_process_has_ended_is_reported() {
    let mut a = TestMember::start(0xa);
    let mut b = TestMember::start(0xb);
    assert!(!a.transport.fails_over(b.id));
    a.knows(&[&b]);
    b.knows(&[&a]);
    b.wait_streams(&a);
    until("it announces fast failover", || a.transport.fails_over(b.id));
    // Closed streams alone are no evidence that the process has exited.
    b.knows(&[]);
    until("inactive", || a.transport.active_since(b.id).is_none());
    b.knows(&[&a]);
    b.wait_streams(&a);
    let beat = plain(MessageKind::Heartbeat, &b, &a, 1);
    b.transport.send(vec![beat.clone()]);
    assert_eq!(a.messages(1), [beat]);
    let id = b.id;
    drop(b);
    assert_eq!(a.input(), PeerInput::Refused(id));
}

/// A self-signed certificate, used by both ends.
fn secure() -> Secure {
    let issued = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let key = || PrivateKeyDer::from(PrivatePkcs8KeyDer::from(issued.signing_key.serialize_der()));
    let chain = vec![issued.cert.der().clone()];
    let mut roots = RootCertStore::empty();
    roots.add(issued.cert.der().clone()).unwrap();
    let roots = Arc::new(roots);
    let provider = Arc::new(crypto::tls_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
        .build()
        .unwrap();
    let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.clone(), key())
        .unwrap();
    // Go's listener offers only this protocol by ALPN.
    server.alpn_protocols = vec![b"h2".to_vec()];
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key())
        .unwrap();
    client.alpn_protocols = vec![b"http/1.1".to_vec()];
    let client = Arc::new(client);
    Secure { client: Arc::new(move || Ok(Arc::clone(&client))), server: Arc::new(server) }
}

/// Two members with TLS, which do not know each other yet.
pub(super) fn secure_pair() -> [TestMember; 2] {
    let secure = secure();
    [0xa, 0xb].map(|id| TestMember::start_with(id, ClusterId(5), Some(secure.clone())))
}

#[test]
fn messages_and_snapshots_go_over_tls() {
    let [mut a, mut b] = secure_pair();
    a.knows(&[&b]);
    b.knows(&[&a]);
    a.wait_streams(&b);
    b.wait_streams(&a);
    exchange(&mut a, &mut b);
}
