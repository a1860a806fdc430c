//! Ingress classes.

use kube_model::api::networking_v1::{IngressClass, IngressClassMut};

use super::reference;
use crate::prelude::*;

const CONTROLLER_BYTES_MAX: usize = 250;

pub(super) struct IngressClasses;

impl Strategy for IngressClasses {
    type Object<'a> = IngressClass<'a>;
    type Mut<'a> = IngressClassMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers().generation(&["spec"]);

    fn validate_create(class: IngressClass<'_>, _: &Context<'_>, e: &mut Errors) {
        e.check(class.spec().controller()).max_bytes(CONTROLLER_BYTES_MAX);
        e.domain_prefixed_path(class.spec().controller());
        let Some(parameters) = class.spec().parameters().given() else { return };
        reference::validate(parameters.api_group(), parameters.kind(), parameters.name(), e);
        let scope = parameters.scope();
        let namespace = parameters.namespace();
        e.check(scope).required().one_of(&["Cluster", "Namespace"]);
        let why = format!("`parameters.scope` is set to '{scope}'");
        if scope == "Namespace" {
            e.check(namespace).required_because(why).format(Format::DnsLabel);
        } else if scope == "Cluster" {
            e.check(namespace).forbidden(why);
        }
    }

    fn validate_update(class: IngressClass<'_>, old: IngressClass<'_>, cx: &Context<'_>, e: &mut Errors) {
        e.check(class.spec().controller()).immutable(old.spec().controller());
        Self::validate_create(class, cx, e);
    }
}
