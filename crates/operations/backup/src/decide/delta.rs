//! The file format of deltas: changes between two full backups (docs/format/backup.md).

pub(crate) mod check;
pub(crate) mod packed;

use types::Revision;

use super::{
    chain::Link,
    stamp::{Origin, Stamp},
    time::Time,
    users::UsersVersion,
};

/// Name and version of the format. [`packed`] defines version 2.
const HEAD: [u8; 8] = *b"MSDELTA\x01";
/// Size of the length, checksum and kind before each record.
const RECORD_HEAD: usize = 9;
/// Size of the flag and length before each row.
const ROW_HEAD: usize = 5;

/// Maximum size of a buffer that is reused.
const REUSED_MAX: usize = 8 << 20;

const REVISION: u8 = 1;
const MOMENTS: u8 = 2;
const HASH: u8 = 3;
const LEASE: u8 = 4;
const USERS: u8 = 5;
const SUMS: u8 = 6;
const PACKED: u8 = 7;
const NEWEST: u8 = 8;
const END: u8 = 255;

/// `MOMENTS` records whose first time is at least this value are notes. The first release rejects unknown record kinds,
/// but skips moments that are in the future and have a negative revision. So it can still restore and resume a backup
/// that contains notes.
const NOTES: u64 = 1 << 63;
const NOTE_STAMP: u64 = u64::MAX;
const NOTE_USERS: u64 = u64::MAX - 1;
const NOTE_LINK: u64 = u64::MAX - 2;
const NOTE_USERS_COPY: u64 = u64::MAX - 3;
const NOTE_PIECE: u64 = u64::MAX - 4;
const NOTE_USERS_EARLIER: u64 = u64::MAX - 5;
/// The bytes that one note can carry.
const PIECE_BYTES: usize = 15;

/// One change of a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Whether the key was deleted. If so, `row` only contains the key.
    pub tombstone: bool,
    /// The encoded `mvccpb.KeyValue`, as members store it.
    pub row: Vec<u8>,
}

/// A period in which a revision was the newest of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moments {
    /// When it was first seen as the newest.
    pub from: Time,
    /// When it was last seen as the newest.
    pub until: Time,
    /// The revision.
    pub revision: i64,
}

/// The response of a member to `HashKV`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HashRecord {
    /// When the member answered.
    pub time: Time,
    /// The hash covers all changes up to this revision.
    pub revision: i64,
    /// The compacted revision of the member; -1 for none.
    pub compacted: i64,
    /// The CRC32C over the rows.
    pub hash: u32,
}

/// A record in a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    /// All changes of one revision.
    Revision {
        /// The revision.
        revision: i64,
        /// Its rows.
        rows: Rows<'a>,
    },
    /// The newest change of a key, in a delta that omits older changes.
    Newest {
        /// Its main and sub revision.
        at: Revision,
        /// Whether the key was deleted.
        tombstone: bool,
        /// See [`Row::row`].
        row: &'a [u8],
    },
    /// When a revision was the newest.
    Moments(Moments),
    /// A member's hash, which a restore compares with the restored keys.
    Hash(HashRecord),
    /// The granted TTL of a lease.
    Lease {
        /// Its id.
        id: i64,
        /// Seconds.
        ttl: i64,
    },
    /// Users, roles or permissions have changed.
    Users {
        /// The last revision at which users were known to be unchanged.
        since: i64,
        /// The auth revision after the change.
        auth_revision: u64,
    },
    /// More details of the change in the previous record.
    UsersChange {
        /// The last time at which users were known to be unchanged.
        unchanged: Time,
        /// The version of users after the change.
        version: UsersVersion,
    },
    /// An earlier delta records a change of users to this version. That delta may have no revision, so no gap would show
    /// its loss.
    UsersEarlier(UsersVersion),
    /// The delta has all users, roles and permissions of a version, in the pieces that follow.
    UsersCopy {
        /// That version.
        version: UsersVersion,
        /// The size of the copy.
        bytes: u64,
    },
    /// The next bytes of a copy. The last piece is filled with zeros.
    Piece([u8; PIECE_BYTES]),
    /// The name and the backup for which the delta was written.
    Stamp(Stamp),
    /// The hash of the history up to a revision.
    Link(Link),
    /// A note that a later release wrote and this one does not understand.
    Unknown,
}

