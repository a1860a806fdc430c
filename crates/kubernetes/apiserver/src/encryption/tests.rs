use base64::{Engine, engine::general_purpose::STANDARD};
use kube_model::codec::is_sealed;

use super::*;
use kube_model::catalog::{self, Cipher as _};

fn config(providers: &str) -> Result<Encryption, String> {
    let text = format!(
        "kind: EncryptionConfiguration\r\napiVersion: apiserver.config.k8s.io/v1\r\nresources:\r\n- resources: [secrets, events, '*.apps']\r\n  providers: {providers}\r\n"
    );
    Encryption::parse(&text)
}

fn key(name: &str, len: usize) -> String {
    format!("{{aescbc: {{keys: [{{name: {name}, secret: {}}}]}}}}", STANDARD.encode(vec![7; len]))
}

#[test]
fn encrypted_values_can_be_decrypted() {
    for len in [16, 24, 32] {
        let Encryption { rules, .. } = config(&format!("[{}, {{identity: {{}}}}]", key("k", len))).unwrap();
        let cipher = &rules[0].1;
        for text in [&b""[..], b"short", &[0; 16], &[9; 1000]] {
            let sealed = cipher.seal(b"/a", text.to_vec()).unwrap();
            assert!(sealed.starts_with(b"k8s:enc:aescbc:v1:k:") && is_sealed(&sealed));
            assert_eq!(cipher.open(b"/a", &sealed).unwrap(), text);
            assert!(cipher.open(b"/a", &sealed[..sealed.len() - 1]).is_err());
        }
        assert_eq!(cipher.open(b"/a", b"plain").unwrap(), b"plain");
        assert!(cipher.is_current(&cipher.seal(b"/a", Vec::new()).unwrap()) && !cipher.is_current(b"plain"));
        assert!(
            cipher.open(b"/a", b"k8s:enc:aescbc:v1:other:x").is_err()
                && cipher.open(b"/a", b"k8s:enc:aescbc:v1:k:").is_err()
        );
        assert!(!format!("{cipher:?}").contains('7'));
    }
}

#[test]
fn any_change_of_an_authenticated_value_is_noticed() {
    for (kind, len) in [("aesgcm", 16), ("aesgcm", 24), ("aesgcm", 32), ("secretbox", 32)] {
        let cipher = of_secrets(&config(&format!("[{}]", key("k", len).replace("aescbc", kind))).unwrap());
        let sealed = cipher.seal(b"/a", b"text".to_vec()).unwrap();
        assert_ne!(sealed, cipher.seal(b"/a", b"text".to_vec()).unwrap());
        assert_eq!(cipher.open(b"/a", &sealed).unwrap(), b"text");
        assert_eq!(cipher.open(b"/b", &sealed).is_err(), kind == "aesgcm");
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert!(
                cipher.open(b"/a", &changed).is_err() && cipher.open(b"/a", &sealed[..at]).is_err(),
                "{kind} {at}"
            );
        }
    }
}

const SEALED: [u8; 16] =
    [0xb6, 0x76, 0x22, 0x5a, 0x0d, 0x35, 0x62, 0x19, 0xbc, 0x9e, 0x21, 0x10, 0xb6, 0xd1, 0xe6, 0x79];

/// Created by openssl: `openssl enc -aes-128-cbc -K 07… -iv 00…` of "text".
#[test]
fn values_encrypted_by_openssl_can_be_read() {
    let Encryption { rules, .. } = config(&format!("[{}]", key("k", 16))).unwrap();
    let sealed = [&b"k8s:enc:aescbc:v1:k:"[..], &[0; 16], &SEALED].concat();
    assert_eq!(rules[0].1.open(b"/a", &sealed).unwrap(), b"text");
    // Without `identity`, values that are not encrypted are refused.
    assert!(rules[0].1.open(b"/a", b"plain").is_err());
}

