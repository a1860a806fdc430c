//! Services. The server allocates their cluster IPs and node ports after [`complete`] and before it prepares the write.

mod families;
mod ports;
mod types;

use kube_model::api::core_v1::{Service, ServiceMut, ServiceSpec};

use self::types::{is_balanced, is_external};
pub use self::{
    families::{complete, family_of},
    types::{
        allocates_node_ports, has_health_check, has_node_ports, is_external_name, is_headless, node_ports,
    },
};
use super::addresses::{self, warn_cidr, warn_ip};
use crate::prelude::*;

const AFFINITY_SECONDS_DEFAULT: i64 = 3 * 60 * 60;
const AFFINITY_SECONDS_MAX: i64 = 24 * 60 * 60;

const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";
const TOPOLOGY_HINTS: &str = "service.kubernetes.io/topology-aware-hints";
const TOPOLOGY_MODE: &str = "service.kubernetes.io/topology-mode";

const ONLY_BALANCED: &str = "may only be used when `type` is 'LoadBalancer'";
const SET_ONCE: &str = "may not change once set";

pub(super) struct Services;

impl Strategy for Services {
    type Object<'a> = Service<'a>;
    type Mut<'a> = ServiceMut<'a>;
    const RULES: Rules = Rules::named(Format::ServiceName)
        .standard_finalizers()
        .loose_prefix()
        .resets(&["status"])
        .upsert()
        .returned();

    fn defaults(mut service: ServiceMut<'_>) {
        let mut spec = service.spec();
        match spec.read().session_affinity().get() {
            "None" => spec.session_affinity_config().clear(),
            "ClientIP" => {
                spec.session_affinity_config()
                    .client_ip()
                    .timeout_seconds()
                    .set_default(AFFINITY_SECONDS_DEFAULT);
            }
            _ => {}
        }
        for mut port in spec.ports() {
            let number = port.read().port().get();
            let target = port.read().target_port().get();
            if matches!(target, IntOr::Int(0) | IntOr::Text("")) {
                port.target_port().set(number);
            }
        }
        if is_external(spec.read()) {
            spec.external_traffic_policy().set_default("Cluster");
        }
        if is_balanced(spec.read()) {
            spec.allocate_load_balancer_node_ports().set_default(true);
            for mut ingress in service.status().load_balancer().ingress() {
                if ingress.read().ip().is_set() {
                    ingress.ip_mode().set_default("VIP");
                }
            }
        }
    }

    fn prepare_update(service: ServiceMut<'_>, old: Service<'_>, _: &Context<'_>) {
        types::drop_fields_of_former_type(service, old.spec());
    }

    fn validate_create(service: Service<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(service, e);
    }

    fn validate_update(service: Service<'_>, old: Service<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = service.spec();
        let old = old.spec();
        if !is_external_name(spec) && !is_external_name(old) {
            families::validate_change(spec, old, e);
        }
        if is_balanced(spec)
            && is_balanced(old)
            && !spec.load_balancer_class().same(old.load_balancer_class())
        {
            e.invalid(spec.load_balancer_class(), SET_ONCE);
        }
        let port = spec.health_check_node_port();
        if has_health_check(spec)
            && has_health_check(old)
            && old.health_check_node_port().is_set()
            && !port.same(old.health_check_node_port())
        {
            e.forbidden(port, "field is immutable");
        }
        validate(service, e);
    }

    fn warnings(service: Service<'_>, _: Option<Service<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let spec = service.spec();
        if service.metadata().annotations().contains(TOPOLOGY_HINTS) {
            w.add(format!("annotation {TOPOLOGY_HINTS} is deprecated, please use {TOPOLOGY_MODE} instead"));
        }
        for address in spec.cluster_ips().iter().chain(spec.external_ips()).chain([spec.load_balancer_ip()]) {
            warn_ip(address, w);
        }
        spec.load_balancer_source_ranges().iter().for_each(|range| warn_cidr(range, w));
        let headless = is_headless(spec);
        let named = is_external_name(spec);
        let has_ips = spec.external_ips().is_set();
        let cases = [
            (
                headless && spec.load_balancer_ip().is_set(),
                "spec.loadBalancerIP is ignored for headless services",
            ),
            (headless && has_ips, "spec.externalIPs is ignored for headless services"),
            (
                headless && spec.session_affinity() != "None",
                "spec.SessionAffinity is ignored for headless services",
            ),
            (named && has_ips, "spec.externalIPs is ignored when spec.type is \"ExternalName\""),
            (
                !headless && !named && has_ips && release::is_at_least(36),
                "spec.externalIPs is deprecated and may no longer be implemented in some clusters",
            ),
            (
                !named && spec.external_name().is_set(),
                "spec.externalName is ignored when spec.type is not \"ExternalName\"",
            ),
            (
                spec.traffic_distribution() == "PreferClose" && release::is_at_least(35),
                "spec.trafficDistribution: \"PreferClose\" is deprecated; use \"PreferSameZone\"",
            ),
        ];
        cases.into_iter().filter(|(applies, _)| *applies).for_each(|(_, text)| w.add(text));
    }

    fn canonicalize(mut service: ServiceMut<'_>) {
        if is_external_name(service.read().spec()) {
            service.spec().internal_traffic_policy().clear();
        }
    }
}

