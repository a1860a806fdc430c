//! Maps the owners of an object's replicas to the owners of `spec.replicas` in its `Scale`. A write of the `Scale` thus
//! has the same conflicts as a write of the object.

use kube_json::Value;

use super::{
    owners::{self, Manager, Owned, Owners},
    set::Set,
};
use crate::object::api_version_of;

const SCALE_VERSION: &str = "autoscaling/v1";
const SCALE_PATH: &str = "spec.replicas";

/// The path of the desired replica count in an object.
#[derive(Clone, Copy, Debug)]
pub struct Replicas<'a>(pub &'a str);

impl Replicas<'_> {
    /// Copies the owners of an object's replicas to its `Scale`.
    pub fn lend(self, object: &Value, scale: &mut Value) {
        let replicas = Set::of_path(self.0);
        let mut owners = owners::read(object).unwrap_or_default();
        owners.retain(|_, owned| !owned.fields.intersection(&replicas).is_empty());
        for owned in owners.values_mut() {
            owned.fields = Set::of_path(SCALE_PATH);
        }
        let renamed = owners.into_iter().map(|(manager, owned)| in_version(manager, owned, SCALE_VERSION));
        owners::write(scale, renamed.collect());
    }

    /// Copies the owners of a changed `Scale` back to its object.
    pub fn take_back(self, scale: &Value, object: &mut Value) {
        let replicas = Set::of_path(self.0);
        let of_scale = Set::of_path(SCALE_PATH);
        let version = api_version_of(object).to_owned();
        let mut scalers: Owners = owners::read(scale).unwrap_or_default();
        let mut owners = owners::read(object).unwrap_or_default();
        let mut staying = Vec::new();
        for (manager, owned) in &mut owners {
            let (scaler, _) = in_version(manager.clone(), Owned::default(), SCALE_VERSION);
            if scalers.contains_key(&scaler) && !owned.fields.intersection(&replicas).is_empty() {
                staying.push(scaler);
            } else {
                owned.fields.subtract(&replicas);
            }
        }
        for scaler in &staying {
            scalers.remove(scaler);
        }
        for (manager, owned) in scalers {
            if !owned.fields.intersection(&of_scale).is_empty() {
                let (manager, new) = in_version(manager, Owned::default(), &version);
                owners.entry(manager).or_insert(new).fields.add(&replicas);
            }
        }
        owners::write(object, owners);
    }
}

fn in_version(manager: Manager, owned: Owned, version: &str) -> (Manager, Owned) {
    let updated = manager.updated.map(|_| version.to_owned());
    (Manager { updated, ..manager }, Owned { api_version: version.to_owned(), ..owned })
}
