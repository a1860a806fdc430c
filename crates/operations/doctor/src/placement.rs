//! Which zones a cluster may lose, and whether its leader is near its quorum.

use std::collections::BTreeMap;

use cmdline::text::shown;
use serde::{Deserialize, Serialize};

use crate::{Finding, Kind, Quorum, Seen, Weight};

/// Where a member runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Placement {
    /// `--zone`; empty if it has none.
    pub zone: String,
    /// `--leader-priority`.
    pub leader_priority: i64,
    /// Its round trip to a quorum; `None` until it is measured.
    pub quorum_round_trip_ms: Option<f64>,
}

/// What a member knows about its own location and that of the others. Ids are hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlacementReport {
    /// The member that reports.
    pub id: String,
    /// Differs for each start of the member.
    pub start: String,
    /// This member, and the others as they last described themselves. Members that run etcd are missing.
    pub members: BTreeMap<String, Placement>,
    /// The other members that it is connected to.
    pub connected: Vec<String>,
    /// `--warning-quorum-round-trip`.
    pub warning_round_trip_ms: f64,
    /// How much longer it keeps the leadership because an operator has asked for that.
    pub leadership_held_seconds: u64,
}

/// A zone with voting members.
pub struct Zone<'a> {
    /// Its name, as the members report it.
    pub name: &'a str,
    /// Its voting members.
    pub members: Vec<&'a Seen>,
    /// Whether the voters that answer now, and are known to be elsewhere, are a quorum.
    pub may_be_lost: bool,
}

/// The members of a cluster with their reports.
#[derive(Clone, Copy)]
pub struct Layout<'a> {
    /// All members.
    pub seen: &'a [Seen],
    /// The reports of those that have answered.
    pub reports: &'a [PlacementReport],
}

