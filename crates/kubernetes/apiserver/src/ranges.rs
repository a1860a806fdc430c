//! The ranges of cluster IPs and node ports.
//!
//! As in Kubernetes, the start of a range is meant for services that request a specific value. Values are allocated
//! from that part automatically only when the rest is full.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
};

use kube_model::net::Cidr;
use kube_validation::kinds::service::family_of;

/// `--service-cluster-ip-range`: one network, or one of each IP family. The first is the primary network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceRanges(Vec<AddressRange>);

impl ServiceRanges {
    pub(crate) fn networks(&self) -> &[AddressRange] {
        &self.0
    }

    pub(crate) fn families(&self) -> Vec<&'static str> {
        self.0.iter().map(|range| family_of(range.0.address)).collect()
    }

    /// The address of the service `kubernetes`.
    pub(crate) fn first(&self) -> IpAddr {
        self.0[0].address(1)
    }
}

impl FromStr for ServiceRanges {
    type Err = ();

    fn from_str(text: &str) -> Result<ServiceRanges, ()> {
        let ranges = text.split(',').map(|part| Cidr::parse(part.trim()).map(AddressRange::new));
        let ranges: Vec<AddressRange> = ranges.collect::<Option<_>>().ok_or(())?;
        let is_one_or_pair = match ranges[..] {
            [_] => true,
            [first, second] => first.is_ipv6() != second.is_ipv6(),
            _ => false,
        };
        let have_room = ranges.iter().all(|range| range.last_host() >= 2);
        if is_one_or_pair && have_room { Ok(ServiceRanges(ranges)) } else { Err(()) }
    }
}

/// The addresses of a network, except the network address and, in IPv4, the broadcast address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AddressRange(Cidr);

impl AddressRange {
    pub(crate) fn new(network: Cidr) -> AddressRange {
        AddressRange(Cidr { address: network.network(), ..network })
    }

    pub(crate) fn is_ipv6(self) -> bool {
        !self.0.is_ipv4()
    }

    /// The hosts are numbered from 1 to this number, inclusive.
    fn last_host(self) -> u128 {
        let prefix = u32::from(self.0.prefix);
        if self.is_ipv6() {
            u128::MAX.unbounded_shr(prefix)
        } else {
            u32::MAX.unbounded_shr(prefix).saturating_sub(1).into()
        }
    }

    fn address(self, host: u128) -> IpAddr {
        let bits = bits_of(self.0.address) | host;
        match u32::try_from(bits) {
            Ok(bits) if !self.is_ipv6() => Ipv4Addr::from(bits).into(),
            _ => Ipv6Addr::from(bits).into(),
        }
    }

    fn host(self, address: IpAddr) -> Option<u128> {
        let host = self.0.contains(address).then(|| bits_of(address) - bits_of(self.0.address))?;
        (1..=self.last_host()).contains(&host).then_some(host)
    }

    pub(crate) fn contains(self, address: IpAddr) -> bool {
        self.host(address).is_some()
    }

    /// One of the addresses, by any number.
    pub(crate) fn pick(self, number: u32) -> IpAddr {
        self.address(1 + u128::from(number) % self.last_host().max(1))
    }

    /// A free address. The search starts after `latest`, so that it rarely has to skip addresses that are in use. It
    /// never returns the first address, which may belong to the service `kubernetes`.
    pub(crate) fn free(self, latest: Option<IpAddr>, is_taken: impl Fn(IpAddr) -> bool) -> Option<IpAddr> {
        let last = self.last_host();
        let chosen = (last / 16).clamp(16, 256).min(last.saturating_add(1)).max(2);
        let start = latest
            .and_then(|latest| self.host(latest))
            .map_or(chosen, |host| host.saturating_add(1).max(chosen));
        let hosts = (start..=last).chain(chosen..start).chain(2..chosen);
        hosts.map(|host| self.address(host)).find(|address| !is_taken(*address))
    }
}

fn bits_of(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// `--service-node-port-range`. Both ends are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortRange {
    first: u16,
    last: u16,
}

impl PortRange {
    pub(crate) fn contains(self, port: i64) -> bool {
        (i64::from(self.first)..=i64::from(self.last)).contains(&port)
    }

    /// A free port. The search skips `offset` ports at first.
    pub(crate) fn free(self, offset: u32, is_taken: impl Fn(i64) -> bool) -> Option<i64> {
        let first = i64::from(self.first);
        let end = i64::from(self.last) + 1;
        let start = (first + ((end - first) / 32).clamp(16, 128)).min(end);
        let middle = start + i64::from(offset) % (end - start).max(1);
        (middle..end).chain(start..middle).chain(first..start).find(|port| !is_taken(*port))
    }

