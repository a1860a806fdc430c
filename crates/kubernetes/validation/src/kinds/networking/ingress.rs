//! Ingresses.

use kube_model::api::networking_v1::{HTTPIngressPath, Ingress, IngressBackend, IngressMut, IngressSpec};

use super::reference;
use crate::{kinds::core::addresses, prelude::*};

/// The annotation that named the class before `spec.ingressClassName` existed.
const CLASS: &str = "kubernetes.io/ingress.class";

pub(super) struct Ingresses;

impl Strategy for Ingresses {
    type Object<'a> = Ingress<'a>;
    type Mut<'a> = IngressMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().generation(&["spec"]).resets(&["status"]);

    fn validate_create(ingress: Ingress<'_>, _: &Context<'_>, e: &mut Errors) {
        spec(ingress.spec(), e);
        let annotation = ingress.metadata().annotations().get(CLASS);
        let field = ingress.spec().ingress_class_name();
        if annotation.is_set() && field.is_set() && annotation != field.get() {
            let why = "must match `ingressClassName` when both are specified";
            e.invalid_value(Path::new("annotations").child(CLASS), annotation, why);
        }
    }

    fn validate_update(ingress: Ingress<'_>, _: Ingress<'_>, _: &Context<'_>, e: &mut Errors) {
        spec(ingress.spec(), e);
    }

    fn warnings(ingress: Ingress<'_>, old: Option<Ingress<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let has_only_annotation =
            ingress.metadata().annotations().contains(CLASS) && !ingress.spec().ingress_class_name().is_set();
        if has_only_annotation && old.is_none() {
            w.add(format!("annotation {CLASS:?} is deprecated, please use 'spec.ingressClassName' instead"));
        }
    }
}

fn spec(spec: IngressSpec<'_>, e: &mut Errors) {
    if spec.default_backend().is_set() {
        backend(spec.default_backend(), e);
    } else if spec.rules().is_empty() {
        e.invalid_value(spec, spec.rules(), "either `defaultBackend` or `rules` must be specified");
    }
    for rule in spec.rules() {
        if rule.host().is_set() {
            addresses::not_an_address(rule.host(), e);
            host(rule.host(), e);
        }
        if let Some(http) = rule.http().given() {
            e.check(http.paths()).required();
            http.paths().iter().for_each(|one| route(one, e));
        }
    }
    for tls in spec.tls() {
        tls.hosts().iter().for_each(|name| host(name, e));
        e.check(tls.secret_name()).optional().format(Format::DnsSubdomain);
    }
    e.check(spec.ingress_class_name()).format(Format::DnsSubdomain);
}

fn host(name: Text<'_>, e: &mut Errors) {
    e.check(name).format(if name.get().contains('*') {
        Format::WildcardDnsSubdomain
    } else {
        Format::DnsSubdomain
    });
}

fn route(route: HTTPIngressPath<'_>, e: &mut Errors) {
    let kind = route.path_type();
    let path = route.path();
    if !kind.is_set() {
        return e.required(kind, "pathType must be specified");
    }
    let is_compared = kind.is_any(&["Exact", "Prefix"]);
    if e.check(kind).one_of(&["Exact", "ImplementationSpecific", "Prefix"]).ok()
        && (is_compared || path.is_set())
    {
        e.check(path).that(path.get().starts_with('/'), "must be an absolute path");
    }
    // Proxies normalize these sequences, so a path that contains one could never match.
    if is_compared {
        for part in ["//", "/./", "/../", "%2f", "%2F"].into_iter().filter(|part| path.get().contains(part)) {
            e.invalid(path, format!("must not contain '{part}'"));
        }
        for end in ["/..", "/."].into_iter().filter(|end| path.get().ends_with(end)) {
            e.invalid(path, format!("cannot end with '{end}'"));
        }
    }
    backend(route.backend(), e);
}

fn backend(backend: IngressBackend<'_>, e: &mut Errors) {
    match (backend.resource().given(), backend.service().given()) {
        (None, None) => e.invalid_value(backend, "", "resource or service backend is required"),
        (Some(_), Some(_)) => e.invalid_value(backend, "", "cannot set both resource and service backends"),
        (Some(resource), None) => {
            reference::validate(resource.api_group(), resource.kind(), resource.name(), e);
        }
        (None, Some(service)) => {
            e.check(service.name()).required().format(Format::ServiceName);
            let name = service.port().name();
            let number = service.port().number();
            if name.is_set() && number.is_set() {
                e.invalid_value(backend, "", "cannot set both port name & port number");
            } else if !name.is_set() && !number.is_set() {
                e.required(backend, "port name or number is required");
            } else {
                e.check(name).optional().format(Format::PortName);
                e.check(number).optional().port();
            }
        }
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Ingress<'a>;
    type Mut<'a> = IngressMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(ingress: Ingress<'_>, _: Ingress<'_>, _: &Context<'_>, e: &mut Errors) {
        for point in ingress.status().load_balancer().ingress() {
            addresses::balancer(point.ip(), point.hostname(), e);
        }
    }

    fn warnings(ingress: Ingress<'_>, _: Ingress<'_>, _: &Context<'_>, w: &mut Warnings) {
        for point in ingress.status().load_balancer().ingress() {
            addresses::warn_ip(point.ip().at(&point.field_path()), w);
        }
    }
}
