//! Finds fields by their names, where most of the names that are asked for are absent.

use kube_json::{Map, Value};

/// A cheap hash. Different field names of one type rarely collide.
#[inline]
pub(crate) fn mark(name: &str) -> u8 {
    let [first, last] = [name.bytes().next(), name.bytes().next_back()].map(Option::unwrap_or_default);
    (name.len() as u8).wrapping_mul(37).wrapping_add(first.wrapping_mul(11)).wrapping_add(last)
}

/// A filter over the keys of a map, for callers that look up many absent keys.
#[derive(Clone, Copy)]
pub(crate) struct Present<'v> {
    map: &'v Map,
    marks: u128,
}

impl<'v> Present<'v> {
    pub(crate) fn of(map: &'v Map) -> Present<'v> {
        Present { map, marks: map.keys().fold(0, |marks, name| marks | bit(mark(name))) }
    }

    /// `mark` is the [`mark`] of the name.
    pub(crate) fn get(self, name: &str, mark: u8) -> Option<&'v Value> {
        if self.marks & bit(mark) == 0 { None } else { self.map.get(name) }
    }
}

fn bit(mark: u8) -> u128 {
    1 << (mark % 128)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filter_agrees_with_the_map() {
        let names = ["", "a", "aa", "ab", "aba", "aca", "b", "name", "names", "ä", "z", "Z", "$x", "path"];
        for chosen in (0..1 << names.len()).step_by(7).chain([(1 << names.len()) - 1]) {
            let own = names.iter().enumerate().filter(|(at, _)| chosen >> at & 1 == 1);
            let map: Map = own.map(|(at, name)| ((*name).to_owned(), at.into())).collect();
            for name in names {
                assert_eq!(Present::of(&map).get(name, mark(name)), map.get(name), "{name} in {map:?}");
            }
        }
    }
}
