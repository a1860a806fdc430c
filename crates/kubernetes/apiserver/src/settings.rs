//! The command line: the flags of kube-apiserver, and a few of our own. Unsupported flags are refused if they
//! restrict access or configure encryption. Other unsupported flags are accepted with a warning.

mod access;
mod audit;
mod given;
mod help;
mod network;
mod overrides;
mod release;
mod serving;
mod words;

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::Duration,
};

use golang::{duration, parse_bool};
pub use kube_access::authorization::Mode as Authorization;
use kube_access::{
    admission,
    audit::AuditSettings,
    authentication::{AccountSettings, FrontProxy},
};

pub(crate) use self::access::Issuers;
pub use self::release::VERSION_VARIABLE;
use self::{
    given::Given,
    network::{Handshakes, Kubelets},
    overrides::Override,
    serving::Serving,
    words::FLAGS,
};
use crate::{
    ranges::{PortRange, ServiceRanges},
    runtime_config::RuntimeConfig,
};
use kube_model::tables::rows;
use telemetry::log;

/// The environment variable that turns the controllers on or off. It is not a flag, because envtest sets the
/// command line itself.
pub const CONTROLLERS_VARIABLE: &str = "MAINSTAY_CONTROLLERS";

/// The name by which the program was called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// `mainstay apiserver`.
    Mainstay,
    /// `kube-apiserver`.
    Kubernetes,
}

