//! The `kms` provider, with version 2 of its protocol.
//!
//! Each value has its own key, derived from a seed. A server generates one seed per plugin key. The plugin encrypts the
//! seed, and each value carries the encrypted seed. Sealing and opening never call the plugin: [`Envelope::probe`] gets
//! the seed for writing, and [`Envelope::learn`] gets the seeds of stored values before the store returns them.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    time::{Duration, Instant},
};

use cipher::{KeyBytes, WrapError, WrappedKey};
use golang::duration;
use keysource::Kms;
use kube_access::files::check_fields;
use kube_model::object::text;
use prost::Message;
use ring::hkdf::{HKDF_SHA256, Prk};
use serde_json::Value;

use super::modes::{Mode, fill_randomly};

/// How long a seed may be used for encryption after the plugin last confirmed its key, as in Kubernetes.
const CONFIRMED_FOR: Duration = Duration::from_secs(180);
/// Values of [`Sealed::source_type`]: the secret is either the data key itself (as before Kubernetes 1.29) or a seed.
const KEY: i32 = 0;
const SEED: i32 = 1;
/// The random bytes from which a value's key is derived.
const INFO_BYTES: usize = 32;

/// The part of a stored value that follows the prefix.
#[derive(Clone, PartialEq, Message)]
struct Sealed {
    #[prost(bytes = "vec", tag = "1")]
    data: Vec<u8>,
    #[prost(string, tag = "2")]
    key_id: String,
    /// The encrypted secret.
    #[prost(bytes = "vec", tag = "3")]
    source: Vec<u8>,
    #[prost(btree_map = "string, bytes", tag = "4")]
    annotations: BTreeMap<String, Vec<u8>>,
    #[prost(int32, tag = "5")]
    source_type: i32,
}

/// An encrypted secret: a [`Sealed`] without its data, encoded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source(Vec<u8>);

/// The calls to a KMS plugin. All of them block.
trait Plugin: Send + Sync {
    fn current_id(&self) -> Result<String, WrapError>;
    fn wrap(&self, secret: &KeyBytes) -> Result<WrappedKey, WrapError>;
    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError>;
}

impl Plugin for Kms {
    fn current_id(&self) -> Result<String, WrapError> {
        Kms::current_id(self)
    }

    fn wrap(&self, secret: &KeyBytes) -> Result<WrappedKey, WrapError> {
        Kms::wrap(self, secret)
    }

    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        Kms::unwrap(self, wrapped)
    }
}

pub(super) struct Envelope {
    pub(super) name: String,
    prefix: Vec<u8>,
    plugin: Box<dyn Plugin>,
    state: RwLock<State>,
}

#[derive(Default)]
struct State {
    /// The seed used for encryption, its encrypted form as stored in values, and when the plugin last confirmed its
    /// key.
    writing: Option<(KeyBytes, Sealed, Instant)>,
    /// The decrypted secret for each encrypted secret in stored values, or the reason why the plugin refused to decrypt
    /// it.
    secrets: BTreeMap<Source, Result<KeyBytes, String>>,
    /// The error of the last probe.
    problem: Option<String>,
}

/// Does not print the secrets.
impl fmt::Debug for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kms({})", self.name)
    }
}

impl Envelope {
    /// Reads the settings of the provider. The plugin is not called yet.
    pub(super) fn read(settings: &Value) -> Result<Envelope, String> {
        check_fields(settings, &["apiVersion", "name", "endpoint", "timeout", "cachesize"])?;
        let (name, endpoint) = (text(settings, "name"), text(settings, "endpoint"));
        if text(settings, "apiVersion") != "v2" {
            return Err("kms needs apiVersion: v2; version 1 of the protocol is not supported".to_owned());
        }
        if !settings["cachesize"].is_null() {
            return Err("cachesize is not supported in v2: leave it out".to_owned());
        }
        if name.is_empty() || name.contains(':') {
            return Err("kms needs a name without colons".to_owned());
        }
        let timeout = if settings["timeout"].is_null() { "3s" } else { text(settings, "timeout") };
        let timeout = duration::parse_length(timeout)
            .filter(|time| !time.is_zero())
            .ok_or("the kms timeout must be a duration such as 3s")?;
        let plugin = Kms::new(endpoint, timeout).ok().filter(|_| endpoint.starts_with("unix://"));
        Ok(Envelope::new(
            name,
            Box::new(plugin.ok_or("the endpoint of kms must be a Unix socket: unix:///PATH")?),
        ))
    }

    fn new(name: &str, plugin: Box<dyn Plugin>) -> Envelope {
        let state =
            State { problem: Some("the plugin has not been asked yet".to_owned()), ..State::default() };
        Envelope {
            name: name.to_owned(),
            prefix: format!("k8s:enc:kms:v2:{name}:").into(),
            plugin,
            state: state.into(),
        }
    }

