//! Decides from the members' answers whether one of them may be stopped.

use doctor::Id;

use super::Probe;

/// Why the member `target` must not be stopped; `None` if it may be.
pub fn objection(target: u64, probes: &[Probe]) -> Option<String> {
    let needed = probes.iter().filter(|probe| !probe.seen.learner).count() / 2 + 1;
    let mut reliable: Vec<&Probe> = Vec::new();
    let mut reasons = Vec::new();
    for probe in probes {
        let label = probe.seen.label();
        match (&probe.absence, &probe.obstacle) {
            (_, Some(obstacle)) if probe.seen.id == target => {
                return Some(format!("it could not start again, because {}", obstacle.what));
            }
            _ if probe.seen.id == target || probe.seen.learner => {}
            (Some(absence), _) => reasons.push(format!("{label}: {absence}")),
            (None, Some(obstacle)) => {
                reasons.push(format!("{label} could not start again, because {}", obstacle.what));
            }
            (None, None) => reliable.push(probe),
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
    let reaches = |from: &Probe, to: &Probe| {
        let placement = from.seen.report().and_then(|report| report.placement.as_ref());
        from.seen.id == to.seen.id
            || placement.is_none_or(|placement| placement.connected.contains(&Id(to.seen.id)))
    };
    let could_lead = |one: &&Probe| {
        reliable.iter().filter(|other| reaches(one, other) && reaches(other, one)).count() >= needed
    };
    (!reliable.iter().any(could_lead)).then(|| "the other members are not connected to each other".to_owned())
}

#[cfg(test)]
mod tests {
    use doctor::samples;

    use super::*;

    /// One letter for each of the members 1, 2 and so on: up, down, without its key, alone with member 1, a learner.
    fn objection_to_first(members: &str) -> Option<String> {
        let probe = |(mut seen, state): (doctor::Seen, char)| {
            if state == 'a' {
                seen.status.as_mut().unwrap().placement.get_or_insert_default().connected = vec![Id(1)];
            }
            let obstacle = (state == 'k').then(|| doctor::Awaited::Key.finding());
            Probe { seen, absence: (state == 'd').then(|| "down".into()), obstacle, unchecked: None }
        };
        objection(
            1,
            &samples::members(&members.replace(['a', 'k'], "u").replace('l', "U"))
                .into_iter()
                .zip(members.chars())
                .map(probe)
                .collect::<Vec<_>>(),
        )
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
