//! An object that is kept as its text.

use std::sync::OnceLock;

use crate::{Key, Map, Table, Value};

/// The deepest object that is packed. Its text is read by recursion.
const DEPTH_MAX: usize = 48;

/// An object that has members, and holds nothing but objects, such as `{"f:spec":{"f:replicas":{}}}`. Its text is the
/// one that its tree would be written as: sorted, and without spaces.
#[derive(Debug)]
pub struct Packed {
    text: Box<str>,
    depth: usize,
    count: usize,
    parents: usize,
    members: OnceLock<Table<Value>>,
}

/// A part of a packed text.
#[derive(Debug, PartialEq, Eq)]
pub enum Part {
    /// A member begins. Its own members follow.
    Begin(Key),
    /// The member that began last ends; or finally the whole object.
    End,
}

impl Packed {
    /// `None` if the text has any other form. It may still be valid JSON.
    #[must_use]
    pub fn new(text: &[u8]) -> Option<Packed> {
        let text = str::from_utf8(text).ok()?;
        let mut scanner = Scanner { rest: text, depth: 0, count: 0, parents: 0 };
        scanner.object(1)?;
        let Scanner { rest, depth, count, parents } = scanner;
        (rest.is_empty() && count > 0).then(|| Packed {
            text: text.into(),
            depth,
            count,
            parents,
            members: OnceLock::new(),
        })
    }

    /// The object as JSON.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The levels of objects, including this one.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.depth
    }

    /// The number of members on all levels.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// The number of objects that have members, including this one.
    #[must_use]
    pub fn parents(&self) -> usize {
        self.parents
    }

    /// Reads the members without building a tree.
    pub fn parts(&self) -> impl Iterator<Item = Part> {
        let mut rest = &self.text[1..];
        std::iter::from_fn(move || {
            rest = rest.strip_prefix(',').unwrap_or(rest);
            if let Some(after) = rest.strip_prefix('}') {
                rest = after;
                return Some(Part::End);
            }
            let (name, after) = name(rest)?;
            rest = &after[":{".len()..];
            Some(Part::Begin(name))
        })
    }

    pub(crate) fn members(&self) -> &Table<Value> {
        self.members.get_or_init(|| self.unpack())
    }

    #[cold]
    pub(crate) fn unpack(&self) -> Table<Value> {
        fn members(parts: &mut dyn Iterator<Item = Part>) -> Table<Value> {
            let mut table = Table::new();
            while let Some(Part::Begin(name)) = parts.next() {
                table.insert(name, Map::from(members(parts)).into());
            }
            table
        }
        members(&mut self.parts())
    }
}

/// Reads a quoted name, and returns it with the text behind it. Only quotes and backslashes may be escaped.
fn name(text: &str) -> Option<(Key, &str)> {
    let mut rest = text.strip_prefix('"')?;
    let mut name = Key::default();
    loop {
        let end = rest.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..0x20))?;
        let (plain, after) = rest.split_at(end);
        match after.as_bytes() {
            [b'"', ..] if name.is_empty() => return Some((plain.into(), &after[1..])),
            [b'"', ..] => return Some((name + plain, &after[1..])),
            [b'\\', b'"' | b'\\', ..] => name.extend([plain, &after[1..2]]),
            _ => return None,
        }
        rest = &after[2..];
    }
}

/// Checks the form of a text, and measures it.
struct Scanner<'a> {
    rest: &'a str,
    depth: usize,
    count: usize,
    parents: usize,
}

impl Scanner<'_> {
    fn take(&mut self, sign: char) -> Option<()> {
        self.rest = self.rest.strip_prefix(sign)?;
        Some(())
    }

    fn object(&mut self, level: usize) -> Option<()> {
        if level > DEPTH_MAX {
            return None;
        }
        self.depth = self.depth.max(level);
        self.take('{')?;
        let mut previous: Option<Key> = None;
        while self.take('}').is_none() {
            if previous.is_some() {
                self.take(',')?;
            }
            let (name, rest) = name(self.rest)?;
            if previous.is_some_and(|previous| previous >= name) {
                return None;
            }
            self.rest = rest;
            self.take(':')?;
            self.object(level + 1)?;
            self.count += 1;
            previous = Some(name);
        }
        self.parents += usize::from(previous.is_some());
        Some(())
    }
}