    pub(super) fn has_sealed(&self, stored: &[u8]) -> bool {
        stored.starts_with(&self.prefix)
    }

    /// Splits a stored value into its ciphertext and the remaining fields.
    fn parts(&self, stored: &[u8]) -> Option<(Vec<u8>, Sealed)> {
        let mut sealed = Sealed::decode(stored.strip_prefix(&self.prefix[..])?).ok()?;
        let is_valid = [KEY, SEED].contains(&sealed.source_type)
            && !sealed.source.is_empty()
            && !sealed.key_id.is_empty();
        is_valid.then(|| (std::mem::take(&mut sealed.data), sealed))
    }

    pub(super) fn seal(&self, place: &[u8], plain: &[u8]) -> Result<Vec<u8>, String> {
        let writing =
            self.state().writing.clone().filter(|(.., confirmed)| confirmed.elapsed() < CONFIRMED_FOR);
        let Some((seed, mut sealed, _)) = writing else {
            return Err(format!(
                "cannot encrypt with the KMS provider {:?}: {}",
                self.name,
                self.problem().unwrap_or_default()
            ));
        };
        sealed.data = vec![0; INFO_BYTES];
        fill_randomly(&mut sealed.data)?;
        sealed.data.extend(Mode::Gcm.seal(&derive(&seed, &sealed.data), place, plain)?);
        Ok([&self.prefix[..], &sealed.encode_to_vec()].concat())
    }

    pub(super) fn open(&self, place: &[u8], stored: &[u8]) -> Result<Vec<u8>, String> {
        let (data, rest) = self.parts(stored).ok_or("it is not in the format of KMS v2")?;
        let secret = self.state().secrets.get(&Source(rest.encode_to_vec())).cloned();
        let secret = secret.ok_or("the KMS plugin has not decrypted the object's key")??;
        if rest.source_type == KEY {
            return Ok(Mode::Gcm.open(&secret, place, &data)?);
        }
        let (info, data) = data.split_at_checked(INFO_BYTES).ok_or("it is cut off")?;
        Ok(Mode::Gcm.open(&derive(&secret, info), place, data)?)
    }

    /// Whether the plugin's current key protects a value.
    pub(super) fn is_current(&self, stored: &[u8]) -> bool {
        let current = self.state().writing.as_ref().map(|(_, sealed, _)| sealed.key_id.clone());
        self.parts(stored).is_some_and(|(_, own)| own.source_type == SEED && Some(own.key_id) == current)
    }

    /// The encrypted secret of a stored value, if the value belongs to this provider and the plugin has not decrypted
    /// the secret yet.
    pub(super) fn unknown_source(&self, stored: &[u8]) -> Option<Source> {
        let source = Source(self.parts(stored)?.1.encode_to_vec());
        (!self.state().secrets.contains_key(&source)).then_some(source)
    }

    /// Asks the plugin to decrypt a secret. If a healthy plugin refuses, the refusal is recorded and is not an error.
    ///
    /// # Errors
    /// When the plugin is unavailable.
    pub(super) fn learn(&self, source: &Source) -> Result<(), String> {
        let Sealed { key_id, source: ciphertext, annotations, .. } =
            Sealed::decode(&source.0[..]).unwrap_or_default();
        let secret = match self.plugin.unwrap(&WrappedKey { key_id, ciphertext, annotations }) {
            Ok(secret) => Ok(secret),
            Err(WrapError::WrongKey(why)) => Err(why),
            Err(WrapError::Unavailable(why)) => {
                self.state_mut().problem = Some(why.clone());
                return Err(why);
            }
        };
        // A second response for the same source must not discard a secret that is already known.
        let mut state = self.state_mut();
        if !matches!(state.secrets.get(source), Some(Ok(_))) {
            state.secrets.insert(source.clone(), secret);
        }
        Ok(())
    }

    /// Asks the plugin for its key, generates a new seed if the key has changed, and retries refused secrets.
    pub(super) fn probe(&self, now: Instant) {
        let problem = self.confirm(now).err();
        self.state_mut().problem.clone_from(&problem);
        let is_refused = |(source, secret): (&Source, &Result<_, _>)| secret.is_err().then(|| source.clone());
        let refused: Vec<Source> = self.state().secrets.iter().filter_map(is_refused).collect();
        if problem.is_none() {
            // An error is recorded in `problem`.
            let _ = refused.iter().try_for_each(|source| self.learn(source));
        }
    }

    fn confirm(&self, now: Instant) -> Result<(), String> {
        let current = self.plugin.current_id().map_err(|error| error.to_string())?;
        if let Some((.., confirmed)) =
            self.state_mut().writing.as_mut().filter(|(_, own, _)| own.key_id == current)
        {
            *confirmed = now;
            return Ok(());
        }
        let mut seed = KeyBytes::default();
        fill_randomly(&mut seed)?;
        let WrappedKey { key_id, ciphertext, annotations } =
            self.plugin.wrap(&seed).map_err(|error| error.to_string())?;
        let sealed = Sealed { data: Vec::new(), key_id, source: ciphertext, annotations, source_type: SEED };
        let mut state = self.state_mut();
        state.secrets.insert(Source(sealed.encode_to_vec()), Ok(seed));
        state.writing = Some((seed, sealed, now));
        Ok(())
    }

