//! The ranges of cluster IPs and node ports.

use std::{fmt, net::Ipv4Addr, str::FromStr};

/// `--service-cluster-ip-range`: the addresses of an IPv4 network, except the network address and the
/// broadcast address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressRange {
    base: u32,
    bits: u32,
}

/// Longest prefix of a network, in bits. Smaller networks have no room for services.
const BITS_MAX: u32 = 30;
/// Bounds for the number of addresses at the start of the network that are reserved for services with a
/// chosen address. They are allocated only when the rest is full, as in Kubernetes.
const NAMED_MIN: u32 = 16;
const NAMED_MAX: u32 = 256;

impl AddressRange {
    fn size(self) -> u32 {
        // A network with a prefix of 0 bits has 2^32 addresses. The result is one less, since the last
        // address is never used.
        u32::MAX.checked_shr(self.bits).unwrap_or_default()
    }

    fn address(self, host: u32) -> Ipv4Addr {
        Ipv4Addr::from(self.base | host)
    }

    /// The address of the service `kubernetes`.
    pub(crate) fn first(self) -> Ipv4Addr {
        self.address(1)
    }

    pub(crate) fn contains(self, address: Ipv4Addr) -> bool {
        let host = u32::from(address).wrapping_sub(self.base);
        (1..self.size()).contains(&host)
    }

    /// The first address that is not taken.
    pub(crate) fn free(self, is_taken: impl Fn(Ipv4Addr) -> bool) -> Option<Ipv4Addr> {
        let named = (self.size() / 16).clamp(NAMED_MIN, NAMED_MAX).min(self.size());
        let hosts = (named..self.size()).chain(2..named);
        hosts.map(|host| self.address(host)).find(|address| !is_taken(*address))
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", Ipv4Addr::from(self.base), self.bits)
    }
}

impl FromStr for AddressRange {
    type Err = ();

    fn from_str(text: &str) -> Result<AddressRange, ()> {
        let (address, bits) = text.split_once('/').ok_or(())?;
        let (address, bits) =
            (address.parse::<Ipv4Addr>().map_err(drop)?, bits.parse::<u32>().map_err(drop)?);
        if bits > BITS_MAX {
            return Err(());
        }
        let hosts = u32::MAX.checked_shr(bits).unwrap_or_default();
        Ok(AddressRange { base: u32::from(address) & !hosts, bits })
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

    pub(crate) fn free(self, is_taken: impl Fn(i64) -> bool) -> Option<i64> {
        (self.first..=self.last).map(i64::from).find(|port| !is_taken(*port))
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
        let range: AddressRange = "10.0.0.77/24".parse().unwrap();
        assert_eq!((range.to_string(), range.first().to_string()), ("10.0.0.0/24".into(), "10.0.0.1".into()));
        let address = |text: &str| text.parse::<Ipv4Addr>().unwrap();
        assert_eq!(range.free(|_| false), Some(address("10.0.0.16")));
        assert_eq!(range.free(|taken| u32::from(taken) & 0xff >= 16), Some(address("10.0.0.2")));
        assert_eq!(range.free(|_| true), None);
        assert!(range.contains(address("10.0.0.254")));
        assert!(
            ["10.0.0.0", "10.0.0.255", "10.0.1.1", "9.0.0.1"]
                .iter()
                .all(|text| !range.contains(address(text)))
        );
        let small: AddressRange = "10.0.0.4/30".parse().unwrap();
        assert_eq!(small.free(|_| false), Some(address("10.0.0.6")));
        assert!("0.0.0.0/0".parse::<AddressRange>().unwrap().contains(address("200.1.1.1")));
        assert!(
            ["10.0.0.0", "10.0.0.0/31", "fd00::/108", "x/8", ""]
                .iter()
                .all(|text| text.parse::<AddressRange>().is_err())
        );
    }

    #[test]
    fn ports_are_stored_as_bits() {
        let range: PortRange = "30000-32767".parse().unwrap();
        assert_eq!("30000+2767".parse(), Ok(range));
        assert_eq!(range.to_string(), "30000-32767");
        assert_eq!(range.free(|port| port < 30_002), Some(30_002));
        assert_eq!(range.bits([30_000, 30_009, 80].into_iter()), [0b10, 0b1]);
        assert!(range.bits(std::iter::empty()).is_empty());
        assert_eq!(range.bits(std::iter::once(32_767)).len(), 346);
        assert!(["0-5", "9-8", "a-b", "", "65535+9"].iter().all(|text| text.parse::<PortRange>().is_err()));
    }
}
