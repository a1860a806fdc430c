//! Which zones a cluster may lose, and whether its leader is near its quorum.

use std::collections::BTreeMap;

use advice::{advice, mainstay};
use cmdline::text::shown;

use crate::{Finding, Id, Kind, Placement, PlacementReport, Quorum, Seen, Step, Weight};

/// A zone with voting members.
pub struct Zone<'a> {
    /// Its name, as the members report it.
    pub name: &'a str,
    /// Its voting members.
    pub members: Vec<&'a Seen>,
    /// Whether the voters that serve now, and are known to be elsewhere, are a quorum.
    pub may_be_lost: bool,
}

/// The members of a cluster with their reports.
#[derive(Clone, Copy)]
pub struct Layout<'a> {
    /// All members.
    pub seen: &'a [Seen],
}

impl<'a> Layout<'a> {
    /// The member's own report.
    pub fn report_of(self, member: &'a Seen) -> Option<&'a PlacementReport> {
        member.report()?.placement.as_ref()
    }

    /// Where a member runs, by its own report, or else by what the others remember.
    pub fn placement_of(self, member: &'a Seen) -> Option<&'a Placement> {
        [member].into_iter().chain(self.seen).find_map(|one| self.report_of(one)?.members.get(&Id(member.id)))
    }

    fn zone_of(self, member: &'a Seen) -> Option<&'a str> {
        Some(self.placement_of(member)?.zone.as_str()).filter(|zone| !zone.is_empty())
    }

    fn voters(self) -> impl Iterator<Item = &'a Seen> {
        self.seen.iter().filter(|one| !one.learner)
    }

    /// The zones by name; empty if no voter has one.
    pub fn zones(self) -> Vec<Zone<'a>> {
        let mut members: BTreeMap<&str, Vec<&Seen>> = BTreeMap::new();
        for one in self.voters() {
            if let Some(zone) = self.zone_of(one) {
                members.entry(zone).or_default().push(one);
            }
        }
        let quorum = Quorum::of(self.seen);
        let zone = |(name, members): (&'a str, Vec<&'a Seen>)| {
            let survives =
                |one: &&'a Seen| quorum.counts_on(one) && self.zone_of(one).is_some_and(|zone| zone != name);
            Zone { name, members, may_be_lost: self.voters().filter(survives).count() >= quorum.needed }
        };
        members.into_iter().map(zone).collect()
    }

    /// Checks the zones and the leader's distance.
    pub fn findings(self) -> Vec<Finding> {
        let mut found = self.of_zones();
        found.extend(self.of_leader());
        found
    }

    fn of_zones(self) -> Vec<Finding> {
        let Quorum { voters, needed, .. } = Quorum::of(self.seen);
        let zones = self.zones();
        // A cluster with fewer members cannot lose any, which is a finding of its own.
        if zones.is_empty() || voters < 3 {
            return Vec::new();
        }
        let is_vital = |zone: &&Zone<'_>| voters - zone.members.len() < needed;
        let vital = |zone: &Zone<'_>| Finding {
            kind: Kind::Zones,
            weight: Weight::Warn,
            what: format!(
                "zone {} has {} of the {voters} voting members",
                shown(zone.name.as_bytes()),
                zone.members.len()
            ),
            at: zone.members.iter().map(|one| one.label()).collect(),
            why: "if that zone is lost, the others have no quorum, and the cluster stops".into(),
            next: advice!(
                "spread the members over three zones: run `{}` \
                 in another zone, then `{}`",
                mainstay!("server --join ADDRESS --zone ZONE --data-dir DIRECTORY"),
                mainstay!(
                    "member remove {}",
                    zone.members.last().map(|one| one.argument(self.seen)).unwrap_or_default()
                )
            ),
            cure: Vec::new(),
        };
        let mut found: Vec<Finding> = zones.iter().filter(is_vital).map(vital).collect();
        let is_unplaced = |one: &&'a Seen| one.status.is_ok() && self.zone_of(one).is_none();
        found.extend(self.voters().filter(is_unplaced).map(|one| Finding {
            kind: Kind::Zones,
            weight: Weight::Note,
            what: "the member has no zone, although others have one".into(),
            at: vec![one.label()],
            why: "it may be in any zone, so it does not count when a zone is lost".into(),
            next: "start it with `--zone`; a member that runs etcd cannot have one".into(),
            cure: Vec::new(),
        }));
        found
    }

