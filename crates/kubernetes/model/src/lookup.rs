//! Finds fields by their names. This is the most frequent operation on an object, and a `BTreeMap` lookup calls
//! `memcmp` for each key that it compares.

use serde_json::{Map, Value};

/// The number of entries in one node of a `BTreeMap`. A larger map is searched as a tree.
const SMALL: usize = 11;

/// Like `Value::get`.
#[inline]
pub(crate) fn member<'v>(holder: &'v Value, name: &str) -> Option<&'v Value> {
    entry(holder.as_object()?, name)
}

/// Like `Map::get`.
pub(crate) fn entry<'v>(map: &'v Map<String, Value>, name: &str) -> Option<&'v Value> {
    if map.len() > SMALL {
        return map.get(name);
    }
    let first = name.as_bytes().first();
    let candidates = map.iter().take_while(|(own, _)| own.as_bytes().first() <= first);
    candidates
        .filter(|(own, _)| own.as_bytes().first() == first)
        .find(|(own, _)| *own == name)
        .map(|(_, value)| value)
}

/// A cheap hash. Different field names of one type rarely collide.
#[inline]
pub(crate) fn mark(name: &str) -> u8 {
    let [first, last] = [name.bytes().next(), name.bytes().next_back()].map(Option::unwrap_or_default);
    (name.len() as u8).wrapping_mul(37).wrapping_add(first.wrapping_mul(11)).wrapping_add(last)
}

/// A filter over the keys of a map, for callers that look up many absent keys.
#[derive(Clone, Copy)]
pub(crate) struct Present<'v> {
    map: &'v Map<String, Value>,
    marks: u128,
}

impl<'v> Present<'v> {
    pub(crate) fn of(map: &'v Map<String, Value>) -> Present<'v> {
        Present { map, marks: map.keys().fold(0, |marks, name| marks | bit(name)) }
    }

    pub(crate) fn get(self, name: &str) -> Option<&'v Value> {
        if self.marks & bit(name) == 0 { None } else { entry(self.map, name) }
    }
}

fn bit(name: &str) -> u128 {
    1 << (mark(name) % 128)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_ways_agree_with_the_map() {
        let names = ["", "a", "aa", "ab", "aba", "aca", "b", "name", "names", "ä", "z", "Z", "$x", "path"];
        for chosen in (0..1 << names.len()).step_by(7).chain([(1 << names.len()) - 1]) {
            let own = names.iter().enumerate().filter(|(at, _)| chosen >> at & 1 == 1);
            let map: Map<String, Value> = own.map(|(at, name)| ((*name).to_owned(), at.into())).collect();
            for name in names {
                assert_eq!(
                    [entry(&map, name), Present::of(&map).get(name)],
                    [map.get(name); 2],
                    "{name} in {map:?}"
                );
            }
        }
    }
}
