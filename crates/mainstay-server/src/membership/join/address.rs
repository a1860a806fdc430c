//! Chooses the name and the addresses of a joining member, unless flags set them.

use std::{
    io,
    net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs},
    path::Path,
};

use anyhow::{Context, Result, anyhow};
use client::{Endpoint, with_usual_port};
use config::{Settings, Url};
use proto::etcdserverpb as pb;
use serde_json::{Value, json};
use telemetry::log;
use vfs::{Disk, OpenMode, RealDisk};

use crate::membership::others::Others;

/// The file in the data directory that contains the choice.
pub(crate) const NOTE: &str = "joined";
/// Maximum size of this file, far more than necessary.
const NOTE_BYTES_MAX: u64 = 1 << 16;
/// etcd's default port for clients. The peer port is this port plus one.
const CLIENT_PORT: u16 = 2379;
/// Maximum number of members on one machine whose ports are chosen automatically.
const PORT_CHOICES: u16 = 7;
/// The distance between the ports of two members.
const STEP: u16 = 10_000;

/// The chosen ports. They stay bound until the member listens on them, because other members may be choosing ports at
/// the same time.
pub(crate) type Held = Vec<TcpListener>;

/// Chooses the name and the addresses of a joining member, unless flags set them. Later starts reuse them.
///
/// # Errors
/// Fails if the cluster cannot be reached, if no ports are free, or if the choice cannot be stored.
pub(crate) fn settle(settings: &mut Settings) -> Result<Held> {
    if settings.cluster.join.is_empty() {
        return Ok(Held::new());
    }
    let open = |listen: &str, advertise: &str| !settings.is_given(listen) && !settings.is_given(advertise);
    let peers = open("listen-peer-urls", "initial-advertise-peer-urls");
    let clients = open("listen-client-urls", "advertise-client-urls");
    let unnamed = !settings.is_given("name");
    if !settings.is_given("initial-advertise-peer-urls") && !peers {
        // The default is a loopback address with the usual port, which is useless for the other members.
        let listens: Vec<Url> = settings.listeners.peer.clone();
        let is_address = |url: &Url| {
            url.host() == "localhost" || url.host().parse::<IpAddr>().is_ok_and(|ip| !ip.is_unspecified())
        };
        if listens.iter().all(is_address) {
            settings.cluster.advertise_peer = listens;
        }
    }
    if !peers && !clients {
        if unnamed {
            settings.member.name = host();
        }
        return Ok(Held::new());
    }
    let (address, held) = address(settings, peers)?;
    let url = |secure: bool, port: u16| {
        let scheme = if secure { "https" } else { "http" };
        Url::parse(&format!("{scheme}://{}", SocketAddr::new(address.ip, port)))
    };
    if peers {
        let secure = !settings.peer_tls.is_empty() || settings.peer_tls.auto;
        let url = url(secure, address.client_port + 1)?;
        (settings.listeners.peer, settings.cluster.advertise_peer) = (vec![url.clone()], vec![url]);
    }
    if clients {
        let secure = !settings.client_tls.is_empty() || settings.client_tls.auto;
        let url = url(secure, address.client_port)?;
        (settings.listeners.client, settings.cluster.advertise_client) = (vec![url.clone()], vec![url]);
    }
    if unnamed {
        settings.member.name = address.name;
    }
    Ok(held)
}

/// The host name of this machine, without its domain.
fn host() -> String {
    let name = os::net::host_name();
    name.split('.').next().filter(|name| !name.is_empty()).unwrap_or("member").to_owned()
}

/// The chosen name and addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ChosenAddress {
    name: String,
    ip: IpAddr,
    /// The peer port is this port plus one.
    client_port: u16,
}

impl ChosenAddress {
    /// `None` if the file was modified and is invalid.
    fn parse(note: &Value) -> Option<ChosenAddress> {
        Some(ChosenAddress {
            name: note["name"].as_str()?.to_owned(),
            ip: note["ip"].as_str()?.parse().ok()?,
            client_port: note["client-port"].as_u64()?.try_into().ok().filter(|port| *port < u16::MAX)?,
        })
    }

    /// The address of `member` on the machine with this IP, if its peer port is its client port plus one, as in an
    /// address that we choose.
    fn of(member: &pb::Member, ip: IpAddr) -> Option<ChosenAddress> {
        match ports_on(ip, std::slice::from_ref(member))[..] {
            [peer_port, client_port] if client_port.checked_add(1) == Some(peer_port) => {
                Some(ChosenAddress { name: member.name.clone(), ip, client_port })
            }
            _ => None,
        }
    }

    fn note(&self) -> Value {
        json!({ "name": self.name, "ip": self.ip.to_string(), "client-port": self.client_port })
    }

