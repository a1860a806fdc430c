//! The kinds of the group `flowcontrol.apiserver.k8s.io`.

mod conditions;
mod flow_schema;
mod priority_level;

use kube_model::served::Flowcontrol;

use crate::prelude::*;

pub(super) fn strategy(served: Flowcontrol) -> Entry {
    match served {
        Flowcontrol::FlowSchema => object::<flow_schema::FlowSchemas>(),
        Flowcontrol::FlowSchemaStatus => subresource::<flow_schema::Status>(),
        Flowcontrol::PriorityLevelConfiguration => object::<priority_level::PriorityLevels>(),
        Flowcontrol::PriorityLevelConfigurationStatus => subresource::<priority_level::Status>(),
    }
}
