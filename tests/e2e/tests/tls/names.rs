//! Valid certificates with the wrong names.

use crate::{
    authority::{for_names, leaf, self_signed},
    tls::{
        probe::{client, try_connect},
        server::Secure,
    },
};

/// A listener that only accepts clients with the name `good.example` refuses certificates for other names.
#[test]
fn certificates_for_other_hosts_are_refused() {
    let mut secure = Secure::new(&[
        "--client-cert-allowed-hostname=good.example,a.wild.example,::1",
        "--peer-cert-allowed-hostname=good.example,a.wild.example,::1",
        "--peer-skip-client-san-verification",
    ]);
    // Replaces the client certificate that other tests use.
    secure.good = leaf(&secure.root, for_names(&["good.example"]));
    let listeners = secure.listeners();
    let cases: [(&str, &[&str]); 13] = [
        ("another host", &["evil.example"]),
        ("a subdomain", &["evil.good.example"]),
        ("a parent domain", &["example"]),
        ("a host with the same beginning", &["good.example.evil"]),
        ("a host with the same end", &["notgood.example"]),
        ("a wildcard for subdomains", &["*.good.example"]),
        ("a wildcard in the middle", &["good.*"]),
        ("a wildcard for a part of a label", &["g*.example"]),
        ("a wildcard for everything", &["*"]),
        ("another IPv6 address", &["::2"]),
        ("the IPv4 address", &["127.0.0.1"]),
        ("an address as text", &["0.0.0.1"]),
        ("only a common name", &[]),
    ];
    const REASON: &str = "tls: client certificate authentication failed";
    for (case, names) in cases {
        let identity = leaf(&secure.root, for_names(names));
        secure.assert_refused(case, &listeners, &client(Some(&identity)), REASON);
    }
    let common = leaf(&secure.root, |params| {
        params.subject_alt_names.clear();
        params.distinguished_name.push(rcgen::DnType::CommonName, "good.example");
    });
    secure.assert_refused("the right name as common name", &listeners, &client(Some(&common)), REASON);
    let mapped = leaf(&secure.root, for_names(&["::ffff:127.0.0.1"]));
    secure.assert_refused("a mapped address", &listeners, &client(Some(&mapped)), "IPv4-mapped");
    let own = self_signed(for_names(&["good.example"]));
    secure.assert_refused(
        "the right name, but self-signed",
        &listeners,
        &client(Some(&own)),
        "UnknownIssuer",
    );
    for names in [&["*.wild.example"][..], &["evil.example", "GOOD.example"], &["::1"]] {
        let identity = leaf(&secure.root, for_names(names));
        for listener in &listeners {
            try_connect(listener, &client(Some(&identity)))
                .unwrap_or_else(|error| panic!("{names:?}: {error}"));
        }
    }
}

/// A wildcard matches exactly one label, the leftmost.
#[test]
fn wildcards_replace_one_label() {
    let hosts = "deep.a.wild.example,b.wild.example,wild.example,127.0.0.1,xn--nxasmq6b.wild.example";
    let flags = [
        format!("--client-cert-allowed-hostname={hosts}"),
        format!("--peer-cert-allowed-hostname={hosts}"),
        "--peer-skip-client-san-verification".to_owned(),
    ];
    let mut secure = Secure::new(&flags.each_ref().map(String::as_str));
    secure.good = leaf(&secure.root, for_names(&["wild.example"]));
    let listeners = secure.listeners();
    let cases: [(&str, &[&str]); 12] = [
        ("a star for two labels", &["*.example.org", "*.*.example"]),
        // Upstream accepts it (contract/deviations.tsv).
        ("a star in front of a single label", &["*.example"]),
        ("a star above the host and its parent", &["*.nowhere.example"]),
        ("two stars", &["*.*.wild.example"]),
        ("a star behind a label", &["deep.*.wild.example"]),
        ("a star at the end of a label", &["b*.wild.example"]),
        ("a star at the beginning of a label", &["*b.wild.example"]),
        ("a star in the middle of a label", &["xn--*6b.wild.example"]),
        ("a star with nothing behind", &["*."]),
        ("a star without a dot", &["*wild.example"]),
        ("a star for the top", &["*.*"]),
        ("a star for a part of an address", &["*.0.0.1"]),
    ];
    const REASON: &str = "tls: client certificate authentication failed";
    for (case, names) in cases {
        let identity = leaf(&secure.root, for_names(names));
        secure.assert_refused(case, &listeners, &client(Some(&identity)), REASON);
    }
    for names in [&["*.wild.example"][..], &["*.WILD.example"], &["no", "*.a.wild.example"]] {
        let identity = leaf(&secure.root, for_names(names));
        for listener in &listeners {
            try_connect(listener, &client(Some(&identity)))
                .unwrap_or_else(|error| panic!("{names:?}: {error}"));
        }
    }
}

#[test]
fn members_from_other_addresses_are_refused() {
    let secure = Secure::new(&[]);
    let listeners = secure.listeners();
    let cases: [(&str, &[&str], &str); 5] = [
        ("another address", &["10.0.0.1"], "certificate is valid for 10.0.0.1, not 127.0.0.1"),
        ("an IPv6 address", &["::1"], "certificate is valid for ::1, not 127.0.0.1"),
        ("a host that does not exist", &["nowhere.invalid"], "does not match any of DNSNames"),
        ("a star that does not fit", &["*.nowhere.invalid"], "does not match any of DNSNames"),
        ("another address and a host", &["10.0.0.1", "nowhere.invalid"], "does not match any of DNSNames"),
    ];
    for (case, names, reason) in cases {
        let identity = leaf(&secure.root, for_names(names));
        secure.assert_refused(case, &listeners[3..], &client(Some(&identity)), reason);
    }
}

#[test]
fn members_with_other_names_are_refused() {
    let secure = Secure::new(&["--peer-cert-allowed-cn=good,better"]);
    let listeners = secure.listeners();
    for (case, name) in [("another name", "evil"), ("a longer name", "good "), ("other letters", "Good")] {
        let identity = leaf(&secure.root, |params| {
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
        });
        let reason = "tls: client certificate authentication failed";
        secure.assert_refused(case, &listeners[3..], &client(Some(&identity)), reason);
    }
    let nameless = leaf(&secure.root, |params| {
        params.distinguished_name.remove(rcgen::DnType::CommonName);
    });
    let reason = "tls: client certificate authentication failed";
    secure.assert_refused("no name", &listeners[3..], &client(Some(&nameless)), reason);
}
