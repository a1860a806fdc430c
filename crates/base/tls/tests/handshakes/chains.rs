//! One small chain for each rule in which `webpki` differs from Go. These tests do not need Go.

use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, CustomExtension, DnType, DnValue, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType, date_time_ymd, string::BmpString,
};
use rustls::{client::danger::ServerCertVerifier, server::danger::ClientCertVerifier};
use rustls_pki_types::{CertificateDer, UnixTime};
use tls::{CertNames, Verifier, der};

use crate::{Change, authority, leaf};

const ROOT: usize = 0;
const BETWEEN: usize = 1;
const LEAF: usize = 2;

/// A root, an intermediate certificate and a leaf, after changes to some of them.
fn chain(changes: &[(usize, Change)]) -> Vec<Vec<u8>> {
    let mut all = [authority("root"), authority("between"), leaf()];
    for (index, change) in changes {
        change(&mut all[*index]);
    }
    let keys = [(); 3].map(|()| KeyPair::generate().unwrap());
    let sign = |index: usize| {
        let above = index.saturating_sub(1);
        all[index]
            .signed_by(&keys[index], &Issuer::from_params(&all[above], &keys[above]))
            .unwrap()
            .der()
            .to_vec()
    };
    vec![sign(ROOT), sign(BETWEEN), sign(LEAF)]
}

fn verifier(root: &[u8]) -> Verifier {
    Verifier::new(vec![root.to_vec().into()], &[], CertNames::default()).unwrap()
}

/// Verifies the last certificate as a client's, and trusts the first.
fn verify(chain: &[Vec<u8>]) -> Result<(), String> {
    let presented: Vec<_> = chain[1..].iter().rev().map(|der| CertificateDer::from(&der[..])).collect();
    let verified = verifier(&chain[ROOT]).verify_client_cert(&presented[0], &presented[1..], UnixTime::now());
    verified.map(drop).map_err(|error| tls::explain(&std::io::Error::other(error)))
}

#[track_caller]
fn assert_refused(chain: &[Vec<u8>], reason: &str) {
    let verified = verify(chain);
    assert!(
        verified.as_ref().is_err_and(|error| error.contains(reason)),
        "{verified:?}, expected {reason:?}"
    );
}

/// Adds the extension 2.5.29.`id`.
fn extend(params: &mut CertificateParams, id: u64, critical: bool, value: &[u8]) {
    let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, id], value.to_vec());
    extension.set_criticality(critical);
    params.custom_extensions.push(extension);
}

/// Replaces the last occurrence of some bytes. A root remains usable after this change, because its signature is not
/// checked.
fn replace(certificate: &mut [u8], old: &[u8], new: &[u8]) {
    let at = certificate.windows(old.len()).rposition(|window| window == old).unwrap();
    certificate[at..at + old.len()].copy_from_slice(new);
}

#[test]
fn an_intermediate_certificate_needs_the_key_usage_for_signing() {
    assert_eq!(verify(&chain(&[(BETWEEN, |ca| ca.key_usages = vec![KeyUsagePurpose::KeyCertSign])])), Ok(()));
    assert_refused(
        &chain(&[(BETWEEN, |ca| ca.key_usages = vec![KeyUsagePurpose::CrlSign])]),
        "not an authority",
    );
}

#[test]
fn empty_usages_of_a_root_restrict_nothing() {
    assert_eq!(verify(&chain(&[(ROOT, |ca| extend(ca, 15, true, &[3, 2, 0, 0]))])), Ok(()));
    assert_eq!(verify(&chain(&[(ROOT, |ca| extend(ca, 37, false, &[0x30, 0]))])), Ok(()));
}

#[test]
fn a_root_with_an_unknown_critical_extension_signs_nothing() {
    assert_eq!(verify(&chain(&[(ROOT, |ca| extend(ca, 99, false, &[5, 0]))])), Ok(()));
    assert_refused(&chain(&[(ROOT, |ca| extend(ca, 99, true, &[5, 0]))]), "critical extension");
    // Alternative names with only a registered identifier.
    assert_refused(
        &chain(&[(BETWEEN, |ca| extend(ca, 17, true, &[0x30, 3, 0x88, 1, 42]))]),
        "critical extension",
    );
}

