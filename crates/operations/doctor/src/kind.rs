//! The table of all kinds of findings. After a change, `UPDATE_DOCS=1 cargo test -p doctor` writes it to
//! `docs/findings.md`.

use serde::{Deserialize, Serialize};

/// How the operator hears of a warning or a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// It is logged and exported, and the cluster is not called healthy.
    Alerts,
    /// The same once two checks in a row have found it, because it is also part of every restart and election.
    AlertsIfLasting,
    /// The same only as a failure. Many clusters live with the warning.
    AlertsIfFailure,
    /// It may be what the operator wants, so only `doctor` and the page Checks show it.
    Advises,
    /// Members cannot see it, or must not publish it.
    FoundByCommands,
    /// Only commands see it, and they do not call the cluster healthy.
    AlertsInCommands,
}

macro_rules! table {
    ($($name:ident $id:literal $urgency:ident $about:literal;)+) => {
        /// What a finding is about. Its id never changes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Kind {
            $(#[doc = $about] #[serde(rename = $id)] $name,)+
            /// A kind that only a later release knows.
            #[serde(rename = "other", other)]
            Other,
        }

        impl Kind {
            /// All kinds with their descriptions, in the order of the manual.
            pub const ALL: &[(Kind, &str)] = &[$((Kind::$name, $about)),+];

            /// The name in metrics, logs and JSON.
            pub fn id(self) -> &'static str {
                match self {
                    $(Kind::$name => $id,)+
                    Kind::Other => "other",
                }
            }

            /// See [`Urgency`].
            pub fn urgency(self) -> Urgency {
                match self {
                    $(Kind::$name => Urgency::$urgency,)+
                    Kind::Other => Urgency::Alerts,
                }
            }
        }
    };
}

table! {
    NoQuorum "no-quorum" AlertsIfLasting "too few members answer, or they have no leader";
    NoLeader "no-leader" AlertsIfLasting "a member has no leader: it is cut off, or the others are down";
    NotServing "not-serving" AlertsIfLasting "a member has started, and waits for a quorum, a database or its encryption key";
    MemberDown "member-down" AlertsIfLasting "a member does not answer, or was never started";
    LeaderDisputed "leader-disputed" AlertsIfLasting "members do not agree on the leader";
    MemberBehind "member-behind" AlertsIfLasting "a member is more than 5,000 entries behind";
    CatchUpLimited "catch-up-limited" Alerts "a member gets one database after another, because the writes during a transfer exceed [the log that the leader keeps for it](limits.md#catching-up)";
    WrongPeerUrl "wrong-peer-url" Alerts "the cluster lists a member at other peer URLs than it advertises";
    MemberRefused "member-refused" AlertsIfLasting "the others send a member no messages, because they do not reach it at its peer URL";
    OtherFounding "other-founding" Alerts "members have [created the cluster again](recover.md#two-clusters), or gone on from old copies, and others still have the earlier data";
    JoinIgnored "join-ignored" Alerts "`--join` names another cluster than the data directory belongs to";
    Corrupt "corrupt" Alerts "members hold different data";
    DatabaseFull "database-full" Alerts "a database has reached its quota, and writes are refused";
    DatabaseFilling "database-filling" Alerts "a database is at 80 % of its quota";
    LimitNear "limit-near" Alerts "a prefix or a user is at 80 % of its limit";
    LimitUnenforced "limit-unenforced" Alerts "a member does not know limits, or a limit cannot be read";
    DiskFilling "disk-filling" Alerts "a disk has less free space than the database's size and 128 MiB";
    DiskStalled "disk-stalled" AlertsIfLasting "a write of the log takes longer than an election timeout, or [the database's disk hangs](failover.md#a-slow-disk)";
    DiskSlow "disk-slow" AlertsIfFailure "the p99 of log syncs is above 10 ms (failure: 25), or that of commits above 25 ms (250)";
    DiskFull "disk-full" Alerts "a member refuses writes, because its disk is full";
    Descriptors "descriptors" Alerts "80 % of the file descriptors are in use";
    Clock "clock" AlertsIfLasting "a member's clock is more than 30 seconds from those of all its peers";
    Backup "backup" Alerts "the backup cannot be restored up to now";
    BackupStopped "backup-stopped" AlertsIfLasting "the cluster had a continuous backup, and [nothing writes it any more](backup.md#end-a-backup)";
    BackupPlaintext "backup-plaintext" Alerts "the store is encrypted, but its backup is not";
    BackupShared "backup-shared" Alerts "a group can read the backup, although its directory is not [set up for that](backup.md#share-a-directory)";
    MemberPlaintext "member-plaintext" Alerts "some members are encrypted, and others are not";
    EncryptionKey "encryption-key" Alerts "the source of a member's key fails, has another key, or a rotation has failed";
    MemberCertificate "member-certificate" Alerts "a member's certificate expires soon, has expired, or is revoked";
    AuthorityCertificate "authority-certificate" Alerts "the same for an authority";
    ClientCertificate "client-certificate" Alerts "the same for a client that was connected in the last hour";
    ApiServerCertificate "apiserver-certificate" Alerts "the same for a certificate that [the API server](apiserver-reference.md#generated-certificates) was given; only its own metrics and log show this";
    ApiServerUnreadable "apiserver-unreadable" Alerts "the API server [cannot list a resource](apiserver-reference.md#unreadable-objects); only its own metrics and log show this";
    ApiServerAddress "apiserver-address" Alerts "two [services](apiserver-reference.md#services) have the same cluster IP or node port; only the API server's metrics and log show this";
    ApiServerMemory "apiserver-memory" Alerts "stored objects have nearly used up [their part](apiserver-reference.md#memory) of the API server's memory; only its own metrics and log show this";
    ApiServerWebhook "apiserver-webhook" Alerts "the API server's last call of [a webhook](apiserver-reference.md#admission) has failed; only its own metrics and log show this";
    TlsFiles "tls-files" Alerts "a member's files for TLS have changed, and cannot be used";
    TrustDiffers "trust-differs" AlertsIfLasting "a member trusts other authorities than the rest, or lacks some of their revocations";
    HandshakesRefused "handshakes-refused" Alerts "20 handshakes of clients in two minutes have failed over a certificate";
    RevocationUnenforced "revocation-unenforced" Advises "a member runs etcd or an earlier release, and knows revocations only from its file";
    SettingIgnored "setting-ignored" Alerts "a setting for encryption, TLS, backups or the emulated version is misspelled, or has no effect";
    SettingsDiffer "settings-differ" Alerts "members have different request limits, quotas, or settings for the backup";
    CertificateUsage "certificate-usage" Alerts "a member's peer certificate lacks a usage, an address or an authority that its peers need";
    RestartUnsafe "restart-unsafe" Alerts "a member's database or log was deleted or replaced, its settings would no longer pass `--check-config`, unknown ones aside, or it still has `--force-new-cluster`";
    LogStalled "log-stalled" Alerts "an output of a member's log accepts no more lines";
    PeerPortOpen "peer-port-open" Alerts "authentication is enabled, but users can pose as members";
    LeaderFar "leader-far" AlertsIfLasting "the leader is more than 10 ms from its quorum";
    MixedReleases "mixed-releases" Alerts "members have run different releases of Mainstay for more than a day";
    Panic "panic" Alerts "a call or a task has panicked";
    LeaderChanges "leader-changes" Alerts "the leader has changed more than five times in 15 minutes; only a note if the changes were asked for";
    Crashed "crashed" Alerts "a member has crashed or was killed more than five times in 15 minutes; a note for one time in the last day";
    ChecksStalled "checks-stalled" Alerts "a member has not finished its checks for two minutes";
    Voters "voters" Advises "there is one voting member, or an even number";
    Zones "zones" Advises "a zone has half of the voting members or more, or a member has no zone";
    MixedVersions "mixed-versions" Advises "members report different versions of etcd";
    WritesSlow "writes-slow" Advises "the p99 latency of the writes of clients is 50 ms or more";
    OldRevisions "old-revisions" Advises "more than a million revisions are not compacted, or 10,000 in a cluster that was never compacted";
    FreeSpace "free-space" Advises "more than half of a large database file is free";
    SpaceHolders "space-holders" FoundByCommands "the prefixes that fill a database";
    SeparateClusters "separate-clusters" AlertsInCommands "the endpoints belong to different clusters";
    LocalAddress "local-address" FoundByCommands "a member advertises an address that only its own machine reaches";
    OpenAccess "open-access" FoundByCommands "clients are served without TLS, or without a login";
    UnsafeRelease "unsafe-release" AlertsInCommands "a member runs a release of etcd that can corrupt data";
    Unchecked "unchecked" AlertsInCommands "something could not be checked";
}