fn validate(service: Service<'_>, e: &mut Errors) {
    let spec = service.spec();
    let annotations = service.metadata().annotations();
    let mode = annotations.get(TOPOLOGY_MODE);
    let hints = annotations.get(TOPOLOGY_HINTS);
    if mode.is_set() && hints.is_set() && !mode.same(hints) {
        e.invalid(mode, format!("must match annotations[{TOPOLOGY_HINTS}] when both are specified"));
    }
    if !is_headless(spec) && !is_external_name(spec) {
        e.check(spec.ports()).required();
    }
    if is_headless(spec) && has_node_ports(spec) {
        e.invalid(
            spec.cluster_ips().first(),
            format!("may not be set to 'None' for {} services", spec.r#type()),
        );
    }
    if is_external_name(spec) {
        external_name(spec, e);
    }
    ports::validate_each(spec, e);
    e.labels(spec.selector());
    e.check(spec.session_affinity()).required().one_of(&["ClientIP", "None"]);
    if spec.session_affinity() == "ClientIP" {
        let seconds = spec.session_affinity_config().client_ip().timeout_seconds();
        let fits = (1..=AFFINITY_SECONDS_MAX).contains(&seconds.get());
        e.check(seconds).that(fits, format!("must be greater than 0 and less than {AFFINITY_SECONDS_MAX}"));
    }
    families::validate(spec, e);
    for address in spec.external_ips() {
        if e.check(address).format(Format::LegacyIp).ok() {
            addresses::routable(address, e);
        }
    }
    e.check(spec.r#type()).required().one_of(&["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"]);
    ports::validate_together(spec, e);
    source_ranges(service, e);
    if is_balanced(spec) {
        e.check(spec.load_balancer_class()).format(Format::QualifiedName)
    } else {
        e.check(spec.allocate_load_balancer_node_ports()).forbidden(ONLY_BALANCED);
        e.check(spec.load_balancer_class()).forbidden(ONLY_BALANCED)
    };
    traffic(spec, e);
}

fn external_name(spec: ServiceSpec<'_>, e: &mut Errors) {
    for field in [spec.cluster_ips().node(), spec.ip_families().node(), spec.ip_family_policy().node()] {
        e.check(field).forbidden("may not be set for ExternalName services");
    }
    let field = spec.external_name();
    match field.get().strip_suffix('.').unwrap_or(field.get()) {
        "" => e.required(field, ""),
        name => e.format(field, name, Format::DnsSubdomain),
    }
}

/// The networks that may reach a load balancer are in the field or, if that is empty, in an annotation.
fn source_ranges(service: Service<'_>, e: &mut Errors) {
    let path = Path::new("spec.LoadBalancerSourceRanges");
    let field = service.spec().load_balancer_source_ranges().at(&path);
    let annotation = service.metadata().annotations().get(SOURCE_RANGES);
    let (location, ranges): (Path, Vec<(Path, &str)>) = if field.is_set() {
        (field.field_path(), field.iter().map(|range| (range.field_path(), range.get())).collect())
    } else if annotation.is_set() {
        let ranges = annotation.get().split(',').filter(|_| !annotation.get().trim().is_empty());
        (annotation.field_path(), ranges.map(|range| (annotation.field_path(), range)).collect())
    } else {
        return;
    };
    if !is_balanced(service.spec()) {
        e.forbidden(location, ONLY_BALANCED);
    }
    for (location, range) in ranges {
        e.format(location, range.trim(), Format::LegacyCidr);
    }
}

fn traffic(spec: ServiceSpec<'_>, e: &mut Errors) {
    const POLICIES: &[&str] = &["Cluster", "Local"];
    let policy = spec.external_traffic_policy();
    let port = spec.health_check_node_port();
    if is_external(spec) {
        e.check(policy).required().one_of(POLICIES)
    } else {
        e.check(policy).that(!policy.is_set(), "may only be set for externally-accessible services")
    };
    let only_local = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'";
    if has_health_check(spec) {
        e.check(port).optional().port()
    } else {
        e.check(port).that(!port.is_set(), only_local)
    };
    e.check(spec.internal_traffic_policy()).one_of(POLICIES);
    e.check(spec.traffic_distribution()).one_of(&["PreferClose", "PreferSameZone", "PreferSameNode"]);
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Service<'a>;
    type Mut<'a> = ServiceMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(service: Service<'_>, _: Service<'_>, _: &Context<'_>, e: &mut Errors) {
        let list = service.status().load_balancer().ingress();
        if !is_balanced(service.spec()) {
            e.check(list).forbidden("may only be used when `spec.type` is 'LoadBalancer'");
            return;
        }
        for ingress in list {
            addresses::balancer(ingress.ip(), ingress.hostname(), e);
            if ingress.ip().is_set() {
                e.check(ingress.ip_mode())
                    .required_because("must be specified when `ip` is set")
                    .one_of(&["Proxy", "VIP"])
            } else {
                e.check(ingress.ip_mode()).forbidden("may not be specified when `ip` is not set")
            };
        }
    }

    fn warnings(service: Service<'_>, _: Service<'_>, _: &Context<'_>, w: &mut Warnings) {
        for ingress in service.status().load_balancer().ingress() {
            warn_ip(ingress.ip().at(&ingress.field_path()), w);
        }
    }
}