/// The settings of the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The name by which the program was called.
    pub program: Program,
    /// `--data-dir`: the data directory of a store in this process.
    pub data_dir: Option<PathBuf>,
    /// `--quota-backend-bytes`: the quota of that store. As in etcd, zero is the default, and a negative value is no
    /// limit.
    pub quota_bytes: i64,
    /// The flags for the encryption and the backup of that store, as a member takes them.
    pub store_flags: Vec<String>,
    /// `--etcd-servers`.
    pub etcd_servers: Vec<String>,
    /// `--etcd-servers-overrides`.
    pub etcd_overrides: Vec<Override>,
    /// `--etcd-cafile`.
    pub etcd_ca: Option<PathBuf>,
    /// `--etcd-certfile` and `--etcd-keyfile`.
    pub etcd_identity: Option<(PathBuf, PathBuf)>,
    /// `--etcd-prefix`, with a leading slash and without a trailing one.
    pub etcd_prefix: String,
    /// `--bind-address`.
    pub bind_address: IpAddr,
    /// `--advertise-address`.
    pub advertise_address: Option<IpAddr>,
    /// `--secure-port`.
    pub port: u16,
    /// `--cert-dir`.
    pub cert_dir: Option<PathBuf>,
    /// `--tls-cert-file` and `--tls-private-key-file`.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// `--client-ca-file`.
    pub client_ca: Option<PathBuf>,
    /// The CA that the server has created or opened itself. It is set at the start.
    pub own_ca: Option<PathBuf>,
    /// `--token-auth-file`.
    pub token_file: Option<PathBuf>,
    /// `--anonymous-auth`.
    pub anonymous: bool,
    /// `--authorization-mode`.
    pub authorization: Vec<Authorization>,
    /// `--authorization-config`.
    pub authorization_config: Option<PathBuf>,
    /// The issuers whose JSON Web Tokens are accepted.
    pub issuers: Option<Issuers>,
    /// The webhook for other tokens.
    pub token_webhook: Option<kube_access::ReviewerSettings>,
    /// `--enable-bootstrap-token-auth`.
    pub bootstrap_tokens: bool,
    /// The proxies that are trusted to identify users.
    pub front_proxy: FrontProxy,
    /// `--proxy-client-cert-file` and `--proxy-client-key-file`: the client certificate for aggregated servers.
    pub proxy_identity: Option<(PathBuf, PathBuf)>,
    /// How kubelets are reached.
    pub kubelets: Kubelets,
    /// The TLS options that this server offers.
    pub handshakes: Handshakes,
    /// For load balancers, health checks and browsers.
    pub serving: Serving,
    /// `--external-hostname`.
    pub external_host: Option<String>,
    /// `--service-account-jwks-uri`.
    pub keys_url: Option<String>,
    /// `--write-kubeconfig`.
    pub write_kubeconfig: Option<PathBuf>,
    /// The tokens of service accounts.
    pub accounts: AccountSettings,
    /// `--service-cluster-ip-range`.
    pub addresses: ServiceRanges,
    /// `--service-node-port-range`.
    pub node_ports: PortRange,
    /// `--encryption-provider-config`: how objects are encrypted in the store.
    pub encryption: Option<PathBuf>,
    /// `--encryption-provider-config-automatic-reload`.
    pub reloads_encryption: bool,
    /// `--egress-selector-config-file`.
    pub egress_config: Option<PathBuf>,
    /// The proxy for webhooks with a URL, and for issuers.
    pub proxy: ProxyVariables,
    /// The audit log.
    pub audit: AuditSettings,
    /// `--event-ttl`.
    pub event_ttl: Duration,
    /// `--etcd-compaction-interval`; zero disables compaction.
    pub compaction: Duration,
    /// `--disable-admission-plugins`, and the optional plugins that are not enabled.
    pub plugins_off: Vec<String>,
    /// `--admission-control-config-file`.
    pub admission_config: Option<PathBuf>,
    /// `--default-not-ready-toleration-seconds` and `--default-unreachable-toleration-seconds`.
    pub toleration_seconds: [i64; 2],
    /// `--allow-privileged`.
    pub allow_privileged: bool,
    /// The release of Kubernetes; see [`Settings::select_release`].
    pub release: release::Wanted,
    /// `--runtime-config`.
    pub runtime_config: RuntimeConfig,
    /// `--max-requests-inflight`; zero for no limit.
    pub reads_in_flight_max: u32,
    /// `--max-mutating-requests-inflight`; zero for no limit.
    pub writes_in_flight_max: u32,
    /// `--enable-priority-and-fairness`.
    pub has_flow_control: bool,
    /// The resources for which `--watch-cache-sizes` is zero, as `PLURAL` or `PLURAL.GROUP`.
    pub uncached: Vec<String>,
    /// Whether the server does the work of a controller manager, such as garbage collection.
    pub controllers: bool,
    /// The keys that are served instead of a store; see [`Settings::serve_past`].
    pub past: Option<kube_storage::Frozen>,
    /// The memory that the process may use, in bytes.
    pub memory_limit: Option<u64>,
    /// Whether `--v` is above zero.
    pub is_verbose: bool,
    /// `--request-timeout`.
    pub request_timeout: Duration,
    /// `--rehearse`.
    pub rehearses: bool,
    /// Flags that were specified but have no effect.
    pub ignored: Vec<String>,
}

/// The values of the usual environment variables; empty if they are not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyVariables {
    /// `HTTPS_PROXY`.
    pub https_proxy: String,
    /// `NO_PROXY`.
    pub no_proxy: String,
}

/// The action that the command line requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Serve.
    Serve(Box<Settings>),
    /// Say what would not work. The list has all flags, once for each value of those that work, and with the last of the others.
    Check(Box<Settings>, Vec<(String, String)>),
    /// Print this help text.
    Help(String),
    /// Print the version.
    Version,
}

/// The default issuer of service account tokens.
const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
/// Limits of `--service-account-max-token-expiration`.
const TOKEN_TIME_LEAST: Duration = Duration::from_secs(3600);
const TOKEN_TIME_MAX: Duration = Duration::from_secs(1 << 32);

