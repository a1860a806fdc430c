//! Decides how to recover a cluster from its survivors. This module does no I/O.

use std::collections::BTreeSet;

use advice::{advice, mainstay};
use etcdutl::Survivor;

use super::source::Live;
use crate::fail::{Done, Failed};

/// The way to recover, from [`judge`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// More than half of the members are left. They only need to be started, and nothing is lost.
    Start,
    /// Running members must be stopped first, because only their directories show where their logs end.
    Stop,
    /// One survivor becomes a new cluster.
    Renew {
        /// Its index in the list of survivors.
        chosen: usize,
    },
}

/// The name of a member, or its id if it has no name yet.
pub(super) fn label(name: &str, id: &str) -> String {
    if name.is_empty() { id.to_owned() } else { name.to_owned() }
}

/// The ids of all voters according to the newest survivor, and the ids of the surviving voters.
pub(super) fn voters(left: &[Survivor], live: &[Live]) -> (BTreeSet<String>, BTreeSet<String>) {
    let newest = left.iter().max_by_key(|survivor| survivor.last());
    let of_files = newest.map(|newest| {
        let voters = newest.members.iter().filter(|member| !member.learner && !member.outside);
        voters.map(|member| member.id.clone()).collect::<BTreeSet<_>>()
    });
    let all = of_files.or_else(|| live.first().map(|live| live.voters.iter().cloned().collect()));
    let all = all.unwrap_or_default();
    // A member cannot start with damaged files.
    let whole = left.iter().filter(|survivor| survivor.damage.is_empty());
    let present = whole.map(|survivor| &survivor.id).chain(live.iter().map(|live| &live.id));
    let left = present.filter(|id| all.contains(*id)).cloned().collect();
    (all, left)
}

/// The longer log of two foundings is not the better one, so only the user can choose.
fn check_one_founding(left: &[Survivor]) -> Done<()> {
    if !left.iter().any(|one| left.iter().any(|other| one.is_of_other_founding(other))) {
        return Ok(());
    }
    let foundings: BTreeSet<&String> = left.iter().filter_map(|one| one.founding.as_ref()).collect();
    let describe = |one: &Survivor| {
        format!("{} (keys: {}, revision: {})", label(&one.name, &one.id), one.keys, one.revision)
    };
    let side = |founding: &String| {
        let members = left.iter().filter(|one| one.founding.as_ref() == Some(founding));
        format!("founding {founding} has {}", members.map(describe).collect::<Vec<_>>().join(" and "))
    };
    let sides = foundings.into_iter().map(side).collect::<Vec<_>>().join("; ");
    let next = "decide which data to keep, and run this command with the members of that founding only. Members that started empty have none of the earlier keys, even if their revision is higher";
    Err(Failed::new(format!("the cluster was created more than once, with different data: {sides}"))
        .next(next))
}

/// Chooses the way to recover.
///
/// # Errors
/// When the survivors belong to different clusters or foundings, or the cluster has a leader.
pub(super) fn judge(left: &[Survivor], live: &[Live]) -> Done<Verdict> {
    let clusters: BTreeSet<&String> =
        left.iter().map(|survivor| &survivor.cluster).chain(live.iter().map(|live| &live.cluster)).collect();
    if clusters.len() > 1 {
        let ids: Vec<&str> = clusters.into_iter().map(String::as_str).collect();
        return Err(Failed::new(format!("these are members of different clusters: {}", ids.join(", ")))
            .next("specify members of one cluster only"));
    }
    check_one_founding(left)?;
    if let Some(member) = live.iter().find(|live| live.has_leader) {
        let name = label(&member.name, &member.id);
        return Err(Failed::new(format!("{name} has a leader: the cluster works, and needs no recovery"))
            .next(advice!("`{}` shows which members are missing", mainstay!("status"))));
    }
    let (all, present) = voters(left, live);
    if present.len() * 2 > all.len() {
        return Ok(Verdict::Start);
    }
    if !live.is_empty() {
        return Ok(Verdict::Stop);
    }
    // Reversed, so that the first of several equal survivors is chosen.
    let chosen = (0..left.len()).rev().max_by_key(|at| left[*at].last());
    chosen
        .map(|chosen| Verdict::Renew { chosen })
        .ok_or_else(|| Failed::new("nothing is left to choose from"))
}

