//! Runtime classes.

use std::collections::BTreeSet;

use kube_model::api::node_v1::{RuntimeClass, RuntimeClassMut};

use crate::{
    kinds::core::{internal, node_labels, resources, tolerations},
    prelude::*,
};

pub(super) struct RuntimeClasses;

impl Strategy for RuntimeClasses {
    type Object<'a> = RuntimeClass<'a>;
    type Mut<'a> = RuntimeClassMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).conditional().upsert();

    fn validate_create(class: RuntimeClass<'_>, _: &Context<'_>, e: &mut Errors) {
        for_pods(class, e);
        e.check(class.handler()).required().format(Format::Own(handler));
    }

    fn validate_update(class: RuntimeClass<'_>, old: RuntimeClass<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(class, cx, e);
        internal::immutable_unshown(e, class.handler(), old.handler());
    }

    fn warnings(class: RuntimeClass<'_>, _: Option<RuntimeClass<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let labels = class.scheduling().node_selector();
        for advice in labels.keys().filter_map(node_labels::deprecation) {
            w.at(labels, advice);
        }
    }
}

fn handler(name: &str) -> Vec<String> {
    Format::DnsLabel
        .problems(name)
        .into_iter()
        .map(|problem| problem.replace("63 characters", "63 bytes"))
        .collect()
}

/// Validates the fields that admission adds to pods of this class.
fn for_pods(class: RuntimeClass<'_>, e: &mut Errors) {
    resources::overhead(&class.overhead().field_path(), class.overhead().pod_fixed(), e);
    let scheduling = class.scheduling();
    e.labels(scheduling.node_selector());
    tolerations::validate(scheduling.tolerations(), e);
    let mut seen = BTreeSet::new();
    for toleration in
        scheduling.tolerations().iter().filter(|toleration| !seen.insert(tolerations::identity(*toleration)))
    {
        internal::duplicate(e, toleration);
    }
}
