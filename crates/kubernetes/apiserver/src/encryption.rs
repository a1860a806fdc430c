//! Encryption at rest, configured by an `EncryptionConfiguration` and in the format of kube-apiserver.

mod envelope;
#[cfg(test)]
pub(crate) mod fake;
mod modes;
mod plugins;
mod providers;

use std::{fmt, path::Path, sync::Arc};

use kube_access::files::{self, FileError, check_fields};
use kube_json::Value;
use kube_model::{
    catalog::{Catalog, Resource},
    object::{list, text},
    yaml,
};
use tokio::sync::watch;

pub(crate) use plugins::{Plugins, Recoveries};
use providers::{Cipher, Provider};

const KIND: &str = "EncryptionConfiguration";

/// The content of an encryption file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Encryption {
    /// The encrypted resources and their providers, in the order of the file. No entry shadows a later entry.
    rules: Vec<(Pattern, Arc<Cipher>)>,
    recoveries: watch::Sender<Recoveries>,
}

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
            (_, "events.k8s.io") => "events of events.k8s.io are stored in the core group: specify events",
            (_, "extensions") => "'extensions' group has been removed and cannot be used for encryption",
            ("apiserveripinfo" | "serviceipallocations" | "servicenodeportallocations", "") => {
                "resources which do not have REST API/s cannot be encrypted"
            }
            (plural, "*") if plural != "*" => {
                "encrypting the same resource across groups is not supported: specify its group"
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

impl Encryption {
    /// # Errors
    /// Describes what is wrong with the file.
    pub(crate) fn read(path: &Path) -> Result<Encryption, FileError> {
        Encryption::parse(&files::text(path)?).map_err(|why| FileError::new(path, why))
    }

    fn parse(file: &str) -> Result<Encryption, String> {
        let config = yaml::read(file.as_bytes())?;
        if text(&config, "kind") != KIND || text(&config, "apiVersion") != "apiserver.config.k8s.io/v1" {
            return Err(format!("it is not an {KIND} (apiserver.config.k8s.io/v1)"));
        }
        check_fields(&config, &["kind", "apiVersion", "resources"])?;
        let mut encryption = Encryption::default();
        for (index, rule) in list(&config, "resources").iter().enumerate() {
            encryption.add(rule).map_err(|why| format!("resources[{index}]: {why}"))?;
        }
        let plugins = encryption.plugins().envelopes;
        if let Some([twice, _]) = plugins.array_windows().find(|[one, next]| one.name == next.name) {
            return Err(format!(
                "two kms providers have the name {:?}: list that provider's resources in one rule",
                twice.name
            ));
        }
        if encryption.rules.is_empty() { Err("it lists no resources".to_owned()) } else { Ok(encryption) }
    }

    /// Adds a rule. If an earlier rule names the same resource, the new providers are appended to that rule's
    /// providers.
    fn add(&mut self, rule: &Value) -> Result<(), String> {
        check_fields(rule, &["resources", "providers"])?;
        let names = list(rule, "resources")
            .iter()
            .map(|name| name.as_str().ok_or_else(|| format!("{name} is not a resource name")));
        let patterns = names.map(|name| Pattern::parse(name?)).collect::<Result<Vec<_>, String>>()?;
        let mut providers = Vec::new();
        for (index, provider) in list(rule, "providers").iter().enumerate() {
            providers.extend(Provider::read(provider).map_err(|why| format!("providers[{index}]: {why}"))?);
        }
        if patterns.is_empty() || providers.is_empty() {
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
                self.rules.iter().find(|(known, _)| known.plural == "*" && known.covers(plural, group))
            {
                return Err(format!(
                    "resource \"{pattern}\" is masked by earlier rule \"{wildcard}\": put this rule first"
                ));
            }
            match self.rules.iter_mut().find(|(known, _)| known == pattern) {
                Some((_, cipher)) => cipher.set([&cipher.providers()[..], &providers].concat()),
                None => self.rules.push((pattern.clone(), Arc::new(Cipher::new(providers.clone())))),
            }
        }
        Ok(())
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
