//! Tests authentication, and rights that RBAC alone does not describe.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    time::{Duration, SystemTime},
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::{Api, until};

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Connects with a certificate of an administrator. The result requests the namespaces over that one connection, with more
/// headers, and returns the status code.
fn connect(api: &Api, authority: &Authority, until: SystemTime) -> impl FnMut(&str) -> u16 + use<> {
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, "root");
    params.distinguished_name.push(DnType::OrganizationName, "system:masters");
    params.not_after = until.into();
    let files = (api.dir.path().join("root.crt"), api.dir.path().join("root.key"));
    fs::write(&files.0, params.signed_by(&key, authority).unwrap().pem()).unwrap();
    fs::write(&files.1, key.serialize_pem()).unwrap();
    let mut stream = BufReader::new(api.open_as(Some(files)));
    move |headers| {
        write!(stream.get_mut(), "GET /api/v1/namespaces HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n")
            .unwrap();
        let head: Vec<String> =
            (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
        let length = head
            .iter()
            .find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
        stream.read_exact(&mut vec![0; length.unwrap()]).unwrap();
        head[0].split(' ').nth(1).unwrap().parse().unwrap()
    }
}

#[test]
fn certificates_are_verified_for_each_request() {
    let mut api = Api::start();
    let (trusted, foreign) = (authority("trusted"), authority("foreign"));
    let file = api.dir.path().join("data/kubernetes/ca.crt");
    let own = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{own}{}", trusted.pem())).unwrap();
    let after = |seconds: u64| SystemTime::now() + Duration::from_secs(seconds);

    // On a slow machine the certificate can expire before the first request.
    let mut brief = until(|| {
        let mut brief = connect(&api, &trusted, after(2));
        (brief("") == 200).then_some(brief)
    });
    until(|| (brief("") == 401).then_some(()));

    // With a certificate that does not verify, a token counts. Its user may not list namespaces.
    let mut stranger = connect(&api, &foreign, after(3600));
    assert_eq!((stranger(""), stranger("Authorization: Bearer jane-token\r\n")), (401, 403));

    let mut lasting = connect(&api, &trusted, after(3600));
    assert_eq!(lasting(""), 200);
    fs::write(&file, own).unwrap();
    until(|| (lasting("") == 401).then_some(()));
    assert_eq!(api.get("/api/v1/namespaces").0, 200);
    drop((brief, stranger, lasting));
    api.stop();
}
