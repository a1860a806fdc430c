//! What is known of the API server: where it keeps objects, and how it encrypts them.

use std::collections::BTreeMap;

use kube_encryption::{Config, Provider};
use kube_model::{
    catalog::Catalog,
    codec::{is_compressed, is_sealed},
};
use proto::mvccpb::KeyValue;

use crate::objects::{CBOR, Object, PROTOBUF, decode, split};

/// The usual end of an API server's prefix.
const REGISTRY: &str = "/registry/";

/// The settings of the API server.
pub struct ApiServer {
    /// `--etcd-prefix`, with a slash at its end.
    pub root: String,
    /// `--encryption-provider-config`.
    pub encryption: Option<Config>,
    /// The keys that the operator says it has.
    pub(crate) assumed: Vec<String>,
    /// Whether the objects to be written may be those of another cluster, whose keys can have the same names.
    pub is_foreign: bool,
    /// The plurals and the groups of the built-in resources, by their paths.
    built_in: BTreeMap<String, (String, String)>,
}

impl ApiServer {
    /// A server with this `--etcd-prefix`.
    #[must_use]
    pub fn new(prefix: &str) -> ApiServer {
        let catalog = Catalog::built_in();
        let resources = catalog.preferred().filter(|own| !own.storage.path.is_empty());
        ApiServer {
            root: format!("/{}/", prefix.trim_matches('/')).replace("//", "/"),
            encryption: None,
            assumed: Vec::new(),
            is_foreign: false,
            built_in: resources
                .map(|own| (own.storage.path.clone(), (own.plural.clone(), own.storage.group.clone())))
                .collect(),
        }
    }

    /// The API server's prefix in a key. An undo of a prefix may meet the keys of several API servers. `is_object` says
    /// that the value has a format that only they write.
    #[must_use]
    pub fn root_of<'a>(&self, key: &'a [u8], is_object: bool) -> Option<&'a str> {
        let key = str::from_utf8(key).ok()?;
        let own = key.starts_with(&self.root).then_some(self.root.len());
        let usual = own.or_else(|| key.find(REGISTRY).map(|at| at + REGISTRY.len()));
        if usual.is_some() || !is_object {
            return Some(&key[..usual?]);
        }
        let mut starts = key.match_indices('/').map(|(at, _)| at + 1).skip(1);
        let is_resource = |at: &usize| {
            let (path, rest) = split(&key[*at..]);
            !rest.is_empty() && (self.built_in.contains_key(path) || path.contains('.'))
        };
        Some(&key[..starts.find(is_resource).unwrap_or(usize::from(key.starts_with('/')))])
    }

    /// `None` if the value is no object of Kubernetes.
    #[must_use]
    pub fn recognize(&self, key: &[u8], value: &[u8]) -> Option<Object> {
        let is_binary = is_sealed(value)
            || is_compressed(value)
            || value.starts_with(PROTOBUF)
            || value.starts_with(CBOR);
        let root = self.root_of(key, is_binary).filter(|_| is_binary || value.starts_with(b"{"))?;
        let pair = KeyValue { key: key.to_vec().into(), value: value.to_vec().into(), ..KeyValue::default() };
        Some(self.object(root, pair)).filter(|object| is_binary || object.has_type())
    }

    /// Decodes a pair whose key begins with `root`, and decrypts it if the file has its key.
    #[must_use]
    pub fn object(&self, root: &str, pair: KeyValue) -> Object {
        let mut object = Object::new(root, pair);
        // Several keys can have the same name, and a wrong one may give garbage instead of an error.
        for provider in self.providers(object.path()).unwrap_or_default() {
            if let Provider::Key(key) = provider
                && let Ok(plain) = key.open(&object.pair.key, &object.pair.value)
                && let Some(tree) = decode(&plain)
            {
                (object.tree, object.decrypted) = (tree, Some((key.clone(), plain.into())));
                break;
            }
        }
        object
    }

    /// The providers that the file has for a resource. `None` without a file.
    pub(crate) fn providers(&self, path: &str) -> Option<&[Provider]> {
        let (plural, group) = self.names(path);
        Some(self.encryption.as_ref()?.providers(plural, group))
    }

    /// The plural and the group of a resource.
    pub(crate) fn names<'a>(&'a self, path: &'a str) -> (&'a str, &'a str) {
        match (self.built_in.get(path), path.split_once('/')) {
            (Some((plural, group)), _) => (plural, group),
            (None, Some((group, plural))) => (plural, group),
            (None, None) => (path, ""),
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};

    use super::*;
    use crate::encode;

    #[test]
    fn compressed_objects_are_read_and_are_rewritten_in_their_format() {
        let file = "{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: \
                    [secrets], providers: [{aescbc: {keys: [{name: k, secret: BwcHBwcHBwcHBwcHBwcHBw==}]}}]}]}";
        let server =
            ApiServer { encryption: Some(Config::parse(file).unwrap()), ..ApiServer::new("/registry") };
        let recorded = include_str!("../../model/src/codec/compressed.tsv");
        for (name, path) in
            [("configmap", "configmaps"), ("custom", "example.com/widgets"), ("encrypted", "secrets")]
        {
            let row = recorded.lines().find_map(|line| line.strip_prefix(name)).unwrap();
            let [stored, plain] = [1, 2].map(|at| STANDARD.decode(row.split('\t').nth(at).unwrap()).unwrap());
            let object = server.recognize(format!("/registry/{path}/shop/a").as_bytes(), &stored).unwrap();
            assert_eq!(object.text("metadata.namespace"), "shop", "{name}");
            let like = object.decrypted.as_ref().map_or(&stored[..], |(_, decrypted)| decrypted);
            assert_eq!(encode(&object.tree, like), encode(&object.tree, &plain), "{name}");
        }
    }
}
