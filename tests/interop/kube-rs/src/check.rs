//! The conditions that must hold after each round.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Arc,
    time::Duration,
};

use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ConfigMap, Service},
};
use kube::{
    Api, Client, Resource, ResourceExt, api::ListParams, core::NamespaceResourceScope,
    runtime::reflector::Store,
};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::{
    Outcome, TIMEOUT,
    operator::LABEL,
    registry::Registry,
    site::Site,
    user::{Expected, Wanted, insist},
};

pub struct Everything {
    pub client: Client,
    pub registry: Arc<Registry>,
    /// The local copy that a watch maintains.
    pub copy: Store<Site>,
}

impl Everything {
    /// Waits until each site is reconciled, and nothing is left of the deleted sites.
    pub async fn settles(&self, expected: &Expected, deleted: &BTreeSet<String>) -> Outcome {
        let end = Instant::now() + TIMEOUT;
        while let Some(difference) = self.difference(expected, deleted).await? {
            if Instant::now() > end {
                return Err(difference.into());
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    async fn difference(&self, expected: &Expected, deleted: &BTreeSet<String>) -> Outcome<Option<String>> {
        let sites = self.list::<Site>(&ListParams::default()).await?;
        let served = sites.iter().map(|site| (site.name_any(), served(site))).collect();
        let version = |site: &Site| (site.name_any(), site.resource_version());
        let listed = sites.iter().map(version).collect();
        let copied = self.copy.state().iter().map(|site| version(&**site)).collect();
        let names = self.registry.now();
        let maps = self.children::<ConfigMap>(page).await?;
        let services = self.children::<Service>(|_| String::new()).await?;
        let deployments = self.children::<Deployment>(size).await?;

        let owned =
            |contents: fn(&Wanted) -> String| each(expected, |site| (site.uid.clone(), contents(site)));
        let differences = [
            differ("sites", &served, &each(expected, |site| Some(site.clone()))),
            differ("the copy of a watch", &copied, &listed),
            differ("names", &names.owners, &each(expected, |site| site.uid.clone())),
            differ("config maps", &maps, &owned(|site| site.page.clone())),
            differ("services", &services, &owned(|_| String::new())),
            differ("deployments", &deployments, &owned(|site| site.replicas.to_string())),
            (names.released != *deleted)
                .then(|| format!("{:?} were released, and {deleted:?} deleted", names.released)),
        ];
        Ok(differences.into_iter().flatten().next())
    }

    async fn list<K>(&self, parameters: &ListParams) -> Outcome<Vec<K>>
    where
        K: Clone + Debug + DeserializeOwned + Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        let objects: Api<K> = Api::default_namespaced(self.client.clone());
        Ok(insist(|| objects.list(parameters)).await?.items)
    }

    /// The children of all sites by name, with the uid of the owner and the contents.
    async fn children<K>(&self, contents: fn(&K) -> String) -> Outcome<BTreeMap<String, (String, String)>>
    where
        K: Clone + Debug + DeserializeOwned + Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        let children = self.list::<K>(&ListParams::default().labels(LABEL)).await?;
        let owner = |child: &K| child.owner_references().first().map(|owner| owner.uid.clone());
        let described = |child: &K| (child.name_any(), (owner(child).unwrap_or_default(), contents(child)));
        Ok(children.iter().map(described).collect())
    }
}

/// The state of a site, or `None` if the operator has not reconciled it yet.
fn served(site: &Site) -> Option<Wanted> {
    let status = site.status.as_ref()?;
    let is_served = Some(status.observed_generation) == site.metadata.generation
        && (&status.page, status.replicas) == (&site.spec.page, site.spec.replicas)
        && !status.address.is_empty()
        && site.metadata.deletion_timestamp.is_none();
    let page = site.spec.page.clone();
    let replicas = site.spec.replicas;
    is_served.then(|| Wanted { uid: site.uid().unwrap_or_default(), page, replicas })
}

fn page(map: &ConfigMap) -> String {
    map.data.as_ref().and_then(|data| data.get("page")).cloned().unwrap_or_default()
}

fn size(deployment: &Deployment) -> String {
    deployment.spec.replicas.unwrap_or_default().to_string()
}

fn each<T>(expected: &Expected, what: impl Fn(&Wanted) -> T) -> BTreeMap<String, T> {
    expected.iter().map(|(name, wanted)| (name.clone(), what(wanted))).collect()
}

/// The first difference.
fn differ<T: Debug + PartialEq>(
    what: &str,
    is: &BTreeMap<String, T>,
    wanted: &BTreeMap<String, T>,
) -> Option<String> {
    let names: BTreeSet<&String> = is.keys().chain(wanted.keys()).collect();
    let name = names.into_iter().find(|name| is.get(*name) != wanted.get(*name))?;
    Some(format!("{what}: {name} is {:?} instead of {:?}", is.get(name), wanted.get(name)))
}
