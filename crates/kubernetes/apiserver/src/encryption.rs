//! Encryption at rest, configured by an `EncryptionConfiguration` and in the format of kube-apiserver.

mod envelope;
#[cfg(test)]
pub(crate) mod fake;
mod plugins;
mod providers;

use std::{collections::BTreeMap, path::Path, sync::Arc};

use kube_access::files::{self, FileError};
use kube_encryption::{Config, Pattern};
use kube_model::catalog::{Catalog, Resource};
use tokio::sync::watch;

pub(crate) use plugins::{Plugins, Recoveries};
use providers::{Cipher, Provider};

/// The content of an encryption file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Encryption {
    /// The encrypted resources and their providers, in the order of the file. No entry shadows a later entry.
    rules: Vec<(Pattern, Arc<Cipher>)>,
    recoveries: watch::Sender<Recoveries>,
}

impl Encryption {
    /// # Errors
    /// Describes what is wrong with the file.
    pub(crate) fn read(path: &Path) -> Result<Encryption, FileError> {
        Encryption::parse(&files::text(path)?).map_err(|why| FileError::new(path, why))
    }

    fn parse(file: &str) -> Result<Encryption, String> {
        let (mut encryption, mut plugins) = (Encryption::default(), BTreeMap::new());
        for (pattern, providers) in Config::parse(file)?.rules {
            let providers = providers.into_iter().map(|provider| Provider::new(provider, &mut plugins));
            encryption.rules.push((pattern, Arc::new(Cipher::new(providers.collect::<Result<_, _>>()?))));
        }
        Ok(encryption)
    }

    /// Takes the providers of a changed file. Open watches and cached objects use them at once.
    ///
    /// # Errors
    /// When the file names other resources, or other KMS plugins. Nothing changes then.
    pub(crate) fn take_keys(&self, new: &Encryption) -> Result<(), &'static str> {
        if !self.rules.iter().map(|(pattern, _)| pattern).eq(new.rules.iter().map(|(pattern, _)| pattern)) {
            return Err("the list of resources can only be changed by a restart");
        }
        let running = self.plugins().envelopes;
        if !running.iter().map(|own| &own.name).eq(new.plugins().envelopes.iter().map(|own| &own.name)) {
            return Err("kms providers can only be added or removed by a restart");
        }
        for ((_, cipher), (_, changed)) in self.rules.iter().zip(&new.rules) {
            let mut providers = changed.providers().to_vec();
            for provider in &mut providers {
                if let Provider::Kms(envelope) = provider
                    && let Some(same) = running.iter().find(|own| own.name == envelope.name)
                {
                    *envelope = Arc::clone(same);
                }
            }
            cipher.set(providers);
        }
        self.recoveries.send_modify(Recoveries::add_one);
        Ok(())
    }

    /// The `kms` providers, sorted by name.
    pub(crate) fn plugins(&self) -> Plugins {
        let providers = self.rules.iter().flat_map(|(_, cipher)| cipher.providers().to_vec());
        let mut plugins: Vec<_> = providers
            .filter_map(|provider| if let Provider::Kms(envelope) = provider { Some(envelope) } else { None })
            .collect();
        plugins.sort_by_key(|envelope| (envelope.name.clone(), Arc::as_ptr(envelope)));
        plugins.dedup_by(|one, other| Arc::ptr_eq(one, other));
        Plugins { envelopes: plugins, recoveries: self.recoveries.clone() }
    }

    /// Sets the encryption of a resource.
    pub(crate) fn apply(&self, resource: &mut Resource) {
        // Compares the storage group: events are served in two groups, but stored in one.
        let rule =
            self.rules.iter().find(|(pattern, _)| pattern.covers(&resource.plural, &resource.storage.group));
        resource.storage.cipher = rule.map(|(_, cipher)| Arc::clone(cipher) as _);
    }

    /// The configured names that belong to a built-in group but match none of its resources, such as `secret`
    /// instead of `secrets`.
    pub(crate) fn unmatched(&self, built_in: &Catalog) -> Vec<String> {
        let is_unmatched = |pattern: &&Pattern| {
            built_in.group(&pattern.group).is_some()
                && !built_in
                    .preferred()
                    .any(|resource| pattern.covers(&resource.plural, &resource.storage.group))
        };
        self.rules.iter().map(|(pattern, _)| pattern).filter(is_unmatched).map(Pattern::to_string).collect()
    }
}

#[cfg(test)]
mod tests;
