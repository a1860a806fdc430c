//! The command lines of the proxies.

use cmdline::{Action, Command, Flag, Program};

use crate::{Run, flag, gateway, grpc};

/// The commands of `etcd` that are proxies.
pub(crate) static PROGRAM: Program<Run> = Program {
    root: &Command { name: "etcd", short: "etcd server", commands: &[&GATEWAY, &GRPC_PROXY], ..Command::NEW },
    groups: &[],
    prefixes: false,
    after_help: "",
};

static GATEWAY: Command<Run> = Command {
    name: "gateway",
    short: "Forwards TCP connections to a cluster",
    commands: &[&GATEWAY_START],
    ..Command::NEW
};

static GATEWAY_START: Command<Run> = Command {
    name: "start",
    short: "Starts the gateway",
    flags: &[
        LISTEN_ADDR,
        ENDPOINTS,
        DISCOVERY_SRV,
        DISCOVERY_SRV_NAME,
        INSECURE_DISCOVERY,
        flag::TRUSTED_CA_FILE.help(
            "file with the authorities (PEM) that must have signed the certificates of discovered endpoints",
        ),
        flag::RETRY_DELAY.help("pause before unreachable endpoints are tried again").default("1m0s"),
    ],
    action: Action::Run(gateway::start),
    ..Command::NEW
};

static GRPC_PROXY: Command<Run> = Command {
    name: "grpc-proxy",
    short: "Forwards calls of etcd's API to a cluster",
    commands: &[&GRPC_PROXY_START],
    ..Command::NEW
};

static GRPC_PROXY_START: Command<Run> = Command {
    name: "start",
    short: "Starts the proxy",
    flags: &[
        // Flags for connections to the members.
        ENDPOINTS,
        DISCOVERY_SRV,
        DISCOVERY_SRV_NAME,
        INSECURE_DISCOVERY,
        flag::ENDPOINTS_AUTO_SYNC_INTERVAL
            .help("interval for updating the endpoints from the member list; 0 for never"),
        flag::DIAL_KEEPALIVE_TIME.help("time without data before a member is pinged; 0 for never"),
        flag::DIAL_KEEPALIVE_TIMEOUT.help("time limit for the response to this ping").default("20s"),
        flag::PERMIT_WITHOUT_STREAM.help("ping members even when there are no calls"),
        flag::MAX_SEND_BYTES.help("maximum size of a request to a member, in bytes").default("1572864"),
        flag::MAX_RECV_BYTES.help("maximum size of a reply from a member, in bytes").default("2147483647"),
        flag::CERT
            .help("file with the certificate for connections to members (PEM); it must have no common name"),
        flag::KEY.help("file with its key (PEM)"),
        flag::CACERT
            .help("file with the authorities (PEM) that must have signed the certificates of members"),
        flag::INSECURE_SKIP_TLS_VERIFY.help("accept any certificate of a member; for tests only"),
        // Flags for connections from clients.
        LISTEN_ADDR,
        flag::METRICS_ADDR.help("URL of an additional listener for metrics and health"),
        flag::CERT_FILE.help("file with the certificate of this proxy for clients (PEM)"),
        flag::KEY_FILE.help("file with its key (PEM)"),
        flag::TRUSTED_CA_FILE
            .help("file with the authorities (PEM) that must have signed the certificates of clients"),
        flag::LISTEN_CIPHER_SUITES.help("cipher suites of TLS 1.2 for clients, separated by commas"),
        flag::AUTO_TLS.help("create a self-signed certificate for clients, and use it"),
        flag::CLIENT_CRL_FILE.help("file with a revocation list for certificates of clients (PEM)"),
        flag::SELF_SIGNED_CERT_VALIDITY
            .help("validity of the self-signed certificate, in years")
            .default("1"),
        flag::TLS_MIN_VERSION.help("minimum version of TLS for clients: TLS1.2 or TLS1.3").default("TLS1.2"),
        flag::TLS_MAX_VERSION.help("maximum version of TLS for clients; empty for the newest"),
        flag::DATA_DIR.help("directory for the self-signed certificate").default("default.proxy"),
        flag::GRPC_KEEPALIVE_MIN_TIME.help("minimum interval between pings from a client").default("5s"),
        flag::GRPC_KEEPALIVE_INTERVAL
            .help("time without data before a client is pinged; 0 for never")
            .default("2h0m0s"),
        flag::GRPC_KEEPALIVE_TIMEOUT.help("time limit for the response to this ping").default("20s"),
        flag::MAX_CONCURRENT_STREAMS
            .help("maximum number of concurrent calls on a connection of a client; 0 for no limit")
            .default("4294967295"),
        // Flags that determine what clients see.
        flag::ADVERTISE_CLIENT_URL
            .help("address of this proxy in the member list for clients")
            .default("127.0.0.1:23790"),
        flag::RESOLVER_PREFIX
            .help("key prefix for the registrations of proxies, which clients see as members"),
        flag::RESOLVER_TTL.help("seconds until the registration expires after the proxy was killed"),
        flag::NAMESPACE.help("prefix that is added to all keys of clients"),
        flag::ENABLE_PPROF.help("serve profiles of this process at /debug/pprof/"),
        flag::EXPERIMENTAL_SERIALIZABLE_ORDERING
            .help("never return an older revision than before, even from another member"),
        flag::EXPERIMENTAL_LEASING_PREFIX
            .help("key prefix for ownership records; a proxy serves the keys it owns from memory"),
        flag::EXPERIMENTAL_ENABLE_GRPC_LOGGING
            .help("log all requests and replies, except those with passwords"),
        flag::DEBUG.help("log more details"),
    ],
    action: Action::Run(grpc::start),
    ..Command::NEW
};

const LISTEN_ADDR: Flag = flag::LISTEN_ADDR.help("HOST:PORT for clients").default("127.0.0.1:23790");
const ENDPOINTS: Flag =
    flag::ENDPOINTS.help("addresses of members, separated by commas").default("127.0.0.1:2379");
const DISCOVERY_SRV: Flag =
    flag::DISCOVERY_SRV.help("DNS domain whose SRV records name the members, in place of --endpoints");
const DISCOVERY_SRV_NAME: Flag =
    flag::DISCOVERY_SRV_NAME.help("suffix of the service in SRV records, as in etcd-client-ssl-SUFFIX");
const INSECURE_DISCOVERY: Flag =
    flag::INSECURE_DISCOVERY.help("accept discovered endpoints without TLS, and do not validate endpoints");
