//! Whether the API server can read the objects that an undo or an import writes past it. One object that it cannot read makes every
//! list of that resource fail, in all namespaces, and keeps kube-apiserver from becoming ready.
//!
//! A value names its `provider`. The `evidence` that the API server still has it are the live objects of the same
//! resource, or its encryption file. `judge` decides.

mod evidence;
mod judge;
mod provider;

use std::collections::{BTreeMap, BTreeSet};

use kube_model::catalog::split_api_version;

pub use self::evidence::Store;
use self::{
    judge::{Doubt, InFile, Signs, Verdict},
    provider::{Provider, WITH_KEYS},
};
use crate::{
    error::Error,
    objects::{DEFINITIONS, Object},
    server::ApiServer,
};

/// The API server's own records, which it never encrypts.
const NEVER_ENCRYPTED: [&str; 3] = ["ranges", "masterleases", "peerserverleases"];

/// Objects that are readable together, or not at all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Need {
    root: String,
    path: String,
    provider: Provider,
    /// `None` without an encryption file.
    in_file: Option<InFile>,
    /// The version of a custom object that can be decoded.
    version: Option<String>,
}

/// What the API server must be able to read after an undo.
#[derive(Debug, Default)]
pub struct Needs {
    needs: BTreeSet<Need>,
    /// The keys of the CRDs that are written, too.
    definitions: BTreeSet<String>,
}

/// The result of [`ApiServer::check`].
#[derive(Debug, Default)]
pub struct Findings {
    refused: BTreeMap<Need, Doubt>,
    /// Whether an API server runs on the cluster, as far as that was asked.
    has_server: bool,
    /// What could not be checked.
    pub not_checked: BTreeSet<String>,
}

impl ApiServer {
    /// Takes the operator's word that the server has these keys.
    ///
    /// # Errors
    /// `Invalid`.
    pub fn assume(&mut self, words: &[String]) -> Result<(), Error> {
        let is_valid = |word: &&String| match word.split_once(':') {
            Some((kind, name)) => (kind == "kms" || WITH_KEYS.contains(&kind)) && !name.is_empty(),
            None => [Provider::Identity, Provider::Unknown].iter().any(|own| own.to_string() == **word),
        };
        // The word is not repeated: it may be the secret, in place of its name.
        if words.iter().any(|word| !is_valid(&word)) {
            return Err(Error::Invalid {
                what: "--assume-readable takes the names of a provider and its key".to_owned(),
                next: "the word that --dry-run prints, such as aescbc:key1, kms:PLUGIN:KEY_ID or identity"
                    .to_owned(),
            });
        }
        self.assumed = words.to_vec();
        Ok(())
    }

    /// `None` without an encryption file.
    fn in_file(&self, object: &Object) -> Option<InFile> {
        Some(match self.providers(object.path())?.iter().find(|own| own.has_stored(&object.pair.value)) {
            None => InFile::Absent,
            Some(kube_encryption::Provider::Key(_)) if object.is_readable() => InFile::Decrypts,
            Some(kube_encryption::Provider::Key(_)) => InFile::OtherSecret,
            Some(_) => InFile::Named,
        })
    }

    /// `None` if the value is no object of Kubernetes.
    fn need(&self, key: &[u8], value: &[u8]) -> Option<Need> {
        let object = self.recognize(key, value).filter(|object| !NEVER_ENCRYPTED.contains(&object.path()))?;
        let is_custom = object.definition().is_some() && object.is_readable();
        Some(Need {
            root: object.root.clone(),
            path: object.path().to_owned(),
            provider: Provider::of(value),
            in_file: self.in_file(&object),
            version: is_custom.then(|| split_api_version(object.text("apiVersion")).1.to_owned()),
        })
    }

    /// Notes a value that is to be written.
    pub fn add(&self, needs: &mut Needs, key: &[u8], value: &[u8]) {
        let Some(need) = self.need(key, value) else { return };
        if need.path == DEFINITIONS {
            needs.definitions.insert(String::from_utf8_lossy(key).into_owned());
        }
        needs.needs.insert(need);
    }

