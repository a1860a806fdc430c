//! Invalid certificates.

use rcgen::{
    BasicConstraints, CustomExtension, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair,
    NameConstraints, date_time_ymd,
};
use rustls::version::{TLS12, TLS13};
use rustls_pki_types::CertificateDer;

use crate::{
    authority::{self, Identity, intermediate, leaf, root, self_signed, with_serial},
    tls::{
        probe::{client, client_of},
        server::{REVOKED, Secure},
    },
};

/// A case: its name, the certificate that the client sends, and the expected reason in the log.
type Case = (&'static str, Option<Identity>, &'static str);

/// Changes one byte of the leaf, counted from its end.
fn tampered(mut identity: Identity, from_end: usize) -> Identity {
    let mut bytes = identity.chain[0].to_vec();
    let at = bytes.len() - from_end;
    bytes[at] ^= 1;
    identity.chain[0] = CertificateDer::from(bytes);
    identity
}

fn cases(secure: &Secure) -> Vec<Case> {
    let trusted = &secure.root;
    let namesake = root("root");
    let stranger = root("stranger");
    let below = intermediate(trusted, "below", |_| {});
    let usage = |usage| leaf(trusted, |params| params.extended_key_usages = vec![usage]);
    let expired = intermediate(trusted, "expired", |params| params.not_after = date_time_ymd(2021, 1, 1));
    let short = intermediate(trusted, "short", |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    });
    let too_deep = intermediate(&short, "too deep", |_| {});
    let narrow = intermediate(trusted, "narrow", |params| {
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName("inside.example".into())],
            excluded_subtrees: vec![],
        });
    });
    let outside = leaf(&narrow, authority::for_names(&["outside.example"])).with(&[&narrow]);
    let no_authority_key = KeyPair::generate().unwrap();
    let mut no_authority = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    no_authority.distinguished_name.push(rcgen::DnType::CommonName, "no authority");
    let no_authority_der = no_authority.signed_by(&no_authority_key, trusted).unwrap().der().clone();
    let mut by_leaf = authority::leaf_of(&Issuer::new(no_authority, no_authority_key), |_| {});
    by_leaf.chain.push(no_authority_der);
    let mut reversed = leaf(&below, |_| {}).with(&[&below]);
    reversed.chain.reverse();
    let stolen = Identity { key: leaf(trusted, |_| {}).key, ..secure.good.clone() };
    let critical = leaf(trusted, |params| {
        let mut extension = CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 99999, 1], vec![5, 0]);
        extension.set_criticality(true);
        params.custom_extensions = vec![extension];
    });
    let garbage = |bytes: &[u8]| Identity {
        chain: vec![CertificateDer::from(bytes.to_vec())],
        key: secure.good.key.clone(),
    };
    let cut = secure.good.chain[0][..secure.good.chain[0].len() / 2].to_vec();
    let mut long = secure.good.clone();
    long.chain.extend((0..200).map(|_| trusted.der().clone()));
    let revoked = leaf(trusted, with_serial(REVOKED));
    vec![
        ("no certificate", None, "peer sent no certificates"),
        ("an empty chain", Some(Identity { chain: vec![], ..secure.good.clone() }), "no certificates"),
        ("an unknown authority", Some(leaf(&stranger, |_| {})), "UnknownIssuer"),
        (
            "an unknown authority that is part of the chain",
            Some(leaf(&stranger, |_| {}).with(&[&stranger])),
            "UnknownIssuer",
        ),
        ("an authority of the same name", Some(leaf(&namesake, |_| {})), "invalid peer certificate"),
        ("self-signed", Some(self_signed(|_| {})), "UnknownIssuer"),
        ("expired", Some(leaf(trusted, |p| p.not_after = date_time_ymd(2021, 1, 1))), "certificate expired"),
        ("not yet valid", Some(leaf(trusted, |p| p.not_before = date_time_ymd(2150, 1, 1))), "not valid yet"),
        ("for servers only", Some(usage(ExtendedKeyUsagePurpose::ServerAuth)), "extended key usage"),
        ("for signing code", Some(usage(ExtendedKeyUsagePurpose::CodeSigning)), "extended key usage"),
        ("for mail", Some(usage(ExtendedKeyUsagePurpose::EmailProtection)), "extended key usage"),
        ("for time stamps", Some(usage(ExtendedKeyUsagePurpose::TimeStamping)), "extended key usage"),
        ("a part of the chain is missing", Some(leaf(&below, |_| {})), "UnknownIssuer"),
        ("the chain in reverse order", Some(reversed), "invalid peer certificate"),
        (
            "issued by an expired authority",
            Some(leaf(&expired, |_| {}).with(&[&expired])),
            "certificate expired",
        ),
        ("issued by a certificate that is no authority", Some(by_leaf), "invalid peer certificate"),
        (
            "deeper than the authority allows",
            Some(leaf(&too_deep, |_| {}).with(&[&too_deep, &short])),
            "invalid peer certificate",
        ),
        ("a name outside the authority's constraints", Some(outside), "invalid peer certificate"),
        ("a signature with a wrong bit", Some(tampered(secure.good.clone(), 3)), "invalid peer certificate"),
        ("a text with a wrong bit", Some(tampered(secure.good.clone(), 120)), "invalid peer certificate"),
        ("the key of another certificate", Some(stolen), "invalid peer certificate"),
        ("an unknown critical extension", Some(critical), "invalid peer certificate"),
        ("random bytes", Some(garbage(b"certificate")), "invalid peer certificate"),
        ("a truncated certificate", Some(garbage(&cut)), "invalid peer certificate"),
        ("an endless chain", Some(long), ""),
        ("revoked", Some(revoked), "Revoked"),
        (
            "issued by a revoked authority",
            Some(leaf(&secure.fallen, |_| {}).with(&[&secure.fallen])),
            "Revoked",
        ),
    ]
}

#[test]
fn invalid_certificates_are_refused() {
    let secure = Secure::new(&[]);
    let listeners = secure.listeners();
    for (case, identity, reason) in cases(&secure) {
        secure.assert_refused(case, &listeners, &client(identity.as_ref()), reason);
        // TLS 1.2 has a different handshake, so it is tested too, on one listener only.
        secure.assert_refused(case, &listeners[..1], &client_of(identity.as_ref(), &[&TLS12], &[]), reason);
    }
    // Go's library also accepts the certificate of the authority itself, if the client has its key.
    let root = Identity { chain: vec![secure.root.der().clone()], key: secure.root.key().serialize_der() };
    for version in [&TLS12, &TLS13] {
        for (listener, identity) in
            listeners.iter().map(|listener| (listener, &secure.good)).chain([(&listeners[0], &root)])
        {
            let good = client_of(Some(identity), &[version], &[]);
            crate::tls::probe::try_connect(listener, &good)
                .unwrap_or_else(|error| panic!("{}: {error}", listener.name));
        }
    }
}
