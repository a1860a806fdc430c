//! The checkpoint of the key index.

use mvcc::{Checkpoint, CheckpointName, CheckpointStep, CompactStep, Keys, Store};
use types::{KeyRange, LeaseId};

use crate::{
    Target,
    input::{Input, long},
    meter, worlds,
};

pub(crate) const INDEX: Target = Target {
    name: "index-checkpoint",
    what: "a checkpoint of the key index with valid checksums: loaded, read and compacted",
    run,
    seeds,
    // A change of eight bytes can repeat nearly all of the previous key, and the index and the leases each copy it.
    memory: |input| input.len() * (input.len() / 4 + 64) + (512 << 10),
    len_max: 4 << 10,
};

/// The input is a sequence of the bodies of frames.
fn run(input: &[u8]) {
    let (db, name, file) = meter::unmeasured(|| {
        let (mut input, mut file, mut crc) = (Input(input), Vec::<u8>::new(), 0);
        while !input.is_empty() {
            let body = input.long();
            crc = crc32c::crc32c_append(crc, body);
            file.extend([body.len() as u32, crc].map(u32::to_le_bytes).as_flattened());
            file.extend(body);
            file.resize(file.len().next_multiple_of(4096), 0);
        }
        (worlds::empty_db(), CheckpointName { id: 0, len: file.len() as u64, crc }, file)
    });
    let read = |len: usize, offset: u64| file.get(offset as usize..)?.get(..len).map(<[u8]>::to_vec);
    let Some((_, restored)) = Checkpoint::load(name, &db.snapshot(), read) else { return };
    let (mut store, _) = Store::open_from(db.snapshot(), restored).unwrap();
    for at in [1, store.revision() / 2, 0] {
        let listing = store.range(&KeyRange::all(), at, 0, Keys::Include).unwrap();
        assert!(listing.rows.is_sorted_by(|a, b| a.key < b.key));
    }
    store.compact(store.revision()).unwrap();
    while matches!(store.compact_step(3).unwrap(), CompactStep::Working) {}
}

fn seeds() -> Vec<Vec<u8>> {
    let db = worlds::empty_db();
    let (mut store, _) = Store::open(db.snapshot()).unwrap();
    let (mut checkpoint, mut input, mut seeds) = (Checkpoint::default(), Vec::new(), Vec::new());
    for deleted in ["a", "ab", "b"] {
        ["a", "ab", "abc", "b"].iter().for_each(|key| store.txn().put(key.as_bytes(), b"value", LeaseId(7)));
        store.txn().delete_range(&KeyRange::single(deleted));
        store.committed(store.ops_emitted(), db.snapshot());
        checkpoint.begin(&store, 0, true);
        while let CheckpointStep::Write(frame) = checkpoint.step(&store, 100, 30, |_| Some(LeaseId(7))) {
            input.extend(long(&frame.bytes[8..][..usize::from(frame.bytes[0])]));
        }
        seeds.push(input.clone());
    }
    seeds
}
