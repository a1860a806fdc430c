//! Stored objects of Kubernetes, and the layout of their keys: `ROOT/PATH/NAME` or `ROOT/PATH/NAMESPACE/NAME`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kube_json::Value;
use kube_model::{
    catalog::Catalog,
    net,
    object::{self, list, number, text, texts},
};
use proto::mvccpb::KeyValue;

use crate::kubernetes::{self, Decoded};
pub(super) use crate::kubernetes::{DEFINITIONS, split};

pub(super) const NAMESPACES: &str = "namespaces";
pub(super) const SERVICES: &str = "services/specs";
pub(super) const CLAIMS: &str = "persistentvolumeclaims";

/// The keys of one namespace.
#[derive(Debug)]
pub(super) struct Layout {
    /// The prefix of all keys, with a slash at its end.
    pub(super) root: String,
    pub(super) namespace: String,
}

impl Layout {
    pub(super) fn key(&self, id: &str) -> Bytes {
        format!("{}{id}", self.root).into()
    }

    /// The id of a key, which is the key without the root.
    pub(super) fn id(&self, key: &[u8]) -> String {
        String::from_utf8_lossy(key.get(self.root.len()..).unwrap_or_default()).into_owned()
    }

    pub(super) fn namespace_id(&self) -> String {
        format!("{NAMESPACES}/{}", self.namespace)
    }
}

/// Objects by their ids.
pub(super) type Objects = BTreeMap<String, Object>;

/// A stored object.
#[derive(Clone, Debug)]
pub(super) struct Object {
    pub(super) id: String,
    pub(super) pair: KeyValue,
    /// Null if it cannot be decoded, as when the API server has encrypted it.
    pub(super) tree: Value,
}

impl Object {
    pub(super) fn new(id: String, pair: KeyValue) -> Object {
        let tree =
            if let Decoded::Object(tree) = kubernetes::decode(&pair.value) { tree } else { Value::Null };
        Object { id, pair, tree }
    }

    pub(super) fn path(&self) -> &str {
        split(&self.id).0
    }

    /// Empty if it is in none.
    pub(super) fn namespace(&self) -> &str {
        split(&self.id).1.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    pub(super) fn name(&self) -> &str {
        self.id.rsplit('/').next().unwrap_or_default()
    }

    /// The kind, or else the path.
    pub(super) fn kind<'a>(&'a self, catalog: &'a Catalog) -> &'a str {
        match self.text("kind") {
            "" => catalog
                .preferred()
                .find(|own| own.storage.path == self.path())
                .map_or(self.path(), |own| &own.kind),
            kind => kind,
        }
    }

    pub(super) fn text(&self, path: &str) -> &str {
        text(&self.tree, path)
    }

    pub(super) fn uid(&self) -> &str {
        self.text("metadata.uid")
    }

    pub(super) fn is_readable(&self) -> bool {
        !self.tree.is_null()
    }

    pub(super) fn is_deleting(&self) -> bool {
        object::is_deleting(&self.tree)
    }

    pub(super) fn owners(&self) -> &[Value] {
        list(&self.tree, "metadata.ownerReferences")
    }

    pub(super) fn is_controlled(&self) -> bool {
        self.owners().iter().any(|owner| owner["controller"] == true)
    }

    /// The id of the CRD of a custom object.
    pub(super) fn definition(&self) -> Option<String> {
        let (group, plural) = self.path().split_once('/').filter(|(group, _)| group.contains('.'))?;
        Some(format!("{DEFINITIONS}/{plural}.{group}"))
    }

    /// The cluster IPs of a Service, in their canonical form: old releases stored others, such as `10.0.0.077`.
    pub(super) fn addresses(&self) -> BTreeSet<String> {
        let all =
            texts(&self.tree, "spec.clusterIPs").into_iter().chain([self.text("spec.clusterIP").to_owned()]);
        let parsed = all.filter(|_| self.path() == SERVICES).filter_map(|address| net::parse_ip(&address));
        parsed.map(|address| address.to_string()).collect()
    }

    /// The node ports of a Service.
    pub(super) fn node_ports(&self) -> BTreeSet<i64> {
        let ports = list(&self.tree, "spec.ports").iter().map(|port| number(port, "nodePort"));
        let all = ports.chain([number(&self.tree, "spec.healthCheckNodePort")]).flatten();
        all.filter(|port| self.path() == SERVICES && *port > 0).collect()
    }

    /// The id of the volume that a claim is bound to.
    pub(super) fn volume(&self) -> Option<String> {
        let name = self.text("spec.volumeName");
        (self.path() == CLAIMS && !name.is_empty()).then(|| format!("persistentvolumes/{name}"))
    }
}

/// The id of the object that records a cluster IP.
pub(super) fn address_id(address: &str) -> String {
    format!("ipaddresses/{address}")
}

/// The objects of the namespace, and those outside it on which they depend.
#[derive(Debug, Default)]
pub(super) struct States {
    pub(super) earlier: Objects,
    pub(super) live: Objects,
}
