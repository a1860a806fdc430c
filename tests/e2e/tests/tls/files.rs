//! Invalid, incomplete or wrong files, at startup and while the server runs.

use e2e::server::poll;

use crate::{
    authority::{Authority, leaf, revocations, root, with_serial},
    tls::{
        probe::{client, try_connect},
        server::{Files, REVOKED, Secure},
    },
};

/// A case: its name, a change of the files, and a part of the error.
type Case = (&'static str, fn(&Files, &Authority), &'static str);

const HALF: usize = 150;

fn half(text: &str) -> &str {
    &text[..HALF.min(text.len())]
}

#[test]
fn invalid_files_prevent_the_start() {
    let cases: [Case; 13] = [
        ("no certificate", |files, _| files.write("cert.pem", ""), "cert.pem"),
        (
            "a truncated certificate",
            |files, root| files.write("cert.pem", half(&leaf(root, |_| {}).pem().0)),
            "cert.pem",
        ),
        ("no key", |files, _| files.write("key.pem", ""), "key.pem"),
        (
            "a truncated key",
            |files, root| files.write("key.pem", half(&leaf(root, |_| {}).pem().1)),
            "key.pem",
        ),
        (
            "the key of another certificate",
            |files, root| files.write("key.pem", &leaf(root, |_| {}).pem().1),
            "key.pem",
        ),
        (
            "a certificate instead of a key",
            |files, root| files.write("key.pem", &leaf(root, |_| {}).pem().0),
            "key.pem",
        ),
        ("no authority", |files, _| files.write("ca.pem", ""), "ca.pem"),
        ("a truncated authority", |files, root| files.write("ca.pem", half(&root.pem())), "ca.pem"),
        (
            "a key instead of an authority",
            |files, root| files.write("ca.pem", &leaf(root, |_| {}).pem().1),
            "ca.pem",
        ),
        ("no list", |files, _| files.write("crl.pem", ""), "revocation"),
        (
            "a truncated list",
            |files, root| files.write("crl.pem", half(&revocations(root, &[1], 2199))),
            "crl.pem",
        ),
        ("a certificate instead of a list", |files, root| files.write("crl.pem", &root.pem()), "crl.pem"),
        ("random text instead of a list", |files, _| files.write("crl.pem", "noise"), "revocation"),
    ];
    for (case, change, expected) in cases {
        match Secure::try_new(&[], change) {
            Ok(_) => panic!("{case}: the server starts"),
            Err(exit) => {
                assert_eq!(exit.code, Some(1), "{case}: {exit:?}");
                let fatal = exit.fatal().to_string();
                assert!(
                    fatal.to_lowercase().contains(expected),
                    "{case}: {fatal} does not contain {expected}"
                );
            }
        }
    }
    for flag in [
        "--cipher-suites=TLS_RSA_WITH_AES_128_CBC_SHA",
        "--tls-min-version=TLS1.1",
        "--tls-max-version=TLS1.0",
    ] {
        let Err(exit) = Secure::try_new(&[flag], |_, _| {}) else { panic!("{flag}: the server starts") };
        assert_eq!(exit.code, Some(1), "{flag}: {exit:?}");
    }
}

/// Invalid files are reported and change nothing: accepted clients stay accepted, and refused ones stay
/// refused.
#[test]
fn invalid_files_at_runtime_change_nothing() {
    let secure = Secure::new(&[]);
    let listeners = secure.listeners();
    let files = secure.files();
    let trusted = &secure.root;
    let (certificate, key) = leaf(trusted, |_| {}).pem();
    let list = revocations(trusted, &[REVOKED], 2199);
    let revoked = leaf(trusted, with_serial(REVOKED));
    let stranger = leaf(&root("stranger"), |_| {});
    let changes: [(&str, &str, String); 10] = [
        ("an empty certificate", "cert.pem", String::new()),
        ("a truncated certificate", "cert.pem", half(&certificate).into()),
        ("a certificate without its key", "cert.pem", certificate.clone()),
        ("a truncated key", "key.pem", half(&key).into()),
        ("an empty authority", "ca.pem", String::new()),
        ("a truncated authority", "ca.pem", half(&trusted.pem()).into()),
        ("an empty list", "crl.pem", String::new()),
        ("a truncated list", "crl.pem", half(&list).into()),
        ("a certificate instead of a list", "crl.pem", trusted.pem()),
        ("noise", "crl.pem", "noise".into()),
    ];
    for (case, name, text) in changes {
        let refusals = || secure.log().matches("the old ones stay in force").count();
        let before = refusals();
        files.write(name, &text);
        secure.assert_refused(case, &listeners, &client(Some(&revoked)), "Revoked");
        secure.assert_refused(case, &listeners, &client(Some(&stranger)), "UnknownIssuer");
        let said = poll(|| (refusals() > before).then_some(()));
        assert!(said.is_some(), "{case}: no message in the log");
        // Restores valid files.
        files.write_pair(&leaf(trusted, |_| {}));
        files.write("ca.pem", &trusted.pem());
        files
            .write("crl.pem", &revocations(trusted, &[REVOKED, crate::tls::server::REVOKED_AUTHORITY], 2199));
        listeners.iter().for_each(|listener| secure.assert_serves(listener));
    }
}

/// An expired revocation list still revokes certificates. It must not block all other clients.
#[test]
fn an_outdated_list_still_revokes() {
    let change =
        |files: &Files, root: &Authority| files.write("crl.pem", &revocations(root, &[REVOKED], 2021));
    let secure = Secure::try_new(&[], change).unwrap_or_else(|exit| panic!("{exit:?}"));
    let revoked = leaf(&secure.root, with_serial(REVOKED));
    secure.assert_refused("revoked by an old list", &secure.listeners(), &client(Some(&revoked)), "Revoked");
    for listener in secure.listeners() {
        try_connect(&listener, &client(Some(&secure.good))).unwrap();
    }
}

/// As in etcd, only the serial numbers count.
#[test]
fn a_list_revokes_whoever_has_signed_it() {
    let text = revocations(&root("stranger"), &[REVOKED], 2199);
    let secure = Secure::try_new(&[], move |files, _| files.write("crl.pem", &text))
        .unwrap_or_else(|exit| panic!("{exit:?}"));
    let listeners = secure.listeners();
    let namesake = leaf(&secure.root, with_serial(REVOKED));
    secure.assert_refused("revoked by a stranger's list", &listeners, &client(Some(&namesake)), "Revoked");
    // An authority that was replaced often has the name of its successor.
    let strangers = revocations(&root("root"), &[1], 2199);
    secure.files().write("crl.pem", &strangers);
    for listener in &listeners {
        secure.assert_serves(listener);
        try_connect(listener, &client(Some(&namesake)))
            .unwrap_or_else(|error| panic!("{}: {error}", listener.name));
    }
    // The order of the two lists must not matter.
    let own = revocations(&secure.root, &[REVOKED], 2199);
    for both in [strangers.clone() + &own, own.clone() + &strangers] {
        secure.files().write("crl.pem", &both);
        secure.assert_refused("revoked by the other list", &listeners, &client(Some(&namesake)), "Revoked");
    }
}