impl Settings {
    /// Parses the arguments of the program.
    ///
    /// # Errors
    /// Describes what is wrong with the arguments, and how to fix it.
    pub fn parse(program: Program, words: &[String]) -> Result<Command, String> {
        let flags = words::parse(words)?;
        if flags.get(words::HELP) {
            return Ok(Command::Help(help(program)));
        }
        if flags.get(words::VERSION) {
            return Ok(Command::Version);
        }
        let mut given: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut ignored = Vec::new();
        let mut checked = Vec::new();
        let is_check = flags.get(words::CHECK);
        for row in rows(FLAGS) {
            let name = row.get(0);
            let Some(entry) = flags.find(name).filter(|entry| entry.changed) else { continue };
            match row.get(2) {
                "works" => given.extend([(name.to_owned(), entry.given.clone())]),
                _ if is_check => {
                    checked.push((name.to_owned(), entry.given.last().cloned().unwrap_or_default()));
                }
                "refused" if entry.given.iter().any(|value| !value.is_empty()) => {
                    return Err(format!(
                        "--{name} is not supported yet, and ignoring it would be unsafe: remove it"
                    ));
                }
                _ => ignored.push(name.to_owned()),
            }
        }
        // A check stands for a takeover, which runs under the name kube-apiserver.
        let program = if is_check { Program::Kubernetes } else { program };
        let values =
            given.iter().flat_map(|(name, values)| values.iter().map(|value| (name.clone(), value.clone())));
        checked.extend(values);
        let settings = Given(given).settings(program, ignored)?;
        if settings.rehearses && !is_check {
            return Err("--rehearse needs --check".to_owned());
        }
        Ok(if is_check {
            Command::Check(Box::new(settings), checked)
        } else {
            Command::Serve(Box::new(settings))
        })
    }

    /// Checks that the flags which kube-apiserver does not have are given with values. Other mistakes are left to
    /// [`Settings::parse`].
    ///
    /// # Errors
    /// Names a flag that is empty.
    pub fn check_values(words: &[String]) -> Result<(), String> {
        let Ok(flags) = words::parse(words) else { return Ok(()) };
        flags.iter().filter(|entry| is_own(entry.flag.name)).try_for_each(cmdline::Entry::check_values)
    }

    /// How to connect to a store at these URLs.
    pub fn endpoints(&self, servers: &[String]) -> mainstay_client::Settings {
        let endpoints = mainstay_client::Settings::new(servers);
        if self.etcd_ca.is_none() && self.etcd_identity.is_none() {
            return endpoints;
        }
        let mut tls = mainstay_client::Tls::new();
        if let Some(ca) = &self.etcd_ca {
            tls = tls.ca(ca);
        }
        if let Some((certificate, key)) = &self.etcd_identity {
            tls = tls.identity(certificate, key);
        }
        endpoints.tls(tls)
    }

    /// Makes the release that the flags or [`VERSION_VARIABLE`] name that of the process. This must precede any use of
    /// the built-in kinds.
    ///
    /// # Errors
    /// If there is no such release.
    pub fn select_release(&mut self) -> Result<(), String> {
        let variable = std::env::var_os(VERSION_VARIABLE).unwrap_or_default();
        self.release.is_named |= !variable.to_string_lossy().trim().is_empty();
        self.release.release(&variable.to_string_lossy(), &mut self.ignored)?.select()
    }

