//! The providers of an encryption file, which encrypt and decrypt stored values.

use std::{
    collections::BTreeMap,
    sync::{Arc, RwLock},
};

use kube_encryption::Key;
use kube_model::{catalog, codec::is_sealed};
use os::IgnorePoison;

use super::envelope::Envelope;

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

#[derive(Clone, Debug)]
pub(super) enum Provider {
    /// No encryption.
    Identity,
    Key(Key),
    Kms(Arc<Envelope>),
}

impl Provider {
    /// All resources share a plugin. `plugins` has those so far, by their names.
    pub(super) fn new(
        listed: kube_encryption::Provider,
        plugins: &mut BTreeMap<String, Arc<Envelope>>,
    ) -> Result<Provider, String> {
        Ok(match listed {
            kube_encryption::Provider::Identity => Provider::Identity,
            kube_encryption::Provider::Key(key) => Provider::Key(key),
            kube_encryption::Provider::Kms(settings) => {
                let envelope = Arc::new(Envelope::of(&settings)?);
                Provider::Kms(Arc::clone(plugins.entry(settings.name).or_insert(envelope)))
            }
        })
    }
}

impl catalog::Cipher for Cipher {
    fn seal(&self, key: &[u8], plain: Vec<u8>) -> Result<Vec<u8>, String> {
        match self.providers().first() {
            Some(Provider::Key(own)) => Ok(own.seal(key, &plain)?),
            Some(Provider::Kms(envelope)) => envelope.seal(key, &plain),
            Some(Provider::Identity) | None => Ok(plain),
        }
    }

    fn is_current(&self, stored: &[u8]) -> bool {
        match self.providers().first() {
            Some(Provider::Key(own)) => own.has_sealed(stored),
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
                Provider::Key(own) if own.has_sealed(stored) => own.open(key, stored).map_err(str::to_owned),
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
