//! Finds the few prefixes that hold most of the space.

use std::fmt;

use crate::{children::Child, name::Name, scan::Breakdown};

/// Maximum number of prefixes that are examined.
const ROUNDS_MAX: usize = 12;
/// A prefix with less than this part of the space is not named.
const SMALLEST_PART: u64 = 20;

/// Descends into a prefix as long as a few of its children hold most of it. The caller supplies the sizes, so that they
/// can come from a store or from a member's page. It is displayed as a list with sizes.
#[derive(Debug, Default)]
pub struct Holders {
    /// The largest first.
    found: Vec<Candidate>,
    total_bytes: u64,
    rounds: usize,
}

#[derive(Debug)]
struct Candidate {
    child: Child,
    is_final: bool,
}

impl Holders {
    /// Maximum number of prefixes in the result, and the number of children that [`Holders::add`] needs.
    pub const MAX: usize = 3;

    /// The prefix whose children are needed next; `None` at the end.
    pub fn wanted(&self) -> Option<Name> {
        if self.rounds == 0 {
            return Some(Name::default());
        }
        let open = self.found.iter().find(|candidate| !candidate.is_final)?;
        (self.rounds < ROUNDS_MAX).then(|| open.child.name.clone())
    }

    /// Takes the children of the prefix from [`Holders::wanted`].
    pub fn add(&mut self, breakdown: Breakdown) {
        let mut parts = breakdown.children;
        if self.rounds == 0 {
            self.total_bytes = breakdown.total.bytes();
        } else if let Some(position) = self.found.iter().position(|candidate| !candidate.is_final) {
            let half = self.found[position].child.usage.bytes() / 2;
            // One of several similar keys says less than their prefix.
            parts.retain(|part| part.is_prefix || part.usage.bytes() > half);
            if parts.iter().map(|part| part.usage.bytes()).sum::<u64>() > half {
                self.found.remove(position);
            } else {
                self.found[position].is_final = true;
                parts.clear();
            }
        }
        self.rounds += 1;
        self.found.extend(parts.into_iter().map(|child| Candidate { is_final: !child.is_prefix, child }));
        self.found.sort_by_key(|candidate| std::cmp::Reverse(candidate.child.usage.bytes()));
        let smallest = self.total_bytes / SMALLEST_PART;
        let large = self.found.iter().filter(|candidate| candidate.child.usage.bytes() >= smallest).count();
        self.found.truncate(large.clamp(1, Holders::MAX));
    }

    /// The largest holder.
    pub fn largest(&self) -> Option<&Child> {
        self.found.first().map(|candidate| &candidate.child)
    }
}

impl fmt::Display for Holders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, Candidate { child, .. }) in self.found.iter().enumerate() {
            let separator = if position == 0 { "" } else { ", " };
            let all = units::format_size(child.usage.bytes());
            let history = units::format_size(child.usage.history_bytes);
            write!(f, "{separator}{} {all} ({history} of history)", child.name)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use mvcc::Usage;

    use super::*;
    use crate::{Tally, child_of};

    fn holders(keys: &[(&str, u64)]) -> Vec<String> {
        let mut holders = Holders::default();
        while let Some(Name(prefix)) = holders.wanted() {
            let mut children: BTreeMap<(&[u8], bool), u64> = BTreeMap::new();
            for (key, bytes) in keys.iter().filter(|(key, _)| key.as_bytes().starts_with(&prefix)) {
                let child = child_of(key.as_bytes(), prefix.len());
                *children.entry((child.unwrap_or(key.as_bytes()), child.is_some())).or_default() += bytes;
            }
            let mut tally = Tally::new(Holders::MAX);
            for ((name, is_prefix), live_bytes) in children {
                tally.add(Child {
                    name: Name(name.into()),
                    is_prefix,
                    usage: Usage { live_bytes, ..Usage::default() },
                });
            }
            holders.add(tally.finish());
        }
        holders
            .found
            .into_iter()
            .map(|candidate| String::from_utf8(candidate.child.name.0).unwrap())
            .collect()
    }

    #[test]
    fn the_deepest_prefix_that_explains_the_space_is_named() {
        let pods = [("/r/pods/n/1", 30), ("/r/pods/n/2", 30), ("/r/pods/n/3", 30)];
        assert_eq!(
            holders(&[&pods[..], &[("/r/maps/n/1", 50), ("/r/tiny/1", 1)]].concat()),
            ["/r/pods/n/", "/r/maps/n/1"]
        );
        assert_eq!(holders(&[("a", 1)]), ["a"]);
        assert_eq!(holders(&[]), [""; 0]);
    }
}
