//! The kinds of the group `node.k8s.io`.

mod runtime_class;

use kube_model::served::Node;

use crate::prelude::*;

pub(super) fn strategy(served: Node) -> Entry {
    match served {
        Node::RuntimeClass => object::<runtime_class::RuntimeClasses>(),
    }
}
