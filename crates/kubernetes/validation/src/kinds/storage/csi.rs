//! The objects that CSI drivers publish: the driver itself, its presence on each node, and its free capacity.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::api::storage_v1::{
    CSIDriver, CSIDriverMut, CSINode, CSINodeMut, CSIStorageCapacity, CSIStorageCapacityMut,
};

use crate::{
    kinds::core::{
        internal, node_labels,
        union::sibling,
        volumes::{disks::driver_name, files::token_lifetime},
    },
    prelude::*,
};

const NODE_ID_BYTES_MAX: usize = 256;
const RULES: Rules = Rules::named(Format::DnsSubdomain).conditional().standard_finalizers();

pub(super) struct Drivers;

impl Strategy for Drivers {
    type Object<'a> = CSIDriver<'a>;
    type Mut<'a> = CSIDriverMut<'a>;
    const RULES: Rules = RULES.returned().loose_prefix();

    /// A new driver has no generation. Counting starts with the first change.
    fn prepare_update(mut driver: CSIDriverMut<'_>, old: CSIDriver<'_>, _: &Context<'_>) {
        if !driver.read().spec().same(old.spec()) {
            driver.metadata().generation().set(old.metadata().generation().get().saturating_add(1));
        }
    }

    fn validate_create(driver: CSIDriver<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = driver.spec();
        e.check(spec.fs_group_policy()).one_of(&["File", "None", "ReadWriteOnceWithFSType"]);
        let mut audiences = BTreeSet::new();
        for request in spec.token_requests() {
            if audiences.insert(request.audience().get()) {
                token_lifetime(request.expiration_seconds(), e);
            } else {
                e.duplicate(request.audience());
            }
        }
        let modes = spec.volume_lifecycle_modes();
        for mode in modes {
            e.check(mode.at(&modes.field_path())).one_of(&["Persistent", "Ephemeral"]);
        }
        let period = spec.node_allocatable_update_period_seconds();
        e.check(period).that(period.get() >= 10, "must be greater than or equal to 10 seconds");
        e.check(spec.service_account_token_in_secrets()).that(
            spec.token_requests().is_set(),
            "serviceAccountTokenInSecrets is set but no tokenRequests are specified",
        );
    }

    fn validate_update(driver: CSIDriver<'_>, old: CSIDriver<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(driver, cx, e);
        let attach = driver.spec().attach_required();
        e.check(attach.at(&sibling(attach, "attachedRequired"))).immutable(old.spec().attach_required());
        e.check(driver.spec().volume_lifecycle_modes()).immutable(old.spec().volume_lifecycle_modes());
    }

    fn warnings(driver: CSIDriver<'_>, old: Option<CSIDriver<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let spec = driver.spec();
        let is_changed = old.is_none_or(|old| !spec.token_requests().same(old.spec().token_requests()));
        let is_unset = !spec.service_account_token_in_secrets().is_set()
            && release::is_on("CSIServiceAccountTokenSecrets");
        if is_changed && spec.token_requests().is_set() && is_unset {
            w.add("spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent possible logging of tokens in volume attributes");
        }
    }
}

pub(super) struct Nodes;

impl Strategy for Nodes {
    type Object<'a> = CSINode<'a>;
    type Mut<'a> = CSINodeMut<'a>;
    const RULES: Rules = RULES.returned().resets(&["status"]);

    fn validate_create(node: CSINode<'_>, _: &Context<'_>, e: &mut Errors) {
        let mut names = BTreeSet::new();
        for driver in node.spec().drivers() {
            driver_name(driver.name(), e);
            let id = driver.node_id();
            e.check(id)
                .required()
                .that(id.get().len() <= NODE_ID_BYTES_MAX, "must be 256 characters or less");
            e.check(driver.allocatable().count()).not_negative();
            if !names.insert(driver.name().get()) {
                e.duplicate(driver.name());
            }
            let path = driver.field_path();
            let mut keys = BTreeSet::new();
            for key in driver.topology_keys().iter().map(|key| key.at(&path)) {
                e.check(key).not_empty();
                if !keys.insert(key.get()) {
                    e.duplicate(key);
                }
                e.check(key).format(Format::QualifiedName);
            }
        }
    }

    fn validate_update(node: CSINode<'_>, old: CSINode<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(node, cx, e);
        let stored: BTreeMap<_, _> =
            old.spec().drivers().iter().map(|driver| (driver.name().get(), driver)).collect();
        let drivers = node.spec().drivers();
        let mutable: &[&str] =
            if release::is_on("MutableCSINodeAllocatableCount") { &["allocatable"] } else { &[] };
        for driver in drivers {
            if stored.get(driver.name().get()).is_some_and(|stored| !driver.same_but(*stored, mutable)) {
                internal::invalid(e, driver.at(&drivers.field_path()), "field is immutable");
            }
        }
    }
}

pub(super) struct NodeStatus;

impl Subresource for NodeStatus {
    type Object<'a> = CSINode<'a>;
    type Mut<'a> = CSINodeMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    /// The only status field belongs to a disabled feature.
    fn prepare(mut node: CSINodeMut<'_>, _: CSINode<'_>, _: &Context<'_>) {
        node.status().storage_health().clear();
    }

    fn validate(_: CSINode<'_>, _: CSINode<'_>, _: &Context<'_>, _: &mut Errors) {}
}

pub(super) struct Capacities;

impl Strategy for Capacities {
    type Object<'a> = CSIStorageCapacity<'a>;
    type Mut<'a> = CSIStorageCapacityMut<'a>;
    const RULES: Rules = RULES;

    fn validate_create(capacity: CSIStorageCapacity<'_>, _: &Context<'_>, e: &mut Errors) {
        e.label_selector(capacity.node_topology());
        e.check(capacity.storage_class_name()).format(Format::DnsSubdomain);
        e.check(capacity.capacity()).not_negative();
    }

    fn validate_update(
        capacity: CSIStorageCapacity<'_>,
        old: CSIStorageCapacity<'_>,
        cx: &Context<'_>,
        e: &mut Errors,
    ) {
        Self::validate_create(capacity, cx, e);
        internal::immutable(e, capacity.node_topology(), old.node_topology());
        e.check(capacity.storage_class_name()).immutable(old.storage_class_name());
    }

    fn warnings(capacity: Self::Object<'_>, _: Option<Self::Object<'_>>, _: &Context<'_>, w: &mut Warnings) {
        for expression in capacity.node_topology().match_expressions() {
            node_labels::warn_of_key(expression.key(), w);
        }
    }
}