    /// Finds the values that must not be written.
    ///
    /// # Errors
    /// `Store`.
    pub async fn check(&self, needs: &Needs, store: Store<'_>) -> Result<Findings, Error> {
        let mut resources: BTreeMap<(&str, &str), Vec<&Need>> = BTreeMap::new();
        for need in &needs.needs {
            resources.entry((need.root.as_str(), need.path.as_str())).or_default().push(need);
        }
        let mut findings = Findings::default();
        let mut signs: BTreeMap<&str, Signs> = BTreeMap::new();
        for ((root, path), of_resource) in resources {
            let (plural, group) = self.names(path);
            let providers = of_resource.iter().map(|need| &need.provider);
            let wanted: BTreeSet<&Provider> =
                providers.filter(|provider| !self.assumed.contains(&provider.to_string())).collect();
            let resource = format!("{root}{path}/");
            let evidence = store.evidence(self, root, resource.as_bytes(), &wanted).await?;
            let definition = format!("{root}{DEFINITIONS}/{plural}.{group}");
            for need in of_resource {
                let verdict = match &need.version {
                    Some(version)
                        if !needs.definitions.contains(&definition)
                            && store.lacks_version(self, root, &definition, version).await? =>
                    {
                        Some(Verdict::Refused(Doubt::VersionGone(version.clone())))
                    }
                    _ if !wanted.contains(&need.provider) => Some(Verdict::Readable),
                    _ => judge::judge(&need.provider, need.in_file, &evidence, self.is_foreign),
                };
                if matches!(verdict, None | Some(Verdict::Refused(Doubt::NoObjects)))
                    && !signs.contains_key(root)
                {
                    signs.insert(root, store.signs(root).await?);
                }
                let why = match verdict.unwrap_or_else(|| judge::judge_plain(path, &signs[root])) {
                    Verdict::Readable => continue,
                    Verdict::Refused(doubt) => {
                        findings.refused.insert(need.clone(), doubt);
                        continue;
                    }
                    Verdict::Hidden => format!("this user may not read all of {resource}"),
                    Verdict::Likely => "none is left to compare with".to_owned(),
                };
                findings.not_checked.insert(format!(
                    "whether the API server reads {plural} that are {}: {why}; --encryption-provider-config checks it",
                    need.stored()
                ));
            }
        }
        findings.has_server = signs.values().any(|signs| signs.has_announced_server);
        Ok(findings)
    }

    /// Checks again, because a key may have been retired while the user read the question.
    ///
    /// # Errors
    /// `Store`; `Refused` if more is refused than was shown.
    pub async fn confirm(&self, needs: &Needs, store: Store<'_>, shown: &Findings) -> Result<(), Error> {
        let now = self.check(needs, store).await?;
        match now.refused.iter().find(|(need, _)| !shown.refused.contains_key(*need)) {
            None => Ok(()),
            Some((need, doubt)) => Err(Error::refused(
                format!("not done: the cluster has changed since the question: {}", need.problem(doubt)),
                "the same command again",
            )),
        }
    }

    /// Why a value must not be written; `None` if it may.
    pub fn refusal(&self, findings: &Findings, key: &[u8], value: &[u8]) -> Option<String> {
        let (need, doubt) = findings.refused.get_key_value(&self.need(key, value)?)?;
        Some(need.reason(doubt))
    }
}

impl Need {
    fn stored(&self) -> String {
        match &self.provider {
            Provider::Identity => "not encrypted".to_owned(),
            Provider::Unknown => "encrypted in an unknown way".to_owned(),
            provider => format!("encrypted with {provider}"),
        }
    }

    fn reason(&self, doubt: &Doubt) -> String {
        let why = match doubt {
            Doubt::VersionGone(version) => return format!("its CRD no longer has the version {version}"),
            Doubt::NotInFile => {
                "which --encryption-provider-config does not allow for its resource".to_owned()
            }
            Doubt::StaleFile(other) => {
                format!(
                    "and --encryption-provider-config is not the file in use: it cannot read live objects with {other}"
                )
            }
            Doubt::OtherSecret => {
                "but the key of that name in --encryption-provider-config does not decrypt it".to_owned()
            }
            Doubt::Foreign => "and another cluster's key of that name may have another secret".to_owned(),
            Doubt::Hidden => "and this user may not read the live objects of its resource".to_owned(),
            Doubt::Others(Provider::Identity) => "but live objects of its resource are not".to_owned(),
            Doubt::Others(other) => format!("but live objects of its resource have {other}"),
            Doubt::NoObjects => "and no object of its resource is left to compare with".to_owned(),
        };
        format!("the API server may be unable to read it: it is {}, {why}", self.stored())
    }

    fn problem(&self, doubt: &Doubt) -> String {
        format!("an object below {}{}/ cannot return, because {}", self.root, self.path, self.reason(doubt))
    }

