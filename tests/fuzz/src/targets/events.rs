//! The file of events, which is also the page that members and commands read from each other.

use incidents::{Asked, Cause, Event, EventKind, Failure, Log, Record, tell};
use types::MemberId;

use crate::Target;

pub(crate) const RECORD: Target = Target {
    name: "events",
    what: "a member's record of events: read, continued after a start, and told as incidents",
    run,
    seeds,
    // Each event is first read as a tree, so that kinds of later releases can be left out.
    memory: |input| 200 * input.len() + (64 << 10),
    len_max: 16 << 10,
};

fn run(input: &[u8]) {
    let Some(mut record) = Record::parse(input) else { return };
    let asked = |record: &Record| Asked::new(record.member, Ok(record.clone()), 5000);
    let as_read = asked(&record);
    record.resume(9000, 8000);
    let mut log = Log::default();
    log.prepend(std::mem::take(&mut record.events));
    let other = Record { member: MemberId(2), unix_ms: 7000, events: log.events().to_vec(), ..record };
    tell(vec![as_read, asked(&other)], 0);
}

fn seeds() -> Vec<Vec<u8>> {
    let kinds = [
        EventKind::Elected { term: 3, previous: Some(MemberId(2)), cause: Some(Cause::Silent) },
        EventKind::DiskWait { longest_ms: 900 },
        EventKind::Unheard { by_leader: true },
        EventKind::Down(Cause::ProcessEnded),
        EventKind::Crashed { alive_ms_ago: 100 },
        EventKind::Stopped,
        EventKind::Calls { writes: true, failure: Failure::Slow },
        EventKind::Expired { lease: 7, renewed_ms_ago: Some(5000) },
    ];
    let record = |about, millis| {
        let events = kinds.map(|kind| Event::until(u64::MAX - 9, millis, MemberId(about), kind)).into();
        let record =
            Record { member: MemberId(1), events, history: vec![(1, [Some(0.5); 5])], ..Record::default() };
        serde_json::to_vec(&record).unwrap()
    };
    vec![record(1, 0), record(2, 1000), record(1, u64::MAX)]
}
