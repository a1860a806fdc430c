//! A plan encoded as a single word, because a restore does not write to the backup. The restore of the first member
//! prints the word, and the user passes it to the restores of the other members.

use crate::{Plan, Time};

/// The contents of the word. The member list is not included, but the word's checksum covers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Word {
    pub(super) revision: i64,
    pub(super) full_time: Time,
    pub(super) users_time: Time,
    pub(super) raised_to: Option<i64>,
    /// The number from which the cluster token is derived.
    pub(super) token: u64,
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

fn checksum(numbers: &str, cluster: &str) -> String {
    format!("{:08x}", crc32c::crc32c_append(crc32c::crc32c(numbers.as_bytes()), members(cluster).as_bytes()))
}

impl Word {
    pub(super) fn of(plan: &Plan, token: u64) -> Word {
        let Plan { revision, full_time, users_time, raised_to, .. } = *plan;
        Word { revision, full_time, users_time: users_time.unwrap_or(full_time), raised_to, token }
    }

    pub(super) fn cluster_token(self) -> String {
        format!("restored-{:x}", self.token)
    }

    pub(super) fn write(self, cluster: &str) -> String {
        let Word { revision, full_time, users_time, raised_to, token } = self;
        let numbers =
            format!("{revision}.{:x}.{:x}.{:x}.{token:x}", full_time.0, users_time.0, raised_to.unwrap_or(0));
        format!("{numbers}.{}", checksum(&numbers, cluster))
    }

    /// `None` if the word was altered, or was made for a different member list.
    pub(super) fn read(text: &str, cluster: &str) -> Option<Word> {
        let (numbers, sum) = text.trim().rsplit_once(SEPARATOR)?;
        let mut parts = numbers.split(SEPARATOR);
        let revision = parts.next().filter(|_| sum == checksum(numbers, cluster))?.parse().ok()?;
        let mut number = || u64::from_str_radix(parts.next()?, 16).ok();
        let full_time = Time(number()?);
        let users_time = Time(number()?);
        let raised_to = Some(i64::try_from(number()?).ok()?).filter(|to| *to != 0);
        Some(Word { revision, full_time, users_time, raised_to, token: number()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_holds_only_as_it_was_printed_and_for_the_same_members() {
        let word = Word {
            revision: 42,
            full_time: Time(7),
            users_time: Time(9),
            raised_to: Some(1 << 40),
            token: u64::MAX,
        };
        let text = word.write("a=http://x:1,b=http://y:1");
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
