//! What this crate needs from the server: the objects of the cluster, and a sink for timings.

use std::{fmt, future::Future, pin::Pin, sync::Arc, time::Duration};

use kube_json::Value;
use kube_model::{
    catalog::{Catalog, Resource},
    status::{Result, Status},
};

/// The result of an asynchronous method of a trait.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + 'a>>;

/// Selections of the fields to read from an object. An empty list selects the whole object.
pub(crate) const WHOLE: &[&str] = &[];
pub(crate) const METADATA: &[&str] = &["metadata"];

/// An object that is stored, but cannot be decrypted or decoded. It may forbid or limit anything, so a decision that
/// depends on it must refuse. The cause can end without a change to the object, so this result must not be cached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The object's key in the store.
    pub key: String,
    /// Why it cannot be read.
    pub why: String,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.why)
    }
}

impl From<Unreadable> for Status {
    fn from(unreadable: Unreadable) -> Status {
        Status::internal(format!(
            "the request depends on {unreadable}. An administrator must restore its key, or delete it"
        ))
    }
}

/// The three states of an object: present, absent (`None`), or unreadable.
pub type Lookup<T = Option<Value>> = std::result::Result<T, Unreadable>;

/// The objects of the cluster. Pass an empty namespace for cluster-scoped objects, or to select all namespaces.
///
/// The cache can be a little behind. Its objects lack `managedFields`.
pub trait Cluster: Sync {
    /// All resources, including those that are not served.
    fn catalog(&self) -> Arc<Catalog>;

    /// An object from the cache.
    fn cached(&self, resource: &Resource, namespace: &str, name: &str) -> Lookup {
        self.cached_parts(resource, namespace, name, WHOLE)
    }

    /// Like `cached`, for callers that need only these top-level fields. Other fields may be omitted.
    fn cached_parts(&self, resource: &Resource, namespace: &str, name: &str, parts: &[&str]) -> Lookup;

    /// At most `limit` objects from the cache, sorted by namespace and name.
    fn cached_list(&self, resource: &Resource, namespace: &str, limit: usize) -> Vec<Lookup<Value>>;

    /// The sorted names of the cached objects, each with a number that changes whenever the object does.
    fn versions(&self, resource: &Resource, namespace: &str) -> Vec<(String, i64)>;

    /// A number that changes whenever an object of the resource does. Takes constant time.
    fn last_change(&self, resource: &Resource) -> i64;

    /// The current state of these parts of an object.
    fn current<'a>(
        &'a self,
        resource: &'a Resource,
        namespace: &'a str,
        name: &'a str,
        parts: &'a [&'a str],
    ) -> Pending<'a, Option<Value>>;

    /// Converts an object to the version of `resource`.
    fn convert<'a>(&'a self, resource: &'a Resource, object: &'a mut Value) -> Pending<'a, ()>;

    /// Sets the defaults of an object that is written to a resource or its subresource.
    fn set_defaults(&self, resource: &Resource, subresource: &str, object: &mut Value);

    /// Reports a finished step of admission.
    fn observe(&self, step: Step<'_>, time: Duration);
}

/// A step of admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step<'a> {
    /// What has run.
    pub kind: StepKind<'a>,
    /// `CREATE`, `UPDATE`, `DELETE` or `CONNECT`.
    pub operation: &'static str,
    /// Whether the step could change the object.
    pub mutating: bool,
    /// Whether it has refused the request.
    pub rejected: bool,
}

/// What a step of admission consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind<'a> {
    /// All mutating or all validating plugins.
    Phase,
    /// The plugin with this name. All webhooks of a phase count as one plugin, and all its policies as another.
    Plugin(&'static str),
    /// One call of a webhook.
    Webhook {
        /// The webhook's name.
        name: &'a str,
        /// The code of its verdict, or of the failure.
        code: u16,
        /// Why there is no verdict.
        failure: Option<&'a str>,
    },
}

/// A built-in resource that decisions depend on: its group and name, at version `v1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BuiltIn(pub(crate) &'static str, pub(crate) &'static str);

