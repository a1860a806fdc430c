//! Examines a member's free space, clock, peer port, addresses and settings. This may block.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use advice::{advice, mainstay};
use doctor::{Action, Finding, Kind, Step, Weight};
use node::Summary;
use proto::etcdserverpb as pb;
use types::MemberId;
use usertext::escape::{shell_path, shell_word};
use vfs::{Disk, RealDisk};

use super::{
    restart::{NextStart, of_displaced},
    usage::PeerUsages,
};
use crate::{backups::Known, membership::peer_port::Exposure};

/// Room for the next two segments of the log.
const LOG_BYTES: u64 = 128 << 20;
/// Raft needs no clock. Backups call a minute late.
const DRIFT_MAX: Duration = Duration::from_secs(30);
/// What a member advertises if no flag says otherwise. Many members are restarted without the flag.
const DEFAULT_URL: &str = "http://localhost:2380";

/// What is examined.
pub(crate) struct Own {
    exposure: Arc<Exposure>,
    advertised_peer_urls: Vec<String>,
    snap_dir: PathBuf,
    wal_dir: PathBuf,
    ignored: Vec<config::Ignored>,
    backup: Option<Arc<Known>>,
    usages: PeerUsages,
    pub(super) next_start: NextStart,
    /// Whether this member compacts when it leads.
    pub(super) compacts: bool,
}

impl Own {
    pub(crate) fn new(
        exposure: Arc<Exposure>,
        usages: PeerUsages,
        next_start: NextStart,
        config: &node::Config,
        ignored: &[config::Ignored],
        backup: Option<Arc<Known>>,
    ) -> Own {
        Own {
            exposure,
            advertised_peer_urls: config.advertise_peer_urls.clone(),
            snap_dir: config.snap_dir(),
            wal_dir: config.wal_dir(),
            ignored: ignored.to_vec(),
            backup,
            usages,
            next_start,
            compacts: !matches!(config.auto_compaction, node::AutoCompaction::Off),
        }
    }

    /// The findings, without the affected member.
    pub(super) fn examine(&self, summary: &Summary, members: &[pb::Member]) -> Vec<Finding> {
        let mut found = Vec::new();
        let listed = members.iter().find(|member| member.id == summary.member_id.0);

        found.extend(node::displaced_file(&self.snap_dir, &self.wal_dir).as_deref().map(of_displaced));
        if members.len() != 1 {
            let urls = listed.map_or(&self.advertised_peer_urls, |listed| &listed.peer_ur_ls);
            found.extend(self.usages.examine(urls, summary.leader().is_some()));
        }
        if summary.auth_enabled() {
            found.extend(self.exposure.admits().finding(String::new(), members.len() == 1));
        }
        // A defragmentation, and a snapshot from the leader, need a second copy of the database.
        let database_bytes = fs::metadata(self.snap_dir.join("db")).map_or(0, |file| file.len());
        let of_database = of_free_space(&self.snap_dir, database_bytes + LOG_BYTES);
        found.extend(of_database.or_else(|| of_free_space(&self.wal_dir, LOG_BYTES)));
        found.extend(summary.outrun().into_iter().map(of_outrun));
        found.extend(self.ignored.iter().map(of_ignored));
        found.extend(
            self.backup.as_ref().and_then(|backup| backup.loosely_shared()).as_deref().map(of_sharing),
        );
        let peers = members.iter().map(|member| MemberId(member.id)).filter(|id| *id != summary.member_id);
        found.extend(peers.filter_map(peer::clock_drift).min().and_then(of_drift));
        found.extend(listed.and_then(|listed| of_peer_urls(listed, &self.advertised_peer_urls)));
        found
    }
}

fn of_free_space(dir: &Path, needed: u64) -> Option<Finding> {
    let free = RealDisk.free_bytes(dir).ok().filter(|free| *free < needed)?;
    Some(Finding {
        kind: Kind::DiskFilling,
        weight: Weight::Warn,
        what: format!("the disk has {} MiB free, and should have {}", free >> 20, needed >> 20),
        at: Vec::new(),
        why: "on a full disk writes are refused, and the database cannot be defragmented".into(),
        next: advice!("free space on the disk of {}, or grow it; no restart is needed", shell_path(dir)),
        cure: vec![Step::of(Action::FixDisk)],
    })
}

