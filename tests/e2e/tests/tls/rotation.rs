//! Certificates, keys, authorities and revocation lists are replaced under load. No valid request may fail,
//! and revoked clients are refused at the next handshake.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
};

use e2e::server::poll;
use rustls::{
    client::Resumption,
    version::{TLS12, TLS13},
};

use crate::{
    authority::{Identity, leaf, revocations, root, with_serial},
    tls::{
        probe::{TestClient, client, config, try_connect},
        server::{Secure, SecureListener},
    },
};

/// Clients that repeatedly connect to a listener, each time with a handshake and a request.
struct Load {
    stop: Arc<AtomicBool>,
    served: Vec<Arc<AtomicU64>>,
    threads: Vec<thread::JoinHandle<Vec<String>>>,
}

impl Load {
    fn begin(listeners: &[SecureListener], identity: &Identity) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let served: Vec<Arc<AtomicU64>> = listeners.iter().map(|_| Arc::default()).collect();
        let threads = listeners.iter().zip(&served).map(|(&listener, served)| {
            let stop = Arc::clone(&stop);
            let served = Arc::clone(served);
            let client = client(Some(identity));
            thread::spawn(move || {
                let mut failed = Vec::new();
                while !stop.load(SeqCst) {
                    match try_connect(&listener, &client) {
                        Ok(()) => drop(served.fetch_add(1, SeqCst)),
                        Err(error) => failed.push(format!("{}: {error}", listener.name)),
                    }
                }
                failed
            })
        });
        let threads = threads.collect();
        Load { stop, served, threads }
    }

    /// Waits until every listener has served more requests.
    fn go_on(&self) {
        const MORE: u64 = 5;
        let before: Vec<u64> = self.served.iter().map(|served| served.load(SeqCst)).collect();
        let went = poll(|| {
            let all = self.served.iter().zip(&before).all(|(now, before)| now.load(SeqCst) >= before + MORE);
            all.then_some(())
        });
        assert!(went.is_some(), "no more requests succeed");
    }

    fn end(self) -> Vec<String> {
        self.stop.store(true, SeqCst);
        self.threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    }
}

/// Number of rounds of replacements under load.
const ROUNDS: u64 = 5;

#[test]
fn credentials_are_replaced_under_load() {
    let secure = Secure::new(&[]);
    let listeners = secure.listeners();
    let files = secure.files();
    let load = Load::begin(&listeners, &secure.good);
    let mut older: Option<Identity> = None;
    let mut revoked = vec![];
    for round in 0..ROUNDS {
        load.go_on();
        files.write_pair(&leaf(&secure.root, |_| {}));
        load.go_on();
        // A new authority is added, and the previous round's authority is removed.
        let next = root(&format!("root {round}"));
        files.write("ca.pem", &(secure.root.pem() + &next.pem()));
        load.go_on();
        let newcomer = leaf(&next, |_| {});
        for listener in &listeners {
            try_connect(listener, &client(Some(&newcomer)))
                .unwrap_or_else(|error| panic!("{}: {error}", listener.name));
        }
        if let Some(older) = older.replace(newcomer) {
            secure.assert_refused(
                "its authority is gone",
                &listeners,
                &client(Some(&older)),
                "UnknownIssuer",
            );
        }
        // A client that is accepted, then revoked, and then refused by all listeners.
        let serial = 1000 + round;
        let victim = leaf(&secure.root, with_serial(serial));
        for listener in &listeners {
            try_connect(listener, &client(Some(&victim)))
                .unwrap_or_else(|error| panic!("{}: {error}", listener.name));
        }
        revoked.push(serial);
        files.write("crl.pem", &revocations(&secure.root, &revoked, 2199));
        secure.assert_refused("revoked", &listeners, &client(Some(&victim)), "Revoked");
        load.go_on();
    }
    assert_eq!(load.end(), [""; 0], "failed requests");
}

/// A session from an earlier connection does not bypass certificate verification.
#[test]
fn a_session_does_not_outlive_its_certificate() {
    let secure = Secure::new(&[]);
    let files = secure.files();
    for (serial, version) in [(2000, &TLS12), (2001, &TLS13)] {
        let victim = leaf(&secure.root, with_serial(serial));
        let mut config = config(Some(&victim), &[version]);
        config.resumption = Resumption::in_memory_sessions(16);
        let client = TestClient::Tls(Arc::new(config));
        let listeners = secure.listeners();
        for listener in listeners.iter().chain(&listeners) {
            try_connect(listener, &client).unwrap_or_else(|error| panic!("{}: {error}", listener.name));
        }
        files.write("crl.pem", &revocations(&secure.root, &[serial], 2199));
        secure.assert_refused("revoked, with a session", &listeners, &client, "Revoked");
    }
}