impl Kind {
    /// Whether a finding of this kind says all that one of `other` would.
    pub fn covers(self, other: Kind) -> bool {
        self == other
            || matches!(
                (self, other),
                (Kind::DatabaseFull, Kind::DatabaseFilling)
                    | (Kind::DiskFull, Kind::DiskFilling)
                    | (Kind::NoQuorum, Kind::MemberDown | Kind::NoLeader)
            )
    }
}

#[cfg(test)]
mod tests {
    use std::{env, fs, path::Path};

    use super::*;

    const BEGIN: &str = "<!-- written by UPDATE_DOCS=1 cargo test -p doctor -->\n";
    const END: &str = "<!-- end -->\n";

    fn table() -> String {
        let mut table = "| id | what | alerts |\n|---|---|---|\n".to_owned();
        for (kind, about) in Kind::ALL {
            let alerts = match kind.urgency() {
                Urgency::Alerts => "yes",
                Urgency::AlertsIfLasting => "if two checks in a row find it",
                Urgency::AlertsIfFailure => "as a failure",
                Urgency::Advises => "no",
                Urgency::FoundByCommands => "no: only commands find it",
                Urgency::AlertsInCommands => "yes, but only commands find it",
            };
            table += &format!("| `{}` | {about} | {alerts} |\n", kind.id());
        }
        table
    }

    #[test]
    fn the_manual_is_current() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/findings.md");
        let page = fs::read_to_string(&path).unwrap();
        let (before, rest) = page.split_once(BEGIN).unwrap();
        let (written, after) = rest.split_once(END).unwrap();
        if env::var_os("UPDATE_DOCS").is_some() {
            return fs::write(&path, [before, BEGIN, &table(), END, after].concat()).unwrap();
        }
        assert!(written == table(), "docs/findings.md is outdated: run UPDATE_DOCS=1 cargo test -p doctor");
    }

    #[test]
    fn a_kind_of_a_later_release_alerts() {
        let kind: Kind = serde_json::from_str(r#""not-yet-known""#).unwrap();
        assert_eq!((kind, kind.urgency()), (Kind::Other, Urgency::Alerts));
    }
}
