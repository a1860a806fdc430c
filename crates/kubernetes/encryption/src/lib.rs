//! The API server's file for encryption at rest, an `EncryptionConfiguration`. The API server and undo both read it with
//! [`Config::parse`], which accepts what kube-apiserver accepts. `modes` has the ciphers of its keys.

mod modes;
mod provider;

use std::{collections::BTreeSet, fmt};

use kube_json::Value;
use kube_model::{
    object::{list, text},
    yaml,
};

pub use self::{
    modes::{Mode, fill_randomly},
    provider::{Key, Kms, Provider},
};

/// The versions and kinds of the file. The second is from early documentation, and installers still write it.
const TYPES: [(&str, &str); 2] =
    [("apiserver.config.k8s.io/v1", "EncryptionConfiguration"), ("v1", "EncryptionConfig")];

/// The content of an encryption file.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The encrypted resources and their providers, in the order of the file. No entry shadows a later entry.
    pub rules: Vec<(Pattern, Vec<Provider>)>,
}

/// A name in `resources`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    /// Can be `*`.
    pub plural: String,
    /// Can be `*`.
    pub group: String,
}

impl Pattern {
    /// # Errors
    /// For names that would match nothing: their objects would be stored unencrypted.
    pub fn parse(name: &str) -> Result<Pattern, String> {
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

    /// Whether it names a resource.
    #[must_use]
    pub fn covers(&self, plural: &str, group: &str) -> bool {
        (self.plural == "*" || self.plural == plural) && (self.group == "*" || self.group == group)
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() && self.plural != "*" { "" } else { "." };
        write!(f, "{}{dot}{}", self.plural, self.group)
    }
}

impl Config {
    /// # Errors
    /// Describes what is wrong with the file.
    pub fn parse(file: &str) -> Result<Config, String> {
        let tree = yaml::read(file.as_bytes()).map_err(|why| {
            // The rest of the parser's message may quote a secret.
            let line = why.split(": ").find(|part| part.starts_with("line "));
            format!("it is not valid YAML{}", line.map(|line| format!(" at {line}")).unwrap_or_default())
        })?;
        if !TYPES.contains(&(text(&tree, "apiVersion"), text(&tree, "kind"))) {
            return Err(format!("it is not an {} ({})", TYPES[0].1, TYPES[0].0));
        }
        check_fields(&tree, &["kind", "apiVersion", "resources"])?;
        let (mut config, mut plugins) = (Config::default(), BTreeSet::new());
        for (index, rule) in list(&tree, "resources").iter().enumerate() {
            config.add(rule, &mut plugins).map_err(|why| format!("resources[{index}]: {why}"))?;
        }
        if config.rules.is_empty() { Err("it lists no resources".to_owned()) } else { Ok(config) }
    }

    /// The providers of a resource.
    #[must_use]
    pub fn providers(&self, plural: &str, group: &str) -> &[Provider] {
        let rule = self.rules.iter().find(|(pattern, _)| pattern.covers(plural, group));
        rule.map_or(&[Provider::Identity], |(_, providers)| providers)
    }

    /// Adds a rule. If an earlier rule names the same resource, the new providers are appended to that rule's
    /// providers. `plugins` has the names of the KMS plugins so far.
    fn add(&mut self, rule: &Value, plugins: &mut BTreeSet<String>) -> Result<(), String> {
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
        for provider in &providers {
            if let Provider::Kms(Kms { name, is_v2, .. }) = provider
                && !plugins.insert(name.clone())
                && *is_v2
            {
                return Err(format!(
                    "two kms providers have the name {name:?}: list that provider's resources in one rule"
                ));
            }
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
                Some((_, earlier)) => earlier.extend_from_slice(&providers),
                None => self.rules.push((pattern.clone(), providers.clone())),
            }
        }
        Ok(())
    }
}

fn check_fields(holder: &Value, known: &[&str]) -> Result<(), String> {
    let mut names = holder.as_object().ok_or("a map with fields is expected here")?.keys();
    let unknown = names.find(|name| !known.contains(&name.as_str()));
    unknown.map_or(Ok(()), |name| Err(format!("unknown field {name:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(head: &str, provider: &str) -> Result<Config, String> {
        Config::parse(&format!("{{{head}, resources: [{{resources: [secrets], providers: [{provider}]}}]}}"))
    }

    #[test]
    fn the_files_of_distributions_are_accepted() {
        let key =
            |name: &str, secret: &str| format!("{{aescbc: {{keys: [{{name: {name}, secret: {secret}}}]}}}}");
        for (provider, prefix) in [
            (key("k", "BwcHBwcHBwcHBwcHBwcHBw=="), "k8s:enc:aescbc:v1:k:"),
            (key("k", r#""BwcHBwcHBwcH\r\nBwcHBwcHBw==\n""#), "k8s:enc:aescbc:v1:k:"),
            (key("k", "BwcHBwcHBwcHBwcHBwcHBx=="), "k8s:enc:aescbc:v1:k:"),
            (key("'key-10:30:00Z'", "BwcHBwcHBwcHBwcHBwcHBw=="), "k8s:enc:aescbc:v1:key-10:30:00Z:"),
            ("{kms: {name: 'a:b', endpoint: 'unix:///a', cachesize: 10}}".to_owned(), "k8s:enc:kms:v1:a:b:"),
        ] {
            for (version, kind) in TYPES {
                let config = parse(&format!("apiVersion: {version}, kind: {kind}"), &provider).unwrap();
                assert!(config.providers("secrets", "")[0].has_stored(prefix.as_bytes()), "{provider}");
                assert!(config.providers("pods", "")[0].has_stored(b"plain"));
            }
        }
        assert!(parse("apiVersion: v1, kind: EncryptionConfiguration", "{identity: {}}").is_err());
        assert!(!Config::parse("secret: [hunter2").unwrap_err().contains("hunter2"));
    }
}
