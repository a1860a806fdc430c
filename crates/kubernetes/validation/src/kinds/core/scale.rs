//! The subresource `scale` of workloads and custom resources.

use kube_model::api::autoscaling_v1::{Scale, ScaleMut};

use crate::prelude::*;

pub(crate) struct Scales;

impl Strategy for Scales {
    type Object<'a> = Scale<'a>;
    type Mut<'a> = ScaleMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(scale: Scale<'_>, _: &Context<'_>, e: &mut Errors) {
        e.check(scale.spec().replicas()).not_negative();
    }

    fn validate_update(scale: Scale<'_>, _: Scale<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(scale, cx, e);
    }
}