/// Rows in the order of their sub-revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rows<'a>(&'a [u8]);

impl<'a> Iterator for Rows<'a> {
    type Item = (bool, &'a [u8]);

    fn next(&mut self) -> Option<(bool, &'a [u8])> {
        let (head, rest) = self.0.split_at_checked(ROW_HEAD)?;
        let length = u32::from_le_bytes(head[1..].try_into().ok()?) as usize;
        let (row, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((head[0] != 0, row))
    }
}

/// Builds a delta.
#[derive(Clone, Debug, Default)]
pub(crate) struct Builder {
    records: Vec<u8>,
    count: u32,
    last_checksum: u32,
    /// First and last revision.
    pub(crate) span: Option<(i64, i64)>,
    /// The earliest moment in it.
    pub(crate) time: Option<Time>,
}

impl Builder {
    /// Size in bytes so far.
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    /// An empty builder that reuses this builder's memory, unless the buffer is much larger than was needed.
    pub(crate) fn emptied(self) -> Builder {
        let mut records = self.records;
        let kept = (4 * records.len()).min(REUSED_MAX);
        records.clear();
        records.shrink_to(kept);
        Builder { records, ..Builder::default() }
    }

    /// The checksum of the record that was added last.
    pub(crate) fn last_checksum(&self) -> u32 {
        self.last_checksum
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds all changes of a revision. Revisions must be added in order.
    pub(crate) fn revision(&mut self, revision: i64, rows: &[Row]) {
        let at = self.begin();
        self.records.extend_from_slice(&revision.to_le_bytes());
        for row in rows {
            self.records.push(u8::from(row.tombstone));
            // Rows are always shorter than 4 GiB: servers reject larger requests.
            self.records.extend_from_slice(&(row.row.len() as u32).to_le_bytes());
            self.records.extend_from_slice(&row.row);
        }
        self.end(at, REVISION);
        let first = self.span.map_or(revision, |(first, _)| first);
        self.span = Some((first, revision));
    }

    pub(crate) fn newest(&mut self, at: Revision, tombstone: bool, row: &[u8]) {
        let begin = self.begin();
        self.records.extend_from_slice(&at.main.to_le_bytes());
        self.records.extend_from_slice(&at.sub.to_le_bytes());
        self.records.push(tombstone.into());
        self.records.extend_from_slice(row);
        self.end(begin, NEWEST);
    }

    pub(crate) fn moments(&mut self, moments: Moments) {
        let numbers = [moments.from.0, moments.until.0, moments.revision.cast_unsigned()];
        self.numbers(&numbers, MOMENTS);
        self.time = Some(self.time.map_or(moments.from, |time| time.min(moments.from)));
    }

    pub(crate) fn hash(&mut self, hash: HashRecord) {
        let HashRecord { time, revision, compacted, hash } = hash;
        self.numbers(&[time.0, revision.cast_unsigned(), compacted.cast_unsigned(), hash.into()], HASH);
    }

    pub(crate) fn lease(&mut self, id: i64, ttl: i64) {
        self.numbers(&[id.cast_unsigned(), ttl.cast_unsigned()], LEASE);
    }

    pub(crate) fn users(&mut self, since: i64, auth_revision: u64) {
        self.numbers(&[since.cast_unsigned(), auth_revision], USERS);
    }

    /// Must follow [`Builder::users`].
    pub(crate) fn users_change(&mut self, unchanged: Time, version: UsersVersion) {
        self.note(NOTE_USERS, unchanged.0, version.number());
    }

    pub(crate) fn users_earlier(&mut self, version: UsersVersion) {
        self.note(NOTE_USERS_EARLIER, 0, version.number());
    }

    /// The copy consists of notes, so that earlier releases still read the delta.
    pub(crate) fn users_copy(&mut self, version: UsersVersion, copy: &[u8]) {
        self.users_copy_head(version, copy.len() as u64);
        for piece in copy.chunks(PIECE_BYTES) {
            let mut number = [0; 16];
            number[..piece.len()].copy_from_slice(piece);
            let number = u128::from_le_bytes(number);
            self.note(NOTE_PIECE, number as u64, (number >> 64) as u64);
        }
    }

    fn users_copy_head(&mut self, version: UsersVersion, bytes: u64) {
        self.note(NOTE_USERS_COPY, bytes, version.number());
    }

    pub(crate) fn link(&mut self, Link { revision, chain, hash }: Link) {
        self.note(NOTE_LINK, revision.cast_unsigned(), u64::from(chain) << 32 | u64::from(hash));
    }

    fn stamp(&mut self, Stamp { origin, name }: Stamp) {
        self.note(NOTE_STAMP, origin.map_or(0, |origin| origin.0).into(), name.into());
    }

    fn note(&mut self, kind: u64, first: u64, second: u64) {
        self.numbers(&[kind, first, second | NOTES], MOMENTS);
    }

    /// Appends the records of the next delta.
    pub(crate) fn append(&mut self, other: &Builder) {
        self.records.extend_from_slice(&other.records);
        self.count += other.count;
        self.span = match (self.span, other.span) {
            (Some((first, _)), Some((_, last))) => Some((first, last)),
            (mine, theirs) => mine.or(theirs),
        };
        self.time = [self.time, other.time].into_iter().flatten().min();
    }

    /// The whole file, as the first release wrote it.
    #[cfg(test)]
    pub(crate) fn finish(&self) -> Vec<u8> {
        self.finish_as(HEAD[7], None)
    }

    /// The whole file.
    pub(crate) fn finish_stamped(&self, stamp: Stamp) -> Vec<u8> {
        self.finish_as(HEAD[7], Some(stamp))
    }

    fn finish_as(&self, version: u8, stamp: Option<Stamp>) -> Vec<u8> {
        let mut end = Builder::default();
        stamp.into_iter().for_each(|stamp| end.stamp(stamp));
        end.numbers(&[(self.count + end.count).into()], END);
        [&HEAD[..7], &[version], &self.records, &end.records].concat()
    }

    fn numbers(&mut self, numbers: &[u64], kind: u8) {
        let at = self.begin();
        numbers.iter().for_each(|number| self.records.extend_from_slice(&number.to_le_bytes()));
        self.end(at, kind);
    }

    fn begin(&mut self) -> usize {
        let at = self.records.len();
        self.records.extend_from_slice(&[0; RECORD_HEAD]);
        at
    }

    fn end(&mut self, at: usize, kind: u8) {
        self.records[at + RECORD_HEAD - 1] = kind;
        let length = (self.records.len() - at - RECORD_HEAD) as u32;
        let sum = crc32c::crc32c(&self.records[at + RECORD_HEAD - 1..]);
        self.records[at..at + 4].copy_from_slice(&length.to_le_bytes());
        self.records[at + 4..at + 8].copy_from_slice(&sum.to_le_bytes());
        self.count += 1;
        self.last_checksum = sum;
    }
}

/// Decodes a file after checking all of it.
///
/// # Errors
/// Describes the damage.
pub fn read(file: &[u8]) -> Result<Vec<Record<'_>>, String> {
    let parsed = |(kind, payload)| {
        parse(kind, payload).ok_or_else(|| format!("a record of kind {kind} cannot be read"))
    };
    records(file, HEAD[7])?.into_iter().map(parsed).collect()
}

/// The copy of a version of users; `None` if the records have none, or only a part of it.
pub(crate) fn users_copy(records: &[Record<'_>], wanted: UsersVersion) -> Option<Vec<u8>> {
    let mut records = records.iter();
    let bytes = records.find_map(|record| match *record {
        Record::UsersCopy { version, bytes } if version == wanted => usize::try_from(bytes).ok(),
        _ => None,
    })?;
    let pieces =
        records.map_while(|record| if let Record::Piece(piece) = record { Some(*piece) } else { None });
    Some(Vec::from_iter(pieces.flatten().take(bytes))).filter(|copy| copy.len() == bytes)
}

/// Kinds and payloads of all records except the end record, which holds the record count.
fn records(file: &[u8], version: u8) -> Result<Vec<(u8, &[u8])>, String> {
    let mut rest = match file.split_at_checked(HEAD.len()) {
        Some((head, _)) if head[..7] != HEAD[..7] => {
            return Err("it has no valid delta header".to_owned());
        }
        Some((head, rest)) if head[7] == version => rest,
        Some((head, _)) => {
            return Err(format!("it has format version {} instead of {version}", head[7]));
        }
        None => return Err("it has no valid delta header".to_owned()),
    };
    let mut records = Vec::new();
    loop {
        let at = file.len() - rest.len();
        let (kind, payload, behind) = take(rest).ok_or_else(|| format!("it is damaged at byte {at}"))?;
        rest = behind;
        if kind == END {
            let whole = numbers::<1>(payload) == Some([records.len() as u64]) && rest.is_empty();
            return whole.then_some(records).ok_or_else(|| format!("records are missing before byte {at}"));
        }
        records.push((kind, payload));
    }
}

/// Splits off the first record. `None` if it is incomplete or its checksum is wrong.
fn take(rest: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (head, _) = rest.split_at_checked(RECORD_HEAD - 1)?;
    let length = u32::from_le_bytes(head[..4].try_into().ok()?) as usize;
    let sum = u32::from_le_bytes(head[4..].try_into().ok()?);
    let (record, behind) = rest[RECORD_HEAD - 1..].split_at_checked(length.checked_add(1)?)?;
    (crc32c::crc32c(record) == sum).then(|| (record[0], &record[1..], behind))
}

fn numbers<const N: usize>(payload: &[u8]) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    let (chunks, rest) = payload.as_chunks::<8>();
    if chunks.len() != N || !rest.is_empty() {
        return None;
    }
    numbers.iter_mut().zip(chunks).for_each(|(number, chunk)| *number = u64::from_le_bytes(*chunk));
    Some(numbers)
}

/// Parses moments, or a note.
fn parse_moments(payload: &[u8]) -> Option<Record<'static>> {
    let [kind, first, last] = numbers(payload)?;
    let second = last & !NOTES;
    Some(match kind {
        NOTE_STAMP => {
            let origin = Some(Origin(u32::try_from(first).ok()?)).filter(|origin| origin.0 != 0);
            Record::Stamp(Stamp { origin, name: u32::try_from(second).ok()? })
        }
        NOTE_USERS => {
            Record::UsersChange { unchanged: Time(first), version: UsersVersion::from_number(second) }
        }
        NOTE_USERS_COPY => Record::UsersCopy { version: UsersVersion::from_number(second), bytes: first },
        NOTE_USERS_EARLIER => Record::UsersEarlier(UsersVersion::from_number(second)),
        NOTE_PIECE => Record::Piece(*payload[8..].first_chunk()?),
        NOTE_LINK => Record::Link(Link {
            revision: first.cast_signed(),
            chain: (second >> 32) as u32,
            hash: second as u32,
        }),
        NOTES.. => Record::Unknown,
        from => {
            Record::Moments(Moments { from: Time(from), until: Time(first), revision: last.cast_signed() })
        }
    })
}

fn parse(kind: u8, payload: &[u8]) -> Option<Record<'_>> {
    Some(match kind {
        REVISION => {
            let (revision, rows) = payload.split_at_checked(8)?;
            let mut all = Rows(rows);
            all.by_ref().for_each(drop);
            if !all.0.is_empty() {
                return None;
            }
            Record::Revision { revision: i64::from_le_bytes(revision.try_into().ok()?), rows: Rows(rows) }
        }
        NEWEST => {
            let (numbers, rest) = payload.split_at_checked(16)?;
            let [main, sub] = self::numbers(numbers)?.map(u64::cast_signed);
            let (tombstone, row) = rest.split_first()?;
            Record::Newest { at: Revision::new(main, sub), tombstone: *tombstone != 0, row }
        }
        MOMENTS => parse_moments(payload)?,
        HASH => {
            let [time, revision, compacted, hash] = numbers(payload)?;
            Record::Hash(HashRecord {
                time: Time(time),
                revision: revision.cast_signed(),
                compacted: compacted.cast_signed(),
                hash: u32::try_from(hash).ok()?,
            })
        }
        LEASE => {
            let [id, ttl] = numbers(payload)?;
            Record::Lease { id: id.cast_signed(), ttl: ttl.cast_signed() }
        }
        USERS => {
            let [since, auth_revision] = numbers(payload)?;
            Record::Users { since: since.cast_signed(), auth_revision }
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn example() -> Builder {
        let mut delta = Builder::default();
        let rows = [Row { tombstone: false, row: vec![10, 1, 97] }, Row { tombstone: true, row: vec![] }];
        delta.revision(7, &rows);
        delta.moments(Moments { from: Time(5), until: Time(6), revision: 7 });
        delta.hash(HashRecord { time: Time(6), revision: 7, compacted: -1, hash: u32::MAX });
        delta.lease(-5, 60);
        delta.users(6, 3);
        delta
    }

    #[test]
    fn encoded_changes_are_decoded() {
        let mut delta = example();
        let mut next = Builder::default();
        next.revision(8, &[]);
        delta.append(&next);
        assert_eq!((delta.span, delta.time), (Some((7, 8)), Some(Time(5))));
        let file = delta.finish();
        let records = read(&file).unwrap();
        assert_eq!(records.len(), 6);
        let Record::Revision { revision: 7, rows } = records[0] else { panic!("{records:?}") };
        assert_eq!(rows.collect::<Vec<_>>(), [(false, &[10, 1, 97][..]), (true, &[][..])]);
        assert_eq!(records[1], Record::Moments(Moments { from: Time(5), until: Time(6), revision: 7 }));
        let hash = HashRecord { time: Time(6), revision: 7, compacted: -1, hash: u32::MAX };
        assert_eq!(
            records[2..5],
            [
                Record::Hash(hash),
                Record::Lease { id: -5, ttl: 60 },
                Record::Users { since: 6, auth_revision: 3 }
            ]
        );
        assert_eq!(read(&Builder::default().finish()), Ok(vec![]));
    }

    #[test]
    fn a_copy_of_users_consists_of_notes_and_stays_inside_a_packed_delta() {
        let version = UsersVersion { revision: 9, is_enabled: true };
        for length in [1, 14, 15, 16, 255] {
            let copy = Vec::from_iter((0..length).map(|byte: u8| !byte));
            let mut delta = Builder::default();
            delta.users_copy(version, &copy);
            let file = delta.finish();
            let is_note = |(kind, payload): &(u8, &[u8])| {
                *kind == MOMENTS && numbers(payload).is_some_and(|[first, _, last]| first.min(last) >= NOTES)
            };
            assert!(records(&file, 1).unwrap().iter().all(is_note));
            let all = read(&file).unwrap();
            assert_eq!(users_copy(&all, version), Some(copy));
            assert_eq!(users_copy(&all[..all.len() - 1], version), None);
            assert_eq!(users_copy(&all, UsersVersion::default()), None);
            let packed = packed::write(&file, Default::default(), b"", None).unwrap();
            assert_eq!(packed::open(&packed).unwrap().unwrap().records, all[..1]);
        }
    }

    #[test]
    fn damage_is_found() {
        let file = example().finish();
        for at in 0..file.len() {
            assert!(read(&file[..at]).is_err(), "cut at {at}");
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert!(read(&changed).is_err(), "changed at {at}");
        }
        assert!(read(&[&file[..], b"x"].concat()).is_err());
        let mut newer = file;
        newer[7] = 2;
        assert!(read(&newer).unwrap_err().contains("version 2"));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(read(&bytes).is_err());
            // Records with valid checksums and invalid contents.
            let mut delta = Builder::default();
            let at = delta.begin();
            let kind = bytes.first().copied().unwrap_or(0);
            delta.records.extend_from_slice(&bytes);
            delta.end(at, kind);
            let _ = read(&delta.finish());
        }
    }
}
