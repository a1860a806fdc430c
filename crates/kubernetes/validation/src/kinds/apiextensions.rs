//! The kinds of the group `apiextensions.k8s.io`.

mod acceptance;
mod conversion;
mod defaults;
mod definition;
mod keywords;
mod rules;
mod structure;
mod versions;

pub use acceptance::{established, is_waiting_for_names, with_accepted_names};
pub use definition::FINALIZER;
use kube_model::served::Apiextensions;

use crate::prelude::*;

pub(super) fn strategy(served: Apiextensions) -> Entry {
    match served {
        Apiextensions::CustomResourceDefinition => object::<definition::Definitions>(),
        Apiextensions::CustomResourceDefinitionStatus => subresource::<definition::Status>(),
    }
}

#[cfg(test)]
mod tests;
