//! The resources that exist now: the built-in ones, and those of definitions.

use std::sync::{Arc, PoisonError, RwLock};

use kube_model::{
    catalog::{Catalog, Resource},
    object::{list, name, text},
    status::{Cause, Result, Status},
};
use serde_json::{Value, json};
use telemetry::log;

use crate::{encryption::Encryption, runtime_config::RuntimeConfig};

pub(crate) struct Registry {
    encryption: Encryption,
    config: RuntimeConfig,
    built_in: Catalog,
    /// All resources, and those that are served.
    catalogs: RwLock<[Arc<Catalog>; 2]>,
}

impl Registry {
    pub(crate) fn new(mut built_in: Catalog, encryption: Encryption, config: RuntimeConfig) -> Registry {
        for name in encryption.unmatched(&built_in) {
            log!(Warn, "the encryption configuration names a resource that does not exist", "resource" => name);
        }
        built_in.change(|resource| encryption.apply(resource));
        let catalogs = RwLock::new([built_in.clone(), config.filter(&built_in)].map(Arc::new));
        Registry { encryption, config, built_in, catalogs }
    }

    /// All resources, with those that `--runtime-config` turns off. Stored roles and policies apply even then.
    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalogs.read().unwrap_or_else(PoisonError::into_inner)[0])
    }

    /// The resources that clients may use now.
    pub(crate) fn served(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalogs.read().unwrap_or_else(PoisonError::into_inner)[1])
    }

    /// Replaces the custom resources that are served.
    pub(crate) fn serve(&self, mut custom: Vec<Resource>) {
        self.encrypt(&mut custom);
        let fewer = (!self.config.is_empty())
            .then(|| Catalog::with(&self.config.filter(&self.built_in), custom.clone()));
        let all = Arc::new(Catalog::with(&self.built_in, custom));
        let served = fewer.map_or_else(|| Arc::clone(&all), Arc::new);
        // The old catalogs are freed after the lock.
        let _old = std::mem::replace(
            &mut *self.catalogs.write().unwrap_or_else(PoisonError::into_inner),
            [all, served],
        );
    }

    /// Sets the encryption of custom resources.
    pub(crate) fn encrypt(&self, custom: &mut [Resource]) {
        custom.iter_mut().for_each(|resource| self.encryption.apply(resource));
    }

    /// Checks that no other definition in the group uses the names of a new one.
    ///
    /// # Errors
    /// `Invalid`, with the names that are in use.
    pub(crate) fn names_are_free(&self, definition: &Value) -> Result<()> {
        let catalog = self.catalog();
        let group = text(definition, "spec.group");
        let others: Vec<&Arc<Resource>> = catalog
            .preferred()
            .filter(|other| other.group == group && format!("{}.{group}", other.plural) != name(definition))
            .collect();
        let taken = |wanted: &str| {
            !wanted.is_empty()
                && others.iter().any(|other| {
                    other.plural == wanted
                        || other.singular == wanted
                        || other.short_names.iter().any(|name| name == wanted)
                })
        };
        let kind =
            |wanted: &str| others.iter().any(|other| other.kind == wanted || other.list_kind == wanted);
        let mut causes = Vec::new();
        for part in ["plural", "singular"] {
            let path = format!("spec.names.{part}");
            if taken(text(definition, &path)) {
                causes.push(Cause::invalid(
                    path.clone(),
                    &text(definition, &path).into(),
                    "is already in use",
                ));
            }
        }
        for part in ["kind", "listKind"] {
            let path = format!("spec.names.{part}");
            if kind(text(definition, &path)) {
                causes.push(Cause::invalid(
                    path.clone(),
                    &text(definition, &path).into(),
                    "is already in use",
                ));
            }
        }
        for short in list(definition, "spec.names.shortNames")
            .iter()
            .filter(|short| taken(short.as_str().unwrap_or_default()))
        {
            causes.push(Cause::invalid("spec.names.shortNames", &json!(short), "is already in use"));
        }
        if causes.is_empty() {
            return Ok(());
        }
        let definitions =
            kube_model::status::Named { group: "apiextensions.k8s.io", kind: "CustomResourceDefinition" };
        Err(Status::invalid(definitions, name(definition), causes))
    }
}
