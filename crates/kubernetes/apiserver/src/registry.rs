//! The resources that currently exist: built-in resources and custom resources.

use std::{
    collections::BTreeMap,
    sync::{Arc, RwLock},
};

use kube_access::{Lookup, Unreadable};
use kube_model::{
    catalog::{Catalog, Resource},
    request::Target,
    status::{Details, Result, Status},
};
use os::IgnorePoison;
use telemetry::log;
use tokio::sync::Notify;

use crate::{
    encryption::{Encryption, Plugins},
    runtime_config::RuntimeConfig,
};

pub(crate) struct Registry {
    pub(crate) encryption: Encryption,
    pub(crate) plugins: Plugins,
    config: RuntimeConfig,
    built_in: Catalog,
    /// All resources, and those that are served.
    catalogs: RwLock<[Arc<Catalog>; 2]>,
    /// Notified when CRDs or API services have changed.
    pub(crate) changed: Notify,
    /// `None` until the CRDs and API services have been read.
    unreadable: RwLock<Option<Arc<UnreadableApis>>>,
}

/// The CRDs and API services that cannot be read, by name. Their resources may exist, but are not served.
#[derive(Debug, Default)]
pub(crate) struct UnreadableApis {
    pub(crate) definitions: BTreeMap<String, Unreadable>,
    pub(crate) services: BTreeMap<String, Unreadable>,
}

impl UnreadableApis {
    /// # Errors
    /// The first of them.
    pub(crate) fn check(&self) -> Lookup<()> {
        self.definitions.values().chain(self.services.values()).next().cloned().map_or(Ok(()), Err)
    }
}

impl Registry {
    pub(crate) fn new(mut built_in: Catalog, encryption: Encryption, config: RuntimeConfig) -> Registry {
        for name in encryption.unmatched(&built_in) {
            log!(Warn, "the encryption configuration names a resource that does not exist", "resource" => name);
        }
        built_in.change(|resource| encryption.apply(resource));
        let catalogs = RwLock::new([built_in.clone(), config.filter(&built_in)].map(Arc::new));
        Registry {
            plugins: encryption.plugins(),
            encryption,
            config,
            built_in,
            catalogs,
            changed: Notify::new(),
            unreadable: RwLock::default(),
        }
    }

    /// All resources, including those that `--runtime-config` turns off. Stored roles and policies apply even if their
    /// API is turned off.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalogs.read().ignore_poison()[0])
    }

    /// The resources that clients may use now.
    pub(crate) fn served(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalogs.read().ignore_poison()[1])
    }

    pub(crate) fn is_built_in(&self, group: &str, version: &str) -> bool {
        self.built_in.version(group, version).is_some()
    }

    /// Whether the keys of a custom resource are those of a built-in resource, as for a CRD that is named
    /// `customresourcedefinitions.apiextensions.k8s.io`, or belong to another CRD. Such a resource must neither be served
    /// nor emptied.
    pub(crate) fn has_foreign_keys(&self, custom: &Resource) -> bool {
        // The path comes from the CRD's status, which clients can write.
        let is_own = |(name, _): &(String, i64)| {
            name.split_once('.') == Some((custom.plural.as_str(), custom.group.as_str()))
        };
        let versions = self.built_in.group(&custom.group).into_iter().flat_map(|group| &group.versions);
        let mut built_in = versions.flat_map(|version| &version.resources);
        !custom.definition.as_ref().is_some_and(is_own)
            || built_in.any(|resource| resource.storage.path == custom.storage.path)
    }

    /// # Errors
    /// `ServiceUnavailable` until the CRDs and API services have been read.
    pub(crate) fn unreadable(&self) -> Result<Arc<UnreadableApis>> {
        let unreadable = self.unreadable.read().ignore_poison().clone();
        unreadable.ok_or_else(|| Status {
            details: Some(Box::new(Details { retry_after: 1, ..Details::default() })),
            ..Status::unavailable("the server is starting, and has not read its CRDs yet: try again")
        })
    }

    /// Refuses a request if it is unknown whether its resource exists. With 404, a client such as a garbage collector
    /// would conclude that the object was deleted.
    pub(crate) fn check_known(&self, target: &Target) -> Result<()> {
        let Target { group, version, resource, .. } = target;
        if !target.is_resource || self.built_in.resource(group, version, resource).is_some() {
            return Ok(());
        }
        let apis = self.unreadable()?;
        if apis.definitions.is_empty() && apis.services.is_empty() {
            return Ok(());
        }
        let definition = apis.definitions.get(&format!("{resource}.{group}"));
        match definition.or_else(|| apis.services.get(&format!("{version}.{group}"))) {
            Some(unreadable) => Err(Status::unavailable(format!(
                "the resource is defined by {unreadable}. An administrator must restore its key, or delete it"
            ))),
            None => Ok(()),
        }
    }

    /// Replaces the custom resources that are served.
    pub(crate) fn serve(&self, mut custom: Vec<Resource>, unreadable: UnreadableApis) {
        custom.retain(|resource| !self.has_foreign_keys(resource));
        self.encrypt(&mut custom);
        let fewer = (!self.config.is_empty())
            .then(|| Catalog::with(&self.config.filter(&self.built_in), custom.clone()));
        let all = Arc::new(Catalog::with(&self.built_in, custom));
        let served = fewer.map_or_else(|| Arc::clone(&all), Arc::new);
        // This lock is held while the catalogs are replaced, so that no reader misses a resource in both.
        let mut known = self.unreadable.write().ignore_poison();
        *known = Some(Arc::new(unreadable));
        // The old catalogs are freed after the lock is released.
        let _old = std::mem::replace(&mut *self.catalogs.write().ignore_poison(), [all, served]);
        drop(known);
        self.changed.notify_one();
    }

    /// Sets the encryption of custom resources.
    pub(crate) fn encrypt(&self, custom: &mut [Resource]) {
        custom.iter_mut().for_each(|resource| self.encryption.apply(resource));
    }
}