#[cfg(test)]
pub(super) use self::tests::survivor;

#[cfg(test)]
mod tests {
    use etcdutl::Peer;

    use super::*;

    pub(in super::super) fn survivor(number: u32, last: (u64, u64)) -> Survivor {
        let peer = |n: u32| Peer {
            id: format!("{n}"),
            name: format!("m{n}"),
            peer_urls: vec![format!("http://10.0.0.{n}:2380")],
            client_urls: vec![format!("http://10.0.0.{n}:2379")],
            ..Peer::default()
        };
        Survivor {
            data_dir: format!("/data/{number}"),
            id: number.to_string(),
            name: format!("m{number}"),
            cluster: "c".into(),
            members: (1..=5).map(peer).collect(),
            terms: vec![(1, 3), last],
            ..Survivor::default()
        }
    }

    #[test]
    fn the_newest_log_counts() {
        let left = [survivor(1, (4, 90)), survivor(2, (5, 20))];
        assert_eq!(judge(&left, &[]).unwrap(), Verdict::Renew { chosen: 1 }, "the term comes first");
        let equal = [survivor(1, (5, 20)), survivor(2, (5, 20))];
        assert_eq!(judge(&equal, &[]).unwrap(), Verdict::Renew { chosen: 0 });
    }

    #[test]
    fn a_majority_needs_no_recovery() {
        let left = [1, 2, 3].map(|number| survivor(number, (5, 20)));
        assert_eq!(judge(&left, &[]).unwrap(), Verdict::Start);
        let twice = [1, 1, 2].map(|number| survivor(number, (5, 20)));
        assert!(matches!(judge(&twice, &[]).unwrap(), Verdict::Renew { .. }), "a copy has no vote");
        let mut damaged = left.clone();
        damaged[2].damage = "its log is damaged".into();
        assert!(matches!(judge(&damaged, &[]).unwrap(), Verdict::Renew { .. }), "it cannot start");
        let mut removed = left;
        removed.iter_mut().for_each(|survivor| survivor.members[2].outside = true);
        assert!(matches!(judge(&removed, &[]).unwrap(), Verdict::Renew { .. }), "two of four");
    }

    #[test]
    fn a_restored_member_that_never_served_belongs_only_to_a_founding_of_its_snapshot() {
        let judged = |foundings: [&str; 3]| {
            let of = |(number, founding): (u32, &str)| Survivor {
                founding: Some(founding.to_owned()),
                ..survivor(number, (5, 20))
            };
            judge(&(1..).zip(foundings).map(of).collect::<Vec<_>>(), &[])
                .map_err(|failed| failed.text().to_owned())
        };
        let (new, restored) = ("00000000aa000000", "00000000aa00002a");
        assert_eq!(judged(["restored-00002a", restored, restored]), Ok(Verdict::Start));
        for others in [new, "empty", "restored-00002b"] {
            assert!(
                judged(["restored-00002a", others, others]).unwrap_err().contains("created more than once")
            );
        }
    }

    #[test]
    fn members_that_run_are_asked_first() {
        let live = Live { id: "3".into(), cluster: "c".into(), name: "m3".into(), ..Live::default() };
        let left = [survivor(1, (5, 20))];
        assert_eq!(judge(&left, std::slice::from_ref(&live)).unwrap(), Verdict::Stop);
        let works = Live { has_leader: true, ..live.clone() };
        assert!(judge(&left, &[works]).unwrap_err().text().contains("m3 has a leader"));
        let other = Live { cluster: "d".into(), ..live };
        assert!(judge(&left, &[other]).unwrap_err().text().contains("different clusters: c, d"));
    }
}
