use super::*;
use crate::event::{
    Cause,
    EventKind::{Calls, Crashed, DiskWait, Down, Elected, Expired, Full, Paused, Removed, Stopped, Unheard},
};

const NOW_MS: u64 = 100_000_000;
const SILENT: EventKind = Unheard { by_leader: true };
const FAILED: EventKind = Calls { writes: true, failure: Failure::Unavailable };
const ENDED: EventKind = Down(Cause::ProcessEnded);

/// The member that has seen it, the member that it is about, its start and its length in milliseconds, and its kind.
type Row = (u64, u64, u64, u64, EventKind);

fn asked(rows: &[Row]) -> Vec<Asked> {
    let one = |id| {
        let own = rows.iter().filter(|row| row.0 == id);
        let events =
            own.map(|&(_, about, at, millis, kind)| Event::until(at + millis, millis, MemberId(about), kind));
        let record =
            Record { member: MemberId(id), unix_ms: NOW_MS, events: events.collect(), ..Record::default() };
        Asked { member: MemberId(id), record: Ok(record), unix_ms: NOW_MS }
    };
    (1..=3).map(one).collect()
}

fn texts(asked: Vec<Asked>) -> Vec<String> {
    tell(asked, 0).incidents.into_iter().map(|incident| incident.text).collect()
}

fn elected(term: u64, cause: Cause) -> EventKind {
    Elected { term, previous: Some(MemberId(1)), cause: Some(cause) }
}

#[test]
fn an_incident_has_its_time_cause_and_effects() {
    let story = tell(
        asked(&[
            (1, 1, 50_000, 4100, DiskWait { longest_ms: 4100 }),
            (1, 2, 51_200, 0, elected(3, Cause::SlowDisk)),
            (2, 2, 51_200, 0, elected(3, Cause::SlowDisk)),
            (1, 1, 52_000, 0, FAILED),
            (3, 3, 53_000, 0, FAILED),
        ]),
        0,
    );
    let [incident] = &story.incidents[..] else { panic!("{story:?}") };
    assert_eq!(
        incident.text,
        "the disk of 1 stalled for 4.1 s; 2 took over; 2 writes failed; no lease expired"
    );
    assert_eq!((incident.unix_ms, incident.millis, incident.failed_writes), (50_000, 4100, 2));
    assert!(!incident.ongoing && story.gaps.is_empty());
}

#[test]
fn everyday_life_is_no_incident() {
    let rows = [
        (1, 1, 1000, 0, Elected { term: 2, previous: None, cause: None }),
        (2, 2, 5000, 0, elected(3, Cause::Asked)),
        (3, 2, 5000, 0, Elected { term: 3, previous: Some(MemberId(1)), cause: None }),
        (1, 1, 6000, 300, DiskWait { longest_ms: 300 }),
        (1, 1, 7000, 500, Paused),
        (1, 1, 8000, 0, Calls { writes: true, failure: Failure::Abandoned }),
        (1, 1, 8000, 0, Calls { writes: true, failure: Failure::Refused }),
        (2, 2, 9000, 0, Expired { lease: 7, renewed_ms_ago: None }),
    ];
    assert!(texts(asked(&rows)).is_empty());
}

