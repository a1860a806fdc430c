//! The kinds of the group `node.k8s.io`.

use kube_model::served::Node;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Node) -> Entry {
    match served {
        Node::RuntimeClass => earlier::object(
            "node.k8s.io",
            "runtimeclasses",
            Rules::named(Format::DnsSubdomain).conditional().upsert(),
        ),
    }
}
