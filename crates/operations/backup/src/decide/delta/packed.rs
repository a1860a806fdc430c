//! Deltas that are compressed or encrypted. Writers without the private key must be able to continue a backup.
//! Therefore some records stay in plaintext: the times at which revisions were the newest, notes, and checksums of the
//! last revisions.

use std::collections::VecDeque;

use super::{Builder, MOMENTS, PACKED, Record, SUMS, numbers, parse_moments, read, records};
use crate::decide::{
    feed::PROOF,
    follow::{Mask, RevisionSum},
    names::Form,
};

/// The format version of packed deltas.
pub(crate) const VERSION: u8 = 2;

/// The contents of a packed delta.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Packed<'a> {
    pub(crate) form: Form,
    /// The compressed or encrypted delta.
    pub(crate) body: &'a [u8],
    /// Moments and notes.
    pub(crate) records: Vec<Record<'a>>,
    /// Masked checksums of the last revisions.
    pub(crate) sums: Vec<RevisionSum>,
}

/// Builds the file for a delta. `body` is its compressed or encrypted form.
///
/// # Errors
/// Describes the damage of the delta.
pub(crate) fn write(delta: &[u8], form: Form, body: &[u8], mask: Option<&Mask>) -> Result<Vec<u8>, String> {
    let mut file = Builder::default();
    let mut last = VecDeque::new();
    for record in read(delta)? {
        match record {
            Record::Moments(moments) => file.moments(moments),
            Record::UsersChange { unchanged, version } => file.users_change(unchanged, version),
            Record::UsersEarlier(version) => file.users_earlier(version),
            // Without its pieces, which hold the hashes of passwords.
            Record::UsersCopy { version, bytes } => file.users_copy_head(version, bytes),
            Record::Link(link) => file.link(link),
            Record::Stamp(stamp) => file.stamp(stamp),
            Record::Revision { revision, rows } => {
                last.push_back((revision, rows));
                if last.len() > PROOF {
                    last.pop_front();
                }
            }
            _ => {}
        }
    }
    if let Some(mask) = mask {
        for (revision, rows) in last {
            let masked = mask.apply(RevisionSum::new(revision, rows));
            file.numbers(&[revision.cast_unsigned(), masked.sum.into()], SUMS);
        }
    }
    let at = file.begin();
    file.records.push(u8::from(form.gzip) | (u8::from(form.age) << 1));
    file.records.extend_from_slice(body);
    file.end(at, PACKED);
    Ok(file.finish_as(VERSION, None))
}

/// Reads a packed delta. `None` if the file has another format, such as the plain delta format.
///
/// # Errors
/// Describes the damage.
pub(crate) fn open(file: &[u8]) -> Result<Option<Packed<'_>>, String> {
    if file.get(..8).is_none_or(|head| head[..7] != super::HEAD[..7] || head[7] != VERSION) {
        return Ok(None);
    }
    let mut outside = Vec::new();
    let mut sums = Vec::new();
    let mut packed = None;
    for (kind, payload) in records(file, VERSION)? {
        let is_known = match kind {
            MOMENTS => parse_moments(payload).map(|found| outside.push(found)),
            SUMS => numbers(payload).and_then(|[revision, sum]| {
                sums.push(RevisionSum { revision: revision.cast_signed(), sum: u32::try_from(sum).ok()? });
                Some(())
            }),
            PACKED => payload.split_first().filter(|(flags, _)| **flags < 4 && packed.is_none()).map(
                |(flags, body)| {
                    packed = Some((Form { gzip: flags & 1 != 0, age: flags & 2 != 0 }, body));
                },
            ),
            _ => None,
        };
        is_known.ok_or_else(|| format!("a record of kind {kind} cannot be read"))?;
    }
    let (form, body) = packed.ok_or("it has no contents")?;
    Ok(Some(Packed { form, body, records: outside, sums }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Row, Time};

    #[test]
    fn last_revisions_are_readable_without_the_key() {
        let mut delta = Builder::default();
        for revision in 1..=20 {
            delta.revision(revision, &[Row { tombstone: false, row: b"secret".to_vec() }]);
        }
        let moments = crate::Moments { from: Time(5), until: Time(6), revision: 20 };
        delta.moments(moments);
        let delta = delta.finish();
        assert_eq!(open(&delta), Ok(None));
        let form = Form { gzip: false, age: true };
        let mask = Mask::new(b"of the cluster");
        let file = write(&delta, form, b"body", Some(&mask)).unwrap();
        let packed = open(&file).unwrap().unwrap();
        assert_eq!(
            (packed.form, packed.body, &packed.records[..]),
            (form, &b"body"[..], &[Record::Moments(moments)][..])
        );
        let last = RevisionSum::new(20, [(false, &b"secret"[..])].into_iter());
        assert_eq!((packed.sums.len(), packed.sums.last()), (PROOF, Some(&mask.apply(last))));
        assert_ne!(packed.sums.last(), Some(&last));
        assert!(open(&write(&delta, form, b"body", None).unwrap()).unwrap().unwrap().sums.is_empty());
        for at in 8..file.len() {
            assert!(open(&file[..at]).is_err(), "cut at {at}");
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert!(open(&changed).is_err(), "changed at {at}");
        }
        assert!(read(&file).unwrap_err().contains("version 2"));
    }
}
