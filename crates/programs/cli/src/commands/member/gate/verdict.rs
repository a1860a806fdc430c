//! Decides from the members' answers whether one of them may be stopped.

use super::probe::{Presence, Probe};

/// Why the member `target` must not be stopped; `None` if it may be.
pub(super) fn objection(target: u64, probes: &[Probe]) -> Option<String> {
    let needed = probes.iter().filter(|probe| probe.is_voter).count() / 2 + 1;
    let mut reliable: Vec<(u64, &Presence)> = Vec::new();
    let mut reasons = Vec::new();
    for probe in probes {
        let label = &probe.label;
        match &probe.outcome {
            Ok(Presence { obstacle: Some(obstacle), .. }) if probe.id == target => {
                return Some(format!("it could not start again, because {obstacle}"));
            }
            _ if probe.id == target || !probe.is_voter => {}
            Ok(Presence { obstacle: Some(obstacle), .. }) => {
                reasons.push(format!("{label} could not start again, because {obstacle}"));
            }
            Ok(presence) => reliable.push((probe.id, presence)),
            Err(absence) => reasons.push(format!("{label}: {}", absence.reason)),
        }
    }
    if reliable.len() < needed {
        return Some(format!(
            "a quorum is {needed} members, and {} would remain ({})",
            reliable.len(),
            reasons.join("; ")
        ));
    }
    // They may all be up to date only through the member that stops.
    let reaches = |from: &(u64, &Presence), to: u64| {
        from.0 == to || from.1.connected.as_ref().is_none_or(|connected| connected.contains(&to))
    };
    let could_lead = |one: &(u64, &Presence)| {
        reliable.iter().filter(|other| reaches(one, other.0) && reaches(other, one.0)).count() >= needed
    };
    (!reliable.iter().any(could_lead)).then(|| "the other members are not connected to each other".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::member::gate::probe::Absence;

    /// One letter for each of the members 1, 2 and so on: up, down, without its key, alone with member 1, a learner.
    fn objection_to_first(members: &str) -> Option<String> {
        let probe = |(id, state): (u64, char)| Probe {
            id,
            label: format!("m{id}"),
            is_voter: state != 'l',
            outcome: match state {
                'd' => Err(Absence { reason: "down".into(), is_stopped: true }),
                'k' => Ok(Presence { obstacle: Some("no key"), ..Presence::default() }),
                'a' => Ok(Presence { connected: Some(vec![1]), ..Presence::default() }),
                _ => Ok(Presence::default()),
            },
        };
        objection(1, &(1..).zip(members.chars()).map(probe).collect::<Vec<_>>())
    }

    #[test]
    fn the_other_voters_must_be_a_connected_majority_that_could_start_again() {
        for members in ["uuu", "duu", "uuuud", "uuuuk", "uuuua", "uuuu", "luud", "lu"] {
            assert_eq!(objection_to_first(members), None, "{members}");
        }
        for (members, reason) in [
            ("uud", "a quorum is 2 members, and 1 would remain (m3: down)"),
            ("uudl", "1 would remain"),
            ("uuud", "a quorum is 3"),
            ("uuudd", "(m4: down; m5: down)"),
            ("uuk", "m3 could not start again"),
            ("kuu", "it could not start again"),
            ("uua", "not connected"),
            ("uu", "1 would remain"),
        ] {
            let objection = objection_to_first(members).unwrap_or_default();
            assert!(objection.contains(reason), "{members}: {objection}");
        }
    }
}
