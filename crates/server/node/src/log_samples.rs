//! Samples of the committed log, by which members notice that their histories differ (`docs/format/founding.md`).
//!
//! A majority that starts from old copies of its directories commits other entries at indexes that the remaining member has
//! committed already. Raft assumes that this never happens, and goes on. The histories part where a term begins, so the
//! samples are the entries around the beginning of each term. Each is a fact about the one log of a sound cluster, so two
//! sets can contradict each other only if there are two logs.

use std::{fmt, path::Path};

use types::raft::Entry;
use vfs::{Disk, OpenMode};
use wal::Metadata;

use crate::{fingerprint::fingerprint, founding_id::FoundingId};

/// The name of the file in `member/mainstay`.
pub(crate) const FILE_NAME: &str = "terms.rows";
/// Three for each of eight terms.
const SAMPLES_MAX: usize = 24;
/// Far more than a valid file has.
const FILE_BYTES_MAX: u64 = 4096;

/// A committed entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sample {
    index: u64,
    term: u64,
    /// Of its data; 0 if it has none, or if that is not known.
    digest: u64,
}

impl Sample {
    /// In one log, terms never fall, and an index has one entry.
    fn contradicts(self, other: Sample) -> bool {
        let falls = |early: Sample, late: Sample| early.index <= late.index && early.term > late.term;
        let has_other_data = self.digest != 0 && other.digest != 0 && self.digest != other.digest;
        falls(self, other) || falls(other, self) || self.index == other.index && has_other_data
    }
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogSamples {
    /// The first two entries of recent terms, and the entry before them. The first has no data, and the second has the
    /// random id of a request.
    earlier: Vec<Sample>,
    last: Sample,
}

impl LogSamples {
    /// Notes a committed entry, unless a later one is known. Returns whether the file should be written again.
    #[inline]
    pub(crate) fn add(&mut self, entry: &Entry) -> bool {
        // Each member writes the entries of term 1 itself.
        if entry.index <= self.last.index || entry.term <= 1 {
            return false;
        }
        let before =
            std::mem::replace(&mut self.last, Sample { index: entry.index, term: entry.term, digest: 0 });
        let has_two = matches!(self.earlier[..], [.., first, _] if first.term == entry.term);
        if !has_two {
            self.keep(before, entry);
        }
        !has_two
    }

    #[cold]
    fn keep(&mut self, before: Sample, entry: &Entry) {
        if before.term < entry.term && before.index > self.earlier.last().map_or(0, |sample| sample.index) {
            self.earlier.push(before);
        }
        let digest = if entry.data.is_empty() { 0 } else { fingerprint(&entry.data) };
        self.earlier.push(Sample { digest, ..self.last });
        self.earlier.drain(..self.earlier.len().saturating_sub(SAMPLES_MAX));
    }

    /// The index of the newest entry that was noted.
    pub(crate) fn last_index(&self) -> u64 {
        self.last.index
    }

    fn all(&self) -> impl Iterator<Item = Sample> {
        self.earlier.iter().copied().chain((self.last.index > 0).then_some(self.last))
    }

    /// An index at or before which the two logs are known to differ.
    pub fn differ_at(&self, other: &LogSamples) -> Option<u64> {
        let pairs = self.all().flat_map(|own| other.all().map(move |theirs| (own, theirs)));
        pairs
            .filter(|(own, theirs)| own.contradicts(*theirs))
            .map(|(own, theirs)| own.index.min(theirs.index))
            .min()
    }

    /// Reads what `Display` has written.
    pub fn parse(text: &str) -> Option<LogSamples> {
        let sample = |text: &str| {
            let mut numbers = text.split(':').map(|digits| u64::from_str_radix(digits, 16).ok());
            Some(Sample { index: numbers.next()??, term: numbers.next()??, digest: numbers.next()?? })
        };
        let mut earlier = text.split(',').take(SAMPLES_MAX + 1).map(sample).collect::<Option<Vec<_>>>()?;
        Some(LogSamples { last: earlier.pop()?, earlier })
    }

    /// The content of the file. The check covers the founding and the member, so the file means nothing beside another log.
    pub(crate) fn file_text(&self, founding: FoundingId, owner: Metadata) -> String {
        let check = fingerprint(format!("{}{self}", founding.file_text(owner)).as_bytes());
        format!("{self} {check:016x}\n")
    }

