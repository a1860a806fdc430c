//! The result of `--check`.

use std::fmt;

use kube_model::release::Release;
use usertext::escape::controls;

use super::differences;

/// What would not work, and what is only worth knowing.
#[derive(Debug, Default)]
pub struct Report {
    /// Each with its cure.
    problems: Vec<(String, String)>,
    notes: Vec<String>,
    pub(super) objects: usize,
}

impl Report {
    /// Whether there is no problem.
    pub fn has_passed(&self) -> bool {
        self.problems.is_empty()
    }

    pub(super) fn problem(&mut self, what: impl Into<String>, cure: impl Into<String>) {
        self.problems.push((what.into(), cure.into()));
    }

    /// A problem that has a row in the table of differences, and its cure there.
    pub(super) fn difference(&mut self, id: &str, what: String) {
        let row = differences::all().find(|row| row.id == id);
        debug_assert!(row.is_some(), "the table has no row {id}");
        self.problem(what, row.map_or("", |row| row.cure));
    }

    pub(super) fn note(&mut self, what: impl Into<String>) {
        self.notes.push(what.into());
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keys and expressions are the text of users.
        let line = |text: &str| controls(text.replace('\n', " "));
        for note in &self.notes {
            writeln!(f, "note: {}", line(note))?;
        }
        for alike in self.problems.chunk_by(|a, b| a.1 == b.1) {
            alike.iter().try_for_each(|(what, _)| writeln!(f, "problem: {}", line(what)))?;
            writeln!(f, "  next: {}", line(&alike[0].1))?;
        }
        let verdict = match self.problems.len() {
            0 => "no problems".to_owned(),
            1 => "1 problem".to_owned(),
            count => format!("{count} problems"),
        };
        writeln!(f, "read {} objects as Kubernetes 1.{}: {verdict}", self.objects, Release::current().minor())
    }
}