#[test]
fn roots_that_webpki_cannot_read_expire() {
    let expire: Change = |ca| ca.not_after = date_time_ymd(2021, 1, 1);
    let old: Change = |ca| ca.not_before = date_time_ymd(1960, 1, 1);
    assert_eq!(verify(&chain(&[(ROOT, old)])), Ok(()));
    assert_refused(&chain(&[(ROOT, old), (ROOT, expire)]), "expired");

    let sequence = |content: &[u8]| match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, low] => [&[0x30, 0x81, low], content].concat(),
        [high, low] => [&[0x30, 0x82, high, low], content].concat(),
    };
    let with_version_1 = |mut chain: Vec<Vec<u8>>| {
        let (_, fields, signature) = der::element(der::element(&chain[ROOT]).unwrap().1).unwrap();
        let skip = |count| (0..count).fold(fields, |rest, _| der::element(rest).unwrap().2).len();
        // The six fields between the version and the extensions.
        let fields = &fields[fields.len() - skip(1)..fields.len() - skip(7)];
        chain[ROOT] = sequence(&[&sequence(fields), signature].concat());
        chain
    };
    assert_eq!(verify(&with_version_1(chain(&[]))), Ok(()));
    assert_refused(&with_version_1(chain(&[(ROOT, expire)])), "expired");
}

#[test]
fn an_authority_as_leaf_needs_its_own_signature_and_no_path_length() {
    let mut chain = chain(&[
        (BETWEEN, |ca| ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0))),
        (LEAF, |leaf| leaf.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)),
    ]);
    assert_eq!(verify(&chain), Ok(()));
    replace(&mut chain[LEAF], b"localhost", b"otherhost");
    assert_refused(&chain, "UnknownIssuer");
}

#[test]
fn another_issue_of_the_root_is_not_trusted() {
    let key = KeyPair::generate().unwrap();
    let issue = |serial: u64| {
        let mut params = authority("root");
        params.serial_number = Some(serial.into());
        params.self_signed(&key).unwrap().der().to_vec()
    };
    let root = issue(1);
    assert_eq!(verify(&[root.clone(), root.clone()]), Ok(()));
    assert_refused(&[root, issue(2)], "UnknownIssuer");
}

#[test]
fn required_policies_must_reach_the_leaf() {
    let require: Change = |ca| extend(ca, 36, false, &[0x30, 3, 0x80, 1, 0]);
    let first: Change = |params| extend(params, 32, false, &[0x30, 5, 0x30, 3, 6, 1, 41]);
    let second: Change = |params| extend(params, 32, false, &[0x30, 5, 0x30, 3, 6, 1, 42]);
    let map: Change = |ca| extend(ca, 33, false, &[0x30, 8, 0x30, 6, 6, 1, 41, 6, 1, 42]);
    assert_eq!(verify(&chain(&[(BETWEEN, first), (LEAF, second)])), Ok(()));
    assert_eq!(verify(&chain(&[(BETWEEN, require), (BETWEEN, first), (LEAF, first)])), Ok(()));
    assert_eq!(
        verify(&chain(&[(BETWEEN, require), (BETWEEN, first), (BETWEEN, map), (LEAF, second)])),
        Ok(())
    );
    assert_refused(&chain(&[(BETWEEN, require), (BETWEEN, first), (LEAF, second)]), "policies");
    assert_refused(&chain(&[(BETWEEN, require)]), "policies");
}

#[test]
fn names_below_any_constraint_must_be_well_formed() {
    let constrain: Change = |ca| {
        let network = GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([192, 0, 2, 0], 24));
        ca.name_constraints =
            Some(NameConstraints { permitted_subtrees: vec![network], excluded_subtrees: vec![] });
    };
    assert_eq!(verify(&chain(&[(ROOT, constrain)])), Ok(()));
    let names: [Change; 3] = [
        |leaf| leaf.subject_alt_names = vec![SanType::DnsName("a..example".try_into().unwrap())],
        |leaf| leaf.subject_alt_names = vec![SanType::Rfc822Name("ann".try_into().unwrap())],
        |leaf| leaf.subject_alt_names = vec![SanType::URI("urn:ann".try_into().unwrap())],
    ];
    for name in names {
        assert_eq!(verify(&chain(&[(LEAF, name)])), Ok(()));
        assert_refused(&chain(&[(ROOT, constrain), (LEAF, name)]), "name constraints");
        assert_refused(&chain(&[(BETWEEN, constrain), (LEAF, name)]), "name constraints");
    }
}