    /// The stored samples; `None` if the file is missing, damaged or foreign.
    pub(crate) fn load(
        side_dir: &Path,
        disk: &dyn Disk,
        founding: FoundingId,
        owner: Metadata,
    ) -> Option<LogSamples> {
        let file = disk.open(&side_dir.join(FILE_NAME), OpenMode::Read).ok()?;
        let text =
            String::from_utf8(file.read_vec_at(file.len().ok()?.min(FILE_BYTES_MAX) as usize, 0).ok()?)
                .ok()?;
        LogSamples::parse(text.split(' ').next()?)
            .filter(|samples| samples.file_text(founding, owner) == text)
    }

    /// The samples of a starting member, whose log follows the entry `start`, which has no data. `stored` counts only if it
    /// agrees with that log, which may be an older copy.
    pub(crate) fn at_start(stored: Option<LogSamples>, start: &Entry, committed: &[Entry]) -> LogSamples {
        let replay = |mut samples: LogSamples| {
            std::iter::once(start).chain(committed).for_each(|entry| _ = samples.add(entry));
            samples
        };
        let of_log = replay(LogSamples::default());
        let agrees = |stored: &LogSamples| {
            stored.last.index <= of_log.last.index && stored.differ_at(&of_log).is_none()
        };
        stored.filter(agrees).map_or(of_log, replay)
    }
}

impl fmt::Display for LogSamples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Sample { index, term, digest } in &self.earlier {
            write!(f, "{index:x}:{term:x}:{digest:x},")?;
        }
        write!(f, "{:x}:{:x}:0", self.last.index, self.last.term)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A log of terms with these numbers of entries. Each term begins with an entry without data. The data of the others
    /// depends on the letter.
    fn log(terms: &[(u64, u64, char)]) -> Vec<Entry> {
        let all =
            terms.iter().flat_map(|&(term, count, letter)| (0..count).map(move |at| (term, at, letter)));
        let entry = |((term, at, letter), index)| {
            let data = if at == 0 { String::new() } else { format!("{letter}{index}") };
            Entry { term, index, data: data.into(), ..Entry::default() }
        };
        all.zip(1..).map(entry).collect()
    }

    fn samples(entries: &[Entry]) -> LogSamples {
        LogSamples::at_start(None, &Entry::default(), entries)
    }

    #[test]
    fn a_history_that_went_on_from_an_old_copy_differs() {
        let old = (2, 50, 'a');
        for (kept, other) in [
            (vec![(2, 51, 'a')], vec![old, (3, 2, 'b')]),
            (vec![(2, 9000, 'a')], vec![old, (3, 2, 'b'), (4, 20_000, 'b')]),
            // Both sides elected a leader for the same term.
            (vec![old, (3, 5, 'a')], vec![old, (3, 9000, 'b')]),
            (vec![(2, 9000, 'a'), (4, 5, 'a')], vec![old, (3, 2, 'b')]),
            (vec![old, (4, 5, 'a')], vec![old, (3, 2, 'b')]),
        ] {
            let (one, two) = (samples(&log(&kept)), samples(&log(&other)));
            assert!(one.differ_at(&two).is_some() && two.differ_at(&one).is_some(), "{kept:?} {other:?}");
            assert_eq!(one.differ_at(&samples(&log(&[old]))), None, "the copy itself");
        }
    }

    #[test]
    fn stored_samples_count_only_beside_their_own_log() {
        let entries = log(&[(2, 9, 'a'), (3, 9, 'a')]);
        let start = Entry { index: 15, term: 3, ..Entry::default() };
        let resumed = |stored: &[Entry]| LogSamples::at_start(Some(samples(stored)), &start, &entries[15..]);
        assert_eq!(resumed(&entries[..12]), samples(&entries));
        let alone = LogSamples::at_start(None, &start, &entries[15..]);
        assert_eq!(resumed(&log(&[(2, 9, 'a'), (3, 20, 'a')])), alone);
        assert_eq!(resumed(&log(&[(2, 9, 'a'), (4, 2, 'a')])), alone);
    }

    proptest! {
        /// Members skip entries when they receive a database.
        #[test]
        fn parts_of_one_log_never_differ(counts in prop::collection::vec(0..6_u64, 0..20), skipped: [u128; 2]) {
            let terms: Vec<_> = counts.iter().zip(1..).map(|(count, term)| (term, *count, 'a')).collect();
            let [one, two] = skipped.map(|bits| {
                let mut entries = log(&terms);
                entries.retain(|entry| bits >> entry.index & 1 == 0);
                samples(&entries)
            });
            prop_assert_eq!(one.differ_at(&two), None);
            prop_assert_eq!(LogSamples::parse(&one.to_string()), Some(one));
        }

        #[test]
        fn any_header_is_read_without_a_panic(text in "[0-9a-g:,+-]{0,80}") {
            LogSamples::parse(&text).map(|samples| samples.differ_at(&samples));
        }
    }
}
