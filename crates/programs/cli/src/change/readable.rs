//! Whether the API server can read the objects that an undo or an import writes past it. One object that it cannot read makes every
//! list of that resource fail, in all namespaces, and keeps kube-apiserver from becoming ready.
//!
//! A value names its `provider`. The `evidence` that the API server still has it are the live objects of the same
//! resource, or its `config`. `judge` decides.

mod config;
mod evidence;
mod judge;
mod provider;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use cmdline::words;
use kube_model::{
    catalog::{Catalog, split_api_version},
    object::text,
};

pub(crate) use self::evidence::Store;
use self::{
    config::Config,
    judge::{Doubt, Signs, Verdict},
    provider::{Provider, WITH_KEYS},
};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    kubernetes::{self, DEFINITIONS, Decoded, REGISTRY, split},
    output::quoted,
};

/// The API server's own records, which it never encrypts.
const NEVER_ENCRYPTED: [&str; 3] = ["ranges", "masterleases", "peerserverleases"];

/// What the flags say about the API server.
pub(crate) struct ApiServer {
    /// `--etcd-prefix`, with a slash at its end.
    pub(crate) root: String,
    config: Option<Config>,
    assumed: Vec<String>,
    /// The plurals and the groups of the built-in resources, by their paths.
    built_in: BTreeMap<String, (String, String)>,
}

/// Objects that are readable together, or not at all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Need {
    root: String,
    path: String,
    provider: Provider,
    /// The version of a custom object that is not encrypted.
    version: Option<String>,
}

/// What the API server must be able to read after an undo.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    needs: BTreeSet<Need>,
    /// The keys of the CRDs that are written, too.
    definitions: BTreeSet<String>,
}

/// The result of [`ApiServer::check`].
#[derive(Debug, Default)]
pub(crate) struct Findings {
    refused: BTreeMap<Need, Doubt>,
    pub(crate) not_checked: BTreeSet<String>,
}

impl ApiServer {
    pub(crate) fn new(context: &Context) -> Done<ApiServer> {
        let flags = &context.flags;
        let assumed = flags.get(flag::ASSUME_READABLE).to_vec();
        let is_valid = |word: &&String| match word.split_once(':') {
            Some((kind, name)) => (kind == "kms" || WITH_KEYS.contains(&kind)) && !name.is_empty(),
            None => [Provider::Identity, Provider::Unknown].iter().any(|own| own.to_string() == **word),
        };
        // The word is not repeated: it may be the secret, in place of its name.
        if assumed.iter().any(|word| !is_valid(&word)) {
            return Err(Failed::misused("--assume-readable takes the names of a provider and its key")
                .next("the word that --dry-run prints, such as aescbc:key1, kms:PLUGIN:KEY_ID or identity"));
        }
        let path = flags.get(flag::ENCRYPTION_PROVIDER_CONFIG);
        let read = || {
            let file =
                usertext::read_file(Path::new(&words::to_os(path))).map_err(|error| error.to_string())?;
            Config::parse(&file).map_err(str::to_owned)
        };
        let config =
            flags.changed(flag::ENCRYPTION_PROVIDER_CONFIG).then(read).transpose().map_err(|why| {
                Failed::misused(format!("--encryption-provider-config {path}: {why}"))
                    .next("the file that the API server has in its flag of that name")
            })?;
        Ok(ApiServer { config, assumed, ..ApiServer::with_prefix(flags.get(flag::ETCD_PREFIX)) })
    }

    fn with_prefix(prefix: &str) -> ApiServer {
        let catalog = Catalog::built_in();
        let resources = catalog.preferred().filter(|own| !own.storage.path.is_empty());
        ApiServer {
            root: format!("/{}/", prefix.trim_matches('/')).replace("//", "/"),
            config: None,
            assumed: Vec::new(),
            built_in: resources
                .map(|own| (own.storage.path.clone(), (own.plural.clone(), own.storage.group.clone())))
                .collect(),
        }
    }

    /// The length of the API server's prefix in a key. An undo of a prefix may meet the keys of several API servers.
    pub(crate) fn root_len(&self, key: &str, is_object: bool) -> Option<usize> {
        if key.starts_with(&self.root) {
            return Some(self.root.len());
        }
        let usual = key.find(REGISTRY).map(|at| at + REGISTRY.len());
        if usual.is_some() || !is_object {
            return usual;
        }
        let mut starts = key.match_indices('/').map(|(at, _)| at + 1).skip(1);
        let is_resource = |at: &usize| {
            let (path, rest) = split(&key[*at..]);
            !rest.is_empty() && (self.built_in.contains_key(path) || path.contains('.'))
        };
        Some(starts.find(is_resource).unwrap_or(usize::from(key.starts_with('/'))))
    }

