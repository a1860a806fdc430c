//! `--certs-dir`: a directory as written by `mainstay cert`, with `ca.crt` plus a `NAME.crt` and a `NAME.key` for each
//! member or user. This flag replaces the flags for a member's TLS settings, name and addresses.

use std::{
    fs, io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs, UdpSocket},
    path::{Path, PathBuf},
};

use tls::der::{self, Names};

use crate::values::Values;

/// The organization in the subject of a member's certificate. With `--certs-dir`, only such certificates may connect to
/// the peer ports, and they have the permissions of root.
pub const MEMBERS: &str = "mainstay:members";
/// Hosts at which clients on the same machine reach a member.
pub const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The base name of the CA's files.
pub const AUTHORITY: &str = "ca";

/// A certificate with its key in the same directory.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The name of both files, without their extensions.
    pub name: String,
    /// The certificate's file.
    pub certificate: PathBuf,
    /// The key's file.
    pub key: PathBuf,
    names: Names,
}

impl Identity {
    /// Whether it is marked as a member's certificate.
    pub fn is_member(&self) -> bool {
        self.names.organizations.iter().any(|organization| organization == MEMBERS)
    }

    fn is_user(&self) -> bool {
        !self.is_member() && self.names.hosts.is_empty() && self.names.addresses.is_empty()
    }
}

/// The contents of a certificate directory.
#[derive(Debug)]
pub struct CertsDir {
    dir: PathBuf,
    /// Sorted by name.
    identities: Vec<Identity>,
}

impl CertsDir {
    /// Reads the certificates that have a key.
    ///
    /// # Errors
    /// Says what is wrong with the directory or with one of these certificates.
    pub fn open(dir: &Path) -> Result<CertsDir, String> {
        let unreadable = |error: io::Error| format!("{} cannot be read: {error}", dir.display());
        let mut identities = Vec::new();
        for entry in fs::read_dir(dir).map_err(unreadable)? {
            let certificate = entry.map_err(unreadable)?.path();
            let file = certificate.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let key = certificate.with_extension("key");
            // Directories copied from a Mac contain files such as `._db1.crt`.
            let name = file.strip_suffix(".crt").filter(|name| *name != AUTHORITY && !name.starts_with('.'));
            let Some(name) = name.filter(|_| key.exists()).map(str::to_owned) else { continue };
            let chain = tls::certificates(&certificate).map_err(|error| error.to_string())?;
            let names = chain.first().and_then(|leaf| der::names(leaf));
            let names = names.ok_or_else(|| format!("{} is not a certificate", certificate.display()))?;
            identities.push(Identity { name, certificate, key, names });
        }
        identities.sort_by(|one, other| one.name.cmp(&other.name));
        let opened = CertsDir { dir: dir.to_owned(), identities };
        if !opened.authority().exists() {
            return Err(format!(
                "{} is missing: copy it from the directory that `mainstay cert init` created",
                opened.authority().display()
            ));
        }
        Ok(opened)
    }

    /// The CA certificate file.
    pub fn authority(&self) -> PathBuf {
        self.dir.join(format!("{AUTHORITY}.crt"))
    }

    /// The identity with this name.
    pub fn named(&self, name: &str) -> Option<&Identity> {
        self.identities.iter().find(|identity| identity.name == name)
    }

    /// The identity for a command with this value of `--user`: that user's, or else the one for any command. The
    /// second result is whether the certificate replaces a login: it is the user's own, and `user` has no password.
    ///
    /// # Errors
    /// When the user has no certificate here, and it is not clear which other one to use.
    pub fn for_user(&self, user: &str) -> Result<(&Identity, bool), String> {
        // The name of a certificate may contain a colon.
        let (name, password) =
            user.split_once(':').filter(|_| self.named(user).is_none()).unwrap_or((user, ""));
        match self.named(name) {
            Some(own) => Ok((own, password.is_empty())),
            None => Ok((self.for_command()?, false)),
        }
    }

