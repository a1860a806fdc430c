//! The `kms` provider, with version 2 of its protocol.
//!
//! Each value has its own key, derived from a seed. A server generates one seed per plugin key. The plugin encrypts the
//! seed, and each value carries the encrypted seed. Sealing and opening never call the plugin: [`Envelope::probe`] gets
//! the seed for writing, and [`Envelope::fetch`] gets the seeds of stored values before the store returns them. A value
//! whose seed the plugin does not decrypt is unreadable until a later probe succeeds.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{RwLock, RwLockReadGuard, RwLockWriteGuard},
    thread,
    time::{Duration, Instant},
};

use cipher::{KeyBytes, WrapError, WrappedKey};
use crypto::hkdf::{HKDF_SHA256, Prk};
use keysource::Kms;
use kube_encryption::{Mode, fill_randomly};
use os::IgnorePoison;
use prost::Message;
use telemetry::log;
use tokio::sync::{Notify, watch};

/// How long a seed may be used for encryption after the plugin last confirmed its key, as in Kubernetes.
const CONFIRMED_FOR: Duration = Duration::from_secs(180);
/// How long the first decryption of a secret is retried, and the pause between attempts. The cache receives no changes
/// meanwhile, not even revocations of rights, so only a short failure is waited out.
const FETCH_TIME_MAX: Duration = Duration::from_millis(1500);
const FETCH_PAUSE: Duration = Duration::from_millis(250);
/// How long a probe retries refused secrets. The others come first in the next probe.
const RETRY_TIME_MAX: Duration = Duration::from_secs(5);
const NOT_DECRYPTED: &str = "the KMS plugin has not decrypted the object's key";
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
pub(super) trait Plugin: Send + Sync {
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
    /// Signals that a secret is no longer awaited.
    settled: watch::Sender<()>,
    /// Notified when a secret is refused for the first time, or is decrypted after a refusal.
    pub(super) changed: Notify,
}

#[derive(Default)]
struct State {
    /// The seed used for encryption, its encrypted form as stored in values, and when the plugin last confirmed its
    /// key.
    writing: Option<(KeyBytes, Sealed, Instant)>,
    /// The decrypted secret for each encrypted secret in stored values.
    secrets: BTreeMap<Source, KeyBytes>,
    /// The secrets that are being fetched.
    awaited: BTreeSet<Source>,
    /// The secrets that the plugin has not decrypted. None of them is in `secrets`.
    refused: BTreeMap<Source, Refusal>,
    /// Whether a refused secret has been decrypted since the last call of [`Envelope::take_recovery`].
    has_recovered: bool,
    /// The error of the last probe.
    problem: Option<String>,
}

/// The last failure to decrypt a secret.
struct Refusal {
    error: WrapError,
    first: Instant,
    last: Instant,
}

/// Does not print the secrets.
impl fmt::Debug for Envelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kms({})", self.name)
    }
}

impl Envelope {
    /// The plugin is not called yet.
    pub(super) fn of(settings: &kube_encryption::Kms) -> Result<Envelope, String> {
        let kube_encryption::Kms { is_v2, name, endpoint, timeout } = settings;
        if !is_v2 {
            return Err("kms needs apiVersion: v2; version 1 of the protocol is not supported".to_owned());
        }
        let plugin = Kms::new(endpoint, *timeout).ok().filter(|_| endpoint.starts_with("unix://"));
        Ok(Envelope::new(
            name,
            Box::new(plugin.ok_or("the endpoint of kms must be a Unix socket: unix:///PATH")?),
        ))
    }