pub(super) fn of_full_disk() -> Finding {
    Finding {
        kind: Kind::DiskFull,
        weight: Weight::Fail,
        what: "the disk is full, and writes are refused".into(),
        at: Vec::new(),
        why: "once its reserve is used up, the member stores nothing and does not count for the quorum"
            .into(),
        next: "free space on the disks of its data directory and its log, or grow them; no restart is needed"
            .into(),
        cure: vec![Step::of(Action::FixDisk)],
    }
}

fn of_outrun(member: MemberId) -> Finding {
    Finding {
        kind: Kind::CatchUpLimited,
        weight: Weight::Fail,
        what: format!("member {member} needs another database, because clients write faster than it catches up"),
        at: Vec::new(),
        why: "the leader keeps those writes up to the size of the database or 1 GiB, in at most half of its free disk space. Until they fit, the member serves no clients and does not count for the quorum".into(),
        next: "write less until the member has caught up, give it a faster link or disk, or free space on the leader's disk".into(),
        cure: Vec::new(),
    }
}

/// `drift` is the smallest difference from a peer.
fn of_drift(drift: Duration) -> Option<Finding> {
    (drift > DRIFT_MAX).then(|| Finding {
        kind: Kind::Clock,
        weight: Weight::Warn,
        what: format!("the member's clock is {} seconds from those of its peers", drift.as_secs()),
        at: Vec::new(),
        why: "backups get wrong times or seem late, and certificates and tokens are judged wrongly".into(),
        next: "set the machine's clock, for example with `timedatectl set-ntp true`; no restart is needed"
            .into(),
        cure: vec![Step::of(Action::FixClock)],
    })
}

fn of_sharing(dir: &Path) -> Finding {
    let dir = shell_path(dir);
    Finding {
        kind: Kind::BackupShared,
        weight: Weight::Warn,
        what: "the group of the backup's directory can read the backup".into(),
        at: Vec::new(),
        why: "the directory is not set up for sharing, so its group may have other users than the members"
            .into(),
        next: advice!("if the group is meant, `chmod 2770 {dir}`; otherwise `chmod -R go= {dir}`"),
        cure: Vec::new(),
    }
}

fn of_ignored(ignored: &config::Ignored) -> Finding {
    Finding {
        kind: Kind::SettingIgnored,
        weight: Weight::Warn,
        what: ignored.what.clone(),
        at: Vec::new(),
        why: "the member runs without the protection that the setting should give".into(),
        next: ignored.next.as_str().into(),
        cure: vec![Step::of(Action::FixSettings)],
    }
}

/// After the first start the flag has no effect, so a member that was restored with the wrong URL runs well until others
/// try to reach it.
fn of_peer_urls(listed: &pb::Member, advertised: &[String]) -> Option<Finding> {
    if advertised == [DEFAULT_URL] || listed.peer_ur_ls.iter().any(|url| advertised.contains(url)) {
        return None;
    }
    let advertised = advertised.join(",");
    Some(Finding {
        kind: Kind::WrongPeerUrl,
        weight: Weight::Warn,
        what: format!(
            "the cluster lists this member at other peer URLs than it advertises: {}, not {advertised}",
            listed.peer_ur_ls.join(",")
        ),
        at: Vec::new(),
        why: "other members connect to the URLs in the list".into(),
        next: advice!(
            "if the list is wrong, run `{}`; otherwise correct `--initial-advertise-peer-urls`",
            mainstay!("etcdctl member update {:x} --peer-urls {}", listed.id, shell_word(&advertised))
        ),
        cure: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_has_both_answers() {
        let listed = pb::Member { peer_ur_ls: vec!["http://a:2380".into()], ..pb::Member::default() };
        let advertising = |url: &str| of_peer_urls(&listed, &[url.to_owned()]);
        for (well, unwell, kind) in [
            (of_drift(DRIFT_MAX), of_drift(2 * DRIFT_MAX), Kind::Clock),
            (of_free_space(Path::new("."), 0), of_free_space(Path::new("."), u64::MAX), Kind::DiskFilling),
            (
                advertising("http://a:2380").or(advertising(DEFAULT_URL)),
                advertising("http://a:2480"),
                Kind::WrongPeerUrl,
            ),
        ] {
            assert_eq!((well.is_none(), unwell.map(|finding| finding.kind)), (true, Some(kind)));
        }
    }
}
