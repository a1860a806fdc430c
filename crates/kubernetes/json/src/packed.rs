//! An object that is kept as its text.

use std::{borrow::Cow, sync::OnceLock};

use crate::{Key, Map, Table, Value, write_string};

/// The deepest object that is packed. Its text is read by recursion.
const DEPTH_MAX: usize = 48;
/// The usual length of a name with escapes, such as `k:{"name":"web"}`.
const ESCAPED_BYTES: usize = 32;

/// An object that has members, and holds nothing but objects, such as `{"f:spec":{"f:replicas":{}}}`. Its text is the
/// one that its tree would be written as: sorted, and without spaces.
#[derive(Debug)]
pub struct Packed {
    text: Box<str>,
    size: Size,
    members: OnceLock<Table<Value>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Size {
    depth: usize,
    count: usize,
    parents: usize,
}

impl Size {
    /// Counts an object. `None` if it is too deep.
    fn enter(&mut self, level: usize) -> Option<()> {
        self.depth = self.depth.max(level);
        (level <= DEPTH_MAX).then_some(())
    }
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
        let mut scanner = Scanner { rest: text, size: Size::default() };
        scanner.object(1)?;
        if scanner.rest.is_empty() { Packed::measured(text, scanner.size) } else { None }
    }

    /// Packs a tree of names, which `members` lists for each of its parts. `None` if [`Packed::new`] would refuse its
    /// text.
    pub fn of_tree<'t, T, I>(root: &'t T, members: impl Fn(&'t T) -> I) -> Option<Packed>
    where
        I: Iterator<Item = (&'t str, &'t T)>,
    {
        let mut writer = Writer { text: Vec::with_capacity(1024), size: Size::default() };
        writer.object(root, &members, 1)?;
        Packed::measured(str::from_utf8(&writer.text).ok()?, writer.size)
    }

    fn measured(text: &str, size: Size) -> Option<Packed> {
        (size.count > 0).then(|| Packed { text: text.into(), size, members: OnceLock::new() })
    }

    /// The object as JSON.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The levels of objects, including this one.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.size.depth
    }

    /// The number of members on all levels.
    #[must_use]
    pub fn count(&self) -> usize {
        self.size.count
    }

    /// The number of objects that have members, including this one.
    #[must_use]
    pub fn parents(&self) -> usize {
        self.size.parents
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
            Some(Part::Begin(Key::new(name)))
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
fn name(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut rest = text.strip_prefix('"')?;
    let mut name = String::new();
    loop {
        let end = rest.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..0x20))?;
        let (plain, after) = rest.split_at(end);
        match after.as_bytes() {
            [b'"', ..] if name.is_empty() => return Some((plain.into(), &after[1..])),
            [b'"', ..] => return Some(((name + plain).into(), &after[1..])),
            [b'\\', b'"' | b'\\', ..] => {
                name.reserve(ESCAPED_BYTES);
                name.extend([plain, &after[1..2]]);
            }
            _ => return None,
        }
        rest = &after[2..];
    }
}

/// Checks the form of a text, and measures it.
struct Scanner<'a> {
    rest: &'a str,
    size: Size,
}

impl Scanner<'_> {
    fn take(&mut self, sign: char) -> Option<()> {
        self.rest = self.rest.strip_prefix(sign)?;
        Some(())
    }

    fn object(&mut self, level: usize) -> Option<()> {
        self.size.enter(level)?;
        self.take('{')?;
        let mut previous = None;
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
            self.size.count += 1;
            previous = Some(name);
        }
        self.size.parents += usize::from(previous.is_some());
        Some(())
    }
}

/// Writes the text of a tree, and measures it.
struct Writer {
    text: Vec<u8>,
    size: Size,
}

impl Writer {
    fn object<'t, T, I>(&mut self, part: &'t T, members: &impl Fn(&'t T) -> I, level: usize) -> Option<()>
    where
        I: Iterator<Item = (&'t str, &'t T)>,
    {
        self.size.enter(level)?;
        self.text.push(b'{');
        let mut previous = None;
        for (name, below) in members(part) {
            if previous >= Some(name) {
                return None;
            }
            if previous.is_some() {
                self.text.push(b',');
            }
            let start = self.text.len();
            write_string(name, &mut self.text);
            let has_escapes = self.text.len() - start > name.len() + "\"\"".len();
            if has_escapes && name.bytes().any(|byte| byte < 0x20) {
                return None;
            }
            self.text.push(b':');
            self.object(below, members, level + 1)?;
            self.size.count += 1;
            previous = Some(name);
        }
        self.size.parents += usize::from(previous.is_some());
        self.text.push(b'}');
        Some(())
    }
}
