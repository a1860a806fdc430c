//! Device classes.

use kube_model::api::resource_v1::{DeviceClass, DeviceClassMut};

use super::parts::{self, ENTRIES_MAX, bounded};
use crate::prelude::*;

pub(super) struct DeviceClasses;

impl Strategy for DeviceClasses {
    type Object<'a> = DeviceClass<'a>;
    type Mut<'a> = DeviceClassMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .standard_finalizers()
        .any_prefix()
        .generation(&["spec"])
        .returned();

    fn validate_create(class: DeviceClass<'_>, _: &Context<'_>, e: &mut Errors) {
        parts::selectors(class.spec().selectors(), e);
        for configuration in bounded(class.spec().config(), ENTRIES_MAX, e) {
            parts::configuration(configuration.opaque(), e);
        }
        if let Some(name) = class.spec().extended_resource_name().given() {
            extended_resource(name, e);
        }
    }

    fn validate_update(class: DeviceClass<'_>, _: DeviceClass<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(class, cx, e);
    }
}

fn extended_resource(field: Text<'_>, e: &mut Errors) {
    let name = field.get();
    e.check(field)
        .that(name.contains('/'), "a name must be a domain-prefixed path, such as 'example.com/my-prop'")
        .that(!name.contains("kubernetes.io/"), "must not have \"kubernetes.io/\" domain")
        .that(!name.starts_with("requests."), "must not have \"requests.\" prefix");
    // Quotas add the prefix `requests.`, so the name must stay valid with it.
    Format::QualifiedName
        .problems(&format!("requests.{name}"))
        .into_iter()
        .for_each(|why| e.invalid(field, why));
}
