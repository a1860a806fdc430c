//! The core thread's whole work for a request, from the inbox to the reply: decisions, raft, the hand-over to
//! the log and the backend, applying, and answering.
//!
//! The member is the real one, run in steps. Only [`core_turn`] is counted, so that the work of its other
//! threads, and of the network threads that this file simulates, does not matter.

use std::{
    future::Future,
    hint::black_box,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, Waker},
};

use node::{
    Alone, Caller, Config, Error, Port,
    stepping::{ManualClock, Part, Stepped},
};
use proto::etcdserverpb::{PutRequest, RangeRequest};
use types::Moment;

use crate::{Run, key, memory::Memory, messages};

const KEYS: u64 = 10_000;
/// Number of requests that arrive together. A member with 1,000 requests in flight takes about this many in one turn.
const AT_ONCE: u64 = 100;
/// Time between two arrivals, for the core's timers.
const STEP_NANOS: u64 = 1_000_000;

/// The function that `cargo xtask instructions` counts.
pub(crate) const COUNTED: &str = "*core_turn*";

/// One turn of the core thread. Returns whether another turn is needed immediately.
#[inline(never)]
fn core_turn(member: &mut Stepped) -> bool {
    member.turn();
    // This call also keeps `turn` from being a tail call, which the instruction counter would not see.
    member.has_inputs()
}

type Answer<'a> = Pin<Box<dyn Future<Output = Result<(), Error>> + 'a>>;

struct Member {
    steps: Stepped,
    clock: ManualClock,
    port: Port,
}

impl Member {
    /// A single-member cluster whose member is the leader.
    fn start() -> Member {
        let clock = ManualClock::default();
        let config = Config { reserve_bytes: 0, ..Config::new("a", "/data") };
        let disk = Arc::new(Memory::default());
        let steps = Stepped::start(config, disk, clock.clone(), |_| Ok(Box::new(Alone)));
        let mut steps = steps.expect("memory never fails");
        steps.forget_written();
        let port = steps.handle().port();
        let mut member = Member { steps, clock, port };
        member.settle();
        assert!(member.steps.handle().summary().leader().is_some(), "the only member leads");
        member
    }

    /// Runs all workers until nothing is left to do.
    fn settle(&mut self) {
        let now = Moment(self.clock.now().0 + STEP_NANOS);
        self.clock.set(now, now.0 / 1_000_000);
        while core_turn(&mut self.steps) | self.work() {}
    }

    /// Runs the other threads' jobs. Returns whether there were any.
    fn work(&mut self) -> bool {
        let mut worked = false;
        for part in Part::ALL {
            while self.steps.take_jobs(part) {
                worked = true;
                assert!(!self.steps.work(part, false), "the disk is never full");
            }
        }
        worked
    }

    /// Makes `count` requests, in batches.
    fn serve(&mut self, count: u64, mut ask: impl FnMut(Port) -> Answer<'static>) {
        let mut context = Context::from_waker(Waker::noop());
        let mut left = count;
        while left > 0 {
            let mut answers: Vec<_> = (0..left.min(AT_ONCE)).map(|_| ask(self.port.clone())).collect();
            left -= answers.len() as u64;
            for answer in &mut answers {
                assert!(answer.as_mut().poll(&mut context).is_pending(), "only the core answers");
            }
            assert!(pin!(self.port.drive()).poll(&mut context).is_pending(), "the member runs");
            self.settle();
            assert!(pin!(self.port.drive()).poll(&mut context).is_pending(), "the member runs");
            for answer in &mut answers {
                assert!(matches!(answer.as_mut().poll(&mut context), Poll::Ready(Ok(()))));
            }
        }
    }

    /// Runs a call that the core answers in several steps.
    fn finish<T>(&mut self, call: impl Future<Output = T>) -> T {
        let mut call = pin!(call);
        let mut context = Context::from_waker(Waker::noop());
        loop {
            if let Poll::Ready(result) = call.as_mut().poll(&mut context) {
                return result;
            }
            assert!(pin!(self.port.drive()).poll(&mut context).is_pending(), "the member runs");
            self.settle();
            assert!(pin!(self.port.drive()).poll(&mut context).is_pending(), "the member runs");
        }
    }

    fn put(&mut self, count: u64, number: &mut u64) {
        self.serve(count, |port| {
            *number += 1;
            let request =
                PutRequest { key: key(*number % KEYS), value: messages::value(), ..PutRequest::default() };
            Box::pin(
                async move { port.put(Caller::default(), request).await.map(|reply| drop(black_box(reply))) },
            )
        });
    }
}

pub(crate) fn put() -> Run {
    let mut member = Member::start();
    let mut number = 0;
    member.put(KEYS, &mut number);
    Box::new(move |count| member.put(count, &mut number))
}

/// Like [`put`], with the larger key index of [`limited_put`]. The difference between the two is what limits cost.
pub(crate) fn put_beside_keys() -> Run {
    put_beside("mainstay/other/prefix/", 0)
}

/// Like [`put`], but each key is a prefix with a limit of its own, for bytes, keys and the write rate.
pub(crate) fn limited_put() -> Run {
    put_beside("mainstay/quota/prefix/", KEYS)
}

/// Writes a limit for each key below `prefix`. Checks that `in_force` of them count the puts.
fn put_beside(prefix: &str, in_force: u64) -> Run {
    let mut member = Member::start();
    let mut number = 0;
    member.serve(KEYS, |port| {
        number += 1;
        let key = [prefix.as_bytes(), &key(number % KEYS)].concat().into();
        let value = "bytes=1GB keys=100000 write-rate=1GB".into();
        let request = PutRequest { key, value, ..PutRequest::default() };
        Box::pin(async move { port.put(Caller::default(), request).await.map(drop) })
    });
    member.put(KEYS, &mut number);
    let port = member.port.clone();
    let report = member.finish(port.quotas(Caller::default())).expect("the member answers");
    assert_eq!(report.rules.iter().filter(|rule| rule.gauges[0].used > 0).count() as u64, in_force);
    Box::new(move |count| member.put(count, &mut number))
}

pub(crate) fn get() -> Run {
    let mut member = Member::start();
    let mut number = 0;
    member.put(KEYS, &mut number);
    Box::new(move |count| {
        member.serve(count, |port| {
            number += 1;
            let request = RangeRequest { key: key(number % KEYS), ..RangeRequest::default() };
            Box::pin(async move {
                let reply = port.range(Caller::default(), request).await?;
                assert_eq!(black_box(reply).count(), 1);
                Ok(())
            })
        });
    })
}
