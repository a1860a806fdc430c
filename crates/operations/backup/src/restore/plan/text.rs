//! A plan encoded as a single word, because a restore does not write to the backup. The restore of the first member
//! prints the word, and the user passes it to the restores of the other members.

use crate::{FORMAT, Horizon, LookAhead, Plan, Time};

/// The contents of the word. The member list is not included, but the word's checksum covers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::restore) struct Word {
    pub(in crate::restore) revision: i64,
    pub(in crate::restore) full_time: Time,
    pub(in crate::restore) users_time: Time,
    pub(in crate::restore) raised_to: Option<i64>,
    /// The number from which the cluster token is derived.
    pub(in crate::restore) token: u64,
    pub(in crate::restore) look_ahead: Option<LookAhead>,
    /// See [`InPlan::lineage`](crate::restore::users::InPlan::lineage).
    pub(in crate::restore) users_lineage: Option<u32>,
}

/// Separates the numbers. It never occurs in the names of plans that the first release stored.
const SEPARATOR: char = '.';

/// Whether a value of `--plan` is such a word, and not the name of a stored plan.
pub(in crate::restore) fn is_word(text: &str) -> bool {
    text.contains(SEPARATOR)
}

/// The members of `--initial-cluster`, in an order that does not depend on how they were typed.
pub(in crate::restore) fn members(cluster: &str) -> String {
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
    /// Its token is 0.
    pub(in crate::restore) fn of(plan: &Plan, users_lineage: Option<u32>) -> Word {
        let Plan { revision, full_time, users_time, raised_to, look_ahead, .. } = *plan;
        Word {
            revision,
            full_time,
            users_time: users_time.unwrap_or(full_time),
            raised_to,
            token: 0,
            look_ahead,
            users_lineage,
        }
    }

    /// The plan, without the lineage and the revision of its full backup.
    pub(in crate::restore) fn plan(self, cluster: &str) -> Plan {
        Plan {
            format: FORMAT,
            time: crate::clock(),
            lineage: String::new(),
            revision: self.revision,
            full: self.revision,
            full_time: self.full_time,
            users_time: Some(self.users_time),
            raised_to: self.raised_to,
            look_ahead: self.look_ahead,
            initial_cluster: cluster.to_owned(),
            token: self.cluster_token(),
        }
    }

    pub(in crate::restore) fn cluster_token(self) -> String {
        format!("restored-{:x}", self.token)
    }

    pub(in crate::restore) fn write(self, cluster: &str) -> String {
        let Word { revision, full_time, users_time, raised_to, token, look_ahead, users_lineage } = self;
        let mut numbers =
            format!("{revision}.{:x}.{:x}.{:x}.{token:x}", full_time.0, users_time.0, raised_to.unwrap_or(0));
        if let Some(LookAhead { horizon: Horizon { lineage, revision, full_time }, digest }) = look_ahead {
            numbers.push_str(&format!(".{lineage:x}.{revision:x}.{:x}.{digest:x}", full_time.0));
        }
        numbers.extend(users_lineage.map(|lineage| format!(".{lineage:x}")));
        format!("{numbers}.{}", checksum(&numbers, cluster, look_ahead.is_some()))
    }

    /// `None` if the word was altered, or was made for a different member list.
    pub(in crate::restore) fn read(text: &str, cluster: &str) -> Option<Word> {
        let (numbers, sum) = text.trim().rsplit_once(SEPARATOR)?;
        let mut parts = numbers.split(SEPARATOR);
        let revision = parts.next()?.parse().ok()?;
        let rest: Vec<u64> = parts.map(|part| u64::from_str_radix(part, 16).ok()).collect::<Option<_>>()?;
        let (&[full_time, users_time, raised_to, token], rest) = rest.split_first_chunk()?;
        let (look_ahead, rest) = match rest.split_first_chunk() {
            None => (None, rest),
            Some((&[lineage, revision, full_time, digest], rest)) => {
                let (lineage, revision) = (lineage.try_into().ok()?, revision.try_into().ok()?);
                let horizon = Horizon { lineage, revision, full_time: Time(full_time) };
                (Some(LookAhead { horizon, digest }), rest)
            }
        };
        let users_lineage = match *rest {
            [] => None,
            [lineage] => Some(lineage.try_into().ok()?),
            _ => return None,
        };
        let raised_to = Some(i64::try_from(raised_to).ok()?).filter(|to| *to != 0);
        let (full_time, users_time) = (Time(full_time), Time(users_time));
        let word = Word { revision, full_time, users_time, raised_to, token, look_ahead, users_lineage };
        (sum == checksum(numbers, cluster, look_ahead.is_some())).then_some(word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_holds_only_as_it_was_printed_and_for_the_same_members() {
        let horizon = Horizon { lineage: 2, revision: 50, full_time: Time(11) };
        for users_lineage in [None, Some(3)] {
            holds(None, users_lineage);
            holds(Some(LookAhead { horizon, digest: 0xfeed }), users_lineage);
        }
    }

    fn holds(look_ahead: Option<LookAhead>, users_lineage: Option<u32>) {
        let word = Word {
            users_lineage,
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