    /// The first address whose ports are free.
    fn choose(host: &str, ip: IpAddr, take: impl FnMut(&u16) -> bool) -> Option<ChosenAddress> {
        let client_port = (0..PORT_CHOICES).map(|address| CLIENT_PORT + address * STEP).find(take)?;
        let name = match client_port {
            CLIENT_PORT => host.to_owned(),
            port => format!("{host}-{port}"),
        };
        Some(ChosenAddress { name, ip, client_port })
    }
}

/// The ports of members on the machine with this address.
fn ports_on(ip: IpAddr, members: &[pb::Member]) -> Vec<u16> {
    let urls = members.iter().flat_map(|member| member.peer_ur_ls.iter().chain(&member.client_ur_ls));
    let urls = urls.filter_map(|url| Url::parse(url).ok());
    let here = urls.filter(|url| match url.host().parse::<IpAddr>() {
        Ok(host) => host == ip,
        Err(_) => url.host() == "localhost" && ip.is_loopback(),
    });
    here.filter_map(|url| url.port().parse().ok()).collect()
}

/// A stopped member on the machine with this address, recognized by its ports being free.
fn stopped_on(ip: IpAddr, members: &[pb::Member], is_free: impl Fn(u16) -> bool) -> Option<&pb::Member> {
    members.iter().find(|&member| {
        let ports = ports_on(ip, std::slice::from_ref(member));
        !member.name.is_empty() && !ports.is_empty() && ports.into_iter().all(&is_free)
    })
}

/// Binds both ports of a member if they are free.
fn hold(ip: IpAddr, client_port: u16) -> Option<Held> {
    let ports = [client_port, client_port + 1];
    ports.into_iter().map(|port| TcpListener::bind((ip, port)).ok()).collect()
}

/// The stored address of this member, or a newly chosen address. `peers` is true if the address will also be used for
/// the peer URLs.
fn address(settings: &Settings, peers: bool) -> Result<(ChosenAddress, Held)> {
    let member = &settings.member;
    let config =
        node::Config { wal_dir: member.wal_dir.clone(), ..node::Config::new(&member.name, &member.data_dir) };
    let path = member.data_dir.join(NOTE);
    if let Some(address) = read(&path).with_context(|| format!("cannot read {}", path.display()))? {
        if !node::is_new(&config, &RealDisk)? {
            return Ok((address, Held::new()));
        }
        // Without a log, the member may still change its address, and must do so if another program uses the ports.
        if let Some(held) = hold(address.ip, address.client_port) {
            return Ok((address, held));
        }
    }
    let ip = own_address(&settings.cluster.join)?;
    // We need the member list because the ports of stopped members look free. An unreachable cluster is reported later.
    let members = Others::new(&config, settings)?.members().map(|(_, members)| members).unwrap_or_default();
    // A member that has lost its data directory would join as a new member, and leave a dead voter behind. After two
    // such starts, a cluster of three has no quorum. Loopback addresses are exempt: they indicate a test cluster
    // with all members on this machine.
    if peers
        && !ip.is_loopback()
        && let Some(member) = stopped_on(ip, &members, |port| TcpListener::bind((ip, port)).is_ok())
    {
        let address = ChosenAddress::of(member, ip).filter(|_| settings.cluster.replace_lost_member);
        let Some((held, address)) =
            address.and_then(|address| Some((hold(ip, address.client_port)?, address)))
        else {
            anyhow::bail!(
                "member {} of the cluster belongs to this machine, at {}, and is not running. If that is this member and it has lost its data directory, either start with --replace-lost-member and its old addresses, or remove the member with `mainstay member remove {:x}` and start this member again. To add another member, choose its addresses with --listen-peer-urls and --listen-client-urls",
                member.name,
                member.peer_ur_ls.join(","),
                member.id
            );
        };
        write(&path, &address).with_context(|| format!("cannot write {}", path.display()))?;
        return Ok((address, held));
    }
    let others = ports_on(ip, &members);
    let mut held = Held::new();
    let take = |port: &u16| {
        !others.contains(port)
            && !others.contains(&(port + 1))
            && hold(ip, *port).map(|ports| held = ports).is_some()
    };
    let address = ChosenAddress::choose(&host(), ip, take).ok_or_else(|| {
        anyhow!("the usual member ports are in use on {ip}: choose others with --listen-peer-urls, --initial-advertise-peer-urls, --listen-client-urls and --advertise-client-urls")
    })?;
    write(&path, &address).with_context(|| format!("cannot write {}", path.display()))?;
    log!(Info, "chose name and ports for this member", "name" => address.name.clone(),
        "ip" => address.ip.to_string(), "client-port" => address.client_port, "peer-port" => address.client_port + 1);
    Ok((address, held))
}

