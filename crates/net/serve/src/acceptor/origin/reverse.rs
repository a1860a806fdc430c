//! Reverse lookups that find all names of an address.

use std::net::IpAddr;

// Only a build without this module needs it, which Cargo cannot express.
use dns_lookup as _;
use hickory_resolver::{
    TokioResolver, config::ResolverConfig, net::runtime::TokioRuntimeProvider, proto::rr::RData,
};

pub(super) async fn names(host: IpAddr) -> Vec<String> {
    let Some(resolver) = resolver() else { return Vec::new() };
    names_of(&resolver, host).await
}

/// The system's reverse lookup is not enough: it returns a single name, which may not be the one in the
/// certificate.
fn resolver() -> Option<TokioResolver> {
    let builder = TokioResolver::builder_tokio().unwrap_or_else(|_| {
        // Without name servers there may still be a hosts file.
        let no_servers = ResolverConfig::from_parts(None, Vec::new(), Vec::new());
        TokioResolver::builder_with_config(no_servers, TokioRuntimeProvider::default())
    });
    builder.build().ok()
}

/// All names of an address in the hosts file, or else in DNS.
async fn names_of(resolver: &TokioResolver, host: IpAddr) -> Vec<String> {
    // A failed lookup means that there are no names.
    let Ok(found) = resolver.reverse_lookup(host).await else { return Vec::new() };
    let names = found.answers().iter().filter_map(|record| match &record.data {
        RData::PTR(name) => Some(name.to_ascii()),
        _ => None,
    });
    names.map(|name| name.trim_end_matches('.').to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hickory_resolver::Hosts;

    use super::*;

    #[tokio::test]
    async fn an_address_has_all_its_names() {
        let mut hosts = Hosts::default();
        let file = "192.0.2.7 m1 m1.cluster.example\n192.0.2.8 m2\n192.0.2.7 third\n";
        hosts.read_hosts_conf(file.as_bytes()).unwrap();
        let mut resolver = resolver().unwrap();
        resolver.set_hosts(Arc::new(hosts));
        let mut names = names_of(&resolver, "192.0.2.7".parse().unwrap()).await;
        names.sort();
        assert_eq!(names, ["m1", "m1.cluster.example", "third"]);
    }
}
