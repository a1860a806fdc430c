//! Decides which members get calls, when they are checked, and when calls are moved to another member.

use std::time::Duration;

use super::retry::{Failure, LEARNER, NO_LEADER, UNAVAILABLE};

/// What is known about a member, in order of preference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// It has a leader, and reports that it can serve.
    Serving,
    /// It was not checked recently, or it refuses connections. A refused connection fails fast, so trying it is cheap.
    #[default]
    Unknown,
    /// It responds, but cannot serve writes and linearizable reads.
    NotServing,
    /// It does not respond: its process is frozen, or its packets are lost.
    Silent,
}

/// The pause between two checks of a member that gets calls.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The pause between two checks of a member that has only streams open.
const STREAM_INTERVAL: Duration = Duration::from_secs(2);
/// How long the result of a check is valid.
const VALIDITY: Duration = Duration::from_secs(5);
/// How long a member is still checked after its last call.
const IN_USE: Duration = Duration::from_secs(5);
/// How long another member must have been healthier before calls are aborted. The delay is needed because members do
/// not all learn of a new leader at the same moment.
const GRACE: Duration = Duration::from_secs(1);
/// How long a member may be unable to serve before its calls are aborted. This is longer than an election,
/// because aborting writes that wait for a new leader would leave their result unknown.
const ELECTION_GRACE: Duration = Duration::from_secs(2);

/// The status `SERVING` of gRPC's health service.
const SERVING: i32 = 1;
/// The gRPC status code for an unknown method.
const UNIMPLEMENTED: u32 = 12;
/// The gRPC status codes of a server, or of a proxy's backend, that is broken: canceled, unknown, deadline exceeded,
/// internal and unavailable.
const BROKEN: [u32; 5] = [1, 2, 4, 13, UNAVAILABLE];

impl Health {
    /// Interprets the reply to a health check. The check carries the `hasleader` header, because etcd otherwise reports
    /// `SERVING` even without a leader.
    pub(crate) fn of(reply: &Result<i32, Failure>) -> Health {
        match reply {
            Ok(SERVING) => Health::Serving,
            Ok(_) => Health::NotServing,
            Err(failure) if is_inability(failure) || is_outage(failure) => Health::NotServing,
            // Proxies may not have the health service.
            Err(Failure::Refused { code: UNIMPLEMENTED, .. }) => Health::Serving,
            Err(_) => Health::Unknown,
        }
    }

    /// Members with a lower rank get calls first.
    #[must_use]
    pub fn rank(self) -> Health {
        self.max(Health::Unknown)
    }
}

/// Whether this failure, of any kind of call, shows that the member cannot serve.
pub(crate) fn is_inability(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused { message, .. } | Failure::NotReady { message, .. }
        if message == NO_LEADER || message == LEARNER)
}

/// Whether this failure of a health check shows that no member is running at the endpoint. A proxy such as Envoy or
/// HAProxy accepts connections and answers with an error while its member is down.
pub(crate) fn is_outage(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused { code, .. } if BROKEN.contains(code)) && !is_inability(failure)
}

/// Whether this failure, of any kind of call, comes from a proxy that cannot reach its member. The messages of members
/// have etcd's prefix.
pub(crate) fn is_unreachable(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused { code: UNAVAILABLE, message } | Failure::NotReady { code: UNAVAILABLE, message }
        if !message.starts_with("etcdserver: "))
}

/// The health of the members of a cluster, by their numbers.
#[derive(Debug)]
pub struct Roster(Vec<Record>);

#[derive(Clone, Copy, Debug, Default)]
struct Record {
    health: Health,
    /// When the member entered this health state.
    since: Duration,
    /// When this health was last confirmed.
    checked: Option<Duration>,
    /// When it last had a call, other than a stream that stays open.
    used: Option<Duration>,
    /// When it last had an open stream.
    streamed: Option<Duration>,
}

fn within(moment: Option<Duration>, time: Duration, now: Duration) -> bool {
    moment.is_some_and(|moment| now.saturating_sub(moment) < time)
}

impl Roster {
    /// A roster of `members` members, all of unknown health.
    #[must_use]
    pub fn new(members: usize) -> Roster {
        Roster(vec![Record::default(); members])
    }

    /// The current health of a member.
    #[must_use]
    pub fn health(&self, member: usize, now: Duration) -> Health {
        let record = &self.0[member];
        if within(record.checked, VALIDITY, now) { record.health } else { Health::Unknown }
    }

    /// Records the result of a check.
    pub fn note(&mut self, member: usize, health: Health, now: Duration) {
        let since = if self.health(member, now) == health { self.0[member].since } else { now };
        self.0[member] = Record { health, since, checked: Some(now), ..self.0[member] };
    }

    pub(crate) fn note_call(&mut self, member: usize, now: Duration) {
        self.0[member].used = Some(now);
    }

    pub(crate) fn note_stream(&mut self, member: usize, now: Duration) {
        self.0[member].streamed = Some(now);
    }

