//! The names and types of the flags. Each command declares its own flags, with a description and a default.

use cmdline::typed::{Bool, Int, List, Period, Repeated, Size, Text};

pub(crate) const ACCEPT_LOSS: Bool = Bool("accept-loss");
pub(crate) const ADD: Bool = Bool("add");
pub(crate) const ANONYMOUS: Bool = Bool("anonymous");
pub(crate) const ASSUME_READABLE: Repeated = Repeated("assume-readable");
/// Also for `mainstay apiserver`.
pub const AT: Text = Text("at");
pub(crate) const BACKUP: Text = Text("backup");
pub(crate) const BEFORE: Text = Text("before");
pub(crate) const BYTES: Text = Text("bytes");
pub(crate) const CACERT: Text = Text("cacert");
pub(crate) const CAS: Bool = Bool("cas");
pub(crate) const CERT: Text = Text("cert");
pub(crate) const CERTS_DIR: Text = Text("certs-dir");
pub(crate) const CHECK_EVERY: Period = Period("check-every");
pub(crate) const CLIENTS: Int = Int("clients");
pub(crate) const COMPRESS: Bool = Bool("compress");
/// Also for `mainstay apiserver`.
pub const CONTEXT: Text = Text("context");
pub(crate) const COUNT: Int = Int("count");
pub(crate) const COUNT_ONLY: Bool = Bool("count");
pub(crate) const DATA_DIR: Text = Text("data-dir");
pub(crate) const DAYS: Int = Int("days");
pub(crate) const DECODE: Bool = Bool("decode");
pub(crate) const DELETION: List = List("deletion");
pub(crate) const DIR: Text = Text("dir");
pub(crate) const DISCOVERY: Bool = Bool("discovery");
pub(crate) const DRY_RUN: Bool = Bool("dry-run");
pub(crate) const EACH: Bool = Bool("each");
pub(crate) const ENCRYPTION_PROVIDER_CONFIG: Text = Text("encryption-provider-config");
pub(crate) const ENCRYPT_TO: Text = Text("encrypt-to");
pub(crate) const ENDPOINTS: List = List("endpoints");
pub(crate) const ETCD_PREFIX: Text = Text("etcd-prefix");
pub(crate) const EXACT: Bool = Bool("exact");
pub(crate) const FILTER: Text = Text("filter");
/// For `mainstay demo`.
pub const FOR: Period = Period("for");
pub(crate) const FORCE: Bool = Bool("force");
pub(crate) const FOR_USER: Text = Text("for-user");
/// Also for `mainstay apiserver`.
pub const FROM: Text = Text("from");
pub(crate) const HOLD: Bool = Bool("hold");
pub(crate) const HTTP_ENDPOINTS: Text = Text("http-endpoints");
pub(crate) const IF_ABSENT: Bool = Bool("if-absent");
pub(crate) const IF_EXISTS: Bool = Bool("if-exists");
pub(crate) const IF_REVISION: Int = Int("if-revision");
pub(crate) const INCLUDE_LEASED: Bool = Bool("include-leased");
pub(crate) const INITIAL_ADVERTISE_PEER_URLS: Text = Text("initial-advertise-peer-urls");
pub(crate) const INITIAL_CLUSTER: Text = Text("initial-cluster");
pub(crate) const INITIAL_CLUSTER_TOKEN: Text = Text("initial-cluster-token");
pub(crate) const INSECURE_SKIP_TLS_VERIFY: Bool = Bool("insecure-skip-tls-verify");
/// Also for `mainstay apiserver`.
pub const INSTANCE_CREDENTIALS: Bool = Bool("instance-credentials");
pub(crate) const INTERVAL: Period = Period("interval");
pub(crate) const IN_FLIGHT: Int = Int("in-flight");
pub(crate) const KEEP: Text = Text("keep");
pub(crate) const KEEP_CERTIFICATE: Bool = Bool("keep-certificate");
pub(crate) const KEEP_COUNT: Int = Int("keep");
pub(crate) const KEEP_REVISIONS: Bool = Bool("keep-revisions");
pub(crate) const KEY: Text = Text("key");
pub(crate) const KEYS: Int = Int("keys");
pub(crate) const KEYS_MAX: Text = Text("keys");
pub(crate) const KEYS_ONLY: Bool = Bool("keys-only");
/// Also for `mainstay apiserver`.
pub const KEY_FILE: Text = Text("key-file");
pub(crate) const KEY_PREFIXES: Repeated = Repeated("prefix");
pub(crate) const KEY_PREFIX: Text = Text("prefix");
/// For `mainstay demo`.
pub const KILL_LEADER_EVERY: Period = Period("kill-leader-every");
/// For `mainstay demo`.
pub const KUBERNETES: Bool = Bool("kubernetes");
pub(crate) const LEASE: Text = Text("lease");
pub(crate) const LEASES: Text = Text("leases");
pub(crate) const LIMIT: Int = Int("limit");
/// Also for `mainstay apiserver`.
pub const LINEAGE: Text = Text("lineage");
pub(crate) const LISTEN: Text = Text("listen");
/// For `mainstay demo`.
pub const LOAD: Int = Int("load");
pub(crate) const LOG: Text = Text("log");
pub(crate) const NAME: Text = Text("name");
pub(crate) const NAMESPACE: Text = Text("namespace");
pub(crate) const NO_BACKUP: Bool = Bool("no-backup");
pub(crate) const NONE: Bool = Bool("none");
/// For `mainstay demo`.
pub const NODES: Int = Int("nodes");
pub(crate) const ONCE: Bool = Bool("once");
pub(crate) const ONLY: List = List("only");
pub(crate) const OTHER_CLUSTER: Bool = Bool("other-cluster");
pub(crate) const OUTPUT: Text = Text("output");
pub(crate) const OFFLINE: Bool = Bool("offline");
pub(crate) const OVERWRITE: Bool = Bool("overwrite");
pub(crate) const PASSWORD: Text = Text("password");
pub(crate) const PASSWORD_FILE: Text = Text("password-file");
pub(crate) const PKCS12: Bool = Bool("pkcs12");
pub(crate) const PLAINTEXT: Bool = Bool("plaintext");
pub(crate) const PLAN: Text = Text("plan");
pub(crate) const PREFIX: Bool = Bool("prefix");
pub(crate) const RATE: Int = Int("rate");
pub(crate) const RELEASE: Bool = Bool("release");
pub(crate) const REQUESTS: Int = Int("requests");
pub(crate) const RESOURCE: List = List("resource");
pub(crate) const RESTART: Bool = Bool("restart");
pub(crate) const RESUME: Bool = Bool("resume");
/// Also for `mainstay apiserver`.
pub const REVISION: Int = Int("revision");
pub(crate) const REPLACED: Bool = Bool("replaced");
pub(crate) const ROLE: List = List("role");
pub(crate) const SCHEDULE: Text = Text("schedule");
pub(crate) const SCRATCH_DIR: Text = Text("scratch-dir");
pub(crate) const SHOW_SECRETS: Bool = Bool("show-secrets");
pub(crate) const SIDE: Int = Int("side");
pub(crate) const SINCE: Text = Text("since");
pub(crate) const SORT: Text = Text("sort");
pub(crate) const STALE: Bool = Bool("stale");
pub(crate) const STATE: Text = Text("state");
/// For `mainstay demo`.
pub const STAY: Bool = Bool("stay");
pub(crate) const STDIN: Bool = Bool("stdin");
pub(crate) const TAKE_OVER: Bool = Bool("take-over");
pub(crate) const TIMEOUT: Period = Period("timeout");
pub(crate) const TO: Text = Text("to");
pub(crate) const TTL_TEXT: Text = Text("ttl");
pub(crate) const UNTIL: Text = Text("until");
pub(crate) const USER: Text = Text("user");
pub(crate) const USERS: Text = Text("users");
pub(crate) const VALUE_SIZE: Size = Size("value-size");
pub(crate) const VOTER: Bool = Bool("voter");
pub(crate) const WAIT: Bool = Bool("wait");
pub(crate) const WAIT_AT_MOST: Period = Period("wait");
pub(crate) const WAL_DIR: Text = Text("wal-dir");
pub(crate) const WATCHES: Text = Text("watches");
pub(crate) const WITHIN: Int = Int("within");
pub(crate) const WRITE_RATE: Text = Text("write-rate");
pub(crate) const WITHOUT: List = List("without");
pub(crate) const YES: Bool = Bool("yes");
