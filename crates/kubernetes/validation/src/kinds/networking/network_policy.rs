//! Network policies.

use kube_model::api::networking_v1::{
    IPBlock, NetworkPolicy, NetworkPolicyMut, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};

use crate::{kinds::core::addresses::warn_cidr, prelude::*};

pub(super) struct NetworkPolicies;

impl Strategy for NetworkPolicies {
    type Object<'a> = NetworkPolicy<'a>;
    type Mut<'a> = NetworkPolicyMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().loose_prefix().generation(&["spec"]);

    fn defaults(mut policy: NetworkPolicyMut<'_>) {
        let mut spec = policy.spec();
        if spec.read().policy_types().is_empty() {
            let egress = spec.read().egress().is_set().then_some("Egress");
            spec.policy_types().set(["Ingress"].into_iter().chain(egress));
        }
    }

    fn validate_create(policy: NetworkPolicy<'_>, _: &Context<'_>, e: &mut Errors) {
        e.label_selector(policy.spec().pod_selector());
        for (ports, peers) in rules(policy.spec()) {
            ports.iter().for_each(|one| port(one, e));
            peers.iter().for_each(|one| peer(one, e));
        }
        let types = policy.spec().policy_types();
        if e.check(types).that(types.len() <= 2, "may not specify more than two policyTypes").ok() {
            for kind in types {
                e.check(kind).one_of(&["Ingress", "Egress"]);
            }
        }
    }

    fn validate_update(policy: NetworkPolicy<'_>, _: NetworkPolicy<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(policy, cx, e);
    }

    fn warnings(policy: NetworkPolicy<'_>, _: Option<NetworkPolicy<'_>>, _: &Context<'_>, w: &mut Warnings) {
        for block in rules(policy.spec()).flat_map(|(_, peers)| peers).map(NetworkPolicyPeer::ip_block) {
            warn_cidr(block.cidr(), w);
            block.except().iter().for_each(|network| warn_cidr(network, w));
        }
    }
}

/// The ports and peers of the rules of both directions.
fn rules(
    spec: NetworkPolicySpec<'_>,
) -> impl Iterator<Item = (List<'_, NetworkPolicyPort<'_>>, List<'_, NetworkPolicyPeer<'_>>)> {
    let ingress = spec.ingress().iter().map(|rule| (rule.ports(), rule.from()));
    ingress.chain(spec.egress().iter().map(|rule| (rule.ports(), rule.to())))
}

fn port(range: NetworkPolicyPort<'_>, e: &mut Errors) {
    let first = range.port();
    let last = range.end_port();
    e.check(range.protocol()).one_of(&["TCP", "UDP", "SCTP"]);
    e.check(first).port_or_name();
    match first.opt() {
        None => e.check(last).that(false, "may not be specified when `port` is not specified"),
        Some(IntOr::Text(_)) => e.check(last).that(false, "may not be specified when `port` is non-numeric"),
        Some(IntOr::Int(first)) => {
            e.check(last).that(last.get() >= first, "must be greater than or equal to `port`").port()
        }
    };
}

fn peer(peer: NetworkPolicyPeer<'_>, e: &mut Errors) {
    e.label_selector(peer.pod_selector());
    e.label_selector(peer.namespace_selector());
    let has_selector = peer.pod_selector().is_set() || peer.namespace_selector().is_set();
    if let Some(given) = peer.ip_block().given() {
        block(given, e);
        if has_selector {
            e.forbidden(peer, "may not specify both ipBlock and another peer");
        }
    } else if !has_selector {
        e.required(peer, "must specify a peer");
    }
}

fn block(block: IPBlock<'_>, e: &mut Errors) {
    e.check(block.cidr()).required().format(Format::LegacyCidr);
    let Some(whole) = Cidr::parse(block.cidr().get()) else { return };
    for except in block.except() {
        let is_inside = Cidr::parse(except.get())
            .is_none_or(|part| part.prefix > whole.prefix && whole.contains(part.address));
        e.check(except).format(Format::LegacyCidr).that(is_inside, "must be a strict subset of `cidr`");
    }
}
