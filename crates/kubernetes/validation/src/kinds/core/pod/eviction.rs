//! Evictions: requests to delete a pod if its budget allows it.

use kube_model::api::policy_v1::{Eviction, EvictionMut};

use crate::prelude::*;

pub(crate) struct Evictions;

impl Strategy for Evictions {
    type Object<'a> = Eviction<'a>;
    type Mut<'a> = EvictionMut<'a>;
    const RULES: Rules = Rules::unnamed();

    /// The other options are checked like those of any deletion.
    fn validate_create(eviction: Eviction<'_>, _: &Context<'_>, e: &mut Errors) {
        let is_unsafe = eviction.delete_options().ignore_store_read_error_with_cluster_breaking_potential();
        e.check(is_unsafe)
            .that(!is_unsafe.get(), "can not be set for pod eviction, try after removing the option");
    }

    fn validate_update(eviction: Eviction<'_>, _: Eviction<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(eviction, cx, e);
    }
}
