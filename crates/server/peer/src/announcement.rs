//! What members tell each other about their location, and the round trips that are measured meanwhile.

use std::{collections::VecDeque, time::Duration};

use node::Standing;
use serde::{Deserialize, Serialize};

/// The number of measurements from which the shortest is taken: five minutes of them. Load only ever adds to a round
/// trip, so a busy member does not seem to be far away.
const SAMPLES_MAX: usize = 150;
/// Fewer measurements give no result. The first one includes the handshakes.
const SAMPLES_MIN: usize = 3;
/// From this many measurements on, the shortest counts even if no other is like it: about a minute of them.
const SAMPLES_CERTAIN: usize = 36;
/// Measurements agree if they exceed the shortest by at most this part of it.
const AGREEING_PART: u32 = 10;

/// The zone and the standing of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// Empty if it has none.
    pub zone: String,
    /// How suitable it is as the leader.
    pub standing: Standing,
}

/// The JSON form. Fields of later releases are ignored.
#[derive(Serialize, Deserialize)]
struct Wire {
    zone: String,
    priority: i64,
    quorum_round_trip_micros: Option<u32>,
    fit: bool,
}

impl Announcement {
    pub(crate) fn encode(&self) -> String {
        let Standing { priority, quorum_round_trip, is_fit } = self.standing;
        let micros = |round_trip: Duration| u32::try_from(round_trip.as_micros()).unwrap_or(u32::MAX);
        let quorum_round_trip_micros = quorum_round_trip.map(micros);
        serde_json::json!(Wire { zone: self.zone.clone(), priority, quorum_round_trip_micros, fit: is_fit })
            .to_string()
    }

    pub(crate) fn decode(json: &[u8]) -> Option<Announcement> {
        let Wire { zone, priority, quorum_round_trip_micros, fit } = serde_json::from_slice(json).ok()?;
        let quorum_round_trip = quorum_round_trip_micros.map(|micros| Duration::from_micros(micros.into()));
        Some(Announcement { zone, standing: Standing { priority, quorum_round_trip, is_fit: fit } })
    }
}

/// What is known about the location of another member. It stays while the member is down.
#[derive(Debug, Default)]
pub(crate) struct Location {
    pub(crate) announcement: Option<Announcement>,
    /// The shortest of `samples`, once it is credible.
    pub(crate) round_trip: Option<Duration>,
    samples: VecDeque<Duration>,
}

impl Location {
    pub(crate) fn measured(&mut self, round_trip: Duration) {
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(round_trip);
        self.round_trip = self.samples.iter().min().copied().filter(|shortest| self.is_credible(*shortest));
    }

    /// A machine that is short of CPU may delay each of the first measurements. Its delays scatter, while a distance adds
    /// the same time to all. So a long round trip needs others that agree with it.
    fn is_credible(&self, shortest: Duration) -> bool {
        let is_near = shortest <= Standing::NEAR_MAX;
        let agrees = |sample: &&Duration| is_near || **sample <= shortest + shortest / AGREEING_PART;
        self.samples.iter().filter(agrees).count() >= SAMPLES_MIN || self.samples.len() >= SAMPLES_CERTAIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_delay_changes_the_round_trip() {
        let near = Duration::from_millis(1);
        let far = Duration::from_millis(60);
        let mut location = Location::default();
        location.measured(far);
        location.measured(near);
        assert_eq!(location.round_trip, None);
        for _ in 1..SAMPLES_MAX {
            location.measured(far);
            assert_eq!(location.round_trip, Some(near));
        }
        location.measured(far);
        assert_eq!(location.round_trip, Some(far));
    }

    #[test]
    fn scattered_delays_are_no_distance() {
        let round_trip = |samples: &[u64]| {
            let mut location = Location::default();
            samples.iter().for_each(|millis| location.measured(Duration::from_millis(*millis)));
            location.round_trip.map(|round_trip| round_trip.as_millis())
        };
        assert_eq!(round_trip(&[140, 31, 95, 52, 33, 210]), None);
        assert_eq!(round_trip(&[140, 31, 95, 2]), Some(2));
        assert_eq!(round_trip(&[190, 61, 95, 60, 64]), Some(60));
        let unsteady: Vec<u64> = (0..SAMPLES_CERTAIN as u64).map(|number| 60 + 7 * number).collect();
        assert_eq!(round_trip(&unsteady[1..]), None);
        assert_eq!(round_trip(&unsteady), Some(60));
    }

    #[test]
    fn announcements_survive_the_wire_and_other_pages_are_none() {
        let standing =
            Standing { priority: -3, quorum_round_trip: Some(Duration::from_micros(61_500)), is_fit: true };
        let sent = Announcement { zone: "east".into(), standing };
        assert_eq!(Announcement::decode(sent.encode().as_bytes()), Some(sent));
        for page in ["", "{}", "404 page not found", r#"{"zone":"a","priority":1e99,"fit":true}"#] {
            assert_eq!(Announcement::decode(page.as_bytes()), None, "{page}");
        }
    }
}