    /// Whether a member must be checked now. An idle client checks no members. A busy client checks only the
    /// members that it uses, until one of them is unhealthy, and then checks all members.
    pub(crate) fn is_due(&self, member: usize, now: Duration) -> bool {
        let needs_other = |(at, record): (usize, &Record)| {
            within(record.used.max(record.streamed), IN_USE, now) && self.health(at, now) > Health::Unknown
        };
        let own = &self.0[member];
        within(own.used, IN_USE, now)
            || (within(own.streamed, IN_USE, now) && !within(own.checked, STREAM_INTERVAL, now))
            || self.0.iter().enumerate().any(needs_other)
    }

    /// Whether the connections to a member must be closed, so that its reads and streams continue elsewhere.
    /// Always false unless another member is known to be healthier.
    #[must_use]
    pub fn must_leave(&self, member: usize, now: Duration) -> bool {
        let own = self.health(member, now);
        let lasted = |at: usize, time: Duration| now.saturating_sub(self.0[at].since) >= time;
        let is_better = |at: usize| {
            let other = self.health(at, now);
            other != Health::Unknown && other < own && lasted(at, GRACE)
        };
        let is_lasting = match own {
            Health::Serving | Health::Unknown => false,
            Health::NotServing => lasted(member, ELECTION_GRACE),
            Health::Silent => lasted(member, GRACE),
        };
        is_lasting && (0..self.0.len()).any(is_better)
    }
}

#[cfg(test)]
mod tests {
    use super::{Health::*, *};

    fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn replies_to_checks_are_interpreted() {
        let refused = |code, message: &str| Err(Failure::Refused { code, message: message.to_owned() });
        for (reply, health) in [
            (Ok(1), Serving),
            (Ok(2), NotServing),
            (refused(14, NO_LEADER), NotServing),
            (refused(9, LEARNER), NotServing),
            (refused(12, "unknown service grpc.health.v1.Health"), Serving),
            (refused(14, "no healthy upstream"), NotServing),
            (refused(2, "unexpected HTTP status code received from server: 500"), NotServing),
            (refused(4, "upstream request timeout"), NotServing),
            (refused(7, "RBAC: access denied"), Unknown),
            (Err(Failure::Broken("reset".into())), Unknown),
        ] {
            assert_eq!(Health::of(&reply), health, "{reply:?}");
        }
    }

    #[test]
    fn a_member_is_left_only_for_a_better_one() {
        for (own, other, millis, leaves) in [
            (Silent, Serving, 1000, true),
            (Silent, Serving, 999, false),
            (Silent, NotServing, 1000, true),
            (Silent, Silent, 4000, false),
            (Silent, Unknown, 4000, false),
            (NotServing, Serving, 2000, true),
            (NotServing, Serving, 1999, false),
            (NotServing, NotServing, 4000, false),
            (NotServing, Silent, 4000, false),
            (Unknown, Serving, 4000, false),
            (Serving, Serving, 4000, false),
        ] {
            let mut roster = Roster::new(2);
            for now in [at(0), at(millis)] {
                roster.note(0, own, now);
                roster.note(1, other, now);
            }
            assert_eq!(roster.must_leave(0, at(millis)), leaves, "{own:?} beside {other:?} for {millis} ms");
        }
    }

    #[test]
    fn the_end_of_a_long_election_breaks_no_calls() {
        let mut roster = Roster::new(2);
        roster.note(0, NotServing, at(0));
        roster.note(1, NotServing, at(0));
        roster.note(0, NotServing, at(4000));
        roster.note(1, Serving, at(4000));
        assert!(!roster.must_leave(0, at(4500)));
        assert!(roster.must_leave(0, at(5000)), "it has not found the new leader");
    }

    #[test]
    fn old_results_expire() {
        let mut roster = Roster::new(2);
        roster.note(0, Silent, at(0));
        assert_eq!((roster.health(0, at(4999)), roster.health(0, at(5000))), (Silent, Unknown));
        roster.note(1, Serving, at(5000));
        roster.note(0, Silent, at(9000));
        assert!(!roster.must_leave(0, at(9000)), "nothing is known about the time between the checks");
    }

    #[test]
    fn only_members_that_matter_are_checked() {
        let mut roster = Roster::new(2);
        let due = |roster: &Roster, now| [0, 1].map(|member| roster.is_due(member, at(now)));
        assert_eq!(due(&roster, 0), [false, false]);
        roster.note_call(0, at(0));
        assert_eq!(due(&roster, 500), [true, false]);
        roster.note(0, Silent, at(1500));
        assert_eq!(due(&roster, 2000), [true, true]);
        assert_eq!(due(&roster, 5000), [false, false]);
        roster.note_stream(1, at(5000));
        roster.note(1, Serving, at(5000));
        assert_eq!((due(&roster, 6000), due(&roster, 7000)), ([false, false], [false, true]));
    }
}
