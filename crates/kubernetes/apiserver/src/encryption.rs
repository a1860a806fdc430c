//! Encryption at rest, configured by an `EncryptionConfiguration` and in the format of kube-apiserver.

use std::{fmt, path::Path, sync::Arc};

use aes::{
    Aes128, Aes192, Aes256, Block,
    cipher::{BlockDecrypt, BlockEncrypt, KeyInit},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use ring::rand::{SecureRandom, SystemRandom};
use serde_json::Value;

use crate::{
    catalog::{self, Catalog, Resource},
    codec::is_sealed,
    object::{list, text},
    yaml,
};

const BLOCK: usize = 16;
const KIND: &str = "EncryptionConfiguration";

/// The encrypted resources and their providers, in the order of the file. No entry covers a later one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Encryption(Vec<(Pattern, Arc<Cipher>)>);

/// A name in `resources`. Both parts can be `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pattern {
    plural: String,
    group: String,
}

impl Pattern {
    /// Refuses names that would match nothing: their objects would be stored unencrypted.
    fn parse(name: &str) -> Result<Pattern, String> {
        let (plural, group) = name.split_once('.').unwrap_or((name, ""));
        let why = match (plural, group) {
            _ if name.chars().any(char::is_uppercase) => "resource name should not contain capital letters",
            _ if name == "*" => {
                "use '*.' to encrypt all the resources from core API group or *.* to encrypt all resources"
            }
            (_, "events.k8s.io") => "events of events.k8s.io are stored in the core group: take events",
            (_, "extensions") => "'extensions' group has been removed and cannot be used for encryption",
            ("apiserveripinfo" | "serviceipallocations" | "servicenodeportallocations", "") => {
                "resources which do not have REST API/s cannot be encrypted"
            }
            (plural, "*") if plural != "*" => {
                "encrypting the same resource across groups is not supported: name its group"
            }
            _ => return Ok(Pattern { plural: plural.to_owned(), group: group.to_owned() }),
        };
        Err(format!("{name:?}: {why}"))
    }

    fn covers(&self, plural: &str, group: &str) -> bool {
        (self.plural == "*" || self.plural == plural) && (self.group == "*" || self.group == group)
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() && self.plural != "*" { "" } else { "." };
        write!(f, "{}{dot}{}", self.plural, self.group)
    }
}

/// Refuses fields other than `known`. A misspelled field would leave out the resources or keys in it.
fn check_fields(holder: &Value, known: &[&str]) -> Result<(), String> {
    let mut names = holder.as_object().into_iter().flat_map(|map| map.keys());
    names
        .find(|name| !known.contains(&name.as_str()))
        .map_or(Ok(()), |name| Err(format!("unknown field {name:?}")))
}

/// The encryption providers of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cipher {
    /// The first one encrypts. All of them decrypt.
    ways: Vec<Way>,
}

#[derive(Clone, PartialEq, Eq)]
enum Way {
    /// `identity`: no encryption.
    Plain,
    /// `aescbc`, with one key.
    Aes { mark: Vec<u8>, key: Vec<u8> },
}

/// Does not print the keys.
impl fmt::Debug for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Way::Plain => f.write_str("Plain"),
            Way::Aes { mark, .. } => write!(f, "Aes({})", mark.escape_ascii()),
        }
    }
}

impl Encryption {
    /// # Errors
    /// Describes what is wrong with the file.
    pub(crate) fn read(path: &Path) -> Result<Encryption, String> {
        let bytes = std::fs::read(path).map_err(|error| error.to_string());
        bytes.and_then(|bytes| Encryption::parse(&bytes)).map_err(|why| format!("{}: {why}", path.display()))
    }

