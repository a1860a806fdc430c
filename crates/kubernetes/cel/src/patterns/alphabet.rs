//! Makes a pattern with large classes small enough to compile.
//!
//! The automaton for `\p{L}` takes tens of kilobytes, and `\p{L}{1,256}` contains 256 copies of it. But a pattern
//! distinguishes only a few sets of characters, so each set is replaced by one representative character, both in the
//! pattern and in the input. ASCII is left unchanged.

use std::collections::{BTreeMap, BTreeSet};

use regex_syntax::hir::{Capture, Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Repetition};

/// The first character that is not ASCII.
const FIRST: char = '\u{80}';
/// Maximum number of distinct non-ASCII classes and characters in a pattern. Each is one bit of a set's signature.
const CLASSES_MAX: usize = 128;

/// The ranges of a class, with both ends included.
type Ranges = Vec<(char, char)>;

#[derive(Debug)]
pub(super) struct Alphabet {
    /// The first character of each run, in order, and the character that represents the run.
    runs: Vec<(char, char)>,
}

impl Alphabet {
    /// The alphabet of a pattern, and the pattern rewritten for that alphabet. `None` if the pattern is invalid or has
    /// too many classes.
    pub(super) fn of(pattern: &str) -> Option<(Alphabet, String)> {
        let tree = regex_syntax::parse(pattern).ok()?;
        let mut classes = BTreeSet::new();
        with_classes(&tree, &mut |ranges| {
            if !is_ascii(&ranges) {
                classes.insert(ranges);
            }
            Vec::new()
        });
        if classes.len() > CLASSES_MAX {
            return None;
        }
        // The classes that begin or end at each character.
        let mut borders = BTreeMap::from([(FIRST, 0u128)]);
        for (bit, ranges) in classes.iter().enumerate() {
            for (first, last) in ranges.iter().filter(|(_, last)| *last >= FIRST) {
                for border in [Some(FIRST.max(*first)), (*last..=char::MAX).nth(1)].into_iter().flatten() {
                    *borders.entry(border).or_default() ^= 1 << bit;
                }
            }
        }
        let mut signature = 0;
        let mut letters = BTreeMap::new();
        let mut runs = Vec::new();
        for (border, changes) in borders {
            signature ^= changes;
            let unused = (FIRST..=char::MAX).nth(letters.len())?;
            runs.push((border, *letters.entry(signature).or_insert(unused)));
        }
        let bits: BTreeMap<Ranges, usize> = classes.into_iter().zip(0..).collect();
        let smaller = with_classes(&tree, &mut |ranges| {
            let Some(bit) = bits.get(&ranges) else { return ranges };
            let ascii = ranges.iter().filter(|(first, _)| *first < FIRST);
            let others = letters.iter().filter(|(signature, _)| *signature >> bit & 1 == 1);
            let ascii = ascii.map(|(first, last)| (*first, '\x7f'.min(*last)));
            ascii.chain(others.map(|(_, letter)| (*letter, *letter))).collect()
        });
        Some((Alphabet { runs }, smaller.to_string()))
    }

    pub(super) fn spelled(&self, text: &str) -> String {
        let spell = |letter| {
            let run = self.runs.partition_point(|(first, _)| *first <= letter).checked_sub(1);
            run.map_or(letter, |run| self.runs[run].1)
        };
        text.chars().map(spell).collect()
    }
}

fn is_ascii(ranges: &Ranges) -> bool {
    ranges.iter().all(|(_, last)| *last < FIRST)
}

/// Replaces each class and each character of a pattern. The recursion is bounded, because the parser limits the
/// pattern's depth.
fn with_classes(tree: &Hir, replace: &mut dyn FnMut(Ranges) -> Ranges) -> Hir {
    let class = |ranges: Ranges| {
        let ranges = ranges.into_iter().map(|(first, last)| ClassUnicodeRange::new(first, last));
        Hir::class(Class::Unicode(ClassUnicode::new(ranges)))
    };
    match tree.kind() {
        HirKind::Class(Class::Unicode(own)) => {
            class(replace(own.iter().map(|range| (range.start(), range.end())).collect()))
        }
        HirKind::Literal(bytes) => {
            let letters = String::from_utf8_lossy(&bytes.0);
            Hir::concat(letters.chars().map(|letter| class(replace(vec![(letter, letter)]))).collect())
        }
        HirKind::Repetition(own) => {
            // Without a group, `(?:a{2})?` would be printed as `a{2}?`, which means something else.
            let sub =
                Hir::capture(Capture { index: 1, name: None, sub: with_classes(&own.sub, replace).into() })
                    .into();
            Hir::repetition(Repetition { sub, min: own.min, max: own.max, greedy: own.greedy })
        }
        HirKind::Capture(group) => with_classes(&group.sub, replace),
        HirKind::Concat(parts) => Hir::concat(parts.iter().map(|part| with_classes(part, replace)).collect()),
        HirKind::Alternation(parts) => {
            Hir::alternation(parts.iter().map(|part| with_classes(part, replace)).collect())
        }
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => tree.clone(),
    }
}
