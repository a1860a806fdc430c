//! Reverse lookups without the feature `dns`: the C library finds only the first name of an address.

use std::net::IpAddr;

pub(super) async fn names(host: IpAddr) -> Vec<String> {
    let found = tokio::task::spawn_blocking(move || dns_lookup::lookup_addr(&host)).await;
    // A failed lookup means that there are no names.
    found.into_iter().flatten().collect()
}
