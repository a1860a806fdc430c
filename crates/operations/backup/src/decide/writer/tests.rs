use types::ClusterId;

use super::*;
use crate::{
    Row,
    decide::jobs::{Content, Job},
};

const LINEAGE: Lineage = Lineage { number: 1, cluster: ClusterId(1) };

/// A writer that has asked for the state of the cluster. It begins with revision 5.
fn writer() -> Writer {
    let begin = Begin {
        lineage: LINEAGE,
        next: 5,
        full: None,
        repairs: false,
        state: None,
        schedule: Schedule::Every(1),
        check_every: 1000,
        time: Time(0),
    };
    let mut writer = Writer::new(begin, 0);
    writer.tick(0);
    assert!(matches!(writer.take_work(), Some(Work::Ask(_))));
    writer
}

fn receive(writer: &mut Writer, revision: i64, now: Millis) {
    writer.revision(&(revision, vec![Row { tombstone: true, row: vec![1] }]), Vec::new(), now);
}

fn answer(revision: i64) -> Option<Answer> {
    let time = Time(7);
    let cluster = LINEAGE.cluster;
    Some(Answer { time, revision, cluster, next: 5, leases: Vec::new(), users: None })
}

fn stores(writer: &mut Writer) -> bool {
    std::iter::from_fn(|| writer.take_work()).any(|work| matches!(work, Work::Store(_)))
}

#[test]
fn changes_that_come_after_the_answer_are_stored_with_its_time() {
    let mut writer = writer();
    receive(&mut writer, 5, 1);
    writer.answered(answer(6), 1).unwrap();
    assert!(matches!(writer.take_work(), Some(Work::Full(None))));
    assert!(writer.take_work().is_none(), "revision 6 is missing");
    receive(&mut writer, 6, 2);
    let Some(Work::Store(Job(Content::Delta { name, safe, .. }))) = writer.take_work() else {
        panic!("nothing")
    };
    assert_eq!((name.first, name.last, safe), (5, 6, Some((Time(7), 6))));
    writer.stored(true, 3);
    let Some(Work::Store(Job(Content::State { state, .. }))) = writer.take_work() else {
        panic!("no progress")
    };
    assert_eq!((state.time, state.revision), (Time(7), 6));
    writer.stored(true, 3);

    writer.tick(4);
    receive(&mut writer, 7, 5);
    writer.answered(answer(9), 5).unwrap();
    writer.tick(1004);
    assert!(stores(&mut writer), "revision 7 does not wait any longer");
}

#[test]
fn a_writer_without_room_does_not_wait_for_more_changes() {
    let mut writer = writer();
    writer.answered(answer(9), 1).unwrap();
    receive(&mut writer, 5, 2);
    assert!(!stores(&mut writer));
    let large = Row { tombstone: false, row: vec![0; WAITING_BYTES_MAX] };
    writer.revision(&(6, vec![large]), Vec::new(), 3);
    assert!(stores(&mut writer) && writer.has_room());
}

#[test]
fn only_a_watch_that_stays_behind_is_reopened() {
    for (revision, now, is_reopened) in [(5, STALLED + 1, true), (5, STALLED, false), (4, STALLED + 1, false)]
    {
        let mut writer = writer();
        writer.answered(answer(revision), now).unwrap();
        let reopens = std::iter::from_fn(|| writer.take_work()).any(|work| matches!(work, Work::Reopen));
        assert_eq!(reopens, is_reopened, "revision {revision} after {now} ms");
    }
}

/// Lets a second pass, at the end of which the cluster has this revision. Returns the jobs that were run.
fn pass(writer: &mut Writer, second: u64, revision: i64, stores: fn(&Content) -> bool) -> Vec<Content> {
    let now = second * 1000;
    (writer.next..=revision).for_each(|revision| receive(writer, revision, now));
    if second.is_multiple_of(10) {
        writer.tick(now);
    } else {
        writer.mark(now);
    }
    let answer = answer(revision).map(|answer| Answer { time: Time(now), ..answer });
    writer.answered(answer, now).unwrap();
    let mut jobs = Vec::new();
    while let Some(work) = writer.take_work() {
        if let Work::Store(Job(job)) = work {
            writer.stored(stores(&job), now);
            jobs.push(job);
        }
    }
    jobs
}

fn moments_in(job: &Content) -> Vec<(u64, i64)> {
    let Content::Delta { delta, .. } = job else { return Vec::new() };
    let file = delta.finish();
    let moments = |record| match record {
        crate::Record::Moments(Moments { until, revision, .. }) => Some((until.0 / 1000, revision)),
        _ => None,
    };
    crate::read_delta(&file).unwrap().into_iter().filter_map(moments).collect()
}

#[test]
fn one_write_has_a_time_for_each_second() {
    let mut writer = writer();
    pass(&mut writer, 0, 5, |_| true);
    for second in 1..10 {
        assert!(pass(&mut writer, second, 5 + second as i64, |_| true).is_empty());
    }
    let jobs = pass(&mut writer, 10, 15, |_| true);
    assert_eq!(moments_in(&jobs[0]), Vec::from_iter((0..=10).zip(5..=15)));
}

#[test]
fn a_state_that_cannot_be_replaced_holds_up_neither_changes_nor_times() {
    let mut writer = writer();
    let mut names = std::collections::BTreeSet::new();
    let mut newest = (0, 0);
    // The cluster is idle in the second half.
    for second in 0..=2000 {
        let revision = 5 + second.min(1000) as i64;
        for job in pass(&mut writer, second, revision, |job| !matches!(job, Content::State { .. })) {
            newest = moments_in(&job).into_iter().fold(newest, Ord::max);
            match job {
                Content::Delta { name, .. } => assert!(names.insert(name), "{name:?} is replaced"),
                Content::Joined { .. } => panic!("its parts could not be removed"),
                Content::State { .. } => {}
            }
        }
        assert!(newest.0 + 10 >= second, "at {second}, the backup ends at {newest:?}");
    }
    assert_eq!(newest, (2000, 1005));
}

#[test]
fn a_burst_of_leases_does_not_wait_for_ticks() {
    let mut writer = writer();
    writer.add_leases((1..=120_000).collect());
    let mut asked = 0;
    loop {
        writer.answered(answer(4), 1).unwrap();
        let question = |work| if let Work::Ask(question) = work { Some(question) } else { None };
        let Some(question) = std::iter::from_fn(|| writer.take_work()).find_map(question) else { break };
        assert!(!question.leases.is_empty());
        asked += question.leases.len();
    }
    assert_eq!(asked, 120_000);
}

#[test]
fn received_changes_are_stored_without_a_quorum() {
    let mut writer = writer();
    receive(&mut writer, 5, 1);
    writer.answered(None, 5000).unwrap();
    assert!(matches!(writer.take_work(), Some(Work::Store(_))));
}