    /// The reverse of [`PortRange::bits`].
    pub(crate) fn ports(self, bits: &[u8]) -> impl Iterator<Item = i64> {
        let flags = bits.iter().rev().flat_map(|byte| (0..8).map(move |bit| byte >> bit & 1 == 1));
        (self.first..=self.last).zip(flags).filter(|(_, is_set)| *is_set).map(|(port, _)| port.into())
    }

    /// One bit for each used port. The first port is the lowest bit, as in the format of Kubernetes.
    pub(crate) fn bits(self, taken: impl Iterator<Item = i64>) -> Vec<u8> {
        let mut bytes = vec![0; usize::from(self.last - self.first) / 8 + 1];
        let len = bytes.len();
        for port in taken.filter(|port| self.contains(*port)) {
            let at = usize::try_from(port - i64::from(self.first)).unwrap_or_default();
            bytes[len - 1 - at / 8] |= 1 << (at % 8);
        }
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        bytes.split_off(zeros)
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

impl FromStr for PortRange {
    type Err = ();

    /// Parses `30000-32767`, or `30000+100` for the port and the 100 that follow.
    fn from_str(text: &str) -> Result<PortRange, ()> {
        let number = |text: &str| text.trim().parse::<u16>().map_err(drop);
        let (first, last) = match (text.split_once('-'), text.split_once('+')) {
            (Some((first, last)), _) => (number(first)?, number(last)?),
            (None, Some((first, more))) => {
                (number(first)?, number(first)?.checked_add(number(more)?).ok_or(())?)
            }
            (None, None) => (number(text)?, number(text)?),
        };
        if first == 0 || first > last { Err(()) } else { Ok(PortRange { first, last }) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_addresses_are_assigned_last() {
        let range = |text: &str| text.parse::<ServiceRanges>().unwrap().networks()[0];
        let address = |text: &str| text.parse::<IpAddr>().ok();
        let usual = range("10.0.0.77/24");
        assert_eq!(usual.to_string(), "10.0.0.0/24");
        assert_eq!(usual.free(None, |_| false), address("10.0.0.16"));
        assert_eq!(usual.free(address("10.0.0.20"), |_| false), address("10.0.0.21"));
        assert_eq!(usual.free(address("10.0.0.254"), |_| false), address("10.0.0.16"));
        assert_eq!(usual.free(None, |taken| bits_of(taken) & 0xff >= 16), address("10.0.0.2"));
        assert_eq!(usual.free(None, |_| true), None);
        assert_eq!(range("10.0.0.4/30").free(None, |_| false), address("10.0.0.6"));
        assert_eq!(range("::/0").free(None, |_| false), address("::100"));
        let contains = |network, text| range(network).contains(address(text).unwrap());
        assert!(contains("10.0.0.0/24", "10.0.0.254") && contains("0.0.0.0/0", "200.1.1.1"));
        assert!(contains("fd00::/120", "fd00::ff") && !contains("fd00::/120", "fd00::"));
        assert!(
            ["10.0.0.0", "10.0.0.255", "10.0.1.1", "9.0.0.1", "::1"]
                .iter()
                .all(|text| !contains("10.0.0.0/24", text))
        );
    }

    #[test]
    fn the_flag_has_at_most_one_network_of_each_family() {
        let both: ServiceRanges = "fd00::/108,10.0.0.0/24".parse().unwrap();
        assert_eq!((both.families(), both.first().to_string()), (vec!["IPv6", "IPv4"], "fd00::1".to_owned()));
        for text in ["10.0.0.0", "10.0.0.0/31", "x/8", "", "10.0.0.0/24,10.1.0.0/24", "10.0.0.0/24,"] {
            assert!(text.parse::<ServiceRanges>().is_err(), "{text}");
        }
    }

    #[test]
    fn ports_are_stored_as_bits() {
        let range: PortRange = "30000-32767".parse().unwrap();
        assert_eq!("30000+2767".parse(), Ok(range));
        assert_eq!(range.to_string(), "30000-32767");
        assert_eq!(range.free(0, |_| false), Some(30_086));
        assert_eq!(range.free(0, |port| port != 30_002), Some(30_002));
        assert_eq!(range.bits([30_000, 30_009, 80].into_iter()), [0b10, 0b1]);
        assert!(range.bits(std::iter::empty()).is_empty());
        assert_eq!(range.bits(std::iter::once(32_767)).len(), 346);
        assert!(["0-5", "9-8", "a-b", "", "65535+9"].iter().all(|text| text.parse::<PortRange>().is_err()));
    }
}