    fn parse(bytes: &[u8]) -> Result<Encryption, String> {
        let config = yaml::read(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes))?;
        if text(&config, "kind") != KIND || text(&config, "apiVersion") != "apiserver.config.k8s.io/v1" {
            return Err(format!("it is not an {KIND} of apiserver.config.k8s.io/v1"));
        }
        check_fields(&config, &["kind", "apiVersion", "resources"])?;
        let mut encryption = Encryption::default();
        for (index, rule) in list(&config, "resources").iter().enumerate() {
            encryption.add(rule).map_err(|why| format!("resources[{index}]: {why}"))?;
        }
        if encryption.0.is_empty() { Err("it names no resources".to_owned()) } else { Ok(encryption) }
    }

    /// Adds a rule. For a resource that an earlier rule names, its providers come after those of that rule.
    fn add(&mut self, rule: &Value) -> Result<(), String> {
        check_fields(rule, &["resources", "providers"])?;
        let names = list(rule, "resources")
            .iter()
            .map(|name| name.as_str().ok_or_else(|| format!("{name} is not a name")));
        let patterns = names.map(|name| Pattern::parse(name?)).collect::<Result<Vec<_>, String>>()?;
        let mut ways = Vec::new();
        for (index, provider) in list(rule, "providers").iter().enumerate() {
            ways.extend(Way::read(provider).map_err(|why| format!("providers[{index}]: {why}"))?);
        }
        if patterns.is_empty() || ways.is_empty() {
            return Err("a rule needs resources and providers".to_owned());
        }
        for (index, pattern) in patterns.iter().enumerate() {
            let Pattern { plural, group } = pattern;
            if let Some(other) = patterns[index + 1..]
                .iter()
                .find(|other| other.covers(plural, group) || pattern.covers(&other.plural, &other.group))
            {
                return Err(format!("\"{pattern}\" and \"{other}\" overlap: leave out one of them"));
            }
            if let Some((wildcard, _)) =
                self.0.iter().find(|(known, _)| known.plural == "*" && known.covers(plural, group))
            {
                return Err(format!(
                    "resource \"{pattern}\" is masked by earlier rule \"{wildcard}\": put its rule first"
                ));
            }
            match self.0.iter_mut().find(|(known, _)| known == pattern) {
                Some((_, cipher)) => Arc::make_mut(cipher).ways.extend_from_slice(&ways),
                None => self.0.push((pattern.clone(), Arc::new(Cipher { ways: ways.clone() }))),
            }
        }
        Ok(())
    }

    /// Sets the encryption of a resource.
    pub(crate) fn apply(&self, resource: &mut Resource) {
        // Compares the group of the storage: events are served in two groups, but stored in one.
        let rule =
            self.0.iter().find(|(pattern, _)| pattern.covers(&resource.plural, &resource.storage.group));
        resource.storage.cipher = rule.map(|(_, cipher)| Arc::clone(cipher) as _);
    }

    /// The names that are in a built-in group, and match none of its resources, such as `secret`.
    pub(crate) fn unmatched(&self, built_in: &Catalog) -> Vec<String> {
        let is_unmatched = |pattern: &&Pattern| {
            built_in.group(&pattern.group).is_some()
                && !built_in
                    .preferred()
                    .any(|resource| pattern.covers(&resource.plural, &resource.storage.group))
        };
        self.0.iter().map(|(pattern, _)| pattern).filter(is_unmatched).map(Pattern::to_string).collect()
    }
}

impl Way {
    /// Reads a provider, with one entry for each of its keys.
    fn read(provider: &Value) -> Result<Vec<Way>, String> {
        let mut kinds = provider.as_object().into_iter().flatten();
        let (kind, settings) = kinds.next().ok_or("it is empty")?;
        if kinds.next().is_some() {
            return Err("more than one provider specified in a single element, should split into different list elements".to_owned());
        }
        match kind.as_str() {
            "identity" => Ok(vec![Way::Plain]),
            "aescbc" => {
                let keys = list(settings, "keys").iter().map(|key| {
                    let name = text(key, "name");
                    let secret = STANDARD.decode(text(key, "secret").trim()).unwrap_or_default();
                    match secret.len() {
                        // The name is part of the prefix, which ends with a colon.
                        _ if name.is_empty() || name.contains(':') => {
                            Err("a key needs a name without colons".to_owned())
                        }
                        16 | 24 | 32 => {
                            Ok(Way::Aes { mark: format!("k8s:enc:aescbc:v1:{name}:").into(), key: secret })
                        }
                        _ => Err(format!("the secret of key {name:?} must be 16, 24 or 32 bytes in base64")),
                    }
                });
                let keys = keys.collect::<Result<Vec<Way>, String>>()?;
                if keys.is_empty() { Err("aescbc needs keys".to_owned()) } else { Ok(keys) }
            }
            other => Err(format!("{other} is not supported here: take aescbc")),
        }
    }
}

