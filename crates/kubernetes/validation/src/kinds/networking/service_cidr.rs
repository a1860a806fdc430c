//! Service CIDRs: the networks from which services get their cluster IPs.

use kube_model::api::networking_v1::{ServiceCIDR, ServiceCIDRMut};

use crate::prelude::*;

pub(super) struct ServiceCidrs;

impl Strategy for ServiceCidrs {
    type Object<'a> = ServiceCIDR<'a>;
    type Mut<'a> = ServiceCIDRMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().loose_prefix().resets(&["status"]);

    fn validate_create(range: ServiceCIDR<'_>, _: &Context<'_>, e: &mut Errors) {
        let list = range.spec().cidrs();
        match list.len() {
            0 => e.required(list, "at least one CIDR required"),
            1 | 2 => networks(list, e),
            _ => e.invalid_shown(
                list,
                &format!(r#"{{"CIDRs":{}}}"#, list.json()),
                "may only hold up to 2 values",
            ),
        }
    }

    /// The only allowed change is to add a network of the other family.
    fn validate_update(range: ServiceCIDR<'_>, old: ServiceCIDR<'_>, _: &Context<'_>, e: &mut Errors) {
        let list = range.spec().cidrs();
        let old = old.spec().cidrs();
        let grows = old.len() == 1 && list.len() == 2;
        if list.len() != old.len() && !grows {
            return e.invalid(list, "field is immutable");
        }
        for (now, before) in list.iter().zip(old) {
            e.check(now).immutable(before);
        }
        if grows {
            networks(list, e);
        }
    }
}

fn networks(list: List<'_, Text<'_>>, e: &mut Errors) {
    for network in list {
        e.check(network).format(Format::Cidr);
    }
    if let (Some(first), Some(second)) = (Cidr::parse(list.get(0).get()), Cidr::parse(list.get(1).get())) {
        let why = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64";
        e.check(list).that(first.is_ipv4() != second.is_ipv4(), why);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = ServiceCIDR<'a>;
    type Mut<'a> = ServiceCIDRMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    fn validate(_: ServiceCIDR<'_>, _: ServiceCIDR<'_>, _: &Context<'_>, _: &mut Errors) {}
}