impl<'a> Layout<'a> {
    /// The member's own report.
    pub fn report_of(self, member: &Seen) -> Option<&'a PlacementReport> {
        let id = format!("{:x}", member.id);
        self.reports.iter().find(|report| report.id == id)
    }

    /// Where a member runs, by its own report, or else by what the others remember.
    pub fn placement_of(self, member: &Seen) -> Option<&'a Placement> {
        let id = format!("{:x}", member.id);
        self.report_of(member).into_iter().chain(self.reports).find_map(|report| report.members.get(&id))
    }

    fn zone_of(self, member: &Seen) -> Option<&'a str> {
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
        let needed = Quorum::of(self.seen).needed;
        let zone = |(name, members): (&'a str, Vec<&'a Seen>)| {
            let survives =
                |one: &&Seen| one.status.is_ok() && self.zone_of(one).is_some_and(|zone| zone != name);
            Zone { name, members, may_be_lost: self.voters().filter(survives).count() >= needed }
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
            next: format!(
                "spread the members over three zones: run `mainstay server --join ADDRESS --zone ZONE --data-dir DIRECTORY` \
                 in another zone, then `mainstay member remove {:x}`",
                zone.members.last().map_or(0, |one| one.id)
            ),
        };
        let mut found: Vec<Finding> = zones.iter().filter(is_vital).map(vital).collect();
        let is_unplaced = |one: &&Seen| one.status.is_ok() && self.zone_of(one).is_none();
        found.extend(self.voters().filter(is_unplaced).map(|one| Finding {
            kind: Kind::Zones,
            weight: Weight::Note,
            what: "the member has no zone, although others have one".into(),
            at: vec![one.label()],
            why: "it may be in any zone, so it does not count when a zone is lost".into(),
            next: "start it with `--zone`; a member that runs etcd cannot have one".into(),
        }));
        found
    }

    fn of_leader(self) -> Option<Finding> {
        let leader_id = Quorum::of(self.seen).leader?;
        let leader = self.voters().find(|one| one.id == leader_id)?;
        let limit = self.report_of(leader)?.warning_round_trip_ms;
        let round_trip = |one: &Seen| self.placement_of(one)?.quorum_round_trip_ms;
        let distance = round_trip(leader).filter(|distance| *distance > limit)?;
        let accept = format!(
            "If the distance is intended, start the members with `--warning-quorum-round-trip={:.0}ms`",
            (distance * 1.25).ceil()
        );
        let answering = self.voters().filter(|one| one.status.is_ok());
        let nearest =
            answering.filter_map(|one| Some((round_trip(one)?, one))).min_by(|a, b| a.0.total_cmp(&b.0));
        let next = match nearest.filter(|(nearest, _)| *nearest <= limit) {
            Some((nearest, one)) => format!(
                "`mainstay member lead {:x}` moves the leadership to a member that is {nearest:.1} ms from its quorum; it \
                 stays there unless another member has a higher `--leader-priority`. {accept}",
                one.id
            ),
            None => format!("place a majority of the members closer together. {accept}"),
        };
        Some(Finding {
            kind: Kind::LeaderFar,
            weight: Weight::Warn,
            what: format!("the leader is {distance:.0} ms from its quorum"),
            at: vec![leader.label()],
            why: "every write and every linearizable read takes at least that long".into(),
            next,
        })
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::StatusResponse;

    use super::*;
    use crate::ranked;

    /// Members m1, m2 and so on, with these zones and round trips. m1 leads.
    fn cluster(members: &[(&str, f64)]) -> (Vec<Seen>, Vec<PlacementReport>) {
        let ids = 1..=members.len() as u64;
        let placement = |(id, (zone, distance)): (u64, &(&str, f64))| {
            (
                id.to_string(),
                Placement { zone: (*zone).into(), leader_priority: 0, quorum_round_trip_ms: Some(*distance) },
            )
        };
        let seen = |id| Seen {
            id,
            name: format!("m{id}"),
            learner: false,
            endpoint: String::new(),
            status: Ok(StatusResponse { leader: 1, ..StatusResponse::default() }),
        };
        let report = PlacementReport {
            id: "1".into(),
            members: ids.clone().zip(members).map(placement).collect(),
            warning_round_trip_ms: 10.0,
            ..PlacementReport::default()
        };
        (ids.map(seen).collect(), vec![report])
    }

    fn losable(seen: &[Seen], reports: &[PlacementReport]) -> String {
        Layout { seen, reports }
            .zones()
            .iter()
            .filter(|zone| zone.may_be_lost)
            .map(|zone| zone.name)
            .collect()
    }

    fn titles(seen: &[Seen], reports: &[PlacementReport]) -> Vec<String> {
        ranked(Layout { seen, reports }.findings()).iter().map(Finding::title).collect()
    }

    #[test]
    fn a_zone_may_be_lost_only_if_a_quorum_is_known_to_be_up_elsewhere() {
        let (mut seen, reports) = cluster(&[("a", 1.0), ("b", 1.0), ("c", 60.0)]);
        assert_eq!(losable(&seen, &reports), "abc");
        assert_eq!(titles(&seen, &reports), [""; 0]);
        seen[1].status = Err("down".into());
        assert_eq!(losable(&seen, &reports), "b");

        let (seen, reports) = cluster(&[("a", 1.0), ("b", 1.0), ("", 1.0)]);
        assert_eq!(losable(&seen, &reports), "");
        assert_eq!(titles(&seen, &reports), ["the member has no zone, although others have one (m3)"]);
        let (seen, reports) = cluster(&[("", 1.0); 3]);
        assert_eq!(titles(&seen, &reports), [""; 0]);
    }

    #[test]
    fn a_zone_with_half_of_the_voters_is_a_finding() {
        let (mut seen, reports) = cluster(&[("a", 1.0), ("a", 1.0), ("b", 1.0), ("b", 1.0)]);
        assert_eq!((losable(&seen, &reports).len(), titles(&seen, &reports).len()), (0, 2));
        seen[3].learner = true;
        assert_eq!(losable(&seen, &reports), "b");
        assert_eq!(titles(&seen, &reports), ["zone a has 2 of the 3 voting members (m1, m2)"]);
    }

    #[test]
    fn a_far_leader_is_a_finding_until_it_is_acknowledged() {
        let (seen, mut reports) = cluster(&[("", 60.0), ("", 2.0), ("", 1.0)]);
        assert_eq!(titles(&seen, &reports), ["the leader is 60 ms from its quorum (m1)"]);
        let next = Layout { seen: &seen, reports: &reports }.findings().remove(0).next;
        assert!(next.starts_with("`mainstay member lead 3`") && next.ends_with("=75ms`"), "{next}");
        reports[0].warning_round_trip_ms = 75.0;
        assert_eq!(titles(&seen, &reports), [""; 0]);
    }
}
