//! The resources that currently exist: built-in resources and custom resources.

use std::sync::{Arc, PoisonError, RwLock};

use kube_model::catalog::{Catalog, Resource};
use telemetry::log;
use tokio::sync::Notify;

use crate::{
    encryption::{Encryption, Plugins},
    runtime_config::RuntimeConfig,
};

pub(crate) struct Registry {
    encryption: Encryption,
    pub(crate) plugins: Plugins,
    config: RuntimeConfig,
    built_in: Catalog,
    /// All resources, and those that are served.
    catalogs: RwLock<[Arc<Catalog>; 2]>,
    /// Notified when CRDs or API services have changed.
    pub(crate) changed: Notify,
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
        }
    }

    /// All resources, including those that `--runtime-config` turns off. Stored roles and policies apply even if their
    /// API is turned off.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalogs.read().unwrap_or_else(PoisonError::into_inner)[0])
    }

    /// The resources that clients may use now.
    pub(crate) fn served(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalogs.read().unwrap_or_else(PoisonError::into_inner)[1])
    }

    pub(crate) fn is_built_in(&self, group: &str, version: &str) -> bool {
        self.built_in.version(group, version).is_some()
    }

    /// Replaces the custom resources that are served.
    pub(crate) fn serve(&self, mut custom: Vec<Resource>) {
        self.encrypt(&mut custom);
        let fewer = (!self.config.is_empty())
            .then(|| Catalog::with(&self.config.filter(&self.built_in), custom.clone()));
        let all = Arc::new(Catalog::with(&self.built_in, custom));
        let served = fewer.map_or_else(|| Arc::clone(&all), Arc::new);
        // The old catalogs are freed after the lock is released.
        let _old = std::mem::replace(
            &mut *self.catalogs.write().unwrap_or_else(PoisonError::into_inner),
            [all, served],
        );
        self.changed.notify_one();
    }

    /// Sets the encryption of custom resources.
    pub(crate) fn encrypt(&self, custom: &mut [Resource]) {
        custom.iter_mut().for_each(|resource| self.encryption.apply(resource));
    }
}
