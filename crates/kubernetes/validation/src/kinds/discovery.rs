//! The kinds of the group `discovery.k8s.io`.

mod endpoint_slice;

use kube_model::served::Discovery;

use crate::prelude::*;

pub(super) fn strategy(served: Discovery) -> Entry {
    match served {
        Discovery::EndpointSlice => object::<endpoint_slice::EndpointSlices>(),
    }
}
