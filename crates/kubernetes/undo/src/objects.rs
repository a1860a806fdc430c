//! Stored objects of Kubernetes, and the layout of their keys: `ROOT/PATH/NAME` or `ROOT/PATH/NAMESPACE/NAME`.

pub(crate) mod reversible;

use std::collections::BTreeSet;

use backup::{Time, undo::deletions::Links};
use bytes::Bytes;
use kube_encryption::Key;
use kube_json::Value;
use kube_model::{
    catalog::{Catalog, split_api_version},
    codec::{self, Media},
    json, net,
    object::{self, DEPTH_MAX, list, number, text, texts},
};
use proto::mvccpb::KeyValue;

/// The path of the CRDs.
pub(crate) const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions";
pub(crate) const NAMESPACES: &str = "namespaces";
pub(crate) const SERVICES: &str = "services/specs";
pub(crate) const ENDPOINTS: &str = "services/endpoints";
pub(crate) const SLICES: &str = "endpointslices";
pub(crate) const ADDRESSES: &str = "ipaddresses";
pub(crate) const PODS: &str = "pods";
pub(crate) const CLAIMS: &str = "persistentvolumeclaims";
pub(crate) const VOLUMES: &str = "persistentvolumes";
pub(crate) const JOBS: &str = "jobs";
pub(crate) const SECRETS: &str = "secrets";
/// These only record what runs or has happened.
pub(crate) const RECORDS: [&str; 5] = ["events", "leases", "ranges", "masterleases", "peerserverleases"];
/// Helm keeps each version of a release in a Secret with this, the release's name, `.v` and a number as its name.
const RELEASE: &str = "sh.helm.release.v1.";
/// The first bytes of an object in protobuf, and in CBOR.
pub(crate) const PROTOBUF: &[u8] = b"k8s\0";
pub(crate) const CBOR: &[u8] = b"\xd9\xd9\xf7";

/// Splits a key without the API server's prefix into the path of its resource and the rest. A path has two segments if the first is an API group or
/// `services`.
pub(crate) fn split(id: &str) -> (&str, &str) {
    let Some((first, rest)) = id.split_once('/') else { return (id, "") };
    if !first.contains('.') && first != "services" {
        return (first, rest);
    }
    rest.split_once('/').map_or((id, ""), |(second, rest)| (&id[..=first.len() + second.len()], rest))
}

/// The Helm release of which a Secret with this name holds a version.
pub(crate) fn release_of(name: &str) -> Option<&str> {
    Some(name.strip_prefix(RELEASE)?.rsplit_once(".v")?.0)
}

/// `None` if a value is encrypted, damaged, or of an unknown kind.
pub(crate) fn decode(value: &[u8]) -> Option<Value> {
    let value = &*codec::decompressed(value).ok()?;
    if value.starts_with(PROTOBUF) {
        codec::read_stored(value).ok()
    } else {
        value.starts_with(b"{").then(|| json::value(value, DEPTH_MAX).ok()).flatten()
    }
}

/// The group and the kind of an owner.
pub(crate) fn kind_of(owner: &Value) -> (&str, &str) {
    (split_api_version(text(owner, "apiVersion")).0, text(owner, "kind"))
}

/// Encodes an object in the format and the version of the stored value from which it was decoded, but
/// without compression.
///
/// # Errors
/// If it does not fit its kind.
pub fn encode(object: &Value, like: &[u8]) -> Result<Vec<u8>, String> {
    let like = &*codec::decompressed(like)?;
    if codec::read_stored(like).is_ok() {
        return codec::rewrite_stored(like, object);
    }
    let media = if like.starts_with(PROTOBUF) { Media::Protobuf } else { Media::Json };
    codec::write(media, object, false).map_err(|status| status.message)
}

/// A stored object.
#[derive(Clone, Debug)]
pub struct Object {
    /// The API server's prefix, with a slash at its end.
    pub(crate) root: String,
    /// The key without the root.
    id: String,
    pub(crate) pair: KeyValue,
    /// Null if it cannot be decoded, as when the API server has encrypted it.
    pub(crate) tree: Value,
    /// The key that has decrypted it, and the plain value.
    pub(crate) decrypted: Option<(Key, Bytes)>,
}

impl Object {
    /// Decodes a pair whose key begins with `root`.
    pub(crate) fn new(root: &str, pair: KeyValue) -> Object {
        let tree = decode(&pair.value).unwrap_or_default();
        let id = String::from_utf8_lossy(pair.key.get(root.len()..).unwrap_or_default()).into_owned();
        Object { root: root.to_owned(), id, pair, tree, decrypted: None }
    }