impl BuiltIn {
    pub(crate) const NAMESPACES: BuiltIn = BuiltIn("", "namespaces");
    pub(crate) const NODES: BuiltIn = BuiltIn("", "nodes");
    pub(crate) const PODS: BuiltIn = BuiltIn("", "pods");
    pub(crate) const SECRETS: BuiltIn = BuiltIn("", "secrets");
    pub(crate) const SERVICES: BuiltIn = BuiltIn("", "services");
    pub(crate) const SERVICE_ACCOUNTS: BuiltIn = BuiltIn("", "serviceaccounts");
    pub(crate) const VOLUME_CLAIMS: BuiltIn = BuiltIn("", "persistentvolumeclaims");
    pub(crate) const RESOURCE_CLAIMS: BuiltIn = BuiltIn("resource.k8s.io", "resourceclaims");
    pub(crate) const CONFIG_MAPS: BuiltIn = BuiltIn("", "configmaps");
    pub(crate) const VOLUMES: BuiltIn = BuiltIn("", "persistentvolumes");
    pub(crate) const LEASES: BuiltIn = BuiltIn("coordination.k8s.io", "leases");
    pub(crate) const CSI_NODES: BuiltIn = BuiltIn("storage.k8s.io", "csinodes");
    pub(crate) const ATTACHMENTS: BuiltIn = BuiltIn("storage.k8s.io", "volumeattachments");
    pub(crate) const SLICES: BuiltIn = BuiltIn("resource.k8s.io", "resourceslices");
    pub(crate) const POD_CERTIFICATES: BuiltIn = BuiltIn("certificates.k8s.io", "podcertificaterequests");

    pub(crate) fn is(self, resource: &Resource) -> bool {
        resource.plural == self.1 && resource.group == self.0
    }

    pub(crate) fn one(self, cluster: &dyn Cluster, namespace: &str, name: &str) -> Lookup {
        self.parts(cluster, namespace, name, WHOLE)
    }

    pub(crate) fn metadata(self, cluster: &dyn Cluster, namespace: &str, name: &str) -> Lookup {
        self.parts(cluster, namespace, name, METADATA)
    }

    /// See [`Cluster::last_change`]. It is 0 if the resource is not served.
    pub(crate) fn last_change(self, cluster: &dyn Cluster) -> i64 {
        cluster.catalog().resource(self.0, "v1", self.1).map_or(0, |resource| cluster.last_change(resource))
    }

    fn parts(self, cluster: &dyn Cluster, namespace: &str, name: &str, parts: &[&str]) -> Lookup {
        let catalog = cluster.catalog();
        let Some(resource) = catalog.resource(self.0, "v1", self.1) else { return Ok(None) };
        cluster.cached_parts(resource, namespace, name, parts)
    }

    /// All objects, unless one of them is unreadable.
    pub(crate) fn all(self, cluster: &dyn Cluster, namespace: &str) -> Lookup<Vec<Value>> {
        self.each(cluster, namespace).into_iter().collect()
    }

    /// Like `all`, for callers that can use some of the objects without the others.
    pub(crate) fn each(self, cluster: &dyn Cluster, namespace: &str) -> Vec<Lookup<Value>> {
        let catalog = cluster.catalog();
        let resource = catalog.resource(self.0, "v1", self.1);
        resource.map(|resource| cluster.cached_list(resource, namespace, usize::MAX)).unwrap_or_default()
    }

    /// Finds an object for which `fits` holds. The cache may be stale, so a miss is checked against the current state.
    pub(crate) async fn find(
        self,
        cluster: &dyn Cluster,
        namespace: &str,
        name: &str,
        parts: &[&str],
        fits: &dyn Fn(&Value) -> bool,
    ) -> Result<Option<Value>> {
        let catalog = cluster.catalog();
        let resource = catalog.resource(self.0, "v1", self.1).ok_or_else(Status::unknown_path)?;
        let namespace = if resource.namespaced { namespace } else { "" };
        match cluster.cached_parts(resource, namespace, name, parts)?.filter(fits) {
            Some(object) => Ok(Some(object)),
            None => Ok(cluster.current(resource, namespace, name, parts).await?.filter(fits)),
        }
    }
}
