//! A member on a disk, and functions that call it without an async runtime.
#![allow(dead_code, reason = "the tests of the binary use only a part")]

pub(crate) mod life;
pub(crate) mod stall;

use std::{
    cell::Cell,
    future::Future,
    path::Path,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    thread::{self, Thread},
    time::{Duration, Instant},
};

use bytes::Bytes;
use cipher::{KeySource, LocalKeys};
use node::{BootError, Caller, Config, Error, Port, RunningMember};
use proto::etcdserverpb::{CompactionRequest, PutRequest, PutResponse, RangeRequest, RangeResponse};
use vfs::Disk;

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs `call` while the port delivers messages. Panics after ten seconds.
pub(crate) fn run<T>(port: &Port, call: impl Future<Output = T>) -> T {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut context = Context::from_waker(&waker);
    let mut call = pin!(call);
    let mut drive = pin!(port.drive());
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        if let Poll::Ready(value) = call.as_mut().poll(&mut context) {
            return value;
        }
        let ended = drive.as_mut().poll(&mut context).is_ready();
        if let Poll::Ready(value) = call.as_mut().poll(&mut context) {
            return value;
        }
        assert!(!ended, "the member has stopped and left a call unanswered");
        assert!(Instant::now() < deadline, "no answer within ten seconds");
        thread::park_timeout(Duration::from_millis(100));
    }
}

thread_local! {
    static ENCRYPTS: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether the members that this thread starts are encrypted.
pub(crate) fn encrypt(encrypts: bool) {
    ENCRYPTS.set(encrypts);
}

/// `disk`, with the keys of its directory if this thread encrypts.
pub(crate) fn opened(config: &Config, disk: Arc<dyn Disk>) -> Result<Arc<dyn Disk>, BootError> {
    if !ENCRYPTS.get() {
        return Ok(disk);
    }
    let keys = LocalKeys::new([1; 32], Vec::new(), cipher::system_randomness());
    node::open_disk(config, disk, Some(KeySource::new(Arc::new(keys))), 0)
}

pub(crate) fn config(dir: &Path) -> Config {
    Config {
        seed: 7,
        backend_batch_age: std::time::Duration::from_millis(100),
        ..Config::new("default", dir)
    }
}

pub(crate) fn start(dir: &Path, disk: Arc<dyn Disk>) -> RunningMember {
    start_with(config(dir), disk)
}

/// Starts a member and waits until it has published itself; `None` when the disk fails.
pub(crate) fn try_start(dir: &Path, disk: Arc<dyn Disk>) -> Option<RunningMember> {
    let member = node::start(config(dir), opened(&config(dir), disk).ok()?).ok()?;
    let deadline = Instant::now() + Duration::from_secs(10);
    while !member.wait_published(Duration::from_millis(20)) {
        if member.has_ended() || Instant::now() > deadline {
            return None;
        }
    }
    Some(member)
}

pub(crate) fn start_with(config: Config, disk: Arc<dyn Disk>) -> RunningMember {
    let member =
        opened(&config, disk).and_then(|disk| node::start(config, disk)).unwrap_or_else(|e| panic!("{e}"));
    assert!(member.wait_published(Duration::from_secs(10)), "the member did not publish itself");
    member
}

pub(crate) fn put(port: &Port, key: &str, value: &str) -> Result<PutResponse, Error> {
    let request = PutRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        ..PutRequest::default()
    };
    run(port, port.put(Caller::default(), request))
}

pub(crate) fn range(port: &Port, request: RangeRequest) -> Result<RangeResponse, Error> {
    let mut reply = run(port, port.range(Caller::default(), request))?;
    let len = reply.encoded_len();
    let mut bytes = Vec::new();
    while let Some(piece) = run(port, reply.next_piece(1000))? {
        bytes.extend_from_slice(&piece);
    }
    assert_eq!(bytes.len(), len, "a reply has the length that was announced");
    Ok(prost::Message::decode(&bytes[..]).expect("a reply is a RangeResponse"))
}

pub(crate) fn get(port: &Port, key: &str) -> Option<String> {
    let request = RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..RangeRequest::default() };
    let reply = range(port, request).unwrap_or_else(|e| panic!("{e}"));
    reply.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned())
}

pub(crate) fn compact(port: &Port, revision: i64, physical: bool) -> Result<(), Error> {
    run(port, port.compact(Caller::default(), CompactionRequest { revision, physical })).map(drop)
}
