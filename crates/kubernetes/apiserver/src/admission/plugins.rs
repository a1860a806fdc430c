//! The admission plugins that Kubernetes enables by default, in the same order.

mod certificates;
mod classes;
mod devices;
mod limits;
mod nodes;
mod pods;
mod quotas;
mod security;
mod service_accounts;
mod volumes;

use serde_json::Value;

use super::{Asked, Operation, lookup};
use crate::{
    background,
    shared::Shared,
    status::{Result, Status},
};

pub(crate) use quotas::{Charge, Turns, hard, used};
pub(crate) use volumes::FINALIZERS;

type Mutate = fn(&Asked<'_>, &mut Value, Option<&Value>) -> Result<()>;
type Validate = fn(&Asked<'_>, &Value, Option<&Value>) -> Result<()>;

/// An admission plugin, which can change or refuse objects.
struct Plugin {
    name: &'static str,
    mutate: Mutate,
    validate: Validate,
}

impl Plugin {
    const fn mutates(name: &'static str, mutate: Mutate) -> Plugin {
        Plugin { name, mutate, validate: |_, _, _| Ok(()) }
    }

    const fn validates(name: &'static str, validate: Validate) -> Plugin {
        Plugin { name, mutate: |_, _, _| Ok(()), validate }
    }
}

static PLUGINS: [Plugin; 16] = [
    Plugin { name: "LimitRanger", mutate: limits::mutate, validate: limits::validate },
    Plugin { name: "ServiceAccount", mutate: service_accounts::mutate, validate: service_accounts::validate },
    Plugin::mutates("TaintNodesByCondition", nodes::mutate),
    Plugin::validates(security::NAME, security::validate),
    Plugin { name: "Priority", mutate: pods::prioritize, validate: pods::check_classes },
    Plugin::mutates("DefaultTolerationSeconds", pods::tolerate),
    Plugin::mutates("DefaultStorageClass", classes::of_storage),
    Plugin::mutates("StorageObjectInUseProtection", volumes::protect),
    Plugin::validates("PersistentVolumeClaimResize", volumes::check_size),
    Plugin::mutates("RuntimeClass", pods::run_in_class),
    Plugin::validates("CertificateApproval", certificates::approve),
    Plugin::validates("CertificateSigning", certificates::sign),
    Plugin::validates("ClusterTrustBundleAttest", certificates::attest),
    Plugin::validates("CertificateSubjectRestriction", certificates::restrict),
    Plugin::mutates("DefaultIngressClass", classes::of_ingresses),
    // Quotas are checked last, in `charge`: a charged write has to be stored before the next one is checked.
    Plugin::validates(quotas::NAME, |_, _, _| Ok(())),
];

/// Plugins that cannot be disabled.
const FIXED: [&str; 5] = [
    "NamespaceLifecycle",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionWebhook",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionWebhook",
];

/// Whether a plugin is supported.
pub(crate) fn is_known(name: &str) -> bool {
    FIXED.contains(&name) || PLUGINS.iter().any(|plugin| plugin.name == name)
}

fn is_on(asked: &Asked<'_>, name: &str) -> bool {
    !asked.call.shared.settings.plugins_off.iter().any(|off| off == name)
}

pub(super) fn mutate(asked: &Asked<'_>, object: &mut Value, old: Option<&Value>) -> Result<()> {
    let mut on = PLUGINS.iter().filter(|plugin| is_on(asked, plugin.name));
    on.try_for_each(|plugin| (plugin.mutate)(asked, object, old))
}

pub(super) async fn validate(asked: &Asked<'_>, object: &Value, old: Option<&Value>) -> Result<()> {
    devices::check_admin_access(asked, object, old).await?;
    for plugin in &PLUGINS {
        if !is_on(asked, plugin.name) {
            continue;
        }
        (plugin.validate)(asked, object, old)?;
        // Pod security is not part of the table, since it may have to read the namespace from the store.
        if plugin.name == security::NAME {
            security::check_pods(asked, object, old).await?;
        }
    }
    Ok(())
}

/// Charges the write to the quotas of its namespace. Waits for other writes that are being charged.
pub(super) async fn charge<'s>(
    shared: &'s Shared,
    asked: &Asked<'_>,
    object: &Value,
    old: Option<&Value>,
) -> Result<Option<Charge<'s>>> {
    if is_on(asked, quotas::NAME) { quotas::charge(shared, asked, object, old).await } else { Ok(None) }
}

impl Asked<'_> {
    /// Whether this is a write of a whole object of the resource, rather than of a subresource.
    fn is_for(&self, group: &str, plural: &str) -> bool {
        let resource = self.resource();
        (resource.group.as_str(), resource.plural.as_str()) == (group, plural)
            && self.subresource().is_empty()
    }

    /// Whether the write changes the resources of a pod's containers.
    fn resizes_pod(&self) -> bool {
        let resource = self.resource();
        (resource.group.as_str(), resource.plural.as_str(), self.subresource()) == ("", "pods", "resize")
    }

    fn creates(&self, group: &str, plural: &str) -> bool {
        self.operation == Operation::Create && self.is_for(group, plural)
    }

    /// The objects of a built-in resource, from the cache.
    fn all(&self, group: &str, plural: &str, namespace: &str) -> Vec<Value> {
        let catalog = self.call.shared.catalog();
        let resource = catalog.resource(group, "v1", plural);
        resource.map(|resource| background::all(self.call.shared, resource, namespace)).unwrap_or_default()
    }

    /// An object of a built-in resource, from the cache.
    fn one(&self, group: &str, plural: &str, namespace: &str, name: &str) -> Option<Value> {
        lookup::one(self.call.shared, group, plural, namespace, name)
    }

    fn refusal(&self, why: &str) -> Status {
        Status::forbidden(self.call.named(), self.name, why)
    }
}