    /// Gives it the revisions and the lease of its pair.
    #[must_use]
    pub fn with_pair(self, pair: KeyValue) -> Object {
        Object { pair, ..self }
    }

    /// Whether it has the fields that every object has.
    pub(crate) fn has_type(&self) -> bool {
        !self.text("kind").is_empty()
            && !self.text("apiVersion").is_empty()
            && self.tree["metadata"].is_object()
    }

    /// How it takes part in a cascading deletion.
    #[must_use]
    pub fn links(&self) -> Links {
        // Secrets may be encrypted, and then their UIDs are not known.
        let secrets =
            self.owners().iter().filter(|owner| owner["apiVersion"] == "v1" && owner["kind"] == "Secret");
        let secrets = secrets.map(|owner| self.key_of(&["secrets", self.namespace(), text(owner, "name")]));
        let release_key = |namespace: &str, name: &str| self.key_of(&[SECRETS, namespace, RELEASE, name]);
        let release = self.release().map(|name| release_key(self.namespace(), name));
        let annotation = |name: &str| self.tree["metadata"]["annotations"][name].as_str();
        let installed_by = annotation("meta.helm.sh/release-namespace")
            .zip(annotation("meta.helm.sh/release-name"))
            .map(|(namespace, name)| release_key(namespace, name));
        // Controllers delete Secrets, too, such as tokens and old versions of a release.
        let is_users =
            self.path() == DEFINITIONS || self.path() != SECRETS && reversible::is_listed(self.path());
        let is_ownerless = self.owners().is_empty();
        Links {
            uid: self.uid().to_owned(),
            owners: self.owners().iter().map(|owner| text(owner, "uid").to_owned()).collect(),
            containers: (self.containers().chain(self.service()).chain(secrets))
                .chain(installed_by)
                .chain(release.clone())
                .collect(),
            release,
            namespace: self.namespace_key().filter(|_| is_ownerless),
            generation: number(&self.tree, "metadata.generation"),
            is_deleting: self.is_deleting() || self.is_uninstalling(),
            deleted_at: self
                .is_deleting()
                .then(|| Time::parse(self.text("metadata.deletionTimestamp")))
                .flatten(),
            is_derived: self.is_derived() || self.path() == JOBS && self.has_finished(),
            is_deleted_by_users: is_users && is_ownerless && self.is_readable(),
        }
    }

    /// The key of the Service whose endpoints or address it holds.
    pub(crate) fn service(&self) -> Option<Bytes> {
        let parent = |part: &str| self.text(&format!("spec.parentRef.{part}"));
        match self.path() {
            ENDPOINTS => Some(self.key_of(&[SERVICES, self.namespace(), self.name()])),
            ADDRESSES if parent("resource") == "services" => {
                Some(self.key_of(&[SERVICES, parent("namespace"), parent("name")]))
            }
            _ => None,
        }
    }

    /// Whether a controller makes it from other objects and from what runs.
    pub(crate) fn is_derived(&self) -> bool {
        let has_label = |name: &str| self.tree["metadata"]["labels"].get(name).is_some();
        match self.path() {
            PODS | SLICES => self.is_controlled(),
            ADDRESSES => self.service().is_some(),
            ENDPOINTS => has_label("endpoints.kubernetes.io/managed-by"),
            "apiregistration.k8s.io/apiservices" => has_label("kube-aggregator.kubernetes.io/automanaged"),
            "volumeattachments" => true,
            _ => false,
        }
    }

    /// Whether it is a Job, or a Pod of its own, that is meant to run only once, and has not finished.
    pub(crate) fn is_unfinished(&self) -> bool {
        let ends = || ["Never", "OnFailure"].contains(&self.text("spec.restartPolicy"));
        (self.path() == JOBS || self.path() == PODS && !self.is_controlled() && ends())
            && !self.has_finished()
    }

    /// For a Job or a Pod.
    pub(crate) fn has_finished(&self) -> bool {
        let is_final = |condition: &Value| {
            ["Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"].contains(&text(condition, "type"))
                && condition["status"] == "True"
        };
        ["Succeeded", "Failed"].contains(&self.text("status.phase"))
            || list(&self.tree, "status.conditions").iter().any(is_final)
    }

    /// The name of the Helm release of which it holds a version.
    pub(crate) fn release(&self) -> Option<&str> {
        release_of(self.name()).filter(|_| self.path() == SECRETS)
    }

    /// `helm uninstall` marks the release before it deletes anything.
    pub(crate) fn is_uninstalling(&self) -> bool {
        self.release().is_some() && self.text("metadata.labels.status") == "uninstalling"
    }