impl catalog::Cipher for Cipher {
    /// # Errors
    /// When the system has no random numbers.
    fn seal(&self, plain: Vec<u8>) -> Result<Vec<u8>, &'static str> {
        let Some(Way::Aes { mark, key }) = self.ways.first() else { return Ok(plain) };
        let mut last = [0; BLOCK];
        SystemRandom::new().fill(&mut last).map_err(|_| "the system has no random numbers")?;
        let mut out = [&mark[..], &last].concat();
        let mut text = plain;
        // PKCS #7 padding (RFC 5652, 6.3).
        let missing = BLOCK - text.len() % BLOCK;
        text.resize(text.len() + missing, missing as u8);
        let aes = Aes::new(key);
        for chunk in text.chunks_exact(BLOCK) {
            last.iter_mut().zip(chunk).for_each(|(last, byte)| *last ^= byte);
            aes.encrypt(&mut last);
            out.extend_from_slice(&last);
        }
        Ok(out)
    }

    /// Whether the first provider has written this value.
    fn is_current(&self, stored: &[u8]) -> bool {
        match self.ways.first() {
            Some(Way::Aes { mark, .. }) => stored.starts_with(mark),
            _ => !is_sealed(stored),
        }
    }

    /// # Errors
    /// When no provider can decrypt it.
    fn open(&self, stored: &[u8]) -> Result<Vec<u8>, &'static str> {
        let mut opened = Err("no provider of the encryption configuration can read it");
        // Several keys can have the same name.
        for way in &self.ways {
            opened = match way {
                Way::Plain if !is_sealed(stored) => Ok(stored.to_vec()),
                Way::Aes { mark, key } if stored.starts_with(mark) => {
                    Cipher::decrypt(key, &stored[mark.len()..])
                }
                _ => continue,
            };
            if opened.is_ok() {
                break;
            }
        }
        opened
    }
}

impl Cipher {
    fn decrypt(key: &[u8], sealed: &[u8]) -> Result<Vec<u8>, &'static str> {
        let aes = Aes::new(key);
        let (first, rest) = sealed.split_first_chunk::<BLOCK>().ok_or("it is too short")?;
        let (mut last, mut out) = (*first, Vec::with_capacity(rest.len()));
        for chunk in rest.chunks_exact(BLOCK) {
            let mut block = [0; BLOCK];
            block.copy_from_slice(chunk);
            aes.decrypt(&mut block);
            out.extend(block.iter().zip(last).map(|(byte, last)| byte ^ last));
            last.copy_from_slice(chunk);
        }
        let missing = usize::from(out.last().copied().unwrap_or_default());
        let is_whole =
            rest.len().is_multiple_of(BLOCK) && (1..=BLOCK).contains(&missing) && missing <= out.len();
        let len = out.len() - if is_whole { missing } else { 0 };
        if !is_whole || out[len..].iter().any(|byte| usize::from(*byte) != missing) {
            return Err("it was encrypted with another key");
        }
        out.truncate(len);
        Ok(out)
    }
}

/// AES with one of the three key lengths.
enum Aes {
    Short(Aes128),
    Middle(Aes192),
    Long(Box<Aes256>),
}

impl Aes {
    /// The length was checked when the key was read.
    fn new(key: &[u8]) -> Aes {
        match key.len() {
            16 => Aes::Short(Aes128::new(key.into())),
            24 => Aes::Middle(Aes192::new(key.into())),
            _ => Aes::Long(Box::new(Aes256::new(key.into()))),
        }
    }

    fn encrypt(&self, block: &mut [u8; BLOCK]) {
        let block = Block::from_mut_slice(block);
        match self {
            Aes::Short(aes) => aes.encrypt_block(block),
            Aes::Middle(aes) => aes.encrypt_block(block),
            Aes::Long(aes) => aes.encrypt_block(block),
        }
    }

