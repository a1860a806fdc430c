//! Tokens, keys and certificates.

use std::{cell::OnceCell, sync::LazyLock};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, RevokedCertParams, SerialNumber,
};
use rpc::{Signer, SigningKeys, fuzzing};

use crate::{Target, input::Input, meter, twice};

/// A certificate authority, a certificate with its key, and a revocation list.
struct Files {
    authority: rcgen::Certificate,
    authority_pem: String,
    certificate: rcgen::Certificate,
    key_pem: String,
    public_pem: String,
    revoked: rcgen::CertificateRevocationList,
}

/// Each process creates new keys, but of the same format.
static FILES: LazyLock<Files> = LazyLock::new(|| {
    let authority_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let authority = params.self_signed(&authority_key).unwrap();
    let issuer = Issuer::new(params, authority_key);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let names = vec!["localhost".into(), "*.example.com".into(), "127.0.0.1".into(), "::1".into()];
    let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &issuer).unwrap();
    let list = CertificateRevocationListParams {
        this_update: rcgen::date_time_ymd(2026, 1, 1),
        next_update: rcgen::date_time_ymd(2036, 1, 1),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: vec![RevokedCertParams {
            serial_number: SerialNumber::from(7),
            revocation_time: rcgen::date_time_ymd(2026, 1, 1),
            reason_code: None,
            invalidity_date: None,
        }],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    Files {
        authority_pem: authority.pem(),
        key_pem: key.serialize_pem(),
        public_pem: key.public_key_pem(),
        revoked: list.signed_by(&issuer).unwrap(),
        authority,
        certificate,
    }
});

pub(crate) const TOKEN: Target = Target {
    name: "token",
    what: "a signed token: header, claims and signature, also any claims with a valid signature",
    run: token,
    seeds: token_seeds,
    memory: token_memory,
    len_max: 4 << 10,
};

/// Claims are JSON, and two bytes can become a value of 32 bytes or more in `serde_json`, but only
/// claims with a valid signature are parsed. The cache holds 4,096 tokens. Its hash table sometimes
/// grows, to at most 8,192 entries of 65 bytes.
fn token_memory(input: &[u8]) -> usize {
    100 * input.len() + (64 << 10) + (8192 * 65)
}

thread_local! {
    static SIGNER: OnceCell<Signer> = const { OnceCell::new() };
}

fn with_signer<T>(work: impl FnOnce(&Signer) -> T) -> T {
    SIGNER.with(|signer| {
        let make = || {
            let keys = SigningKeys { public: None, private: Some(b"a secret".to_vec()) };
            meter::unmeasured(|| Signer::new("HS256", &keys, 3_600_000_000_000).unwrap())
        };
        work(signer.get_or_init(make))
    })
}

/// If the first byte is odd, the rest consists of header and claims, which are signed here.
fn token(input: &[u8]) {
    let mut input = Input(input);
    if input.flag() {
        let header = if input.flag() { &b"{\"alg\":\"HS256\"}"[..] } else { input.short() };
        with_signer(|signer| fuzzing::signed_token(signer, header, input.0));
    } else {
        with_signer(|signer| fuzzing::token(signer, input.0));
    }
}

fn token_seeds() -> Vec<Vec<u8>> {
    let good = with_signer(|signer| fuzzing::good_token(signer, "root"));
    assert!(with_signer(|signer| fuzzing::token(signer, good.as_bytes())));
    let mut seeds =
        vec![[&[0][..], good.as_bytes()].concat(), [&[0][..], b"Bearer abcdefghijklmnop.12"].concat()];
    let claims = [
        r#"{"username":"root","revision":1,"exp":99999999999}"#,
        r#"{"username":"root","revision":1e300,"exp":1e300,"nbf":-1e300}"#,
        r#"{"username":"","revision":"1","exp":null,"nbf":1.5}"#,
    ];
    seeds.extend(claims.map(|claims| [&[1, 1][..], claims.as_bytes()].concat()));
    seeds
}

pub(crate) const SIGNING_KEYS: Target = Target {
    name: "signing-keys",
    what: "key files for signing tokens, for each signing method",
    run: signing_keys,
    seeds: signing_key_seeds,
    memory: twice,
    len_max: 8 << 10,
};

const METHODS: [&str; 12] =
    ["HS256", "RS256", "RS512", "PS256", "PS384", "ES256", "ES384", "EdDSA", "ES512", "none", "HS512", ""];

fn signing_keys(input: &[u8]) {
    let mut input = Input(input);
    let method = METHODS[input.choice(METHODS.len())];
    let public = input.long();
    let public = (!public.is_empty()).then(|| public.to_vec());
    let private = (!input.is_empty()).then(|| input.0.to_vec());
    fuzzing::signing_keys(method, public, private);
}

fn signing_key_seeds() -> Vec<Vec<u8>> {
    let public = FILES.public_pem.as_bytes();
    let private = FILES.key_pem.as_bytes();
    let pair = [crate::input::long(public), private.to_vec()].concat();
    let certificate = [crate::input::long(FILES.certificate.pem().as_bytes()), private.to_vec()].concat();
    let mut seeds: Vec<_> = [0, 1, 3, 5, 6, 7].map(|method| [&[method][..], &pair].concat()).to_vec();
    seeds.push([&[5][..], &certificate].concat());
    seeds
}

pub(crate) const CERTIFICATE: Target = Target {
    name: "certificate",
    what: "names in a certificate (DER)",
    run: tls::fuzzing::certificate,
    seeds: || vec![FILES.certificate.der().to_vec(), FILES.authority.der().to_vec()],
    memory: certificate_memory,
    len_max: 4 << 10,
};

/// Even a name encoded in two bytes becomes a `String`. TLS has already limited the certificate's length.
fn certificate_memory(input: &[u8]) -> usize {
    50 * input.len() + (64 << 10)
}

pub(crate) const TLS_FILE: Target = Target {
    name: "tls-file",
    what: "files with certificates, keys and revocation lists (PEM, or DER for lists)",
    run: |input| tls::fuzzing::tls_file(input, FILES.authority.der()),
    seeds: tls_file_seeds,
    memory: tls_file_memory,
    len_max: 16 << 10,
};

/// These files come from the operator. `rustls` allocates memory for each certificate and each revoked serial number.
fn tls_file_memory(input: &[u8]) -> usize {
    64 * input.len() + (256 << 10)
}

fn tls_file_seeds() -> Vec<Vec<u8>> {
    let files = &*FILES;
    let list = files.revoked.pem().unwrap();
    let certificate = files.certificate.pem();
    let all = [&files.authority_pem, &certificate, &files.key_pem, &list].map(String::as_str);
    let mut seeds: Vec<Vec<u8>> = all.iter().map(|text| text.as_bytes().to_vec()).collect();
    seeds.push(files.revoked.der().to_vec());
    seeds.push(all.concat().into_bytes());
    seeds
}