#[test]
fn a_mapped_address_does_not_escape_address_constraints() {
    let only_ipv6: Change = |ca| {
        let all = GeneralSubtree::IpAddress(CidrSubnet::from_v6_prefix([0; 16], 0));
        ca.name_constraints =
            Some(NameConstraints { permitted_subtrees: vec![all], excluded_subtrees: vec![] });
    };
    let no_ipv4: Change = |ca| {
        let all = GeneralSubtree::IpAddress(CidrSubnet::from_v4_prefix([0; 4], 0));
        ca.name_constraints =
            Some(NameConstraints { permitted_subtrees: vec![], excluded_subtrees: vec![all] });
    };
    let [ipv6, mapped]: [Change; 2] = [
        |leaf| leaf.subject_alt_names = vec![SanType::IpAddress("2001:db8::7".parse().unwrap())],
        |leaf| leaf.subject_alt_names = vec![SanType::IpAddress("::ffff:192.0.2.7".parse().unwrap())],
    ];
    assert_refused(&chain(&[(LEAF, mapped)]), "IPv4-mapped");
    for constraint in [(ROOT, only_ipv6), (BETWEEN, only_ipv6), (ROOT, no_ipv4)] {
        assert_eq!(verify(&chain(&[constraint, (LEAF, ipv6)])), Ok(()));
        assert_refused(&chain(&[constraint, (LEAF, mapped)]), "IPv4-mapped");
    }
}

#[test]
fn certificates_that_go_cannot_parse_are_refused() {
    let cases: [(Change, &str); 6] = [
        (|ca| (0..2).for_each(|_| extend(ca, 99, false, &[5, 0])), "an extension twice"),
        (|ca| extend(ca, 35, true, &[0x30, 0]), "must not be critical"),
        (|ca| extend(ca, 17, false, &[0x30, 3, 0x82, 1, 0xf6]), "invalid alternative name"),
        (|ca| extend(ca, 17, false, &[0x30, 3, 0x87, 1, 1]), "invalid alternative name"),
        (|ca| extend(ca, 30, false, &[0x30, 0]), "invalid name constraints"),
        (
            |ca| extend(ca, 30, false, b"\x30\x0e\xa1\x0c\x30\x0a\x87\x08\0\0\0\0\xff\0\xff\0"),
            "invalid name constraints",
        ),
    ];
    for (change, reason) in cases {
        assert_refused(&chain(&[(ROOT, change)]), reason);
        assert_refused(&chain(&[(BETWEEN, change)]), reason);
    }
    let valid = chain(&[(ROOT, |ca| {
        ca.serial_number = Some(0x7172_7374.into());
        ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(5));
    })]);
    let edits: [(&[u8], &[u8], &str); 3] = [
        (b"\x71\x72\x73\x74", b"\x81\x72\x73\x74", "negative serial number"),
        (b"\xff\x02\x01\x05", b"\xff\x02\x01\xfe", "invalid basic constraints"),
        (b"\x0c\x04root", b"\x13\x04ro_t", "invalid string"),
    ];
    for (old, new, reason) in edits {
        // The certificate is presented, but no path needs it.
        let mut chain = valid.clone();
        chain.insert(BETWEEN, valid[ROOT].clone());
        assert_eq!(verify(&chain), Ok(()));
        replace(&mut chain[BETWEEN], old, new);
        assert_refused(&chain, reason);
        chain[BETWEEN].truncate(50);
        assert_refused(&chain, "cannot be parsed");
    }
}

#[test]
fn a_common_name_is_decoded_by_its_type_of_string() {
    let name_of = |bytes: &[u8]| {
        let mut params = leaf();
        let name = BmpString::from_utf16be(bytes.to_vec()).unwrap();
        params.distinguished_name.push(DnType::CommonName, DnValue::BmpString(name));
        der::common_name(params.self_signed(&KeyPair::generate().unwrap()).unwrap().der()).unwrap()
    };
    assert_eq!(name_of(b"\0r\0o\0o\0t"), "root");
    assert_eq!(name_of(b"root"), "\u{726f}\u{6f74}");
}

#[test]
fn an_address_equals_its_ipv6_form() {
    let chain =
        chain(&[(LEAF, |leaf| leaf.subject_alt_names = vec![SanType::IpAddress([192, 0, 2, 7].into())])]);
    let is_valid_for = |host: &str| {
        let leaf = chain[LEAF][..].into();
        let others = [chain[BETWEEN][..].into()];
        verifier(&chain[ROOT])
            .verify_server_cert(&leaf, &others, &host.try_into().unwrap(), &[], UnixTime::now())
            .is_ok()
    };
    assert!(is_valid_for("192.0.2.7") && is_valid_for("::ffff:192.0.2.7"));
    assert!(!is_valid_for("::ffff:192.0.2.8") && !is_valid_for("::192.0.2.7"));
}
