//! Unifies the spelling of member addresses. etcd compares the resolved addresses of peer URLs, but the core of a
//! member has no name resolution and compares strings. So URLs that resolve to the same address must be made identical
//! before the core starts.

use std::{
    io,
    net::{SocketAddr, ToSocketAddrs},
};

use config::{Url, same_addresses};

/// Rewrites the URLs in `config`. If this member joins the `running` members, `--initial-cluster` takes their spelling.
/// The advertised URLs then take the spelling of `--initial-cluster`. As in etcd, a joining member advertises the URLs
/// that are listed for its name, whatever `--initial-advertise-peer-urls` says.
pub(crate) fn make_alike(config: &mut node::Config, running: &[Vec<String>]) {
    let mut pairs: Vec<(String, String)> = pairs(&config.initial_cluster);
    if config.join_existing {
        // Names are resolved only if the strings differ.
        let is_listed =
            |theirs: &&Vec<String>| theirs.iter().all(|url| pairs.iter().any(|(_, ours)| ours == url));
        for theirs in running.iter().filter(|theirs| !is_listed(theirs)).collect::<Vec<_>>() {
            let ours = names(&pairs).into_iter().find(|name| lead_alike(&urls_of(&pairs, name), theirs));
            if let Some(name) = ours {
                pairs.retain(|(other, _)| *other != name);
                pairs.extend(theirs.iter().map(|url| (name.clone(), url.clone())));
            }
        }
        let texts: Vec<String> = pairs.iter().map(|(name, url)| format!("{name}={url}")).collect();
        config.initial_cluster = texts.join(",");
    }
    let listed = urls_of(&pairs, &config.name);
    if !listed.is_empty() && (config.join_existing || lead_alike(&listed, &config.advertise_peer_urls)) {
        config.advertise_peer_urls = listed;
    }
}

fn pairs(initial_cluster: &str) -> Vec<(String, String)> {
    let pairs = initial_cluster.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, url)| (name.trim().to_owned(), url.trim().to_owned())).collect()
}

fn names(pairs: &[(String, String)]) -> Vec<String> {
    let mut names: Vec<String> = pairs.iter().map(|(name, _)| name.clone()).collect();
    names.dedup();
    names
}

fn urls_of(pairs: &[(String, String)], name: &str) -> Vec<String> {
    pairs.iter().filter(|(other, _)| other == name).map(|(_, url)| url.clone()).collect()
}

/// Whether two lists of URLs have the same resolved addresses. A name that does not resolve has no addresses.
fn lead_alike(one: &[String], other: &[String]) -> bool {
    let parse = |urls: &[String]| urls.iter().map(|url| Url::parse(url)).collect::<Result<Vec<_>, _>>();
    let (Ok(one), Ok(other)) = (parse(one), parse(other)) else { return false };
    same_addresses(&one, &other, &resolve).is_ok()
}

fn resolve(address: &str) -> io::Result<SocketAddr> {
    let found: Vec<SocketAddr> = address.to_socket_addrs()?.collect();
    let preferred = golang::preferred_address(found.iter().map(SocketAddr::ip));
    found
        .into_iter()
        .find(|address| Some(address.ip()) == preferred)
        .ok_or_else(|| io::ErrorKind::NotFound.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(initial_cluster: &str, advertised: &str) -> node::Config {
        node::Config {
            initial_cluster: initial_cluster.into(),
            advertise_peer_urls: vec![advertised.into()],
            ..node::Config::new("a", "/nowhere")
        }
    }

    #[test]
    fn a_joining_member_uses_the_urls_in_the_clusters_spelling() {
        let mut joins = config("a=http://[0:0::1]:1,b=http://127.0.0.1:2", "http://localhost:2380");
        joins.join_existing = true;
        make_alike(&mut joins, &[vec!["http://127.0.0.1:2".into()], vec!["http://[::1]:1".into()]]);
        assert_eq!(joins.initial_cluster, "b=http://127.0.0.1:2,a=http://[::1]:1");
        assert_eq!(joins.advertise_peer_urls, ["http://[::1]:1"]);
    }

    #[test]
    fn a_first_member_advertises_the_listed_url_if_it_is_equivalent() {
        let mut founds = config("a=http://[::1]:1,b=http://127.0.0.1:2", "http://[0:0::1]:1");
        make_alike(&mut founds, &[]);
        assert_eq!(founds.advertise_peer_urls, ["http://[::1]:1"]);
        let mut other = config("a=http://[::1]:1", "http://127.0.0.1:1");
        make_alike(&mut other, &[]);
        assert_eq!(other.advertise_peer_urls, ["http://127.0.0.1:1"], "that is refused later, and said");
    }
}
