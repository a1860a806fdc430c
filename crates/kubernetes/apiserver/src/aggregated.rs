//! Aggregated API servers: the group versions that an `APIService` delegates to another server.

pub(crate) mod local;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, RwLock},
};

use http::{HeaderMap, HeaderName, HeaderValue, header};
use kube_access::{
    MASTERS,
    outbound::{Client, Route, Socket, Tls, Trust, service},
};
use kube_json::Value;
use kube_model::{
    api::apiregistration_v1::APIService, object::meta, openapi::v2::Foreign, user::User, view::View,
    webhook::Wanted,
};
use kube_validation::kinds::Availability;
use os::IgnorePoison;
use telemetry::{Declared, log};
use tokio::{sync::Notify, time::Instant};

use crate::{
    cluster::ClusterView,
    metrics::Metrics,
    proxy::{Backend, escaped},
};

/// A group version that another server serves.
#[derive(Debug)]
pub(crate) struct Remote {
    /// The `APIService`.
    pub(crate) object: Value,
    /// An error if the object's CA bundle is invalid.
    client: Result<Client, String>,
    /// Accepts any certificate, as the probe of kube-apiserver does. The two would otherwise disagree about the condition.
    pub(crate) prober: Result<Client, String>,
    known: Arc<Mutex<Known>>,
}

/// What this server has learned about a remote. It is kept when the object changes.
#[derive(Debug, Default)]
pub(crate) struct Known {
    /// The reason of this server's last verdict, once that is stored.
    pub(crate) reported: &'static str,
    /// Replaced only by different documents, so that the listings of all APIs can be kept.
    pub(crate) documents: Option<Arc<Documents>>,
    /// The last usable part of `/openapi/v2`.
    pub(crate) old_schemas: Option<Arc<OldSchemas>>,
    pub(crate) documents_asked: Option<Instant>,
    pub(crate) old_schemas_asked: Option<Instant>,
    /// The errors that were logged and still hold, by what is missing.
    failures: BTreeMap<&'static str, String>,
}

/// The discovery and OpenAPI documents of a remote server.
#[derive(Debug, PartialEq)]
pub(crate) struct Documents {
    /// Its resources as aggregated discovery lists them. The JSON text takes a tenth of the memory of a tree.
    pub(crate) resources: Vec<u8>,
    /// Its entry in `/openapi/v3`; null if it has none.
    pub(crate) schemas: Value,
}

/// A remote server's part of `/openapi/v2`.
#[derive(Debug)]
pub(crate) struct OldSchemas {
    pub(crate) parts: Foreign,
    /// A hash of its whole document.
    pub(crate) tag: String,
}

/// By group and version.
type Remotes = BTreeMap<(String, String), Arc<Remote>>;

#[derive(Debug, Default)]
pub(crate) struct Aggregated {
    remotes: RwLock<Arc<Remotes>>,
    /// Signals that the remotes have changed.
    pub(crate) changed: Notify,
}

impl Aggregated {
    pub(crate) fn all(&self) -> Arc<Remotes> {
        Arc::clone(&self.remotes.read().ignore_poison())
    }

    pub(crate) fn write_metrics(&self, metrics: &Metrics, page: &mut String) {
        let remotes = self.all();
        let unavailable = Declared::gauge(
            "aggregator_unavailable_apiservice",
            &["name"],
            "1 if the API service is unavailable.",
        );
        for remote in remotes.values() {
            unavailable.with(&[remote.name()]).add(i64::from(!remote.is_available()));
        }
        unavailable.write(page);
        metrics.api_outages.retain(["name"], |[name]| remotes.values().any(|own| own.name() == name));
        metrics.api_outages.write(page);
    }

    /// The server for a path at or below `/apis/GROUP/VERSION`, or for its document in `/openapi/v3`.
    pub(crate) fn serving(&self, path: &str) -> Option<Arc<Remote>> {
        let document = path.strip_prefix("/openapi/v3");
        let mut words = document.unwrap_or(path).strip_prefix("/apis/")?.split('/');
        let remotes = self.all();
        let group = words.next()?;
        let version = words.next()?;
        // All users may read `/openapi/*`, so nothing but the document is passed on under that right.
        if document.is_some() && words.next().is_some() {
            return None;
        }
        remotes
            .iter()
            .find(|(key, _)| key.0 == group && key.1 == version)
            .map(|(_, remote)| Arc::clone(remote))
    }

    /// Replaces the API services. `identity` is this server's proxy client certificate.
    pub(crate) fn serve(&self, objects: Vec<Value>, identity: Option<&(PathBuf, PathBuf)>, route: &Route) {
        let before = self.all();
        let mut remotes = Remotes::new();
        for object in objects.into_iter().filter(|object| wanted(object).is_some()) {
            let spec = APIService::of(&object).spec();
            let key = (spec.group().to_string(), spec.version().to_string());
            let bundle = spec.ca_bundle().get();
            let remote = match before.get(&key) {
                Some(same) if same.object == object => Arc::clone(same),
                earlier => {
                    let trust = if spec.insecure_skip_tls_verify().get() {
                        Trust::Everybody
                    } else {
                        Trust::Pem(&bundle)
                    };
                    let client_with = |trust: Trust<'_>| -> Result<Client, String> {
                        let name = format!("{}.{}.svc", spec.service().name(), spec.service().namespace());
                        Ok(Client::new(route.clone(), Some(Tls { config: trust.config(identity)?, name })))
                    };
                    let (client, prober) = (client_with(trust), client_with(Trust::Everybody));
                    let known = earlier.map(|own| Arc::clone(&own.known)).unwrap_or_default();
                    Arc::new(Remote { object, client, prober, known })
                }
            };
            remotes.insert(key, remote);
        }
        *self.remotes.write().ignore_poison() = Arc::new(remotes);
        self.changed.notify_one();
    }
}