    /// Gives `--advertise-address` the default of kube-apiserver, under that name: the bound address, or that of the default
    /// route. `source_address` looks up the route to an address. A server on loopback advertises nothing.
    pub fn select_address(&mut self, source_address: impl Fn(SocketAddr) -> io::Result<IpAddr>) {
        if self.program == Program::Mainstay
            || self.advertise_address.is_some_and(|own| !own.is_unspecified())
        {
            return;
        }
        // These are reserved for documentation, so only a default route leads to them. Endpoints have their service's family.
        let anywhere: IpAddr = match self.addresses.first() {
            IpAddr::V4(_) => [192, 0, 2, 1].into(),
            IpAddr::V6(_) => [0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into(),
        };
        let bound = Some(self.bind_address).filter(|own| !own.is_unspecified());
        let address = bound.or_else(|| source_address((anywhere, 9).into()).ok());
        self.advertise_address = address.filter(|own| !own.is_loopback());
        if address.is_none() && self.serving.writes_endpoints {
            log!(
                Warn,
                "there is no default route, so pods will not find this server: set --advertise-address"
            );
        }
    }

    /// Applies the environment variables, which `variable` returns by name. An empty value changes nothing.
    ///
    /// # Errors
    /// When a value is invalid.
    pub fn apply_environment(&mut self, variable: impl Fn(&str) -> String) -> Result<(), String> {
        let either_case = |name: &str| {
            Some(variable(name))
                .filter(|value| !value.is_empty())
                .unwrap_or_else(|| variable(&name.to_lowercase()))
        };
        self.proxy =
            ProxyVariables { https_proxy: either_case("HTTPS_PROXY"), no_proxy: either_case("NO_PROXY") };
        let value = variable(CONTROLLERS_VARIABLE);
        if !value.trim().is_empty() {
            self.controllers = parse_bool(value.trim())
                .ok_or_else(|| format!("{CONTROLLERS_VARIABLE} must be true or false, not {value:?}"))?;
        }
        Ok(())
    }
}

impl Given {
    fn settings(mut self, program: Program, mut ignored: Vec<String>) -> Result<Settings, String> {
        let is_ours = program == Program::Mainstay;
        let address = if is_ours { "127.0.0.1" } else { "0.0.0.0" };
        let issuers = match self.list("service-account-issuer") {
            none if none.is_empty() => vec![ISSUER.to_owned()],
            issuers => issuers,
        };
        let mut settings = Settings {
            program,
            data_dir: self.path("data-dir"),
            quota_bytes: self.size("quota-backend-bytes", "0")?,
            store_flags: self.store_flags(),
            etcd_servers: self.list("etcd-servers"),
            etcd_overrides: overrides::read(&mut self, &mut ignored)?,
            etcd_ca: self.path("etcd-cafile"),
            etcd_identity: self.pair("etcd-certfile", "etcd-keyfile")?,
            etcd_prefix: format!("/{}", self.text("etcd-prefix", "/registry").trim_matches('/')),
            bind_address: self.parsed("bind-address", address, "an IP address")?,
            advertise_address: if self.0.contains_key("advertise-address") { Some(self.parsed("advertise-address", "", "an IP address")?) } else { None },
            rehearses: self.switch("rehearse", false)?,
            port: self.parsed("secure-port", "6443", "a port between 0 and 65535")?,
            cert_dir: self.path("cert-dir"),
            identity: self.pair("tls-cert-file", "tls-private-key-file")?,
            client_ca: self.path("client-ca-file"),
            own_ca: None,
            token_file: self.path("token-auth-file"),
            anonymous: self.switch("anonymous-auth", true)?,
            // The default of Kubernetes is `AlwaysAllow`.
            authorization: access::modes(&mut self, if is_ours { "RBAC" } else { "AlwaysAllow" })?,
            authorization_config: self.path("authorization-config"),
            issuers: access::issuers(&mut self)?,
            token_webhook: access::token_webhook(&mut self)?,
            bootstrap_tokens: self.switch("enable-bootstrap-token-auth", false)?,
            front_proxy: network::front_proxy(&mut self),
            proxy_identity: self.pair("proxy-client-cert-file", "proxy-client-key-file")?,
            kubelets: network::kubelets(&mut self)?,
            handshakes: network::handshakes(&mut self)?,
            serving: serving::read(&mut self)?,
            external_host: self.last("external-hostname").filter(|host| !host.is_empty()),
            keys_url: self.last("service-account-jwks-uri").filter(|url| !url.is_empty()),
            write_kubeconfig: self.path("write-kubeconfig"),
            accounts: AccountSettings {
                signing_key: self.path("service-account-signing-key-file"),
                public_keys: self.list("service-account-key-file").into_iter().map(PathBuf::from).collect(),
                lifetime_max: self.token_time_max()?,
                extends: self.switch("service-account-extend-token-expiration", true)?,
                audiences: match self.list("api-audiences") {
                    none if none.is_empty() => issuers.clone(),
                    audiences => audiences,
                },
                issuers,
            },
            addresses: self.parsed(
                "service-cluster-ip-range",
                "10.0.0.0/24",
                "a network with at least four addresses such as 10.0.0.0/24, or one IPv4 and one IPv6 network",
            )?,
            node_ports: self.parsed("service-node-port-range", "30000-32767", "ports such as 30000-32767")?,
            encryption: self.path("encryption-provider-config"),
            reloads_encryption: self.switch("encryption-provider-config-automatic-reload", false)?,
            egress_config: self.path("egress-selector-config-file"),
            proxy: ProxyVariables::default(),
            audit: audit::read(&mut self, &mut ignored)?,
            event_ttl: self.time("event-ttl", "1h0m0s")?,
            compaction: self.time("etcd-compaction-interval", "5m0s")?,
            plugins_off: self.plugins_off(&mut ignored)?,
            admission_config: self.path("admission-control-config-file"),
            toleration_seconds: [
                self.parsed("default-not-ready-toleration-seconds", "300", "a number")?,
                self.parsed("default-unreachable-toleration-seconds", "300", "a number")?,
            ],
            allow_privileged: self.switch("allow-privileged", is_ours)?,
            release: release::Wanted::read(&mut self),
            runtime_config: RuntimeConfig::parse(&self.list("runtime-config"), &mut ignored)?,
            reads_in_flight_max: self.parsed("max-requests-inflight", "400", "a number")?,
            writes_in_flight_max: self.parsed("max-mutating-requests-inflight", "200", "a number")?,
            has_flow_control: self.switch("enable-priority-and-fairness", true)?,
            uncached: self.uncached()?,
            controllers: is_ours,
            past: None,
            memory_limit: None,
            is_verbose: self.parsed::<i32>("v", "0", "a number")? > 0,
            request_timeout: self.time("request-timeout", "1m0s")?,
            ignored,
        };
        // As in Kubernetes: with `AlwaysAllow`, anonymous requests would have all rights.
        settings.anonymous &= !settings.authorization.contains(&Authorization::AlwaysAllow);
        match (&settings.data_dir, settings.etcd_servers.is_empty()) {
            (None, true) => Err("no store: specify --etcd-servers or --data-dir".to_owned()),
            (None, false) if settings.quota_bytes != 0 => {
                Err("--quota-backend-bytes needs --data-dir: set the quota of --etcd-servers on its members"
                    .to_owned())
            }
            (None, false) if !settings.store_flags.is_empty() => {
                Err("the flags for backups and for encryption of the store need --data-dir: with --etcd-servers, give them to its members".to_owned())
            }
            (Some(_), false) => Err("--etcd-servers and --data-dir are mutually exclusive".to_owned()),
            _ => Ok(settings),
        }
    }

