//! `NO_PROXY`, with the meaning that it has in Go.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

/// The servers that are reached without a proxy. Loopback is always among them.
#[derive(Clone, Debug, Default)]
pub struct NoProxy(Vec<(Hosts, Option<u16>)>);

#[derive(Clone, Debug)]
enum Hosts {
    All,
    Network(IpNet),
    /// A name and all below it. With a leading dot, only those below it.
    Domain(String),
}

impl NoProxy {
    /// Reads a list with commas. A malformed entry matches nothing.
    pub fn parse(list: &str) -> NoProxy {
        NoProxy(list.split(',').filter_map(|entry| parse_entry(&entry.trim().to_lowercase())).collect())
    }

    /// `host` is a name or an address, with or without brackets.
    pub fn covers(&self, host: &str, port: u16) -> bool {
        let name = host.trim_matches(['[', ']']).to_lowercase();
        let address = name.parse::<IpAddr>().ok().map(|address| address.to_canonical());
        let mut entries = self.0.iter().filter(|(_, own)| own.is_none_or(|own| own == port));
        host == "localhost"
            || address.is_some_and(|address| address.is_loopback())
            || entries.any(|(hosts, _)| match (hosts, address) {
                (Hosts::All, _) => true,
                (Hosts::Network(network), Some(address)) => network.contains(&address),
                (Hosts::Domain(domain), None) => name
                    .strip_suffix(domain)
                    .is_some_and(|start| domain.starts_with('.') || start.is_empty() || start.ends_with('.')),
                (Hosts::Network(_), None) | (Hosts::Domain(_), Some(_)) => false,
            })
    }
}

fn parse_entry(entry: &str) -> Option<(Hosts, Option<u16>)> {
    let single = |address: IpAddr| Hosts::Network(address.to_canonical().into());
    if entry == "*" {
        return Some((Hosts::All, None));
    }
    if let Some(hosts) = entry.parse().ok().map(Hosts::Network).or(entry.parse().ok().map(single)) {
        return Some((hosts, None));
    }
    if let Ok(socket) = entry.parse::<SocketAddr>() {
        return Some((single(socket.ip()), Some(socket.port())));
    }
    let (name, port) = entry.split_once(':').unwrap_or((entry, ""));
    let port = if port.is_empty() { None } else { Some(port.parse().ok()?) };
    let name = name.strip_prefix('*').filter(|rest| rest.starts_with('.')).unwrap_or(name);
    (!name.is_empty()).then(|| (Hosts::Domain(name.to_owned()), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `TestNoProxy` in `tests/interop/judge/takeover` checks the same table against Go.
    #[test]
    fn the_verdicts_are_those_of_go() {
        let mut rows = include_str!("no_proxy.tsv").lines().map(|line| line.split_once('\t').unwrap());
        let servers = rows.next().unwrap().1.split(' ').map(|server| server.rsplit_once(':').unwrap());
        for (list, expected) in rows {
            let list = NoProxy::parse(list);
            let verdict =
                |(host, port): (&str, &str)| if list.covers(host, port.parse().unwrap()) { 'd' } else { 'p' };
            assert_eq!(servers.clone().map(verdict).collect::<String>(), expected, "{list:?}");
        }
    }
}
