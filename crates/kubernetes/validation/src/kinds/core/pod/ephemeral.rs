//! The subresource `ephemeralcontainers`, through which containers for debugging are added to a pod.

use std::collections::BTreeMap;

use kube_model::api::core_v1::{Pod, PodMut};

use super::{WHOLE, is_static};
use crate::{
    kinds::core::{internal, pod_spec::defaults::drop_disabled},
    prelude::*,
};

pub(crate) struct EphemeralContainers;

impl Subresource for EphemeralContainers {
    type Object<'a> = Pod<'a>;
    type Mut<'a> = PodMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "status"];
    const UNOWNED: &'static [&'static str] = &[];
    const COUNTS_GENERATION: bool = true;

    fn prepare(mut pod: PodMut<'_>, old: Pod<'_>, _: &Context<'_>) {
        drop_disabled(pod.spec(), Some(old.spec()));
        let containers = pod.spec().ephemeral_containers().take();
        pod.spec().copy_from(old.spec());
        pod.spec().ephemeral_containers().set_json(containers);
    }

    fn validate(pod: Pod<'_>, old: Pod<'_>, cx: &Context<'_>, e: &mut Errors) {
        if is_static(old) {
            return e
                .firm(|e| e.forbidden(Path::new(WHOLE), "static pods do not support ephemeral containers"));
        }
        super::validate(pod, cx, e);
        let containers = pod.spec().ephemeral_containers();
        let by_name: BTreeMap<_, _> =
            containers.iter().map(|container| (container.name().get(), container)).collect();
        for before in old.spec().ephemeral_containers() {
            let name = before.name().get();
            let what = match by_name.get(name) {
                None => "removed\n".to_owned(),
                Some(now) if now.same(before) => continue,
                Some(now) => format!("changed\n{}", internal::diff(before, *now)),
            };
            e.forbidden(containers, format!("existing ephemeral containers {name:?} may not be {what}"));
        }
    }
}