    /// `None` if the value is no object of Kubernetes.
    fn need(&self, key: &[u8], value: &[u8]) -> Option<Need> {
        let is_binary = kubernetes::is_binary_object(value);
        if !is_binary && !value.starts_with(b"{") {
            return None;
        }
        let key = String::from_utf8_lossy(key);
        let (root, id) = key.split_at(self.root_len(&key, is_binary)?);
        let (path, _) = split(id);
        let mut version = None;
        if !is_binary {
            let Decoded::Object(object) = kubernetes::decode(value) else { return None };
            let is_custom = path.contains('.') && !self.built_in.contains_key(path);
            version = is_custom.then(|| split_api_version(text(&object, "apiVersion")).1.to_owned());
        }
        let need =
            Need { root: root.to_owned(), path: path.to_owned(), provider: Provider::of(value), version };
        Some(need).filter(|_| !NEVER_ENCRYPTED.contains(&path))
    }

    /// Notes a value that is to be written.
    pub(crate) fn add(&self, needs: &mut Needs, key: &[u8], value: &[u8]) {
        let Some(need) = self.need(key, value) else { return };
        if need.path == DEFINITIONS {
            needs.definitions.insert(String::from_utf8_lossy(key).into_owned());
        }
        needs.needs.insert(need);
    }

    /// The plural and the group of a resource.
    fn names<'a>(&'a self, path: &'a str) -> (&'a str, &'a str) {
        match (self.built_in.get(path), path.split_once('/')) {
            (Some((plural, group)), _) => (plural, group),
            (None, Some((group, plural))) => (plural, group),
            (None, None) => (path, ""),
        }
    }

    pub(crate) async fn check(&self, needs: &Needs, store: Store<'_>) -> Done<Findings> {
        let mut resources: BTreeMap<(&str, &str), Vec<&Need>> = BTreeMap::new();
        for need in &needs.needs {
            resources.entry((need.root.as_str(), need.path.as_str())).or_default().push(need);
        }
        let mut findings = Findings::default();
        let mut signs: BTreeMap<&str, Signs> = BTreeMap::new();
        for ((root, path), of_resource) in resources {
            let (plural, group) = self.names(path);
            let file = self.config.as_ref().map(|config| config.of(plural, group));
            let providers = of_resource.iter().map(|need| &need.provider);
            let wanted: BTreeSet<&Provider> =
                providers.filter(|provider| !self.assumed.contains(&provider.to_string())).collect();
            let resource = format!("{root}{path}/");
            let evidence = store.evidence(resource.as_bytes(), &wanted).await?;
            let definition = format!("{root}{DEFINITIONS}/{plural}.{group}");
            for need in of_resource {
                let verdict = match &need.version {
                    Some(version)
                        if !needs.definitions.contains(&definition)
                            && store.lacks_version(&definition, version).await? =>
                    {
                        Some(Verdict::Refused(Doubt::VersionGone(version.clone())))
                    }
                    _ if !wanted.contains(&need.provider) => Some(Verdict::Readable),
                    _ => judge::judge(&need.provider, &evidence, file.as_ref()),
                };
                if verdict.is_none() && !signs.contains_key(root) {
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
        Ok(findings)
    }

    /// Checks again, because a key may have been retired while the user read the question.
    pub(crate) async fn confirm(&self, needs: &Needs, store: Store<'_>, shown: &Findings) -> Done {
        let now = self.check(needs, store).await?;
        match now.refused.iter().find(|(need, _)| !shown.refused.contains_key(*need)) {
            None => Ok(()),
            Some((need, doubt)) => Err(Failed::new(format!(
                "not done: the cluster has changed since the question: {}",
                need.problem(doubt)
            ))
            .next("the same command again")),
        }
    }

    /// Why a value must not be written; `None` if it may.
    pub(crate) fn refusal(&self, findings: &Findings, key: &[u8], value: &[u8]) -> Option<String> {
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
                    "and --encryption-provider-config is not the file in use: it lacks {other} of live objects"
                )
            }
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
        let word = quoted(&self.provider.to_string());
        match (doubt, &self.provider) {
            (Doubt::VersionGone(version), _) => {
                format!("add the version {version} to the CRD, and run the command again")
            }
            (_, Provider::KmsV2 { .. } | Provider::Unknown) => {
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
    pub(crate) fn has_refusals(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Forgets the refusals that are not among these needs.
    pub(crate) fn retain(&mut self, needs: &Needs) {
        self.refused.retain(|need, _| needs.needs.contains(need));
    }

    /// Accepts objects of resources that have no live ones, and reports them as not checked. That is how an import meets a
    /// new cluster.
    pub(crate) fn accept_without_evidence(&mut self) {
        for (need, _) in self.refused.extract_if(.., |_, doubt| *doubt == Doubt::NoObjects) {
            self.not_checked.insert(format!(
                "whether the API server reads the objects below {}{}/ that are {}; --encryption-provider-config checks it",
                need.root,
                need.path,
                need.stored()
            ));
        }
    }

    /// What cannot return, and what makes it readable.
    pub(crate) fn problems(&self) -> impl Iterator<Item = (String, String)> {
        self.refused.iter().map(|(need, doubt)| (need.problem(doubt), need.cure(doubt)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_recognised_below_any_prefix() {
        let server = ApiServer::with_prefix("/k8s");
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
}