impl Remote {
    pub(crate) fn name(&self) -> &str {
        meta(&self.object).name().get()
    }

    /// Whether the stored condition reports the service as available.
    pub(crate) fn is_available(&self) -> bool {
        stored_availability(&self.object) == Some(true)
    }

    pub(crate) fn group_version(&self) -> (&str, &str) {
        let spec = APIService::of(&self.object).spec();
        (spec.group().get(), spec.version().get())
    }

    /// The path of its resources.
    pub(crate) fn path(&self) -> String {
        let (group, version) = self.group_version();
        format!("/apis/{group}/{version}")
    }

    pub(crate) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().ignore_poison()
    }

    pub(crate) fn documents(&self) -> Option<Arc<Documents>> {
        self.known().documents.clone()
    }

    /// Logs why `what` is missing, unless it was for the same reason the last time.
    pub(crate) fn log_outcome(&self, what: &'static str, failure: Option<&String>) {
        let failures = &mut self.known().failures;
        let Some(why) = failure else { return drop(failures.remove(what)) };
        if failures.insert(what, why.clone()).as_ref() != Some(why) {
            log!(Warn, "cannot ask an aggregated server", "name" => self.name(), "for" => what, "error" => why.as_str());
        }
    }

    /// The endpoints of its service.
    pub(crate) fn sockets(&self, cluster: &ClusterView) -> Result<Vec<Socket>, String> {
        let wanted = wanted(&self.object).ok_or("the API service is local")?;
        service::find(cluster, &wanted).map_err(|missing| missing.why)
    }

    pub(crate) fn backend(&self, cluster: &ClusterView, path: String) -> Result<Backend, String> {
        Ok(Backend { sockets: self.sockets(cluster)?, client: self.client.clone()?, path, is_shared: true })
    }
}

/// What the condition of an `APIService` says, if it has one.
pub(crate) fn stored_availability(object: &Value) -> Option<bool> {
    let mut conditions = APIService::of(object).status().conditions().iter();
    conditions.find(|own| own.r#type() == "Available").map(|own| own.status() == "True")
}

/// The service of an `APIService`. `None` for a local one.
fn wanted(object: &Value) -> Option<Wanted> {
    let service = APIService::of(object).spec().service().given()?;
    let port = service.port().opt().and_then(|port| u16::try_from(port).ok()).unwrap_or(443);
    Some(Wanted {
        namespace: service.namespace().to_string(),
        name: service.name().to_string(),
        port,
        path: String::new(),
    })
}

/// The condition of an `APIService`, if it can be determined without calling its server.
pub(crate) fn known_availability(cluster: &ClusterView, object: &Value) -> Option<Availability> {
    let Some(wanted) = wanted(object) else { return Some(Availability::local()) };
    let service::Missing { reason, why } = service::find(cluster, &wanted).err()?;
    let Wanted { namespace, name, port, .. } = wanted;
    let message = match reason {
        "ServiceNotFound" => format!("service/{name} in {namespace:?} is not present"),
        "ServiceAccessError" => why,
        "ServicePortError" => format!("service/{name} in {namespace:?} is not listening on port {port}"),
        _ => format!("endpoints for service/{name} in {namespace:?} have no addresses"),
    };
    Some(Availability { is_available: false, reason, message })
}

/// The headers of this server's own requests.
pub(crate) fn own_headers() -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static("application/json"))]);
    let (name, groups) = ("system:kube-aggregator".to_owned(), vec![MASTERS.to_owned()]);
    name_user(&mut headers, &User { name, groups, ..User::default() })?;
    Ok(headers)
}

/// Sets the headers that identify a user to a server that trusts this server as a proxy.
///
/// # Errors
/// When a field of the user cannot be sent in a header unchanged: the other server would see a different user.
pub(crate) fn name_user(headers: &mut HeaderMap, user: &User) -> Result<(), String> {
    let uid = Some(&user.uid).filter(|uid| !uid.is_empty()).map(|uid| ("x-remote-uid".to_owned(), uid));
    let groups = user.groups.iter().map(|group| ("x-remote-group".to_owned(), group));
    let extra = user.extra.iter().flat_map(|(key, values)| {
        values.iter().map(move |value| (format!("x-remote-extra-{}", escaped(key)), value))
    });
    for (name, text) in
        [("x-remote-user".to_owned(), &user.name)].into_iter().chain(uid).chain(groups).chain(extra)
    {
        let value =
            HeaderValue::from_bytes(text.as_bytes()).ok().filter(|_| text.trim_matches([' ', '\t']) == text);
        let (name, value) = HeaderName::try_from(&name)
            .ok()
            .zip(value)
            .ok_or_else(|| format!("{text:?} cannot be sent in the header {name}"))?;
        headers.append(name, value);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_a_header_would_change_is_not_sent() {
        let sent = |name: &str| {
            name_user(&mut HeaderMap::new(), &User { name: name.to_owned(), ..User::default() }).is_ok()
        };
        assert_eq!(
            ["jané doe", " admin", "admin\t", "a\r\nX-Remote-Group: b"].map(sent),
            [true, false, false, false]
        );
    }
}
