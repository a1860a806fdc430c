//! The providers of an encryption file, which encrypt and decrypt stored values.

use std::{
    fmt,
    sync::{Arc, RwLock},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_access::files::check_fields;
use kube_json::Value;
use kube_model::{
    catalog,
    codec::is_sealed,
    object::{list, text},
};
use os::IgnorePoison;

use super::{envelope::Envelope, modes::Mode};

/// The providers of a resource. The first one encrypts, and all of them decrypt.
#[derive(Debug)]
pub(super) struct Cipher(RwLock<Arc<[Provider]>>);

impl Cipher {
    pub(super) fn new(providers: Vec<Provider>) -> Cipher {
        Cipher(RwLock::new(providers.into()))
    }

    pub(super) fn providers(&self) -> Arc<[Provider]> {
        Arc::clone(&self.0.read().ignore_poison())
    }

    pub(super) fn set(&self, providers: Vec<Provider>) {
        *self.0.write().ignore_poison() = providers.into();
    }
}

#[derive(Clone)]
pub(super) enum Provider {
    /// No encryption.
    Identity,
    /// A key from the configuration file. A stored value is the prefix followed by the ciphertext.
    Key {
        prefix: Vec<u8>,
        mode: Mode,
        secret: usertext::secret::Secret<Vec<u8>>,
    },
    Kms(Arc<Envelope>),
}

/// Does not print the keys.
impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Provider::Identity => f.write_str("Identity"),
            Provider::Key { prefix, .. } => write!(f, "Key({})", prefix.escape_ascii()),
            Provider::Kms(envelope) => envelope.fmt(f),
        }
    }
}

impl Provider {
    /// Reads an element of `providers`, with one result for each of its keys.
    pub(super) fn read(element: &Value) -> Result<Vec<Provider>, String> {
        check_fields(element, &["aescbc", "aesgcm", "secretbox", "kms", "identity"])?;
        let mut kinds = element.as_object().into_iter().flatten().filter(|(_, settings)| !settings.is_null());
        let (kind, settings) = kinds.next().ok_or("it is empty: write {identity: {}} for no encryption")?;
        if kinds.next().is_some() {
            return Err("more than one provider specified in a single element, should split into different list elements".to_owned());
        }
        let mode = match kind.as_str() {
            "identity" => return check_fields(settings, &[]).map(|()| vec![Provider::Identity]),
            "kms" => return Ok(vec![Provider::Kms(Arc::new(Envelope::read(settings)?))]),
            "aescbc" => Mode::Cbc,
            "aesgcm" => Mode::Gcm,
            _ => Mode::Secretbox,
        };
        check_fields(settings, &["keys"])?;
        match list(settings, "keys") {
            [] => Err(format!("{kind} needs keys")),
            keys => keys.iter().map(|key| Provider::of_key(kind, mode, key)).collect(),
        }
    }

    fn of_key(kind: &str, mode: Mode, key: &Value) -> Result<Provider, String> {
        check_fields(key, &["name", "secret"])?;
        let name = text(key, "name");
        let secret = STANDARD.decode(text(key, "secret").trim()).unwrap_or_default();
        // The name is part of the prefix, which ends with a colon.
        if name.is_empty() || name.contains(':') {
            return Err("a key needs a name without colons".to_owned());
        }
        if !mode.secret_lengths().contains(&secret.len()) {
            let lengths = if mode == Mode::Secretbox { "32" } else { "16, 24 or 32" };
            return Err(format!("the secret of key {name:?} must be {lengths} bytes in base64"));
        }
        Ok(Provider::Key { prefix: format!("k8s:enc:{kind}:v1:{name}:").into(), mode, secret: secret.into() })
    }
}

impl catalog::Cipher for Cipher {
    fn seal(&self, key: &[u8], plain: Vec<u8>) -> Result<Vec<u8>, String> {
        match self.providers().first() {
            Some(Provider::Key { prefix, mode, secret }) => {
                Ok([&prefix[..], &mode.seal(secret.expose(), key, &plain)?].concat())
            }
            Some(Provider::Kms(envelope)) => envelope.seal(key, &plain),
            Some(Provider::Identity) | None => Ok(plain),
        }
    }

    fn is_current(&self, stored: &[u8]) -> bool {
        match self.providers().first() {
            Some(Provider::Key { prefix, .. }) => stored.starts_with(prefix),
            Some(Provider::Kms(envelope)) => envelope.is_current(stored),
            Some(Provider::Identity) | None => !is_sealed(stored),
        }
    }

    fn open(&self, key: &[u8], stored: &[u8]) -> Result<Vec<u8>, String> {
        let mut failure = None;
        // Several keys can have the same name.
        for provider in self.providers().iter() {
            let opened = match provider {
                Provider::Identity if !is_sealed(stored) => Ok(stored.to_vec()),
                Provider::Key { prefix, mode, secret } if stored.starts_with(prefix) => {
                    mode.open(secret.expose(), key, &stored[prefix.len()..]).map_err(str::to_owned)
                }
                Provider::Kms(envelope) if envelope.has_sealed(stored) => envelope.open(key, stored),
                _ => continue,
            };
            match opened {
                Ok(plain) => return Ok(plain),
                Err(why) => failure = Some(why),
            }
        }
        Err(failure.unwrap_or_else(|| "no provider of the encryption configuration can read it".to_owned()))
    }
}