    /// The error from the last call to the plugin, if any.
    pub(super) fn problem(&self) -> Option<String> {
        self.state().problem.clone()
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn state_mut(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

fn derive(seed: &KeyBytes, info: &[u8]) -> KeyBytes {
    let mut key = KeyBytes::default();
    let (seed, info) = (Prk::new_less_safe(HKDF_SHA256, seed), [info]);
    seed.expand(&info, HKDF_SHA256)
        .and_then(|derived| derived.fill(&mut key))
        .expect("a key is as long as one hash");
    key
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    /// The plugin's key IDs, with the current key last. Without keys, the plugin is down.
    #[derive(Clone, Default)]
    struct Fake(Arc<Mutex<Vec<&'static str>>>);

    impl Fake {
        fn set(&self, ids: &[&'static str]) {
            *self.0.lock().unwrap() = ids.to_vec();
        }
    }

    impl Plugin for Fake {
        fn current_id(&self) -> Result<String, WrapError> {
            self.0
                .lock()
                .unwrap()
                .last()
                .map(|id| (*id).to_owned())
                .ok_or(WrapError::Unavailable("down".to_owned()))
        }

        fn wrap(&self, secret: &KeyBytes) -> Result<WrappedKey, WrapError> {
            Ok(WrappedKey {
                key_id: self.current_id()?,
                ciphertext: secret.map(|byte| !byte).into(),
                ..WrappedKey::default()
            })
        }

        fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
            self.current_id()?;
            match self.0.lock().unwrap().contains(&wrapped.key_id.as_str()) {
                true => Ok(std::array::from_fn(|at| !wrapped.ciphertext[at])),
                false => Err(WrapError::WrongKey("no such key".to_owned())),
            }
        }
    }

    fn started(plugin: &Fake) -> Envelope {
        let envelope = Envelope::new("p", Box::new(plugin.clone()));
        envelope.probe(Instant::now());
        envelope
    }

    #[test]
    fn writes_follow_the_key_of_the_plugin_and_end_without_it() {
        let plugin = Fake::default();
        let envelope = started(&plugin);
        assert!(envelope.seal(b"/a", b"text").unwrap_err().contains("down"));
        plugin.set(&["one"]);
        envelope.probe(Instant::now());
        let old = envelope.seal(b"/a", b"text").unwrap();
        assert!(
            envelope.is_current(&old) && envelope.problem().is_none() && envelope.open(b"/b", &old).is_err()
        );

        plugin.set(&["one", "two"]);
        envelope.probe(Instant::now());
        assert!(!envelope.is_current(&old) && envelope.is_current(&envelope.seal(b"/a", b"text").unwrap()));
        plugin.set(&[]);
        envelope.probe(Instant::now());
        assert!(envelope.problem().is_some() && envelope.seal(b"/a", b"text").is_ok());
        // A machine that has just booted cannot represent an earlier `Instant`.
        if let Some(earlier) = Instant::now().checked_sub(CONFIRMED_FOR) {
            envelope.state_mut().writing.as_mut().unwrap().2 = earlier;
            assert!(envelope.seal(b"/a", b"text").unwrap_err().contains("down"));
        }
        assert_eq!(envelope.open(b"/a", &old).unwrap(), b"text");
    }

    #[test]
    fn the_seed_of_another_server_is_learnt_once_the_plugin_has_its_key() {
        let plugin = Fake::default();
        plugin.set(&["one"]);
        let (stored, reader) = (started(&plugin).seal(b"/a", b"text").unwrap(), started(&plugin));
        let source = reader.unknown_source(&stored).unwrap();
        plugin.set(&[]);
        assert!(
            reader.learn(&source).is_err()
                && reader.problem().is_some()
                && reader.unknown_source(&stored).is_some()
        );
        plugin.set(&["two"]);
        reader.learn(&source).unwrap();
        assert_eq!(
            (reader.unknown_source(&stored), reader.open(b"/a", &stored)),
            (None, Err("no such key".to_owned()))
        );
        plugin.set(&["one", "two"]);
        reader.probe(Instant::now());
        assert_eq!(reader.open(b"/a", &stored).unwrap(), b"text");
        for end in 0..stored.len() {
            assert!(reader.open(b"/a", &stored[..end]).is_err(), "{end}");
            for bit in 0..8 {
                let mut changed = stored.clone();
                changed[end] ^= 1 << bit;
                assert!(reader.open(b"/a", &changed).is_err(), "{end}, {bit}");
            }
        }
    }
}