    /// The identity for a command: root, or else the only user, or else the only member.
    ///
    /// # Errors
    /// When there is none, or several.
    fn for_command(&self) -> Result<&Identity, String> {
        if let Some(root) = self.named("root") {
            return Ok(root);
        }
        let users: Vec<_> = self.identities.iter().filter(|identity| identity.is_user()).collect();
        let candidates = if users.is_empty() { self.identities.iter().collect() } else { users };
        self.only(&candidates, "`mainstay cert user NAME`", "--user")
    }

    /// The identity for a member: the one called `name`, or else the only member identity.
    fn for_member(&self, name: Option<&str>) -> Result<&Identity, String> {
        let others = self.identities.iter().filter(|identity| !identity.is_user());
        let found = match name.and_then(|name| self.named(name)) {
            Some(named) => named,
            None => self.only(&others.collect::<Vec<_>>(), "`mainstay cert member NAME HOST`", "--name")?,
        };
        if !found.is_member() {
            return Err(format!(
                "{} is not a member certificate (it lacks the organization {MEMBERS}): create it with `mainstay cert member {} HOST --overwrite`",
                found.certificate.display(),
                usertext::escape::shell_word(&found.name)
            ));
        }
        Ok(found)
    }

    fn only<'a>(&self, found: &[&'a Identity], maker: &str, chooser: &str) -> Result<&'a Identity, String> {
        let dir = self.dir.display();
        match found {
            [one] => Ok(one),
            [] => Err(format!("{dir} has no NAME.crt with a matching NAME.key: {maker} creates both")),
            several => {
                let names: Vec<_> = several.iter().map(|identity| identity.name.as_str()).collect();
                Err(format!("{dir} has certificates for {}: choose one with {chooser}", names.join(", ")))
            }
        }
    }
}

/// Sets the flags that `--certs-dir` stands for, unless they are given.
///
/// # Errors
/// When the directory does not have what a member needs, or other flags contradict it.
pub(crate) fn expand(values: &mut Values) -> Result<(), String> {
    if !values.is_set("certs-dir") {
        return Ok(());
    }
    let dir = CertsDir::open(Path::new(&values.text("certs-dir")))?;
    let name = values.text_option("name").filter(|_| values.is_set("name"));
    let own = dir.for_member(name.as_deref())?;
    let authority = dir.authority();
    for side in ["", "peer-"] {
        for (flag, path) in
            [("cert-file", &own.certificate), ("key-file", &own.key), ("trusted-ca-file", &authority)]
        {
            let flag = format!("{side}{flag}");
            // A second CA could issue member certificates to any client.
            if values.text_option(&flag).is_some() {
                return Err(format!("it already sets --{flag}: use only one of the two"));
            }
            values.set(&flag, &path.to_string_lossy())?;
        }
        if values.bool(&format!("{side}auto-tls")) {
            return Err(format!("--{side}auto-tls cannot be used with it"));
        }
        values.set_default(&format!("{side}client-cert-auth"), "true")?;
    }
    values.set_default("name", &own.name)?;
    // Other users of the machine reach a loopback address too.
    for listen in ["listen-client-urls", "listen-client-http-urls", "listen-peer-urls"] {
        let given = if values.is_set(listen) { values.urls(listen) } else { Vec::new() };
        if let Some(plain) = given.iter().find(|url| !url.scheme().is_tls()) {
            return Err(format!(
                "--{listen} includes {plain}, where anybody could connect without a certificate: use https://"
            ));
        }
    }
    let sides = [
        ("listen-client-urls", "advertise-client-urls", 2379),
        ("listen-peer-urls", "initial-advertise-peer-urls", 2380),
    ];
    for (listen, advertise, port) in sides {
        let listens = values.is_set(listen).then(|| values.urls(listen));
        if listens.is_some() && values.is_set(advertise) {
            continue;
        }
        let port = listens.iter().flatten().next().map_or(port.to_string(), |url| url.port().to_owned());
        let (host, listen_ip) = if values.is_set(advertise) {
            (String::new(), Ipv4Addr::UNSPECIFIED.into())
        } else {
            own_host(&own.names, &addresses_here).map_err(|why| {
                format!(
                    "{} {why}: copy this machine's certificate here, or give --{advertise}",
                    own.certificate.display()
                )
            })?
        };
        let bracketed = |host: String| if host.contains(':') { format!("[{host}]") } else { host };
        values.set_default(listen, &format!("https://{}:{port}", bracketed(listen_ip.to_string())))?;
        values.set_default(advertise, &format!("https://{}:{port}", bracketed(host)))?;
    }
    Ok(())
}

