//! The flags of a command invocation.

use std::fmt;

use crate::{
    Command, Flag, Kind, Value,
    empty::{check_list, check_value, followed_by_flag},
    problem::Problem,
    typed::Typed,
};

/// A flag and its value.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The declaration.
    pub flag: Flag,
    /// The value.
    pub value: Value,
    /// Whether it was given.
    pub changed: bool,
    /// Every value that was given, as it was written.
    pub given: Vec<String>,
    /// Whether a parent command has declared it.
    pub inherited: bool,
    /// The name of another flag that was taken as the value, because it was the next word.
    pub(crate) taken_flag: Option<&'static str>,
}

/// All flags of a command by name.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    entries: Vec<Entry>,
}

/// An invocation of a command.
pub struct Call<R: 'static> {
    /// The function to call.
    pub run: R,
    /// The names of the commands, without the root.
    pub path: Vec<&'static str>,
    /// The called command.
    pub command: &'static Command<R>,
    /// The flags with their values.
    pub flags: Flags,
    /// The arguments that are not flags.
    pub args: Vec<String>,
}

impl<R> fmt::Debug for Call<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Call");
        shown.field("path", &self.path).field("flags", &self.flags).field("args", &self.args);
        shown.finish_non_exhaustive()
    }
}

impl Entry {
    /// Checks each value that was given.
    ///
    /// # Errors
    /// When one is missing, or is empty although that has no meaning for this flag.
    pub fn check_values(&self) -> Result<(), String> {
        let flag = &self.flag;
        if let Some(next) = self.taken_flag {
            return Err(followed_by_flag(flag.name, next));
        }
        let mut values = self.given.iter().filter(|_| !flag.may_be_empty);
        values.try_for_each(|text| match flag.kind {
            Kind::List if !flag.has_commas => check_list(flag.name, text),
            _ => check_value(flag.name, text, flag.has_commas),
        })
    }
}

impl Flags {
    /// Checks the values of all flags.
    ///
    /// # Errors
    /// See [`Entry::check_values`].
    pub fn check_values(&self) -> Result<(), String> {
        self.iter().try_for_each(Entry::check_values)
    }

    /// Creates a set of only these flags.
    pub fn of(flags: &[Flag]) -> Flags {
        let mut all = Flags::default();
        flags.iter().for_each(|flag| all.declare(flag, false));
        all
    }

    /// Adds a flag unless its name is already taken, because a command's flags shadow those of its parents.
    pub(crate) fn declare(&mut self, flag: &Flag, inherited: bool) {
        if self.find(flag.name).is_none() {
            let entry = Entry {
                flag: *flag,
                value: flag.default_value(),
                changed: false,
                given: Vec::new(),
                inherited,
                taken_flag: None,
            };
            let at = self.entries.partition_point(|other| other.flag.name < flag.name);
            self.entries.insert(at, entry);
        }
    }

    /// All flags, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    /// The flag with this name or alias.
    pub fn find(&self, name: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.flag.name == name || entry.flag.alias == Some(name))
    }

    /// The flag with this letter.
    pub(crate) fn find_short(&self, short: char) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.flag.short == Some(short))
    }

    /// Sets a flag. Repeating a list flag appends to the list.
    ///
    /// # Errors
    /// Returns the reason if the flag cannot be set.
    pub fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.assign(name, text).map_err(|problem| problem.to_string())
    }

    /// Like [`Flags::set`], with errors in plain words.
    ///
    /// # Errors
    /// Returns the reason if the flag cannot be set.
    pub fn set_plainly(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.assign(name, text).map_err(|problem| problem.plain())
    }

    /// Makes a flag as if it had not been given.
    pub fn reset(&mut self, name: &str) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.flag.name == name) {
            (entry.value, entry.changed) = (entry.flag.default_value(), false);
            entry.given.clear();
        }
    }

    pub(crate) fn assign(&mut self, name: &str, text: &str) -> Result<(), Problem> {
        let Some(entry) = self.entries.iter_mut().find(|entry| entry.flag.name == name) else {
            return Err(Problem::Other(format!("no such flag -{name}")));
        };
        let value = entry
            .flag
            .read(text)
            .map_err(|reason| Problem::BadValue(Box::new(entry.flag), text.to_owned(), reason))?;
        match (&mut entry.value, value) {
            (Value::List(old), Value::List(new)) if entry.changed => old.extend(new),
            (old, new) => *old = new,
        }
        entry.changed = true;
        entry.given.push(text.to_owned());
        Ok(())
    }

    /// Notes that the flag `name` takes the next word as its value, in case that word is a flag.
    pub(crate) fn note_next_word(&mut self, name: &str, word: &str) {
        let taken = match word.strip_prefix("--") {
            Some(long) => self.find(long.split_once('=').map_or(long, |(name, _)| name)),
            None => word.strip_prefix('-').and_then(|letter| self.find_short(letter.parse().ok()?)),
        };
        let taken = taken.map(|entry| entry.flag.name);
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.flag.name == name) {
            entry.taken_flag = entry.taken_flag.or(taken);
        }
    }

    /// Whether the flag was given.
    pub fn changed(&self, name: impl AsRef<str>) -> bool {
        self.find(name.as_ref()).is_some_and(|entry| entry.changed)
    }

    /// The value of a flag.
    ///
    /// # Panics
    /// If the command does not declare the flag, which is a bug in the tool.
    pub fn get<F: Typed>(&self, flag: F) -> F::Value<'_> {
        self.optional(flag).unwrap_or_else(|| panic!("the flag --{} is not declared", flag.as_ref()))
    }

    /// The value of a flag that only some of the calling commands have.
    pub fn optional<F: Typed>(&self, flag: F) -> Option<F::Value<'_>> {
        F::of(&self.find(flag.as_ref())?.value)
    }
}
