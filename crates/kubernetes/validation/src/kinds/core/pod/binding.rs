//! Bindings, with which a scheduler assigns a pod to a node.

use kube_model::api::core_v1::{Binding, BindingMut};

use crate::prelude::*;

pub(crate) struct Bindings;

impl Strategy for Bindings {
    type Object<'a> = Binding<'a>;
    type Mut<'a> = BindingMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(binding: Binding<'_>, _: &Context<'_>, e: &mut Errors) {
        let target = binding.target();
        if !target.kind().is_any(&["", "Node"]) {
            e.unsupported(target.kind(), &["Node", "<empty>"]);
        }
        let name = e.check(target.name()).required();
        if release::binary_is_at_least(37) {
            name.format(Format::DnsSubdomain);
        }
    }

    fn validate_update(binding: Binding<'_>, _: Binding<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(binding, cx, e);
    }
}
