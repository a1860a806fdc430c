//! The strategies of the built-in kinds: a module for each group, with a file or a directory for each kind.

mod admissionregistration;
mod apiextensions;
mod apiregistration;
mod apps;
mod authentication;
mod authorization;
mod autoscaling;
mod batch;
mod certificates;
mod coordination;
mod core;
mod discovery;
mod events;
mod flowcontrol;
mod networking;
mod node;
mod policy;
mod rbac;
mod resource;
mod scheduling;
mod storage;
mod storagemigration;
#[cfg(test)]
mod tests;

pub use apiextensions::{
    FINALIZER as DEFINITION_FINALIZER, established, is_waiting_for_names, with_accepted_names,
};
pub use apiregistration::Availability;
use kube_model::served::Served;

pub use self::core::{namespace::FINALIZER as NAMESPACE_FINALIZER, service};
use crate::strategy::Entry;

/// Neither this table nor the groups' tables have a default case: a served kind without a strategy does not compile.
pub(crate) fn strategy(served: Served) -> Entry {
    match served {
        Served::Admissionregistration(served) => admissionregistration::strategy(served),
        Served::Apiextensions(served) => apiextensions::strategy(served),
        Served::Apiregistration(served) => apiregistration::strategy(served),
        Served::Apps(served) => apps::strategy(served),
        Served::Authentication(served) => authentication::strategy(served),
        Served::Authorization(served) => authorization::strategy(served),
        Served::Autoscaling(served) => autoscaling::strategy(served),
        Served::Batch(served) => batch::strategy(served),
        Served::Certificates(served) => certificates::strategy(served),
        Served::Coordination(served) => coordination::strategy(served),
        Served::Core(served) => core::strategy(served),
        Served::Discovery(served) => discovery::strategy(served),
        Served::Events(served) => events::strategy(served),
        Served::Flowcontrol(served) => flowcontrol::strategy(served),
        Served::Networking(served) => networking::strategy(served),
        Served::Node(served) => node::strategy(served),
        Served::Policy(served) => policy::strategy(served),
        Served::Rbac(served) => rbac::strategy(served),
        Served::Resource(served) => resource::strategy(served),
        Served::Scheduling(served) => scheduling::strategy(served),
        Served::Storage(served) => storage::strategy(served),
        Served::Storagemigration(served) => storagemigration::strategy(served),
    }
}
