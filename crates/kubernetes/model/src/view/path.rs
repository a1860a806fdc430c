//! The paths of fields, as errors show them.

use std::fmt::{self, Write};

use crate::types::TYPES;

/// A path such as `spec.containers[0].resources.limits[cpu]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Path(String);

impl Path {
    pub fn new(text: impl Into<String>) -> Path {
        Path(text.into())
    }

    pub fn child(&self, name: &str) -> Path {
        Path(if self.0.is_empty() { name.to_owned() } else { format!("{self}.{name}") })
    }

    pub fn index(&self, index: usize) -> Path {
        Path(format!("{self}[{index}]"))
    }

    pub fn key(&self, key: &str) -> Path {
        Path(format!("{self}[{key}]"))
    }

    /// The path without its last field, index or key.
    pub fn parent(&self) -> Path {
        let last = if self.0.ends_with(']') { '[' } else { '.' };
        Path::new(&self.0[..self.0.rfind(last).unwrap_or_default()])
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<Path> for String {
    fn from(path: Path) -> String {
        path.0
    }
}

/// The deepest field of a built-in kind is 17 steps away. Only CRD schemas, which are recursive, nest deeper or through
/// several maps. Their validation sets the path of each subschema explicitly with `View::at`.
const STEPS_MAX: usize = 20;
/// Marks a step to an element of a list. Other steps are rows of `fields.tsv`.
const INDEX: u32 = 1 << 31;
/// The step to the value of a map.
const KEY: u32 = INDEX - 1;

/// The steps that led to a view. The trail is copied at each step, without allocating.
#[derive(Clone, Copy, Default)]
pub(super) struct Trail<'a> {
    start: &'a str,
    key: &'a str,
    steps: [u32; STEPS_MAX],
    len: usize,
}

impl<'a> Trail<'a> {
    pub(super) fn starting_at(path: &'a Path) -> Trail<'a> {
        Trail { start: path.as_str(), ..Trail::default() }
    }

    pub(super) fn field(self, row: u16) -> Trail<'a> {
        self.step(row.into())
    }

    pub(super) fn index(self, index: usize) -> Trail<'a> {
        self.step(INDEX | u32::try_from(index).unwrap_or(KEY))
    }

    pub(super) fn key(self, key: &'a str) -> Trail<'a> {
        Trail { key, ..self.step(KEY) }
    }

    fn step(mut self, step: u32) -> Trail<'a> {
        if let Some(slot) = self.steps.get_mut(self.len) {
            *slot = step;
            self.len += 1;
        }
        self
    }

    pub(super) fn path(&self) -> Path {
        let mut text = self.start.to_owned();
        for &step in &self.steps[..self.len] {
            // Writing to a `String` does not fail.
            let _ = match u16::try_from(step) {
                Ok(row) => {
                    write!(text, "{}{}", if text.is_empty() { "" } else { "." }, TYPES.field(row).name)
                }
                Err(_) if step == KEY => write!(text, "[{}]", self.key),
                Err(_) => write!(text, "[{}]", step & !INDEX),
            };
        }
        Path(text)
    }
}