    pub(super) fn new(name: &str, plugin: Box<dyn Plugin>) -> Envelope {
        let state =
            State { problem: Some("the plugin has not been asked yet".to_owned()), ..State::default() };
        Envelope {
            name: name.to_owned(),
            prefix: format!("k8s:enc:kms:v2:{name}:").into(),
            plugin,
            state: state.into(),
            settled: watch::Sender::default(),
            changed: Notify::new(),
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

    pub(super) fn seal(&self, store_key: &[u8], plain: &[u8]) -> Result<Vec<u8>, String> {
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
        sealed.data.extend(Mode::Gcm.seal(&derive(&seed, &sealed.data), store_key, plain)?);
        Ok([&self.prefix[..], &sealed.encode_to_vec()].concat())
    }

    pub(super) fn open(&self, store_key: &[u8], stored: &[u8]) -> Result<Vec<u8>, String> {
        let (data, rest) = self.parts(stored).ok_or("it is not in the format of KMS v2")?;
        let secret = self.secret(Source(rest.encode_to_vec()))?;
        if rest.source_type == KEY {
            return Ok(Mode::Gcm.open(&secret, store_key, &data)?);
        }
        let (info, data) = data.split_at_checked(INFO_BYTES).ok_or("it is cut off")?;
        Ok(Mode::Gcm.open(&derive(&secret, info), store_key, data)?)
    }

    fn secret(&self, source: Source) -> Result<KeyBytes, String> {
        if let Some(secret) = self.state().secrets.get(&source) {
            return Ok(*secret);
        }
        let mut state = self.state_mut();
        if let Some(secret) = state.secrets.get(&source) {
            return Ok(*secret);
        }
        // The refusal may have been forgotten. It is recorded again, because the caller now depends on a recovery.
        let refusal = state.refused.entry(source).or_insert_with(|| {
            self.changed.notify_one();
            let now = Instant::now();
            Refusal { error: WrapError::Unavailable(NOT_DECRYPTED.to_owned()), first: now, last: now }
        });
        Err(refusal.error.to_string())
    }

    /// Whether the plugin's current key protects a value.
    pub(super) fn is_current(&self, stored: &[u8]) -> bool {
        let current = self.state().writing.as_ref().map(|(_, sealed, _)| sealed.key_id.clone());
        self.parts(stored).is_some_and(|(_, own)| own.source_type == SEED && Some(own.key_id) == current)
    }

    fn source_of(&self, stored: &[u8]) -> Option<Source> {
        Some(Source(self.parts(stored)?.1.encode_to_vec()))
    }

    /// The encrypted secret of a stored value, if the value belongs to this provider and the plugin has neither
    /// decrypted nor refused the secret yet.
    pub(super) fn unknown_source(&self, stored: &[u8]) -> Option<Source> {
        self.source_of(stored).filter(|source| !self.is_settled(source))
    }

    fn is_settled(&self, source: &Source) -> bool {
        let state = self.state();
        state.secrets.contains_key(source) || state.refused.contains_key(source)
    }

    /// Returns whether the caller is the first to wait for a secret. If so, it must call [`Envelope::fetch`].
    pub(super) fn claim(&self, source: &Source) -> bool {
        self.state_mut().awaited.insert(source.clone())
    }

    /// Waits until a claimed secret is decrypted or refused.
    pub(super) async fn wait_for(&self, source: &Source) {
        // The sender is a field of `self`, so the wait cannot fail.
        let _ = self.settled.subscribe().wait_for(|()| !self.state().awaited.contains(source)).await;
    }

    /// Asks the plugin to decrypt a claimed secret, and records the result.
    pub(super) fn fetch(&self, source: &Source) {
        // A store can have hundreds of secrets. After the first refusal, the others are not waited for.
        let is_failing = self.last_refusal().is_some();
        let begun = Instant::now();
        let secret = match self.problem().filter(|_| is_failing) {
            Some(why) => Err(WrapError::Unavailable(why)),
            None => loop {
                let secret = self.decrypt(source);
                if secret.is_ok() || is_failing || begun.elapsed() >= FETCH_TIME_MAX {
                    break secret;
                }
                thread::sleep(FETCH_PAUSE);
            },
        };
        if let Err(error) = &secret {
            log!(Warn, "the KMS plugin has not decrypted a key: the objects that need it are unreadable until it does",
                "provider" => self.name.as_str(), "error" => error.to_string());
        }
        self.record(source, secret);
        self.state_mut().awaited.remove(source);
        self.settled.send_replace(());
    }

    fn decrypt(&self, source: &Source) -> Result<KeyBytes, WrapError> {
        let Sealed { key_id, source: ciphertext, annotations, .. } =
            Sealed::decode(&source.0[..]).unwrap_or_default();
        self.plugin.unwrap(&WrappedKey { key_id, ciphertext, annotations })
    }

    fn record(&self, source: &Source, secret: Result<KeyBytes, WrapError>) {
        let mut state = self.state_mut();
        let earlier = state.refused.remove(source);
        match secret {
            Ok(secret) => {
                state.secrets.insert(source.clone(), secret);
                if earlier.is_some() {
                    state.has_recovered = true;
                    self.changed.notify_one();
                }
            }
            // A second response for the same source must not discard a secret that is already known.
            Err(_) if state.secrets.contains_key(source) => {}
            Err(error) => {
                if earlier.is_none() {
                    self.changed.notify_one();
                }
                let last = Instant::now();
                let first = earlier.map_or(last, |earlier| earlier.first);
                state.refused.insert(source.clone(), Refusal { error, first, last });
            }
        }
    }

    /// Asks the plugin for its key, generates a new seed if the key has changed, and retries refused secrets.
    pub(super) fn probe(&self, now: Instant) {
        let problem = self.confirm(now).err();
        self.state_mut().problem.clone_from(&problem);
        if problem.is_some() {
            return;
        }
        let mut refused: Vec<(Instant, Source)> =
            self.state().refused.iter().map(|(source, refusal)| (refusal.last, source.clone())).collect();
        refused.sort();
        let begun = Instant::now();
        for (_, source) in refused.iter().take_while(|_| begun.elapsed() < RETRY_TIME_MAX) {
            self.record(source, self.decrypt(source));
        }
    }

    /// Whether objects have become readable since the last call.
    pub(super) fn take_recovery(&self) -> bool {
        std::mem::take(&mut self.state_mut().has_recovered)
    }

    /// When the newest of the refused secrets was first refused.
    pub(super) fn last_refusal(&self) -> Option<Instant> {
        self.state().refused.values().map(|refusal| refusal.first).max()
    }

    /// The error for a secret that the plugin should be able to decrypt, as opposed to one that needs another key.
    pub(super) fn outage(&self) -> Option<String> {
        let state = self.state();
        let mut errors = state.refused.values().map(|refusal| &refusal.error);
        errors.find(|error| matches!(error, WrapError::Unavailable(_))).map(WrapError::to_string)
    }

    /// Forgets the refused secrets that none of these values needs.
    pub(super) fn forget_unused<'v>(&self, mut values: impl Iterator<Item = &'v [u8]>) {
        let mut unused: BTreeSet<Source> = self.state().refused.keys().cloned().collect();
        while !unused.is_empty()
            && let Some(value) = values.next()
        {
            if let Some(source) = self.source_of(value) {
                unused.remove(&source);
            }
        }
        self.state_mut().refused.retain(|source, _| !unused.contains(source));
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
        state.secrets.insert(Source(sealed.encode_to_vec()), seed);
        state.writing = Some((seed, sealed, now));
        Ok(())
    }

    /// The error of the last probe, if any.
    pub(super) fn problem(&self) -> Option<String> {
        self.state().problem.clone()
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().ignore_poison()
    }

    fn state_mut(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().ignore_poison()
    }
}

fn derive(seed: &KeyBytes, info: &[u8]) -> KeyBytes {
    let mut key = KeyBytes::default();
    let seed = Prk::new_less_safe(HKDF_SHA256, seed);
    let info = [info];
    seed.expand(&info, HKDF_SHA256)
        .and_then(|derived| derived.fill(&mut key))
        .expect("a key is as long as one hash");
    key
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encryption::fake::Fake;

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
    fn a_short_failure_is_waited_out() {
        let plugin = Fake::default();
        plugin.set(&["one"]);
        let stored = started(&plugin).seal(b"/a", b"text").unwrap();
        let reader = started(&plugin);
        plugin.fail(1);
        reader.fetch(&reader.unknown_source(&stored).unwrap());
        assert_eq!(reader.open(b"/a", &stored).unwrap(), b"text");
    }

    #[test]
    fn a_refusal_is_forgotten_with_its_last_value() {
        let plugin = Fake::default();
        plugin.set(&["one"]);
        let stored = started(&plugin).seal(b"/a", b"text").unwrap();
        let reader = started(&plugin);
        assert!(reader.open(b"/a", &stored).is_err());
        reader.forget_unused([&b"other"[..], &stored].into_iter());
        assert!(reader.outage().is_some());
        reader.forget_unused([&b"other"[..]].into_iter());
        assert!(reader.outage().is_none() && reader.last_refusal().is_none());
    }

    #[test]
    fn the_seed_of_another_server_is_learnt_once_the_plugin_has_its_key() {
        let plugin = Fake::default();
        plugin.set(&["one"]);
        let stored = started(&plugin).seal(b"/a", b"text").unwrap();
        let reader = started(&plugin);
        let source = reader.unknown_source(&stored).unwrap();
        plugin.set(&["two"]);
        reader.fetch(&source);
        assert!(reader.unknown_source(&stored).is_none() && reader.outage().is_none());
        assert!(reader.open(b"/a", &stored).unwrap_err().contains("no such key"));
        plugin.set(&["one", "two"]);
        plugin.fail(1);
        reader.probe(Instant::now());
        assert!(reader.outage().is_some() && !reader.take_recovery());
        reader.probe(Instant::now());
        assert!(reader.outage().is_none() && reader.take_recovery() && !reader.take_recovery());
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
