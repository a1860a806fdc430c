//! A KMS plugin for tests.

use std::sync::{Arc, Mutex};

use cipher::{KeyBytes, WrapError, WrappedKey};

use super::{
    Encryption, Pattern,
    envelope::{Envelope, Plugin},
    providers::{Cipher, Provider},
};

/// Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Fake(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The key IDs, with the current key last. Without keys, the plugin is down.
    ids: Vec<&'static str>,
    /// How many of the next calls to decrypt fail.
    failures: usize,
}

impl Fake {
    pub(crate) fn set(&self, ids: &[&'static str]) {
        self.0.lock().unwrap().ids = ids.to_vec();
    }

    /// Lets the next calls to decrypt fail, although the plugin reports that it is healthy.
    pub(crate) fn fail(&self, calls: usize) {
        self.0.lock().unwrap().failures = calls;
    }

    /// The configuration of a server that encrypts everything with this plugin.
    pub(crate) fn encryption(&self) -> Encryption {
        let providers = vec![Provider::Kms(Arc::new(Envelope::new("p", Box::new(self.clone()))))];
        let rules = vec![(Pattern::parse("*.*").unwrap(), Arc::new(Cipher::new(providers)))];
        Encryption { rules, ..Encryption::default() }
    }
}

impl Plugin for Fake {
    fn current_id(&self) -> Result<String, WrapError> {
        let id = self.0.lock().unwrap().ids.last().map(|id| (*id).to_owned());
        id.ok_or(WrapError::Unavailable("down".to_owned()))
    }

    fn wrap(&self, secret: &KeyBytes) -> Result<WrappedKey, WrapError> {
        let ciphertext = secret.map(|byte| !byte).into();
        Ok(WrappedKey { key_id: self.current_id()?, ciphertext, ..WrappedKey::default() })
    }

    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        self.current_id()?;
        let mut state = self.0.lock().unwrap();
        if state.failures > 0 {
            state.failures -= 1;
            return Err(WrapError::Unavailable("throttled".to_owned()));
        }
        if state.ids.contains(&wrapped.key_id.as_str()) {
            Ok(std::array::from_fn(|at| !wrapped.ciphertext[at]))
        } else {
            Err(WrapError::WrongKey("no such key".to_owned()))
        }
    }
}
