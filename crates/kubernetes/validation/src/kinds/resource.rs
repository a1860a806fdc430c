//! The kinds of the group `resource.k8s.io`.

mod claim;
mod device_class;
mod names;
mod parts;
mod slice;
mod taint_rule;

use kube_model::served::Resource;

use crate::prelude::*;

pub(super) fn strategy(served: Resource) -> Entry {
    match served {
        Resource::DeviceClass => object::<device_class::DeviceClasses>(),
        Resource::DeviceTaintRule => object::<taint_rule::TaintRules>(),
        Resource::DeviceTaintRuleStatus => subresource::<taint_rule::Status>(),
        Resource::ResourceClaim => object::<claim::Claims>(),
        Resource::ResourceClaimStatus => subresource::<claim::Status>(),
        Resource::ResourceClaimTemplate => object::<claim::Templates>(),
        Resource::ResourceSlice => object::<slice::Slices>(),
    }
}
