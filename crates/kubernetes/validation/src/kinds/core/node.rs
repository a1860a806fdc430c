//! Nodes.

mod annotations;

use std::collections::BTreeSet;

use golang::quote;
use kube_json::Value;
use kube_model::api::core_v1::{Node, NodeMut, NodeStatus, Taint};

use super::{addresses, resources};
use crate::prelude::*;

const FEATURE_BYTES_MAX: usize = 253;

pub(super) struct Nodes;

impl Strategy for Nodes {
    type Object<'a> = Node<'a>;
    type Mut<'a> = NodeMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().resets(&["status"]).reported();

    fn defaults(mut node: NodeMut<'_>) {
        // If the two fields differ, the older field wins: it was changed by a client that does not know `podCIDRs`.
        let spec = node.read().spec();
        let single = spec.pod_cidr().get().to_owned();
        let first = spec.pod_cidrs().first().get().to_owned();
        if single.is_empty() {
            node.spec().pod_cidr().set(&first);
        } else if single != first {
            node.spec().pod_cidrs().set([single.as_str()]);
        }
        let mut status = node.status();
        resources::round_up(status.capacity());
        resources::round_up(status.allocatable());
        if status.read().allocatable().is_empty() && status.read().capacity().is_set() {
            let capacity = status.read().capacity().json().clone();
            status.allocatable().set_json(capacity);
        }
    }

    fn prepare_create(mut node: NodeMut<'_>, _: &Context<'_>) {
        node.spec().config_source().clear();
        node.spec().pod_preemption_policy().clear();
        node.status().config().clear();
    }

    fn prepare_update(mut node: NodeMut<'_>, old: Node<'_>, _: &Context<'_>) {
        if !old.spec().config_source().is_set() {
            node.spec().config_source().clear();
        }
        if !old.spec().pod_preemption_policy().is_set() {
            node.spec().pod_preemption_policy().clear();
        }
    }

    fn validate_create(node: Node<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(node, e);
    }

    fn validate_update(node: Node<'_>, old: Node<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(node, e);
        unique_addresses(node.status(), e);
        let spec = node.spec();
        let old = old.spec();
        if old.pod_cidrs().is_set() && !spec.pod_cidrs().same(old.pod_cidrs()) {
            e.forbidden(spec.pod_cidrs(), "node updates may not change podCIDR except from \"\" to valid");
        }
        if !spec.external_id().same(old.external_id()) {
            e.forbidden(spec.external_id(), "may not be updated");
        }
        let provider = spec.provider_id();
        if old.provider_id().is_set() && !provider.same(old.provider_id()) {
            let change = if provider.is_set() { "modified" } else { "cleared" };
            e.invalid_value(provider, Value::Null, format!("field cannot be {change} once set"));
        }
    }

    fn warnings(node: Node<'_>, _: Option<Node<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let spec = node.spec();
        if spec.config_source().is_set() {
            w.at(spec.config_source(), "the feature is removed");
        }
        if spec.external_id().is_set() {
            w.at(spec.external_id(), "this field is deprecated, and is unused by Kubernetes");
        }
        spec.pod_cidrs().iter().for_each(|cidr| addresses::warn_cidr(cidr, w));
    }
}

fn validate(node: Node<'_>, e: &mut Errors) {
    annotations::validate(node.metadata().annotations(), taints, e);
    taints(node.spec().taints().at(&Path::new("metadata.taints")), e);
    reported(node.status(), e);
    let swap = node.status().node_info().swap().capacity();
    e.check(swap.at(&Path::new("metadata.nodeSwapStatus.capacity"))).positive();
    pod_networks(node.spec().pod_cidrs(), e);
}

fn taints(taints: List<'_, Taint<'_>>, e: &mut Errors) {
    let mut seen = BTreeSet::new();
    for taint in taints {
        e.check(taint.key()).format(Format::QualifiedName);
        e.check(taint.value()).format(Format::LabelValue);
        e.check(taint.effect()).required().one_of(&["NoSchedule", "PreferNoSchedule", "NoExecute"]);
        if !seen.insert((taint.key().get(), taint.effect().get())) {
            e.duplicate_shown(taint, &go_struct(taint), "taints must be unique by key and effect pair");
        }
    }
}

fn pod_networks(list: List<'_, Text<'_>>, e: &mut Errors) {
    for network in list {
        e.check(network).format(Format::LegacyCidr);
    }
    if list.len() < 2 {
        return;
    }
    let families: Vec<Option<bool>> =
        list.texts().map(|text| Cidr::parse(text).map(|cidr| cidr.is_ipv4())).collect();
    if let Some(index) = families.iter().position(Option::is_none) {
        let why = format!("invalid CIDR[{index}]: <nil> (invalid CIDR address: {})", list.get(index));
        e.internal(list, format!("invalid PodCIDRs. failed to check with dual stack with error:{why}"));
    }
    let is_dual = matches!(families[..], [Some(first), Some(second)] if first != second);
    e.check(list).that(is_dual, "may specify no more than one CIDR for each IP family");
}

/// Validates the resources and features that a kubelet reports.
fn reported(status: NodeStatus<'_>, e: &mut Errors) {
    for list in [status.capacity(), status.allocatable()] {
        for (name, amount) in list {
            resources::amount(name, amount.at(&list.field_path().child(name)), e);
        }
    }
    let mut previous = None;
    for feature in status.declared_features() {
        match previous.replace(feature.get()) {
            Some(previous) if previous == feature.get() => e.duplicate(feature),
            Some(previous) if previous > feature.get() => {
                e.invalid(feature, "list must be sorted alphabetically");
            }
            _ => {}
        }
        if let Some(why) = feature_problem(feature.get()) {
            e.invalid(feature, format!("invalid feature name {}: {why}", quote(feature.get())));
        }
    }
}

fn feature_problem(name: &str) -> Option<String> {
    let is_word = |part: &str| {
        part.starts_with(|first: char| first.is_ascii_alphabetic())
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    if name.len() > FEATURE_BYTES_MAX {
        return Some(format!("must be no more than {FEATURE_BYTES_MAX} characters"));
    }
    let fits = name.starts_with(|first: char| first.is_ascii_uppercase()) && name.split('/').all(is_word);
    let form = "must start with an UpperCamelCase segment, with subsequent segments separated by '/' (e.g., MyFeature or MyFeature/mySubFeature), and contain only alphanumeric characters and slashes";
    (!fits).then(|| form.to_owned())
}

fn unique_addresses(status: NodeStatus<'_>, e: &mut Errors) {
    let mut seen = BTreeSet::new();
    for address in status.addresses() {
        if !seen.insert((address.r#type().get(), address.address().get())) {
            e.duplicate_shown(address, &go_struct(address), "");
        }
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Node<'a>;
    type Mut<'a> = NodeMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn prepare(mut node: NodeMut<'_>, old: Node<'_>, _: &Context<'_>) {
        if !old.status().config().is_set() {
            node.status().config().clear();
        }
    }

    fn validate(node: Node<'_>, _: Node<'_>, _: &Context<'_>, e: &mut Errors) {
        annotations::validate(node.metadata().annotations(), taints, e);
        reported(node.status(), e);
        unique_addresses(node.status(), e);
    }
}