fn read(path: &Path) -> io::Result<Option<ChosenAddress>> {
    if !RealDisk.exists(path)? {
        return Ok(None);
    }
    let file = RealDisk.open(path, OpenMode::Read)?;
    let mut bytes = vec![0; file.len()?.min(NOTE_BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, 0)?;
    let address = serde_json::from_slice(&bytes).ok().and_then(|note| ChosenAddress::parse(&note));
    address.map(Some).ok_or_else(|| {
        io::Error::other("the file does not hold the name and addresses saved by --join; remove it, or set all addresses by flags")
    })
}

fn write(path: &Path, address: &ChosenAddress) -> io::Result<()> {
    vfs::replace_file(&RealDisk, path, format!("{}\n", address.note()).as_bytes())?;
    // The data directory may have just been created, so sync its parent too.
    let above = path.ancestors().nth(2).filter(|above| !above.as_os_str().is_empty());
    above.map_or(Ok(()), |above| vfs::sync_dir_above(&RealDisk, above))
}

/// The address of this machine for connections to the cluster. No packet is sent.
pub(crate) fn own_address(addresses: &[String]) -> Result<IpAddr> {
    let mut last = None;
    for address in addresses {
        match way_to(address) {
            Ok(ip) => return Ok(ip),
            Err(error) => last = Some(error.context(format!("--join: {address}"))),
        }
    }
    Err(last.unwrap_or_else(|| anyhow!("--join names no member")))
}

fn way_to(chosen: &str) -> Result<IpAddr> {
    let endpoint = Endpoint::parse(&with_usual_port(chosen), false)?;
    let address = endpoint.authority.to_socket_addrs()?.next().context("it has no address")?;
    Ok(config::source_address(address)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_free_ports_are_taken() {
        let ip = IpAddr::from([127, 0, 0, 1]);
        let choose = |taken: &[u16]| ChosenAddress::choose("db", ip, |port| !taken.contains(port));
        let first = choose(&[]).unwrap();
        assert_eq!((first.name.as_str(), first.client_port), ("db", 2379));
        let second = choose(&[2379]).unwrap();
        assert_eq!((second.name.as_str(), second.client_port), ("db-12379", 12379));
        assert_eq!(ChosenAddress::parse(&second.note()), Some(second));
        assert_eq!(ChosenAddress::choose("db", ip, |_| false), None);
        assert_eq!(ChosenAddress::parse(&json!({ "name": "x" })), None);
    }

    #[test]
    fn places_are_stored_and_used_ports_are_not_taken() {
        let dir = tempfile::tempdir().unwrap();
        let note = dir.path().join("data").join(NOTE);
        let address = ChosenAddress { name: "m".into(), ip: [127, 0, 0, 1].into(), client_port: 1 };
        assert_eq!(read(&note).unwrap(), None);
        write(&note, &address).unwrap();
        assert_eq!(read(&note).unwrap(), Some(address));
        std::fs::write(&note, "x").unwrap();
        assert!(read(&note).is_err());
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = other.local_addr().unwrap().port();
        assert!(hold(chosen_ip(), port).is_none(), "somebody listens there");
    }

    fn chosen_ip() -> IpAddr {
        [127, 0, 0, 1].into()
    }

    #[test]
    fn members_that_are_stopped_keep_their_ports() {
        let urls = ["http://localhost:1", "http://127.0.0.1:2", "http://10.0.0.1:3"].map(String::from);
        let member = pb::Member { peer_ur_ls: urls.to_vec(), ..Default::default() };
        assert_eq!(ports_on(chosen_ip(), &[member]), [1, 2]);
    }

    #[test]
    fn a_lost_member_does_not_join_as_another_one() {
        let member = |name: &str, url: &str| pb::Member {
            name: name.into(),
            peer_ur_ls: vec![url.into()],
            ..Default::default()
        };
        let members = [
            member("a", "http://10.0.0.1:1"),
            member("", "http://127.0.0.1:2"),
            member("c", "http://127.0.0.1:3"),
        ];
        let found = |free: u16| {
            stopped_on(chosen_ip(), &members, |port| port == free).map(|member| member.name.as_str())
        };
        assert_eq!([1, 2, 3].map(found), [None, None, Some("c")]);
        let with = |url: &str| pb::Member { client_ur_ls: vec![url.into()], ..members[2].clone() };
        let address = ChosenAddress { name: "c".into(), ip: chosen_ip(), client_port: 2 };
        assert_eq!(
            ChosenAddress::of(&with("http://127.0.0.1:2"), chosen_ip()),
            Some(address),
            "its replacement"
        );
        assert_eq!(ChosenAddress::of(&with("http://127.0.0.1:9"), chosen_ip()), None);
    }

    #[test]
    fn the_local_address_is_the_one_that_reaches_the_cluster() {
        assert_eq!(own_address(&["127.0.0.1".into()]).unwrap(), chosen_ip());
        assert!(own_address(&["http://".into()]).unwrap_err().to_string().contains("--join"));
    }
}
