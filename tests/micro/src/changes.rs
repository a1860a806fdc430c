//! Applying entries to the state, and sending events to watchers.

use std::{hint::black_box, path::Path, sync::Arc, time::Duration};

use bolt::{Db, Options};
use bytes::Bytes;
use cluster::Version;
use mvcc::{Change, MvccError, RowRef};
use prost::Message;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestHeader};
use state::{Applied, Reply, Settings, State};
use types::{KeyRange, Moment, raft::Entry};
use watch::{Create, Hub, Limits, PrevRows, Request, StreamId};

use crate::{Run, key, memory::Memory, messages};

const KEYS: u64 = 1_000;
/// Number of entries per batch for the backend.
const BATCH: u64 = 1_000;
const WATCHERS: u64 = 100;
const HOUR: Duration = Duration::from_secs(3600);

/// A state and the index of the next entry. Batches for the backend are discarded.
struct Machine {
    state: State,
}

impl Machine {
    fn new() -> Machine {
        let db = Db::open(Arc::new(Memory::default()), Path::new("/db"), Options::default());
        let settings = Settings {
            server_version: Version::new(3, 7, 1),
            learners_max: 1,
            leases: lease::Config::default(),
            lease_checkpoint_persist: false,
        };
        let snapshot = db.expect("memory never fails").snapshot();
        Machine { state: State::open(snapshot, settings).expect("an empty file is valid") }
    }

    fn apply(&mut self, data: Bytes) -> Applied {
        let index = self.state.applied() + 1;
        let entry = Entry { term: 1, index, data, ..Entry::default() };
        let applied = self.state.apply(&entry, |_| true).expect("the entry is valid");
        if index.is_multiple_of(BATCH) {
            drop(black_box(self.state.seal()));
        }
        applied
    }
}

fn request(id: u64) -> InternalRaftRequest {
    let header = RequestHeader { id, ..RequestHeader::default() };
    InternalRaftRequest { header: Some(header), ..InternalRaftRequest::default() }
}

fn put_entry(number: u64) -> Bytes {
    let put = PutRequest { key: key(number), value: messages::value(), ..PutRequest::default() };
    InternalRaftRequest { put: Some(put), ..request(number + 1) }.encode_to_vec().into()
}

pub(crate) fn put() -> Run {
    let mut machine = Machine::new();
    let mut number = 0;
    let entries: Vec<Bytes> = (0..KEYS).map(put_entry).collect();
    Box::new(move |count| {
        for _ in 0..count {
            number += 1;
            let applied = machine.apply(entries[(number % KEYS) as usize].clone());
            assert!(matches!(black_box(applied).outcome, Ok(Reply::Put(_))));
        }
    })
}

pub(crate) fn update() -> Run {
    let mut machine = Machine::new();
    let mut revisions = vec![0; KEYS as usize];
    let mut number = 0;
    Box::new(move |count| {
        for _ in 0..count {
            number += 1;
            let known = &mut revisions[(number % KEYS) as usize];
            let txn = messages::update(number % KEYS, *known);
            let entry = InternalRaftRequest { txn: Some(txn), ..request(number) };
            let applied = machine.apply(entry.encode_to_vec().into());
            let Ok(Reply::Txn(reply)) = black_box(applied).outcome else {
                panic!("a transaction returns a reply")
            };
            assert!(reply.succeeded, "the comparison uses the revision of the last update");
            *known = reply.header.map_or(0, |header| header.revision);
        }
    })
}

/// A stub for a hub whose watchers do not request previous key-value pairs.
struct Unasked;

impl PrevRows for Unasked {
    fn prev(&self, _key: &[u8], _before_main: i64) -> Option<RowRef> {
        None
    }

    fn fetch(&self, _row: &RowRef) -> Result<Option<Bytes>, MvccError> {
        Err(MvccError::Compacted { compacted: 0 })
    }
}

pub(crate) fn event() -> Run {
    let mut machine = Machine::new();
    let change: Change = machine.apply(put_entry(1)).changes.remove(0);
    let mut hub = Hub::new(Limits::default(), change.revision.main, -1);
    for id in 0..WATCHERS {
        hub.open_stream(StreamId(id), HOUR, Moment(0));
        let range = KeyRange::single(Bytes::copy_from_slice(change.key()));
        hub.request(StreamId(id), Request::Create(Create { range, ..Create::default() }), Ok(()));
    }
    let mut revision = change.revision;
    let mut effects = Vec::new();
    hub.take_effects(&mut effects);
    (0..WATCHERS).for_each(|id| hub.sent(StreamId(id), 1));
    Box::new(move |count| {
        for _ in 0..count {
            revision.main += 1;
            hub.record(&[Change { revision, ..change.clone() }], &Unasked).expect("nothing is read");
            hub.notify(&Unasked).expect("nothing is read");
            effects.clear();
            hub.take_effects(&mut effects);
            let [watch::Effect::FanOut(all)] = &black_box(&effects)[..] else {
                panic!("one list of watchers")
            };
            assert_eq!(all.frames().len() as u64, WATCHERS);
            (0..WATCHERS).for_each(|id| hub.sent(StreamId(id), 1));
        }
    })
}
