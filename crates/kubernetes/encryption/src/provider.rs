//! The providers of an encryption file.

use std::time::Duration;

use base64::{
    Engine, alphabet,
    engine::{GeneralPurpose, general_purpose::PAD},
};
use golang::duration;
use kube_json::Value;
use kube_model::{
    codec::is_sealed,
    object::{list, text},
};
use usertext::secret::Secret;

use crate::{Mode, check_fields};

/// Like Go, this ignores the unused bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

/// A way to store values.
#[derive(Clone, Debug)]
pub enum Provider {
    /// No encryption.
    Identity,
    /// A key in the file.
    Key(Key),
    /// A plugin that holds the keys.
    Kms(Kms),
}

/// A key of the provider `aescbc`, `aesgcm` or `secretbox`.
#[derive(Clone, Debug)]
pub struct Key {
    /// A stored value is this, followed by the ciphertext.
    prefix: String,
    mode: Mode,
    secret: Secret<Vec<u8>>,
}

/// The settings of the provider `kms`.
#[derive(Clone, Debug)]
pub struct Kms {
    /// Whether it speaks version 2 of the protocol, and not version 1.
    pub is_v2: bool,
    /// The name in stored values.
    pub name: String,
    /// The plugin's socket.
    pub endpoint: String,
    /// The limit for each call.
    pub timeout: Duration,
}

impl Provider {
    /// Reads an element of `providers`, with one result for each of its keys.
    pub(crate) fn read(element: &Value) -> Result<Vec<Provider>, String> {
        check_fields(element, &["aescbc", "aesgcm", "secretbox", "kms", "identity"])?;
        let mut kinds = element.as_object().into_iter().flatten().filter(|(_, settings)| !settings.is_null());
        let (kind, settings) = kinds.next().ok_or("it is empty: write {identity: {}} for no encryption")?;
        if kinds.next().is_some() {
            return Err("more than one provider specified in a single element, should split into different list elements".to_owned());
        }
        let mode = match kind.as_str() {
            "identity" => return check_fields(settings, &[]).map(|()| vec![Provider::Identity]),
            "kms" => return Ok(vec![Provider::Kms(Kms::read(settings)?)]),
            "aescbc" => Mode::Cbc,
            "aesgcm" => Mode::Gcm,
            _ => Mode::Secretbox,
        };
        check_fields(settings, &["keys"])?;
        match list(settings, "keys") {
            [] => Err(format!("{kind} needs keys")),
            keys => keys.iter().map(|key| Key::read(kind, mode, key).map(Provider::Key)).collect(),
        }
    }

    /// Whether a stored value has this provider's name. Only decrypting it shows that it has the same secret.
    #[must_use]
    pub fn has_stored(&self, stored: &[u8]) -> bool {
        match self {
            Provider::Identity => !is_sealed(stored),
            Provider::Key(key) => key.has_sealed(stored),
            Provider::Kms(Kms { is_v2, name, .. }) => {
                stored.starts_with(format!("k8s:enc:kms:v{}:{name}:", 1 + u8::from(*is_v2)).as_bytes())
            }
        }
    }
}

impl Key {
    fn read(kind: &str, mode: Mode, key: &Value) -> Result<Key, String> {
        check_fields(key, &["name", "secret"])?;
        let name = text(key, "name");
        let secret = BASE64.decode(text(key, "secret").trim().replace(['\r', '\n'], "")).unwrap_or_default();
        if name.is_empty() {
            return Err("a key needs a name".to_owned());
        }
        if !mode.secret_lengths().contains(&secret.len()) {
            let lengths = if mode == Mode::Secretbox { "32" } else { "16, 24 or 32" };
            return Err(format!("the secret of key {name:?} must be {lengths} bytes in base64"));
        }
        Ok(Key { prefix: format!("k8s:enc:{kind}:v1:{name}:"), mode, secret: secret.into() })
    }

    /// Whether a stored value has this key's name.
    #[must_use]
    pub fn has_sealed(&self, stored: &[u8]) -> bool {
        stored.starts_with(self.prefix.as_bytes())
    }

    /// The stored form of a value. `store_key` is its key in the store.
    ///
    /// # Errors
    /// When the system's random number generator fails.
    pub fn seal(&self, store_key: &[u8], plain: &[u8]) -> Result<Vec<u8>, &'static str> {
        Ok([self.prefix.as_bytes(), &self.mode.seal(self.secret.expose(), store_key, plain)?].concat())
    }

    /// Decrypts a stored value.
    ///
    /// # Errors
    /// When it has another key, or is damaged. `aescbc` may return garbage instead.
    pub fn open(&self, store_key: &[u8], stored: &[u8]) -> Result<Vec<u8>, &'static str> {
        let sealed = stored.strip_prefix(self.prefix.as_bytes()).ok_or("its key has another name")?;
        self.mode.open(self.secret.expose(), store_key, sealed)
    }
}

impl Kms {
    fn read(settings: &Value) -> Result<Kms, String> {
        check_fields(settings, &["apiVersion", "name", "endpoint", "timeout", "cachesize"])?;
        let (name, endpoint) = (text(settings, "name"), text(settings, "endpoint"));
        let is_v2 = match text(settings, "apiVersion") {
            "" | "v1" => false,
            "v2" => true,
            _ => return Err("kms needs apiVersion: v2, or v1".to_owned()),
        };
        if is_v2 && !settings["cachesize"].is_null() {
            return Err("cachesize is not supported in v2: leave it out".to_owned());
        }
        if name.is_empty() || is_v2 && name.contains(':') {
            return Err("kms needs a name without colons".to_owned());
        }
        let timeout = if settings["timeout"].is_null() { "3s" } else { text(settings, "timeout") };
        let timeout = duration::parse_length(timeout)
            .filter(|time| !time.is_zero())
            .ok_or("the kms timeout must be a duration such as 3s")?;
        Ok(Kms { is_v2, name: name.to_owned(), endpoint: endpoint.to_owned(), timeout })
    }
}