    fn of_leader(self) -> Option<Finding> {
        let leader_id = Quorum::of(self.seen).leader?;
        let leader = self.voters().find(|one| one.id == leader_id)?;
        let limit = self.report_of(leader)?.warning_round_trip_ms;
        let round_trip = |one: &'a Seen| self.placement_of(one)?.quorum_round_trip_ms;
        let distance = round_trip(leader).filter(|distance| *distance > limit)?;
        let accept = format!(
            "If the distance is intended, start the members with `--warning-quorum-round-trip={:.0}ms`",
            (distance * 1.25).ceil()
        );
        let answering = self.voters().filter(|one| one.status.is_ok());
        let nearest =
            answering.filter_map(|one| Some((round_trip(one)?, one))).min_by(|a, b| a.0.total_cmp(&b.0));
        let nearest = nearest.filter(|(nearest, _)| *nearest <= limit);
        let lead = |one: &Seen| Step::run(["member", "lead", &one.argument(self.seen)]);
        let next = match nearest {
            Some((nearest, one)) => advice!(
                "`{}` moves the leadership to a member that is {nearest:.1} ms from its quorum; it \
                 stays there unless another member has a higher `--leader-priority`. {accept}",
                mainstay!("member lead {}", one.argument(self.seen))
            ),
            None => advice!("place a majority of the members closer together. {accept}"),
        };
        Some(Finding {
            kind: Kind::LeaderFar,
            weight: Weight::Warn,
            what: format!("the leader is {distance:.0} ms from its quorum"),
            at: vec![leader.label()],
            why: "every write and every linearizable read takes at least that long".into(),
            next,
            cure: nearest.iter().map(|(_, one)| lead(one)).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ranked,
        seen::samples::{members, report},
    };

    /// Members m1, m2 and so on, with these zones and round trips. m1 leads.
    fn cluster(places: &[(&str, f64)]) -> Vec<Seen> {
        let ids = 1..=places.len() as u64;
        let placement = |(id, (zone, distance)): (u64, &(&str, f64))| {
            (
                Id(id),
                Placement { zone: (*zone).into(), leader_priority: 0, quorum_round_trip_ms: Some(*distance) },
            )
        };
        let mut seen = members(&"u".repeat(places.len()));
        let own = PlacementReport {
            id: Id(1),
            members: ids.zip(places).map(placement).collect(),
            warning_round_trip_ms: 10.0,
            ..PlacementReport::default()
        };
        report(&mut seen[0]).placement = Some(own);
        seen
    }

    fn losable(seen: &[Seen]) -> String {
        Layout { seen }.zones().iter().filter(|zone| zone.may_be_lost).map(|zone| zone.name).collect()
    }

    fn titles(seen: &[Seen]) -> Vec<String> {
        ranked(Layout { seen }.findings()).iter().map(Finding::title).collect()
    }

    #[test]
    fn a_zone_may_be_lost_only_if_a_quorum_is_known_to_be_up_elsewhere() {
        let mut seen = cluster(&[("a", 1.0), ("b", 1.0), ("c", 60.0)]);
        assert_eq!(losable(&seen), "abc");
        assert_eq!(titles(&seen), [""; 0]);
        for states in ["ud", "uc", "us", "uh", "u?"] {
            seen[1] = members(states).remove(1);
            assert_eq!(losable(&seen), "b", "{states}");
        }

        let seen = cluster(&[("a", 1.0), ("b", 1.0), ("", 1.0)]);
        assert_eq!(losable(&seen), "");
        assert_eq!(titles(&seen), ["the member has no zone, although others have one (m3)"]);
        let seen = cluster(&[("", 1.0); 3]);
        assert_eq!(titles(&seen), [""; 0]);
    }

    #[test]
    fn a_zone_with_half_of_the_voters_is_a_finding() {
        let mut seen = cluster(&[("a", 1.0), ("a", 1.0), ("b", 1.0), ("b", 1.0)]);
        assert_eq!((losable(&seen).len(), titles(&seen).len()), (0, 2));
        seen[3].learner = true;
        assert_eq!(losable(&seen), "b");
        assert_eq!(titles(&seen), ["zone a has 2 of the 3 voting members (m1, m2)"]);
    }

    #[test]
    fn a_far_leader_is_a_finding_until_it_is_acknowledged() {
        let mut seen = cluster(&[("", 60.0), ("", 2.0), ("", 1.0)]);
        assert_eq!(titles(&seen), ["the leader is 60 ms from its quorum (m1)"]);
        let next = Layout { seen: &seen }.findings().remove(0).next.encode();
        assert!(next.starts_with("`mainstay member lead m3`") && next.ends_with("=75ms`"), "{next}");
        report(&mut seen[0]).placement.as_mut().unwrap().warning_round_trip_ms = 75.0;
        assert_eq!(titles(&seen), [""; 0]);
    }
}
