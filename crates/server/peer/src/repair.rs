//! Requests with which a member fetches its lost data from its peers (`node::donors`). These paths
//! exist only in Mainstay. etcd's members respond with 404, which means that they cannot help.
//!
//! `POST /mainstay/repair/entries` with `{"entries":[{"index":7,"term":2},...]}` returns whichever of these entries
//! this member has, each as a four-byte big-endian length and a `raftpb.Entry`. `GET /mainstay/repair/database`
//! returns the database file, with its CRC-32C in a trailer.

mod asking;
mod giving;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use node::EntryName;
use serde::Deserialize;
use types::raft::Entry;

pub use asking::{AnswerDonors, RepairSource};
pub(crate) use giving::{database, entries};

/// Maximum number of entries named in one request.
const NAMES_MAX: usize = 4096;
/// Maximum size of the entries' data in one response, in bytes. A single larger entry is still sent.
const ANSWER_DATA_MAX: usize = 16 << 20;
/// Allowance for the rest of a response: frames, and one entry beyond the limit.
const ANSWER_SLACK: usize = 72 << 20;

/// The body of a request for entries.
fn question(named: &[EntryName]) -> String {
    let names: Vec<String> =
        named.iter().map(|name| format!(r#"{{"index":{},"term":{}}}"#, name.index, name.term)).collect();
    format!(r#"{{"entries":[{}]}}"#, names.join(","))
}

/// The encoded form of a request.
#[derive(Deserialize)]
struct Question {
    entries: Vec<Name>,
}

#[derive(Deserialize)]
struct Name {
    index: u64,
    term: u64,
}

/// Parses a request; `None` when it is invalid or names too many entries.
pub(crate) fn asked(body: &[u8]) -> Option<Vec<EntryName>> {
    let question: Question = serde_json::from_slice(body).ok()?;
    let names = question.entries.into_iter().map(|Name { index, term }| EntryName { index, term });
    (names.len() <= NAMES_MAX).then(|| names.collect())
}

/// The body of a response with entries.
fn answer(entries: &[Entry]) -> Bytes {
    let mut out = BytesMut::new();
    for entry in entries {
        let len = proto::raft::entry_len(entry);
        out.put_u32(u32::try_from(len).expect("entries are far smaller than 4 GiB"));
        proto::raft::encode_entry(entry, &mut out);
    }
    out.freeze()
}

/// Parses a response with entries. Their number is limited too, because empty entries also take memory.
///
/// # Errors
/// Describes what is wrong with the response.
pub(crate) fn answered(mut body: Bytes) -> Result<Vec<Entry>, String> {
    let mut entries = Vec::new();
    while !body.is_empty() {
        if entries.len() == NAMES_MAX {
            return Err(format!("the response has more than the {NAMES_MAX} entries that can be requested"));
        }
        if body.len() < 4 {
            return Err("the response ends in the middle of a length field".into());
        }
        let len = body.get_u32() as usize;
        if len > body.len() {
            return Err(format!("an entry of {len} bytes is cut off after {}", body.len()));
        }
        let entry = proto::raft::decode_entry(body.split_to(len)).map_err(|error| error.to_string())?;
        entries.push(entry);
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use types::raft::EntryKind;

    use super::*;

    fn entry(index: u64) -> Entry {
        let data = Bytes::from(vec![index as u8; index as usize]);
        Entry { index, term: index / 3, kind: EntryKind::Normal, data }
    }

    #[test]
    fn questions_and_answers_round_trip() {
        let entries: Vec<Entry> = (1..20).map(entry).collect();
        let names: Vec<EntryName> = entries.iter().map(EntryName::of).collect();
        assert_eq!(asked(question(&names).as_bytes()), Some(names));
        assert_eq!(asked(question(&[]).as_bytes()), Some(vec![]));
        assert_eq!(answered(answer(&entries)).unwrap(), entries);
        assert_eq!(answered(Bytes::new()).unwrap(), []);
    }

    #[test]
    fn invalid_requests_and_replies_are_refused() {
        let many = vec![EntryName { index: 1, term: 1 }; NAMES_MAX + 1];
        let too_many = question(&many);
        for wrong in
            ["", "{}", "[]", r#"{"entries":[{"index":-1,"term":1}]}"#, r#"{"entries":[1]}"#, &too_many]
        {
            assert_eq!(asked(wrong.as_bytes()), None, "{wrong:.60}");
        }
        let whole = answer(&[entry(9)]);
        for cut in 1..whole.len() {
            assert!(answered(whole.slice(..cut)).is_err(), "cut at {cut}");
        }
        assert!(answered(Bytes::from_static(&[0, 0, 0, 2, 0xff, 0xff])).is_err());
        let empty = |entries: usize| answered(Bytes::from(vec![0; 4 * entries]));
        assert_eq!(empty(NAMES_MAX).map(|entries| entries.len()), Ok(NAMES_MAX));
        assert!(empty(NAMES_MAX + 1).is_err());
    }
}
