//! IP addresses and ranges in fields of objects.
//!
//! Old fields accept numbers with leading zeros, and IPv4 addresses written as IPv6. These functions accept them too;
//! [`crate::names::Format`] has the strict forms.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

/// Parses an address. An IPv4 address written as IPv6 is returned as IPv4.
pub fn parse_ip(text: &str) -> Option<IpAddr> {
    parse_as_written(text).map(|address| address.to_canonical())
}

pub(crate) fn parse_as_written(text: &str) -> Option<IpAddr> {
    let Some((head, last)) = text.rsplit_once(':') else { return parse_v4(text).map(IpAddr::V4) };
    let last = if last.contains('.') { parse_v4(last)?.to_string() } else { last.to_owned() };
    format!("{head}:{last}").parse().ok().map(IpAddr::V6)
}

fn parse_v4(text: &str) -> Option<Ipv4Addr> {
    let bytes: Vec<u8> = text.splitn(5, '.').map(decimal).collect::<Option<_>>()?;
    <[u8; 4]>::try_from(bytes).ok().map(Ipv4Addr::from)
}

fn decimal(text: &str) -> Option<u8> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

/// A range such as `10.0.0.0/16`. The address can have bits set beyond the prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cidr {
    pub address: IpAddr,
    pub prefix: u8,
}

impl Cidr {
    pub fn parse(text: &str) -> Option<Cidr> {
        let (address, prefix) = text.split_once('/')?;
        let address = parse_as_written(address)?;
        let prefix = decimal(prefix)?;
        match address.to_canonical() {
            short if short != address && (96..=128).contains(&prefix) => {
                Some(Cidr { address: short, prefix: prefix - 96 })
            }
            _ => (prefix <= if address.is_ipv4() { 32 } else { 128 }).then_some(Cidr { address, prefix }),
        }
    }

    pub fn is_ipv4(self) -> bool {
        self.address.is_ipv4()
    }

    /// The first address of the range.
    pub fn network(self) -> IpAddr {
        let prefix = u32::from(self.prefix);
        match self.address {
            IpAddr::V4(own) => Ipv4Addr::from(own.to_bits() & !u32::MAX.unbounded_shr(prefix)).into(),
            IpAddr::V6(own) => Ipv6Addr::from(own.to_bits() & !u128::MAX.unbounded_shr(prefix)).into(),
        }
    }

    pub fn contains(self, address: IpAddr) -> bool {
        Cidr { address, ..self }.network() == self.network()
    }

    /// Whether all addresses of another range are in this one.
    pub fn covers(self, other: Cidr) -> bool {
        self.prefix <= other.prefix && self.contains(other.address)
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_ranges() {
        for text in ["10.0.0.1", "010.0.0.01", "::ffff:10.0.0.1"] {
            assert_eq!(parse_ip(text), Some(IpAddr::from([10, 0, 0, 1])), "{text}");
        }
        assert!(["", "1.2.3", "1.2.3.4.5", "256.0.0.1", "+1.2.3.4", "fe80::1%a"].map(parse_ip) == [None; 6]);
        let range = |text| Cidr::parse(text).unwrap();
        assert_eq!(range("10.1.2.3/16").network(), IpAddr::from([10, 1, 0, 0]));
        assert!(range("0.0.0.0/0").covers(range("10.0.0.1/32")) && !range("0.0.0.0/0").covers(range("::/0")));
        assert!(!range("10.0.0.0/16").covers(range("10.0.0.0/8")) && Cidr::parse("10.0.0.0/33").is_none());
    }
}
