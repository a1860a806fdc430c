//! The objects of a backup.

use backup::fuzzing;

use crate::Target;

/// Sizes of a delta's header (name and version) and of each record's header (length, checksum and kind).
const HEAD: usize = 8;
const RECORD_HEAD: usize = 9;

pub(crate) const DELTA: Target = Target {
    name: "backup-delta",
    what: "a delta of a backup, plain or compressed, as it is and with correct checksums",
    run: delta,
    seeds: fuzzing::deltas,
    // gzip expands by up to 1,032 times, into a buffer that grows. The decoder also allocates its
    // window and tables up front.
    memory: |input| 4 * 1032 * input.len() + (256 << 10),
    len_max: 2 << 10,
};

fn delta(input: &[u8]) {
    fuzzing::delta(input);
    let mut mended = input.to_vec();
    let mut at = HEAD;
    while let Some(length) =
        mended.get(at..).and_then(|rest| rest.first_chunk()).map(|bytes| u32::from_le_bytes(*bytes))
    {
        let end = at + RECORD_HEAD + length as usize;
        let Some(sum) = mended.get(at + RECORD_HEAD - 1..end).map(crc32c::crc32c) else { break };
        mended[at + 4..at + 8].copy_from_slice(&sum.to_le_bytes());
        at = end;
    }
    fuzzing::delta(&mended);
}

pub(crate) const AGE: Target = Target {
    name: "backup-age",
    what: "a file in the age format, and its keys",
    run: fuzzing::encrypted,
    seeds: || vec![fuzzing::encrypt(b""), fuzzing::encrypt(b"the contents")],
    // Data is decrypted in chunks of 64 KiB.
    memory: |input| 8 * input.len() + (256 << 10),
    len_max: 1 << 10,
};

pub(crate) const LISTING: Target = Target {
    name: "backup-listing",
    what: "the names and documents of a backup: what can be restored, and what is pruned; times and schedules",
    run: |input| fuzzing::listing(&String::from_utf8_lossy(input)),
    seeds: listing_seeds,
    // Documents are JSON, in which two bytes can become a value of 32 bytes or more.
    memory: |input| 100 * input.len() + (64 << 10),
    len_max: 4 << 10,
};

fn listing_seeds() -> Vec<Vec<u8>> {
    const LINEAGE: &str = "000001-0000000000000001";
    let full = |revision: u64| {
        let name = format!("{LINEAGE}/full-{revision:019}-17990000000{revision}");
        format!(
            "{name}.db abc\n{name}.json {{\"format\":1,\"bytes\":3,\"sha256\":\"\",\"compacted\":-1,\"auth_revision\":1,\
             \"hash\":null,\"told\":[],\"follows\":[10,19]}}\n"
        )
    };
    let delta = |kind: &str, first: u64, last: u64| {
        format!("{LINEAGE}/{kind}-{first:019}-{last:019}-1799000000015 x\n")
    };
    let documents = format!(
        "{LINEAGE}/state.json {{\"format\":1,\"time\":1800000000000,\"revision\":30}}\n\
         {LINEAGE}/drill.json {{\"format\":1,\"time\":5,\"revision\":30,\"took\":1,\"equal\":true,\"failed\":null}}\n\
         owner/cluster.json {{\"format\":1,\"time\":5,\"cluster\":\"1\",\"key\":\"a\"}}\n\
         checks/pruned.json {{\"format\":1,\"kept_from\":{{\"{LINEAGE}\":10}}}}\n"
    );
    let objects =
        [full(10), full(20), delta("thin", 11, 15), delta("delta", 16, 22), delta("delta", 23, 30)].concat();
    let texts =
        "2026-12-21T04:05:06.5+01:00\n10 minutes ago\nlast=5,daily=7,points=2d\nat 00:00,12:00\nevery 12h\n";
    vec![(objects + &documents).into(), texts.into()]
}