    fn cure(&self, doubt: &Doubt) -> String {
        let word = self.provider.to_string();
        let word = usertext::escape::shell_word(word.as_bytes());
        match (doubt, &self.provider) {
            (Doubt::VersionGone(version), _) => {
                format!("add the version {version} to the CRD, and run the command again")
            }
            (Doubt::OtherSecret, _) => {
                "copy it with kubectl from an API server on the backup, which has the old file".to_owned()
            }
            (Doubt::Foreign, Provider::Key { .. }) => {
                "add --encryption-provider-config with this cluster's file, which shows whether it decrypts"
                    .to_owned()
            }
            (Doubt::Foreign, _) | (_, Provider::KmsV2 { .. } | Provider::Unknown) => {
                format!(
                    "make sure that the API server still decrypts with {word}, and add --assume-readable {word}"
                )
            }
            _ => format!(
                "make sure that the API server runs with {word} in its encryption file, and add \
                 --encryption-provider-config with that file, or --assume-readable {word}"
            ),
        }
    }
}

impl Findings {
    /// Whether any value must not be written.
    #[must_use]
    pub fn has_refusals(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Forgets the refusals that are not among these needs.
    pub fn retain(&mut self, needs: &Needs) {
        self.refused.retain(|need, _| needs.needs.contains(need));
    }

    /// Accepts objects of resources that have no live ones, and reports them as not checked. That is how an import meets a
    /// new cluster. An API server that runs already has keys of its own.
    pub fn accept_without_evidence(&mut self) {
        let is_new = |need: &Need| !self.has_server || need.provider == Provider::Identity;
        for (need, _) in self.refused.extract_if(.., |need, doubt| *doubt == Doubt::NoObjects && is_new(need))
        {
            self.not_checked.insert(format!(
                "whether the API server reads the objects below {}{}/ that are {}; --encryption-provider-config checks it",
                need.root,
                need.path,
                need.stored()
            ));
        }
    }

    /// What cannot return, and what makes it readable.
    pub fn problems(&self) -> impl Iterator<Item = (String, String)> {
        self.refused.iter().map(|(need, doubt)| (need.problem(doubt), need.cure(doubt)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_recognised_below_any_prefix() {
        let server = ApiServer::new("/k8s");
        let sealed = "k8s:enc:aescbc:v1:k:";
        let tab = r#"{"apiVersion":"x.io/v2","kind":"Tab","metadata":{}}"#;
        for (key, value, expected) in [
            ("/k8s/secrets/registry/s", sealed, "/k8s/ secrets aescbc:k"),
            ("/registry/services/specs/a/s", "k8s\0", "/registry/ services/specs identity"),
            ("/blue/registry/secrets/a/s", sealed, "/blue/registry/ secrets aescbc:k"),
            ("/kubernetes.io/secrets/a/s", sealed, "/kubernetes.io/ secrets aescbc:k"),
            ("/a/b/x.io/tabs/a/t", sealed, "/a/b/ x.io/tabs aescbc:k"),
            ("/secrets/a/s", sealed, "/ secrets aescbc:k"),
            ("/registry/x.io/tabs/a/t", tab, "/registry/ x.io/tabs identity v2"),
            ("/registry/ranges/serviceips", "k8s\0", ""),
            ("/registry/web/10.0.0.1", r#"{"port":80}"#, ""),
            ("manifests/tab", tab, ""),
            ("/registry/secrets/a/s", "text", ""),
        ] {
            let found = server.need(key.as_bytes(), value.as_bytes()).map(|need| {
                format!("{} {} {} {}", need.root, need.path, need.provider, need.version.unwrap_or_default())
            });
            assert_eq!(found.unwrap_or_default().trim(), expected, "{key}");
        }
        assert_eq!(
            ["minions", "x.io/tabs"].map(|path| server.names(path)),
            [("nodes", ""), ("tabs", "x.io")]
        );
    }

    /// With a wrong key, `aescbc` gives garbage instead of an error once in 256 times.
    #[test]
    fn only_the_right_secret_decrypts() {
        let with = |name: &str, secret: &str| {
            let keys =
                format!("{{aescbc: {{keys: [{{name: {name}, secret: {secret}wcHBwcHBwcHBwcHBwcHBw==}}]}}}}");
            let file = format!(
                "{{apiVersion: v1, kind: EncryptionConfig, resources: [{{resources: [secrets], providers: [{keys}]}}]}}"
            );
            let mut server = ApiServer::new("/registry");
            server.encryption = Some(kube_encryption::Config::parse(&file).unwrap());
            server
        };
        let (servers, key) = ([with("k", "B"), with("k", "C"), with("other", "B")], b"/registry/secrets/a/s");
        let Some([kube_encryption::Provider::Key(own)]) = servers[0].providers("secrets") else { panic!() };
        for _ in 0..2000 {
            let value = own.seal(key, br#"{"apiVersion":"v1","kind":"Secret","metadata":{}}"#).unwrap();
            let found = servers.each_ref().map(|server| server.need(key, &value).unwrap().in_file.unwrap());
            assert_eq!(found, [InFile::Decrypts, InFile::OtherSecret, InFile::Absent]);
        }
    }
}