    fn store_flags(&mut self) -> Vec<String> {
        let given = self.0.extract_if(.., |name, _| is_of_store(name));
        given
            .flat_map(|(name, values)| values.into_iter().map(move |value| format!("--{name}={value}")))
            .collect()
    }

    /// As in Kubernetes, all non-zero sizes have the same effect.
    fn uncached(&mut self) -> Result<Vec<String>, String> {
        let mut sizes = BTreeMap::new();
        for one in self.list("watch-cache-sizes") {
            let size = one
                .split_once('#')
                .and_then(|(name, size)| Some((name.to_owned(), size.parse::<u64>().ok()?)));
            sizes.extend([size.ok_or_else(|| {
                format!("--watch-cache-sizes must be like events#0,leases.coordination.k8s.io#0, not {one:?}")
            })?]);
        }
        Ok(sizes.into_iter().filter(|(_, size)| *size == 0).map(|(name, _)| name).collect())
    }

    /// The longest lifetime of a token, within the limits of Kubernetes.
    fn token_time_max(&mut self) -> Result<Duration, String> {
        let time = duration::parse_length(&self.text("service-account-max-token-expiration", "0"));
        time.filter(|time| time.is_zero() || (TOKEN_TIME_LEAST..=TOKEN_TIME_MAX).contains(time)).ok_or_else(
            || {
                "--service-account-max-token-expiration must be a duration between 1h and 2^32 seconds"
                    .to_owned()
            },
        )
    }

