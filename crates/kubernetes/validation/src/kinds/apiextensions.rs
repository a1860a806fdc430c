//! The kinds of the group `apiextensions.k8s.io`.

mod conversion;
mod defaults;
mod definition;
mod keywords;
mod rules;
mod structure;
mod versions;

pub use definition::{FINALIZER, established};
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
