//! Leases.

use kube_model::api::coordination_v1::{Lease, LeaseMut};

use crate::prelude::*;

pub(super) struct Leases;

impl Strategy for Leases {
    type Object<'a> = Lease<'a>;
    type Mut<'a> = LeaseMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).conditional().upsert().loose_updates();

    /// Coordinated leader election is off by default.
    fn prepare_create(mut lease: LeaseMut<'_>, _: &Context<'_>) {
        lease.spec().strategy().clear();
        lease.spec().preferred_holder().clear();
    }

    fn prepare_update(mut lease: LeaseMut<'_>, old: Lease<'_>, _: &Context<'_>) {
        if !old.spec().strategy().is_set() {
            lease.spec().strategy().clear();
        }
        if !old.spec().preferred_holder().is_set() {
            lease.spec().preferred_holder().clear();
        }
    }

    fn validate_create(lease: Lease<'_>, _: &Context<'_>, e: &mut Errors) {
        let seconds = lease.spec().lease_duration_seconds();
        e.check(seconds).that(seconds.get() > 0, "must be greater than 0");
        e.check(lease.spec().lease_transitions()).not_negative();
    }

    fn validate_update(lease: Lease<'_>, _: Lease<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(lease, cx, e);
    }
}
