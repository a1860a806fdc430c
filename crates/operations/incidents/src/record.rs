//! All that a member remembers, as its file and its page hold it (`docs/format/events.md`).

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Deserializer, Serialize};
use types::MemberId;

use crate::event::{Event, EventKind, hex};

/// The file, in `member/mainstay`. Earlier releases know that a file with this ending holds no data, so they accept it
/// in an encrypted directory.
pub const FILE_NAME: &str = "events.rows";
/// Several times what a member can write.
pub const RECORD_BYTES_MAX: usize = 2 << 20;
/// The period of a [`Sample`].
pub const SAMPLE_STEP: Duration = Duration::from_mins(10);
/// A member that stops writes its database at most this long after its record.
const LAST_WRITE_MS: u64 = 2000;
/// Eight days.
const SAMPLES_MAX: usize = 8 * 24 * 6;

/// The end of a period in milliseconds since 1970, and the values of the web page's charts in it.
pub type Sample = (u64, [Option<f64>; 5]);

/// A member's events and the history of its figures.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// The member.
    #[serde(with = "hex")]
    pub member: MemberId,
    /// Nothing is known from before this time.
    pub since_ms: u64,
    /// The member's clock when it made this copy.
    pub unix_ms: u64,
    /// See [`Log`](crate::Log).
    #[serde(deserialize_with = "known_events")]
    pub events: Vec<Event>,
    /// The names of removed members by their ids. The member list no longer has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, String>,
    /// The oldest first.
    pub history: Vec<Sample>,
}

/// Leaves out the kinds that only a later release knows.
fn known_events<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Event>, D::Error> {
    let all = Vec::<serde_json::Value>::deserialize(from)?;
    Ok(all.into_iter().filter_map(|event| serde_json::from_value(event).ok()).collect())
}

impl Record {
    /// Reads a file or a page; `None` if it is damaged.
    pub fn parse(bytes: &[u8]) -> Option<Record> {
        (bytes.len() <= RECORD_BYTES_MAX).then(|| serde_json::from_slice(bytes).ok())?
    }

    /// Notes that the member, whose previous run has left this record, has started again. `written_ms` is when its database
    /// was last written before that.
    pub fn resume(&mut self, now_ms: u64, written_ms: u64) {
        // Only the record that a stop has written ends with that event, without a duration.
        match self.events.iter_mut().rfind(|event| event.kind == EventKind::Stopped && event.millis == 0) {
            Some(stop) => {
                stop.millis = now_ms.saturating_sub(stop.unix_ms).max(1);
                if written_ms > self.unix_ms.saturating_add(LAST_WRITE_MS) {
                    stop.kind = EventKind::Unrecorded;
                }
            }
            None => {
                let kind = EventKind::Crashed { alive_ms_ago: now_ms.saturating_sub(self.unix_ms) };
                self.events.push(Event::until(now_ms, 0, self.member, kind));
            }
        }
    }

    /// Adds a sample, and drops those beyond the limit.
    pub fn add_sample(&mut self, sample: Sample) {
        self.history.push(sample);
        self.history.drain(..self.history.len().saturating_sub(SAMPLES_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"{"member":"ab","since_ms":1,"unix_ms":5000,"later":1,"history":[[9,[1.5,null,0,0,7]]],"events":[
        {"unix_ms":2,"millis":0,"member":"ab","kind":{"elected":{"term":2,"previous":"0","cause":null}},"count":1},
        {"unix_ms":3,"millis":0,"member":"ab","kind":"of-a-later-release","count":1}]}"#;

    #[test]
    fn a_file_of_a_later_release_is_read_and_a_cut_one_is_not() {
        let record = Record::parse(FILE.as_bytes()).unwrap();
        let kinds: Vec<_> = record.events.iter().map(|event| event.kind).collect();
        assert_eq!(kinds, [EventKind::Elected { term: 2, previous: None, cause: None }]);
        assert_eq!(Record::parse(&serde_json::to_vec(&record).unwrap()), Some(record));
        assert!((0..FILE.len()).all(|len| Record::parse(&FILE.as_bytes()[..len]).is_none()));
    }

    #[test]
    fn only_a_start_without_a_stop_is_a_crash() {
        let mut record = Record::parse(FILE.as_bytes()).unwrap();
        record.events = vec![Event::until(5000, 0, record.member, EventKind::Stopped)];
        record.resume(8000, 5000);
        assert_eq!(record.events, [Event::until(8000, 3000, record.member, EventKind::Stopped)]);
        record.resume(9000, 8500);
        assert_eq!(record.events[1].kind, EventKind::Crashed { alive_ms_ago: 4000 });
        record.events = vec![Event::until(5000, 0, record.member, EventKind::Stopped)];
        record.resume(60_000, 59_000);
        assert_eq!(record.events, [Event::until(60_000, 55_000, record.member, EventKind::Unrecorded)]);
    }

    #[test]
    fn the_history_covers_a_week() {
        let mut record = Record::default();
        (0..5000).for_each(|n| record.add_sample((n * SAMPLE_STEP.as_secs(), [None; 5])));
        let seconds = record.history.last().unwrap().0 - record.history[0].0;
        assert!((7 * 86_400..9 * 86_400).contains(&seconds));
    }
}
