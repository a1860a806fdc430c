//! A plan encoded as a single word, because a restore does not write to the backup. The restore of the first member
//! prints the word, and the user passes it to the restores of the other members.

use crate::{Horizon, LookAhead, Plan, Time};

/// The contents of the word. The member list is not included, but the word's checksum covers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Word {
    pub(super) revision: i64,
    pub(super) full_time: Time,
    pub(super) users_time: Time,
    pub(super) raised_to: Option<i64>,
    /// The number from which the cluster token is derived.
    pub(super) token: u64,
    pub(super) look_ahead: Option<LookAhead>,
}

/// Separates the numbers. It never occurs in the names of plans that the first release stored.
const SEPARATOR: char = '.';

/// Whether a value of `--plan` is such a word, and not the name of a stored plan.
pub(super) fn is_word(text: &str) -> bool {
    text.contains(SEPARATOR)
}

/// The members of `--initial-cluster`, in an order that does not depend on how they were typed.
pub(super) fn members(cluster: &str) -> String {
    let mut members: Vec<&str> = cluster.split(',').map(str::trim).collect();
    members.sort_unstable();
    members.join(",")
}

/// Release 1.0 ignores numbers after the token, and would restore the exact state. It refuses an inverted checksum.
fn checksum(numbers: &str, cluster: &str, looks_ahead: bool) -> String {
    let sum = crc32c::crc32c_append(crc32c::crc32c(numbers.as_bytes()), members(cluster).as_bytes());
    format!("{:08x}", if looks_ahead { !sum } else { sum })
}

impl Word {
    pub(super) fn of(plan: &Plan, token: u64) -> Word {
        let Plan { revision, full_time, users_time, raised_to, look_ahead, .. } = *plan;
        Word {
            revision,
            full_time,
            users_time: users_time.unwrap_or(full_time),
            raised_to,
            token,
            look_ahead,
        }
    }

    pub(super) fn cluster_token(self) -> String {
        format!("restored-{:x}", self.token)
    }

    pub(super) fn write(self, cluster: &str) -> String {
        let Word { revision, full_time, users_time, raised_to, token, look_ahead } = self;
        let mut numbers =
            format!("{revision}.{:x}.{:x}.{:x}.{token:x}", full_time.0, users_time.0, raised_to.unwrap_or(0));
        if let Some(LookAhead { horizon: Horizon { lineage, revision, full_time }, digest }) = look_ahead {
            numbers.push_str(&format!(".{lineage:x}.{revision:x}.{:x}.{digest:x}", full_time.0));
        }
        format!("{numbers}.{}", checksum(&numbers, cluster, look_ahead.is_some()))
    }

    /// `None` if the word was altered, or was made for a different member list.
    pub(super) fn read(text: &str, cluster: &str) -> Option<Word> {
        let (numbers, sum) = text.trim().rsplit_once(SEPARATOR)?;
        let mut parts = numbers.split(SEPARATOR);
        let revision = parts.next()?.parse().ok()?;
        let mut number = || u64::from_str_radix(parts.next()?, 16).ok();
        let full_time = Time(number()?);
        let users_time = Time(number()?);
        let raised_to = Some(i64::try_from(number()?).ok()?).filter(|to| *to != 0);
        let token = number()?;
        let look_ahead = match number() {
            None => None,
            Some(lineage) => {
                let lineage = u32::try_from(lineage).ok()?;
                let horizon =
                    Horizon { lineage, revision: i64::try_from(number()?).ok()?, full_time: Time(number()?) };
                Some(LookAhead { horizon, digest: number()? })
            }
        };
        let is_intact = parts.next().is_none() && sum == checksum(numbers, cluster, look_ahead.is_some());
        is_intact.then_some(Word { revision, full_time, users_time, raised_to, token, look_ahead })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_holds_only_as_it_was_printed_and_for_the_same_members() {
        let horizon = Horizon { lineage: 2, revision: 50, full_time: Time(11) };
        holds(None);
        holds(Some(LookAhead { horizon, digest: 0xfeed }));
    }

    fn holds(look_ahead: Option<LookAhead>) {
        let word = Word {
            look_ahead,
            revision: 42,
            full_time: Time(7),
            users_time: Time(9),
            raised_to: Some(1 << 40),
            token: u64::MAX,
        };
        let text = word.write("a=http://x:1,b=http://y:1");
        let (numbers, sum) = text.rsplit_once('.').unwrap();
        let sum_of_release_1 = crc32c::crc32c(format!("{numbers}a=http://x:1,b=http://y:1").as_bytes());
        assert_eq!(
            sum == format!("{sum_of_release_1:08x}"),
            look_ahead.is_none(),
            "it only takes exact plans"
        );
        assert!(is_word(&text) && !is_word("20261221T040506Z-42"));
        assert_eq!(Word::read(&text, "b=http://y:1, a=http://x:1"), Some(word));
        assert_eq!(Word::read(&text, "a=http://x:1,b=http://z:1"), None);
        for at in 0..text.len() {
            let mut mistyped = text.clone();
            mistyped.remove(at);
            assert_eq!(Word::read(&mistyped, "a=http://x:1,b=http://y:1"), None, "{mistyped}");
        }
    }
}
