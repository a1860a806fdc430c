//! The table. After a change, `UPDATE_DOCS=1 cargo test -p routes` writes `docs/routes.md`.

use crate::{Access, Port, Program, Row};

macro_rules! table {
    ($($name:ident: $program:ident [$($port:ident),+] $method:literal $path:literal => $access:ident, $about:literal;)+) => {
        /// A route with a row in the table.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Route {
            $(#[doc = $about] $name,)+
        }

        impl Route {
            /// All routes, in the order of the manual.
            pub const ALL: &[Route] = &[$(Route::$name),+];

            /// Its row.
            pub const fn row(self) -> Row {
                match self {
                    $(Route::$name => Row {
                        program: Program::$program,
                        ports: &[$(Port::$port),+],
                        method: $method,
                        path: $path,
                        access: Access::$access,
                        about: $about,
                    },)+
                }
            }
        }
    };
}

table! {
    Gateway: Member [Client] "POST" "/v3/" => AsTheCall,
        "the API as JSON. Only a token identifies the user";
    GatewayBeta: Member [Client] "POST" "/v3beta/" => AsTheCall,
        "the same";
    Metrics: Member [Client, Metrics] "GET" "/metrics" => AnyoneInPart,
        "counts, sizes and durations; ids of members, of the encryption key and of findings; when certificates expire. Reserved: the names of the prefixes and users that have limits";
    Health: Member [Client, Metrics] "GET" "/health" => Anyone,
        "whether the member is healthy, and why not";
    Live: Member [Client, Metrics] "GET" "/livez" => Anyone,
        "whether the member is alive";
    LiveCheck: Member [Client, Metrics] "GET" "/livez/" => Anyone,
        "one of these checks";
    Ready: Member [Client, Metrics] "GET" "/readyz" => Anyone,
        "whether the member is ready";
    ReadyCheck: Member [Client, Metrics] "GET" "/readyz/" => Anyone,
        "one of these checks";
    Version: Member [Client, Peer] "GET" "/version" => Anyone,
        "the versions of member, cluster and storage";
    Vars: Member [Client] "GET" "/debug/vars" => AnyoneInPart,
        "Raft's status, and the command line without passwords. Reserved: the values of the `--backup-` flags";
    CommandLine: Member [Client] "GET" "/debug/pprof/cmdline" => AnyoneInPart,
        "with `--enable-pprof`: the same command line";
    Profiles: Member [Client] "GET" "/debug/pprof/" => Anyone,
        "with `--enable-pprof`: threads and memory of the process";
    Top: Member [Client] "GET" "/mainstay/top" => AnyoneInPart,
        "rates and durations of calls. Reserved: busy keys, clients and slow watchers";
    Space: Member [Client] "GET" "/mainstay/space" => AsTheCall,
        "the number and size of the keys in a range; judged as a read of that range";
    Usage: Member [Client] "GET" "/mainstay/usage" => AsTheCall,
        "the largest children of a prefix, with their history; only keys that the caller may read are counted";
    Quotas: Member [Client] "GET" "/mainstay/quotas" => AsTheCall,
        "limits and their use: those of the caller, and of prefixes that the caller may read";
    Events: Member [Client] "GET" "/mainstay/events" => Anyone,
        "recent elections and failures of members";
    Record: Member [Client] "GET" "/mainstay/record" => Anyone,
        "all events that the member keeps, and a week of its metrics; they name neither keys nor clients";
    Report: Member [Client] "GET" "/mainstay/report" => Anyone,
        "the member's figures, own findings and request limits, with short digests of the backup's settings. With `?fresh` it checks its files first";
    Findings: Member [Client] "GET" "/mainstay/findings" => Anyone,
        "the problems of the cluster, with their cures; they name neither keys nor clients";
    Authorities: Member [Client] "GET" "/mainstay/authorities" => Anyone,
        "the authorities that the member trusts, and those that have signed its certificate and its clients'";
    Trust: Member [Client] "GET" "/mainstay/trust" => ReaderOfAll,
        "the member's authorities and revocation lists, and the names and addresses of its recent clients";
    Backup: Member [Client] "GET" "/mainstay/backup" => Anyone,
        "whether the backup can be restored, without its location and the full texts of errors";
    Backups: Member [Client] "GET" "/mainstay/backups" => ReaderOfAll,
        "with `--backup-to`: location, contents and errors of the backups";
    Series: Member [Client] "GET" "/mainstay/series" => Anyone,
        "half an hour of the member's metrics";
    Encryption: Member [Client] "GET" "/mainstay/encryption" => Anyone,
        "the id of the key in use, and the progress of a rotation";
    Rotate: Member [Client] "POST" "/mainstay/encryption/rotate" => Root,
        "starts a rotation of the data key";
    PeerPort: Member [Client] "GET" "/mainstay/peer-port" => Anyone,
        "whom the peer port admits, for `mainstay doctor`";
    Placement: Member [Client] "GET" "/mainstay/placement" => Anyone,
        "the zones and leader priorities of the members, and their round trips to a quorum";
    HoldLeader: Member [Client] "POST" "/mainstay/placement/hold" => Root,
        "keeps the leader from handing over to a better member, for `?seconds=N`";
    UiRoot: Member [Client] "GET" "/" => Anyone,
        "with `--ui`: redirects to `/ui/`";
    UiRedirect: Member [Client] "GET" "/ui" => Anyone,
        "with `--ui`: redirects to `/ui/`";
    UiFiles: Member [Client] "GET" "/ui/" => Anyone,
        "with `--ui`: the files of the web page";
    UiCalls: Member [Client] "POST" "/ui/api/" => AsTheCall,
        "with `--ui`: logins and reading calls of the page";
    UiCluster: Member [Client] "GET" "/ui/data/cluster" => Anyone,
        "with `--ui`: figures and events of all members";
    UiChecks: Member [Client] "GET" "/ui/data/checks" => Anyone,
        "with `--ui`: the doctor's findings about them";
    UiHistory: Member [Client] "GET" "/ui/data/history" => Anyone,
        "with `--ui`: half an hour of the metrics of all members";
    UiIncidents: Member [Client] "GET" "/ui/data/incidents" => Anyone,
        "with `--ui`: the incidents of the cluster, and a week of the metrics of all members";
    UiBackups: Member [Client] "GET" "/ui/data/backups" => ReaderOfAll,
        "with `--ui`: location, contents and errors of the backups";
    Members: Member [Peer] "GET" "/members" => Anyone,
        "ids, names and URLs of the cluster and its members";
    Probing: Member [Peer] "GET" "/raft/probing" => Anyone,
        "the time";
    Downgrade: Member [Peer] "GET" "/downgrade/enabled" => Anyone,
        "whether a downgrade is enabled";
    Confirm: Member [Peer] "GET" "/mainstay/confirm" => Anyone,
        "whether this member has sent a certain request";
    Standing: Member [Peer] "GET" "/mainstay/standing" => Anyone,
        "the member's zone and leader priority, and its round trip to a quorum";
    PeerTrust: Member [Peer] "GET" "/mainstay/trusted" => Anyone,
        "hashes of the member's authorities and revocations, which the others compare with theirs";
    Promote: Member [Peer] "POST" "/members/promote/" => NotAUser,
        "promotes a learner; with authentication it also needs a token of root";
    Raft: Member [Peer] "POST" "/raft" => NotAUser,
        "takes a message of Raft, which can change any data";
    RaftSnapshot: Member [Peer] "POST" "/raft/snapshot" => NotAUser,
        "takes a database that replaces the member's";
    RaftStream: Member [Peer] "GET" "/raft/stream/" => Member,
        "Raft's messages for a member, with all new writes";
    RenewLease: Member [Peer] "POST" "/leases" => Member,
        "renews a lease";
    LeaseKeys: Member [Peer] "POST" "/leases/internal" => Member,
        "the remaining time of a lease, and the names of its keys";
    Hash: Member [Peer] "GET" "/members/hashkv" => Member,
        "the hash of all keys at a revision";
    Facts: Member [Peer] "GET" "/mainstay/facts" => Member,
        "the member's figures and events, for the web page of the others";
    PeerSeries: Member [Peer] "GET" "/mainstay/series" => Member,
        "half an hour of its metrics, for the same purpose";
    PeerRecord: Member [Peer] "GET" "/mainstay/record" => Member,
        "all its events and a week of its metrics, for the same purpose";
    RepairEntries: Member [Peer] "POST" "/mainstay/repair/entries" => MemberAlways,
        "entries of the log, decrypted, for a member that repairs its files";
    RepairDatabase: Member [Peer] "GET" "/mainstay/repair/database" => MemberAlways,
        "the whole database, decrypted, with the hashes of all passwords, for the same purpose";
    ProxyMemberMetrics: Proxy [Client, Metrics] "GET" "/metrics" => Anyone,
        "the metrics of a member, fetched with the proxy's certificate";
    ProxyMetrics: Proxy [Client, Metrics] "GET" "/proxy/metrics" => Anyone,
        "the proxy's own metrics";
    ProxyClusterHealth: Proxy [Client, Metrics] "GET" "/health" => Anyone,
        "whether the cluster answers";
    ProxyHealth: Proxy [Client, Metrics] "GET" "/proxy/health" => Anyone,
        "whether the proxy answers";
    ProxyProfiles: Proxy [Client] "GET" "/debug/pprof/" => Anyone,
        "with `--enable-pprof`: threads, memory and command line of the proxy";
    LocalRoot: Ui [Client] "GET" "/" => Anyone,
        "redirects to `/ui/`";
    LocalFiles: Ui [Client] "GET" "/ui/" => Anyone,
        "the files of the web page";
    LocalCalls: Ui [Client] "POST" "/ui/api/" => TokenHolder,
        "reading calls of the page, with the command's credentials";
    LocalData: Ui [Client] "GET" "/ui/data/" => TokenHolder,
        "figures, findings, charts and backups";
    LocalUsage: Ui [Client] "GET" "/mainstay/usage" => TokenHolder,
        "the largest children of a prefix";
    LocalTop: Ui [Client] "GET" "/mainstay/top" => TokenHolder,
        "the load of the leader";
    FleetPage: Fleet [Client] "GET" "/" => Anyone,
        "the state and the problems of each cluster";
    FleetJson: Fleet [Client] "GET" "/fleet.json" => Anyone,
        "the same as JSON";
    FleetDiscovery: Fleet [Client] "GET" "/discovery" => Anyone,
        "the addresses of all members, for Prometheus";
    FleetStyle: Fleet [Client] "GET" "/style.css" => Anyone,
        "a file of the page";
    FleetScript: Fleet [Client] "GET" "/page.js" => Anyone,
        "a file of the page";
    FleetIcon: Fleet [Client] "GET" "/icon.svg" => Anyone,
        "a file of the page";
}