    fn decrypt(&self, block: &mut [u8; BLOCK]) {
        let block = Block::from_mut_slice(block);
        match self {
            Aes::Short(aes) => aes.decrypt_block(block),
            Aes::Middle(aes) => aes.decrypt_block(block),
            Aes::Long(aes) => aes.decrypt_block(block),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Cipher as _;

    fn config(providers: &str) -> Result<Encryption, String> {
        let text = format!(
            "kind: EncryptionConfiguration\r\napiVersion: apiserver.config.k8s.io/v1\r\nresources:\r\n- resources: [secrets, events, '*.apps']\r\n  providers: {providers}\r\n"
        );
        Encryption::parse(text.as_bytes())
    }

    fn key(name: &str, len: usize) -> String {
        format!("{{aescbc: {{keys: [{{name: {name}, secret: {}}}]}}}}", STANDARD.encode(vec![7; len]))
    }

    #[test]
    fn encrypted_values_can_be_decrypted() {
        for len in [16, 24, 32] {
            let Encryption(rules) = config(&format!("[{}, {{identity: {{}}}}]", key("k", len))).unwrap();
            let cipher = &rules[0].1;
            for text in [&b""[..], b"short", &[0; 16], &[9; 1000]] {
                let sealed = cipher.seal(text.to_vec()).unwrap();
                assert!(sealed.starts_with(b"k8s:enc:aescbc:v1:k:") && is_sealed(&sealed));
                assert_eq!(cipher.open(&sealed).unwrap(), text);
                assert!(cipher.open(&sealed[..sealed.len() - 1]).is_err());
            }
            assert_eq!(cipher.open(b"plain").unwrap(), b"plain");
            assert!(cipher.is_current(&cipher.seal(Vec::new()).unwrap()) && !cipher.is_current(b"plain"));
            assert!(
                cipher.open(b"k8s:enc:aescbc:v1:other:x").is_err()
                    && cipher.open(b"k8s:enc:aescbc:v1:k:").is_err()
            );
            assert!(!format!("{cipher:?}").contains('7'));
        }
    }

    const SEALED: [u8; 16] =
        [0xb6, 0x76, 0x22, 0x5a, 0x0d, 0x35, 0x62, 0x19, 0xbc, 0x9e, 0x21, 0x10, 0xb6, 0xd1, 0xe6, 0x79];

    /// Created by openssl: `openssl enc -aes-128-cbc -K 07… -iv 00…` of "text".
    #[test]
    fn values_encrypted_by_openssl_can_be_read() {
        let Encryption(rules) = config(&format!("[{}]", key("k", 16))).unwrap();
        let sealed = [&b"k8s:enc:aescbc:v1:k:"[..], &[0; 16], &SEALED].concat();
        assert_eq!(rules[0].1.open(&sealed).unwrap(), b"text");
        // Without `identity`, values that are not encrypted are refused.
        assert!(rules[0].1.open(b"plain").is_err());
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
            ("[{kms: {}}]", "take aescbc"),
            ("[]", "needs resources and providers"),
            ("[{aescbc: {}}]", "needs keys"),
            ("[{aescbc: {keys: [{name: a, secret: YQ==}]}}]", "16, 24 or 32"),
            ("[{aescbc: {keys: [{secret: YQ==}]}}]", "a name"),
        ] {
            assert!(config(providers).unwrap_err().contains(part), "{providers}");
        }
        let events = "{kind: EncryptionConfiguration, apiVersion: apiserver.config.k8s.io/v1, resources: [{resources: [events.events.k8s.io]}]}";
        assert!(Encryption::parse(events.as_bytes()).unwrap_err().contains("take events"));
        assert!(Encryption::parse(b"kind: Other").unwrap_err().contains("not an EncryptionConfiguration"));
    }

    fn rules(rules: &[(&str, &str)]) -> Result<Encryption, String> {
        let rules: Vec<String> = rules
            .iter()
            .map(|(names, providers)| format!("{{resources: [{names}], providers: [{providers}]}}"))
            .collect();
        let text = format!(
            "{{kind: {KIND}, apiVersion: apiserver.config.k8s.io/v1, resources: [{}]}}",
            rules.join(", ")
        );
        Encryption::parse(text.as_bytes())
    }

    fn of_secrets(encryption: &Encryption) -> Arc<dyn catalog::Cipher> {
        let mut secrets = (**Catalog::built_in().resource("", "v1", "secrets").unwrap()).clone();
        encryption.apply(&mut secrets);
        secrets.storage.cipher.unwrap()
    }

    #[test]
    fn files_that_would_leave_secrets_in_clear_are_refused() {
        let (aes, plain) = (&*key("k", 16), "{identity: {}}");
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
            assert!(is_sealed(&of_secrets(&encryption).seal(Vec::new()).unwrap()), "{given:?}");
            assert!(encryption.unmatched(&Catalog::built_in()).is_empty());
        }
        assert_eq!(
            rules(&[("secret, tabs.example.com", aes)]).unwrap().unmatched(&Catalog::built_in()),
            ["secret"]
        );
    }

    #[test]
    fn rules_for_one_resource_are_joined() {
        let (old, new) = (key("old", 16), key("new", 32));
        let stored = of_secrets(&rules(&[("secrets", &old)]).unwrap()).seal(b"text".to_vec()).unwrap();
        let joined = of_secrets(&rules(&[("secrets", &new), ("pods, secrets", &old)]).unwrap());
        assert_eq!(joined.open(&stored).unwrap(), b"text");
        assert!(joined.seal(Vec::new()).unwrap().starts_with(b"k8s:enc:aescbc:v1:new:"));
        // As in Kubernetes, a wildcard adds no providers to a resource that has a rule.
        assert!(of_secrets(&rules(&[("secrets", &new), ("'*.*'", &old)]).unwrap()).open(&stored).is_err());
    }
}