#[test]
fn rules_name_resources() {
    let encryption = config(&format!("[{}]", key("k", 32))).unwrap();
    let has = |group: &str, plural: &str| {
        let mut resource = (**Catalog::built_in().resource(group, "v1", plural).unwrap()).clone();
        encryption.apply(&mut resource);
        resource.storage.cipher.is_some()
    };
    assert!(has("", "secrets") && has("apps", "deployments") && !has("", "configmaps"));
    assert!(has("", "events") && has("events.k8s.io", "events"));
    for (providers, part) in [
        ("[{kms: {name: a, endpoint: 'unix:///a'}}]", "apiVersion: v2"),
        ("[{kms: {apiVersion: v2, name: a, endpoint: 'https://a.test'}}]", "a Unix socket"),
        ("[{kms: {apiVersion: v2, name: a, endpoint: 'unix:///a', timeout: 3}}]", "a duration"),
        ("[&a {kms: {apiVersion: v2, name: a, endpoint: 'unix:///a'}}, *a]", "two kms providers"),
        ("[{secretbox: {keys: [{name: a, secret: BwcHBwcHBwcHBwcHBwcHBw==}]}}]", "must be 32 bytes"),
        ("[]", "needs resources and providers"),
        ("[{aescbc: {}}]", "needs keys"),
        ("[{identity: null}]", "it is empty"),
        ("[{identity: {keys: []}}]", "unknown field \"keys\""),
        ("[{aescbc: {keys: [{name: a, secret: YQ==}]}}]", "16, 24 or 32"),
        ("[{aescbc: {keys: [{secret: YQ==}]}}]", "a name"),
    ] {
        assert!(config(providers).unwrap_err().contains(part), "{providers}");
    }
    let events = "{kind: EncryptionConfiguration, apiVersion: apiserver.config.k8s.io/v1, resources: [{resources: [events.events.k8s.io]}]}";
    assert!(Encryption::parse(events).unwrap_err().contains("specify events"));
    assert!(Encryption::parse("kind: Other").unwrap_err().contains("not an EncryptionConfiguration"));
}

fn rules(rules: &[(&str, &str)]) -> Result<Encryption, String> {
    let rules: Vec<String> = rules
        .iter()
        .map(|(names, providers)| format!("{{resources: [{names}], providers: [{providers}]}}"))
        .collect();
    let text = format!(
        "{{kind: EncryptionConfiguration, apiVersion: apiserver.config.k8s.io/v1, resources: [{}]}}",
        rules.join(", ")
    );
    Encryption::parse(&text)
}

fn of_secrets(encryption: &Encryption) -> Arc<dyn catalog::Cipher> {
    let mut secrets = (**Catalog::built_in().resource("", "v1", "secrets").unwrap()).clone();
    encryption.apply(&mut secrets);
    secrets.storage.cipher.unwrap()
}

#[test]
fn files_that_would_leave_secrets_in_clear_are_refused() {
    let aes = &*key("k", 16);
    let plain = "{identity: {}}";
    for (given, part) in [
        (&[("Secrets", aes)][..], "capital letters"),
        (&[("'*'", aes)], "use '*.'"),
        (&[("'secrets.*'", aes)], "across groups"),
        (&[("ingresses.extensions", aes)], "has been removed"),
        (&[("secrets, '*.'", aes)], "overlap"),
        (&[("secrets, secrets", aes)], "overlap"),
        (
            &[("'*.*'", plain), ("secrets", aes)],
            "resources[1]: resource \"secrets\" is masked by earlier rule \"*.*\"",
        ),
        (&[("'*.'", plain), ("secrets", aes)], "masked by earlier rule \"*.\""),
        (&[("secrets", "{identity: {}, aescbc: {}}")], "more than one provider"),
        (&[("pods], resource: [secrets", aes)], "unknown field \"resource\""),
    ] {
        assert!(rules(given).unwrap_err().contains(part), "{given:?}");
    }
    for given in [
        &[("secrets", aes), ("'*.*'", plain)],
        &[("'*.apps'", plain), ("'*.'", aes)],
        &[("events", plain), ("'*.*'", aes)],
    ] {
        let encryption = rules(given).unwrap();
        assert!(is_sealed(&of_secrets(&encryption).seal(b"/a", Vec::new()).unwrap()), "{given:?}");
        assert!(encryption.unmatched(&Catalog::built_in()).is_empty());
    }
    assert_eq!(
        rules(&[("secret, tabs.example.com", aes)]).unwrap().unmatched(&Catalog::built_in()),
        ["secret"]
    );
}

#[test]
fn rules_for_one_resource_are_joined() {
    let old = key("old", 16);
    let new = key("new", 32);
    let stored = of_secrets(&rules(&[("secrets", &old)]).unwrap()).seal(b"/a", b"text".to_vec()).unwrap();
    let joined = of_secrets(&rules(&[("secrets", &new), ("pods, secrets", &old)]).unwrap());
    assert_eq!(joined.open(b"/a", &stored).unwrap(), b"text");
    assert!(joined.seal(b"/a", Vec::new()).unwrap().starts_with(b"k8s:enc:aescbc:v1:new:"));
    // As in Kubernetes, a wildcard adds no providers to a resource that has a rule.
    assert!(of_secrets(&rules(&[("secrets", &new), ("'*.*'", &old)]).unwrap()).open(b"/a", &stored).is_err());
}