#[test]
fn silence_is_the_network_only_if_the_silent_member_ran() {
    let first = |own: &[Row], change: fn(&mut Asked)| {
        let mut asked = asked(&[&[(1, 2, 50_000, 8000, SILENT)], own].concat());
        change(&mut asked[1]);
        tell(asked, 0).incidents[0].causes.iter().map(|reason| reason.kind).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(first(&[], |_| ()), "network");
    assert_eq!(first(&[(2, 2, 52_000, 500, Paused)], |_| ()), "network");
    assert_eq!(first(&[(2, 2, 50_100, 7000, Paused)], |_| ()), "paused");
    assert_eq!(first(&[(2, 2, 50_100, 7000, Stopped)], |_| ()), "stopped");
    assert_eq!(first(&[(2, 2, 57_000, 0, Crashed { alive_ms_ago: 40_000 })], |_| ()), "crashed");
    assert_eq!(first(&[], |one| one.record = Err("it is down".into())), "");
    assert_eq!(first(&[], |one| one.record.as_mut().unwrap().since_ms = 57_000), "");
    assert_eq!(
        first(&[(2, 2, 0, 60_000, Paused)], |one| one.record.as_mut().unwrap().events[0].is_sum = true),
        ""
    );
    // A leader that has stepped down owes its followers no message.
    let text = "cause not known; 3 lost contact with 1; no lease expired";
    assert_eq!(texts(asked(&[(3, 1, 50_000, 1200, Unheard { by_leader: false })])), [text]);
}

#[test]
fn a_wrong_clock_does_not_turn_a_pause_into_a_broken_link() {
    let mut asked = asked(&[(1, 2, 50_000, 8000, SILENT), (2, 2, 3_650_100, 7500, Paused)]);
    asked[1].record.as_mut().unwrap().unix_ms += 3_600_000;
    assert_eq!(texts(asked), ["2 did not run for 7.5 s; no lease expired"]);
}

#[test]
fn a_refused_connection_is_a_crash_only_if_the_member_says_so() {
    let down = (1, 2, 50_000, 0, ENDED);
    let hours_later = (2, 2, 9_000_000, 0, Crashed { alive_ms_ago: 8_990_000 });
    assert_eq!(texts(asked(&[down, hours_later]))[0], "2 crashed or was killed; no lease expired");
    assert_eq!(texts(asked(&[down])), ["cause not known; 1 lost contact with 2; no lease expired"]);
    let without = |rows: &[Row]| {
        let mut asked = asked(rows);
        asked[1].record = Err("it is down".into());
        tell(asked, 0)
    };
    let story = without(&[down]);
    assert_eq!(story.incidents[0].text, "2 refused connections");
    assert_eq!(story.gaps[0].text, "2 could not be asked: it is down");
    assert_eq!(without(&[down, (1, 2, 50_300, 0, Removed)]).incidents[0].text, "2 was removed");
}

#[test]
fn a_member_that_is_down_all_night_hides_no_other_incident() {
    let rows = [
        (1, 2, 50_000, NOW_MS - 50_000, SILENT),
        (1, 1, 9_000_000, 5000, Full),
        (1, 1, 9_001_000, 0, FAILED),
    ];
    let story = tell(asked(&rows), 8_000_000);
    let told: Vec<_> =
        story.incidents.iter().map(|incident| (incident.causes[0].kind, incident.ongoing)).collect();
    assert_eq!(told, [("network", true), ("full", false)]);
    assert_eq!(tell(asked(&rows), 9_100_000).incidents.len(), 1);
}

#[test]
fn only_leases_that_were_last_renewed_before_the_end_are_an_effect() {
    let expiry = |lease: u64| {
        (1, 1, lease * 1000, 0, Expired { lease: lease.cast_signed(), renewed_ms_ago: Some(2000) })
    };
    let mut rows: Vec<Row> = (45..900).step_by(4).map(expiry).collect();
    assert!(texts(asked(&rows)).is_empty());
    rows.extend([(1, 1, 50_000, 1600, Paused), (1, 1, 90_000, 800, Paused)]);
    assert_eq!(
        texts(asked(&rows)),
        [
            "1 did not run for 1.6 s; 1 lease expired (0000000000000035, last renewed 2.0 s before)",
            "1 did not run for 0.8 s; no lease expired"
        ]
    );
}

#[test]
fn another_fault_is_another_incident_and_a_removed_member_keeps_its_name() {
    let mut asked =
        asked(&[(1, 1, 40_000, 5000, Full), (1, 2, 50_000, 0, ENDED), (1, 2, 56_000, 0, Removed)]);
    asked.remove(1);
    asked[0].record.as_mut().unwrap().names.insert("2".into(), "cp2".into());
    assert_eq!(
        texts(asked),
        [
            "the database was full; no lease expired",
            "cp2 (2) refused connections; cp2 (2) was removed; no lease expired"
        ]
    );
}

#[test]
fn a_lost_quorum_is_named_but_a_member_that_is_cut_off_is_none() {
    let leaderless = (1, 1, 108_000, 240_000, EventKind::CannotServe(Cause::NoLeader));
    let lost =
        |rows: &[Row]| tell(asked(rows), 0).incidents.iter().map(|incident| incident.no_quorum_millis).max();
    let kills = [(1, 2, 50_000, 0, ENDED), (1, 3, 107_000, 0, ENDED), leaderless];
    assert_eq!((lost(&[leaderless]), lost(&kills)), (Some(0), Some(240_000)));
    assert!(texts(asked(&kills))[1].contains("there was no quorum for 4 min"));
    let back = [2, 3].map(|member| (1, member, 107_500, 0, EventKind::Back));
    assert_eq!(lost(&[&kills[..], &back].concat()), Some(0));
}

#[test]
fn a_full_disk_is_no_stalled_one() {
    let rows = [
        (1, 1, 50_000, 27_000, EventKind::DiskFull),
        (1, 1, 50_500, 26_100, DiskWait { longest_ms: 26_100 }),
    ];
    assert_eq!(texts(asked(&rows)), ["the disk of 1 was full; no lease expired"]);
}

#[test]
fn a_lack_of_records_is_told_for_each_member() {
    let mut asked = asked(&[(2, 2, 50_000, 70_900, EventKind::Unrecorded)]);
    asked[0].record.as_mut().unwrap().since_ms = 9000;
    asked[2].record.as_mut().unwrap().since_ms = 2000;
    let story = tell(asked, 1000);
    assert_eq!(Vec::from_iter(story.gaps.iter().flat_map(|gap| gap.unix_ms)), [9000, 50_000, 2000]);
    assert!(story.incidents.is_empty() && story.gaps[1].text.starts_with("2 has no record for 70.9 s"));
}
