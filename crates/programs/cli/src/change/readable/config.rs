//! The names in the API server's `EncryptionConfiguration`. Its secrets are not kept, and never printed.

use kube_json::Value;
use kube_model::object::{list, text, texts};

use super::provider::{Provider, WITH_KEYS};

/// The rules of the file, in their order.
#[derive(Debug)]
pub(super) struct Config(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    /// Plurals with their groups. Both can be `*`.
    resources: Vec<(String, String)>,
    /// The file has no key ids of KMS plugins, so those are empty.
    providers: Vec<Provider>,
}

/// The providers that the file has for one resource.
#[derive(Debug)]
pub(super) struct Listed(pub(super) Vec<Provider>);

impl Config {
    pub(super) fn parse(file: &[u8]) -> Result<Config, &'static str> {
        // The parser's message may quote a secret.
        let tree = kube_model::yaml::read(file).map_err(|_| "it is not valid YAML")?;
        if text(&tree, "kind") != "EncryptionConfiguration" {
            return Err("it is not an EncryptionConfiguration");
        }
        let rule = |rule: &Value| {
            let resource = |name: &String| {
                let (plural, group) = name.split_once('.').unwrap_or((name, ""));
                (plural.to_owned(), group.to_owned())
            };
            Rule {
                resources: texts(rule, "resources").iter().map(resource).collect(),
                providers: list(rule, "providers").iter().flat_map(providers).collect(),
            }
        };
        let rules: Vec<Rule> = list(&tree, "resources").iter().map(rule).collect();
        if rules.is_empty() || rules.iter().any(|rule| rule.resources.is_empty() || rule.providers.is_empty())
        {
            return Err("it needs rules, each with resources and providers");
        }
        Ok(Config(rules))
    }

    /// The first name that covers the resource decides, with the providers of all rules that have this name.
    pub(super) fn of(&self, plural: &str, group: &str) -> Listed {
        let covers = |name: &&(String, String)| {
            [plural, "*"].contains(&name.0.as_str()) && [group, "*"].contains(&name.1.as_str())
        };
        let Some(name) = self.0.iter().flat_map(|rule| &rule.resources).find(covers) else {
            return Listed(vec![Provider::Identity]);
        };
        let rules = self.0.iter().filter(|rule| rule.resources.contains(name));
        Listed(rules.flat_map(|rule| rule.providers.clone()).collect())
    }
}

/// An element of `providers`, with one result for each of its keys.
fn providers(element: &Value) -> Vec<Provider> {
    let mut found = Vec::new();
    for kind in WITH_KEYS {
        let keys = list(&element[kind], "keys").iter();
        found.extend(keys.map(|key| Provider::Key { kind, name: text(key, "name").to_owned() }));
    }
    if element["kms"].is_object() {
        let name = text(element, "kms.name").to_owned();
        found.push(match text(element, "kms.apiVersion") {
            "v2" => Provider::KmsV2 { name, key_id: String::new() },
            _ => Provider::KmsV1 { name },
        });
    }
    found.extend(element["identity"].is_object().then_some(Provider::Identity));
    found
}

impl Listed {
    pub(super) fn has(&self, provider: &Provider) -> bool {
        self.0.iter().any(|own| match (own, provider) {
            (Provider::KmsV2 { name: own, .. }, Provider::KmsV2 { name, .. }) => own == name,
            // A value does not show for sure where a name with colons ends.
            (Provider::Key { kind: own_kind, name: own }, Provider::Key { kind, name }) => {
                let is_cut = !name.contains(':') && own.split(':').next() == Some(name.as_str());
                own_kind == kind && (own == name || is_cut)
            }
            _ => own == provider,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_resource_has_the_providers_of_its_first_name() {
        let file = "kind: EncryptionConfiguration
resources:
- {resources: [events], providers: [{identity: {}}]}
- {resources: [secrets, tabs.x.io], providers: [{aescbc: {keys: [{name: a, secret: s}, {name: b}]}}]}
- {resources: [secrets], providers: [{kms: {name: old}}]}
- {resources: ['*.'], providers: [{kms: {apiVersion: v2, name: new}}, {identity: {}}]}
";
        let config = Config::parse(file.as_bytes()).unwrap();
        for (plural, group, expected) in [
            ("events", "", "identity"),
            ("secrets", "", "aescbc:a aescbc:b kms:old"),
            ("tabs", "x.io", "aescbc:a aescbc:b"),
            ("pods", "", "kms:new: identity"),
            ("deployments", "apps", "identity"),
        ] {
            let words: Vec<String> = config.of(plural, group).0.iter().map(Provider::to_string).collect();
            assert_eq!(words.join(" "), expected, "{plural}");
        }
        for file in ["", "secret: [hunter2", "kind: Config", "kind: EncryptionConfiguration"] {
            assert!(Config::parse(file.as_bytes()).is_err(), "{file}");
        }
    }
}