/// The addresses of a host that belong to this machine.
fn addresses_here(host: &str) -> Vec<IpAddr> {
    let all = (host, 0).to_socket_addrs().into_iter().flatten();
    all.filter(|address| UdpSocket::bind(address).is_ok()).map(|address| address.ip()).collect()
}

/// Picks the host to advertise from the names in the certificate. Returns that host and the address to listen on.
fn own_host(names: &Names, here: &dyn Fn(&str) -> Vec<IpAddr>) -> Result<(String, IpAddr), String> {
    let is_own = |host: &String| !LOCAL_HOSTS.contains(&host.as_str()) && !host.starts_with('*');
    let hosts: Vec<String> = names.hosts.iter().filter(|host| is_own(host)).cloned().collect();
    let addresses: Vec<String> = names.addresses.iter().map(ToString::to_string).filter(is_own).collect();
    let everywhere =
        |ip: IpAddr| if ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Debian resolves a machine's own name to a loopback address, which other machines cannot reach.
    for host in hosts.iter().chain(&addresses) {
        if let Some(ip) = here(host).into_iter().find(|ip| !ip.is_loopback()) {
            return Ok((host.clone(), everywhere(ip)));
        }
    }
    // Only loopback addresses remain, as when several members run on one machine.
    if let Some((host, ip)) = addresses.iter().find_map(|host| Some((host, *here(host).first()?))) {
        return Ok((host.clone(), ip));
    }
    match (hosts.first(), addresses.is_empty()) {
        // A member must be able to start even while DNS is down.
        (Some(host), _) => Ok((host.clone(), Ipv4Addr::UNSPECIFIED.into())),
        (None, true) => Ok(("localhost".to_owned(), Ipv4Addr::LOCALHOST.into())),
        (None, false) => {
            Err(format!("is for {}, and this machine has no such address", addresses.join(", ")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advertised_host_is_one_of_this_machine() {
        let here = |host: &str| match host {
            "db1.example" | "192.0.2.1" => vec![IpAddr::from([192, 0, 2, 1])],
            "db1" => vec![IpAddr::from([127, 0, 1, 1])],
            "127.0.0.2" | "2001:db8::1" => vec![host.parse().unwrap()],
            _ => Vec::new(),
        };
        for (given, expected) in [
            ("lb.example db1.example 192.0.2.1", Some("db1.example 0.0.0.0")),
            ("db1 192.0.2.9 192.0.2.1", Some("192.0.2.1 0.0.0.0")),
            ("2001:db8::1", Some("2001:db8::1 ::")),
            ("db1", Some("db1 0.0.0.0")),
            ("127.0.0.2", Some("127.0.0.2 127.0.0.2")),
            ("*.example", Some("localhost 127.0.0.1")),
            ("192.0.2.9", None),
        ] {
            let all = || given.split(' ').chain(LOCAL_HOSTS);
            let names = Names {
                hosts: all().filter(|host| host.parse::<IpAddr>().is_err()).map(str::to_owned).collect(),
                addresses: all().filter_map(|host| host.parse().ok()).collect(),
                ..Names::default()
            };
            let found = own_host(&names, &here).ok().map(|(host, ip)| format!("{host} {ip}"));
            assert_eq!(found.as_deref(), expected, "{given}");
        }
    }
}