    /// Refuses unsupported plugins, since users would rely on their restrictions. A check adds them to `ignored`
    /// instead, so that it can go on.
    fn plugins_off(&mut self, ignored: &mut Vec<String>) -> Result<Vec<String>, String> {
        let is_check = self.switch("check", false)?;
        let mut off = self.list("disable-admission-plugins");
        // In kube-apiserver the older flag replaces the defaults. Here it has always added to them, and an upgrade must
        // not lift restrictions. So it turns plugins off only if it names none, which can have no other purpose.
        let names_none =
            |lists: &Vec<String>| lists.iter().all(|list| matches!(list.as_str(), "" | "AlwaysAdmit"));
        let mut optional = if self.0.get("admission-control").is_some_and(names_none) {
            admission::names().collect()
        } else {
            admission::OPTIONAL.to_vec()
        };
        for flag in ["enable-admission-plugins", "admission-control"] {
            for name in self.list(flag) {
                if name != "AlwaysAdmit" && !admission::is_known(&name) {
                    if !is_check {
                        return Err(format!("--{flag}: {name} is not supported"));
                    }
                    ignored.push(format!("{flag}={name}"));
                }
                optional.retain(|own| *own != name);
            }
        }
        off.extend(optional.into_iter().map(str::to_owned));
        Ok(off)
    }
}

/// Whether a flag is passed on to the store in this process.
fn is_of_store(flag: &str) -> bool {
    flag.starts_with("backup-")
        || flag.starts_with("encryption-") && !flag.starts_with("encryption-provider-")
}

/// Whether kube-apiserver lacks a flag.
fn is_own(flag: &str) -> bool {
    is_of_store(flag)
        || ["check", "data-dir", "kubernetes-version", "quota-backend-bytes", "rehearse", "write-kubeconfig"]
            .contains(&flag)
}

/// Why one of [`Settings::ignored`] has no effect.
pub(crate) fn why_ignored(flag: &str) -> Option<&'static str> {
    rows(FLAGS).find(|row| row.get(0) == flag).map(|row| row.get(3))
}

/// `ignored` for a flag that is not needed here, `missing` for one whose effect is, or `refused`.
pub(crate) fn treatment(flag: &str) -> Option<&'static str> {
    rows(FLAGS).find(|row| row.get(0) == flag).map(|row| row.get(2))
}

fn help(program: Program) -> String {
    let name = match program {
        Program::Mainstay => "mainstay apiserver",
        Program::Kubernetes => "kube-apiserver",
    };
    let mut text = format!(
        "Serves the Kubernetes API from a store with etcd's v3 API.\n\nUsage:\n  {name} [flags]\n\nExample:\n  \
         mainstay apiserver --data-dir DIR --write-kubeconfig FILE\n"
    );
    text.push_str(&help::flags());
    text.push_str(&format!(
        "\nEnvironment:\n      {CONTROLLERS_VARIABLE:<30} collect garbage, empty deleted namespaces, release claims, count quotas (default {})\n",
        program == Program::Mainstay
    ));
    text.push_str("      MAINSTAY_KUBERNETES_VERSION    the default of --kubernetes-version\n");
    text.push_str("      MAINSTAY_MEMORY_LIMIT_MIB      the memory to divide among requests (default: the limit of the control group)\n");
    text.push_str("\nOther flags of kube-apiserver have no effect here and are accepted with a warning. Flags that would restrict\nor protect something are refused.\n");
    text
}

#[cfg(test)]
mod tests;
