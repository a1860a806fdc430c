//! The ports, host names and name servers of a pod.

use std::collections::BTreeSet;

use kube_model::api::core_v1::{Container, PodSpec};

use crate::prelude::*;

const NAME_SERVERS_MAX: usize = 3;
const SEARCHES_MAX: usize = 32;
const SEARCH_LIST_BYTES_MAX: usize = 2048;
const HOSTNAME_BYTES_MAX: usize = 64;

pub(super) fn ports(container: Container<'_>, e: &mut Errors) {
    let mut names = BTreeSet::new();
    for port in container.ports() {
        let name = port.name();
        if name.is_set() && e.check(name).format(Format::PortName).ok() && !names.insert(name.get()) {
            e.duplicate(name);
        }
        e.check(port.container_port()).required().port();
        e.check(port.host_port()).optional().port();
        e.check(port.protocol()).required().one_of(&["SCTP", "TCP", "UDP"]);
    }
}

/// Containers that run together cannot use the same host port.
pub(super) fn host_ports<'a>(containers: impl Iterator<Item = Container<'a>>, e: &mut Errors) {
    let mut taken = BTreeSet::new();
    for port in containers.flat_map(|container| container.ports()).filter(|port| port.host_port().is_set()) {
        let address = format!("{}/{}/{}", port.protocol(), port.host_ip(), port.host_port().get());
        if let Some(address) = taken.replace(address) {
            e.duplicate_value(port.host_port(), address);
        }
    }
}

pub(super) fn host_network(spec: PodSpec<'_>, e: &mut Errors) {
    for port in
        spec.containers().iter().flat_map(|container| container.ports()).filter(|_| spec.host_network().get())
    {
        let is_same = port.host_port().get() == port.container_port().get();
        e.check(port.host_port())
            .optional()
            .that(is_same, "must match `containerPort` when `hostNetwork` is true");
    }
}

pub(super) fn dns(spec: PodSpec<'_>, e: &mut Errors) {
    let config = spec.dns_config();
    let servers = config.nameservers();
    let searches = config.searches();
    if spec.dns_policy() == "None" && !config.is_set() {
        return e.required(config, "must provide `dnsConfig` when `dnsPolicy` is None");
    }
    if spec.dns_policy() == "None" && servers.is_empty() {
        return e.required(servers, "must provide at least one DNS nameserver when `dnsPolicy` is None");
    }
    if servers.len() > NAME_SERVERS_MAX {
        e.invalid(servers, format!("must not have more than {NAME_SERVERS_MAX} nameservers"));
    }
    for server in servers {
        e.check(server).format(Format::LegacyIp);
    }
    if searches.len() > SEARCHES_MAX {
        e.invalid(searches, format!("must not have more than {SEARCHES_MAX} search paths"));
    }
    if searches.texts().map(|search| search.len() + 1).sum::<usize>() > SEARCH_LIST_BYTES_MAX + 1 {
        let why = format!(
            "must not have more than {SEARCH_LIST_BYTES_MAX} characters (including spaces) in the search list"
        );
        e.invalid(searches, why);
    }
    for search in searches.iter().filter(|search| *search != ".") {
        let domain = search.get().strip_suffix('.').unwrap_or(search.get());
        for problem in Format::DnsSubdomainWithUnderscore.problems(domain) {
            e.invalid_value(search, domain, problem);
        }
    }
    for option in config.options().iter().filter(|option| option.name().is_empty()) {
        e.required(option, "must not be empty");
    }
}

pub(super) fn names(spec: PodSpec<'_>, e: &mut Errors) {
    if let Some(name) = spec.hostname_override().given() {
        for other in
            [spec.set_hostname_as_fqdn(), spec.host_network()].into_iter().filter(|other| other.get())
        {
            e.forbidden(name, format!("may not be specified when {} is true", other.field_name()));
        }
        e.check(name).max_bytes(HOSTNAME_BYTES_MAX).format(Format::DnsSubdomain);
    }
    e.check(spec.hostname()).optional().format(Format::DnsLabel);
    e.check(spec.subdomain()).optional().format(Format::DnsLabel);
    for alias in spec.host_aliases() {
        e.check(alias.ip()).format(Format::LegacyIp);
        for name in alias.hostnames() {
            e.check(name).format(Format::DnsSubdomain);
        }
    }
}