    /// The key of another object of the same API server. Empty parts are skipped.
    pub(crate) fn key_of(&self, parts: &[&str]) -> Bytes {
        let parts: Vec<&str> = parts.iter().copied().filter(|part| !part.is_empty()).collect();
        format!("{}{}", self.root, parts.join("/")).into()
    }

    pub(crate) fn path(&self) -> &str {
        split(&self.id).0
    }

    /// Empty if it is in none.
    pub(crate) fn namespace(&self) -> &str {
        split(&self.id).1.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    pub(crate) fn name(&self) -> &str {
        self.id.rsplit('/').next().unwrap_or_default()
    }

    /// The kind, or else the path.
    pub(crate) fn kind<'a>(&'a self, catalog: &'a Catalog) -> &'a str {
        match self.text("kind") {
            "" => catalog
                .preferred()
                .find(|own| own.storage.path == self.path())
                .map_or(self.path(), |own| &own.kind),
            kind => kind,
        }
    }

    pub(crate) fn text(&self, path: &str) -> &str {
        text(&self.tree, path)
    }

    pub(crate) fn uid(&self) -> &str {
        self.text("metadata.uid")
    }

    pub(crate) fn is_readable(&self) -> bool {
        !self.tree.is_null()
    }

    pub(crate) fn is_deleting(&self) -> bool {
        object::is_deleting(&self.tree)
    }

    pub(crate) fn owners(&self) -> &[Value] {
        list(&self.tree, "metadata.ownerReferences")
    }

    pub(crate) fn is_controlled(&self) -> bool {
        self.owners().iter().any(|owner| owner["controller"] == true)
    }

    /// The key of its Namespace.
    pub(crate) fn namespace_key(&self) -> Option<Bytes> {
        (!self.namespace().is_empty()).then(|| self.key_of(&[NAMESPACES, self.namespace()]))
    }

    /// The key of the CRD of a custom object. CRDs and API services have paths like those of custom objects.
    pub(crate) fn definition(&self) -> Option<Bytes> {
        let is_custom = |group: &str| {
            group.contains('.') && !["apiextensions.k8s.io", "apiregistration.k8s.io"].contains(&group)
        };
        let (group, plural) = self.path().split_once('/').filter(|(group, _)| is_custom(group))?;
        Some(self.key_of(&[DEFINITIONS, &format!("{plural}.{group}")]))
    }

    /// For a CRD. One object in a version that it lacks makes every list of the resource fail.
    pub(crate) fn lacks_version(&self, version: &str) -> bool {
        self.is_readable() && list(&self.tree, "spec.versions").iter().all(|own| text(own, "name") != version)
    }

    /// The keys of its Namespace and its CRD.
    pub(crate) fn containers(&self) -> impl Iterator<Item = Bytes> + use<> {
        self.namespace_key().into_iter().chain(self.definition())
    }

    /// The cluster IPs of a Service, in their canonical form: old releases stored others, such as `10.0.0.077`.
    pub(crate) fn addresses(&self) -> BTreeSet<String> {
        let all =
            texts(&self.tree, "spec.clusterIPs").into_iter().chain([self.text("spec.clusterIP").to_owned()]);
        let parsed = all.filter(|_| self.path() == SERVICES).filter_map(|address| net::parse_ip(&address));
        parsed.map(|address| address.to_string()).collect()
    }

    /// The node ports of a Service.
    pub(crate) fn node_ports(&self) -> BTreeSet<i64> {
        let ports = list(&self.tree, "spec.ports").iter().map(|port| number(port, "nodePort"));
        let all = ports.chain([number(&self.tree, "spec.healthCheckNodePort")]).flatten();
        all.filter(|port| self.path() == SERVICES && *port > 0).collect()
    }

    /// The key of the volume that a claim is bound to.
    pub(crate) fn volume(&self) -> Option<Bytes> {
        let name = self.text("spec.volumeName");
        (self.path() == CLAIMS && !name.is_empty()).then(|| self.key_of(&[VOLUMES, name]))
    }

    /// The reference to the claim of a volume that Kubernetes deletes or wipes, with its data, once that claim is missing.
    pub(crate) fn last_claim(&self) -> Option<&Value> {
        let is_reclaimed =
            self.path() == VOLUMES && self.text("spec.persistentVolumeReclaimPolicy") != "Retain";
        object::at(&self.tree, "spec.claimRef").filter(|claim| is_reclaimed && !text(claim, "uid").is_empty())
    }
}
