//! Prints the differences of an undo. Those of keys are read from its journal one by one, so that memory stays bounded.
//! The values of keys are never printed: they may be secrets.

use backup::{
    Time,
    undo::{Action, Changes, Outcome},
};
use bytes::Bytes;
use serde_json::{Map, Value, json};

use super::{NAMED_MAX, objects::Objects};
use crate::{
    commands::backup::bytes,
    fail::Done,
    kv,
    output::{self, Format, shown},
    table::Row,
};

/// Maximum number of lines of each kind before the confirmation prompt. All objects that cannot return are shown.
const PREVIEW_LINES: u64 = 20;
const ACTIONS: [Action; 3] = [Action::BringBack, Action::ChangeBack, Action::Delete];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sort {
    Pending,
    Written,
    /// It is not meant to be written.
    LeftOut,
    /// It should be written, and cannot.
    Blocked,
    /// Its write has failed.
    Failed,
}

/// A key or an object that differs.
pub(super) struct Line {
    pub(super) key: Bytes,
    /// The kind and the name, if objects are selected. The name follows its namespace, unless that is selected.
    pub(super) object: Option<(String, String)>,
    /// The paths of the fields that are changed back, and their changes in words.
    pub(super) fields: Option<(Vec<String>, String)>,
    pub(super) action: Action,
    /// Its name in JSON.
    pub(super) outcome: &'static str,
    pub(super) sort: Sort,
    /// Why it is not written.
    pub(super) why: String,
}

/// The outcome's name in JSON, its sort, and the reason why a key is not written.
pub(super) fn words(outcome: Outcome) -> (&'static str, Sort, String) {
    let (name, sort, why) = match outcome {
        Outcome::Pending => ("pending", Sort::Pending, ""),
        Outcome::Written | Outcome::Void => ("written", Sort::Written, ""),
        Outcome::LeaseExpired => ("lease_expired", Sort::LeftOut, "its lease has expired"),
        Outcome::Leased => {
            ("leased", Sort::LeftOut, "it has another lease now, or its holder may have given it up")
        }
        Outcome::Stays => ("stays", Sort::LeftOut, "it was created since; kubectl can delete it"),
        Outcome::Conflict => {
            ("conflict", Sort::Failed, "it, or a key that it needs, was changed after it was shown")
        }
        Outcome::LeaseLost => ("lease_lost", Sort::Failed, "its lease expired after it was shown"),
        Outcome::TooLarge => {
            ("too_large", Sort::Failed, "it is larger than the server's --max-request-bytes")
        }
    };
    (name, sort, why.to_owned())
}

pub(super) fn keys(number: u64) -> String {
    output::count(bytes(number), "key")
}

/// The number of some things, and the first of their names. `None` if there are none.
pub(super) fn counted(names: impl ExactSizeIterator<Item = String>, noun: &str) -> Option<String> {
    let (count, more) = (names.len(), if names.len() > NAMED_MAX { ", ..." } else { "" });
    let first = Vec::from_iter(names.take(NAMED_MAX)).join(", ");
    (count > 0).then(|| format!("{}: {first}{more}", output::count(count as i64, noun)))
}

fn action_name(action: Action) -> &'static str {
    match action {
        Action::BringBack => "bring back",
        Action::ChangeBack => "change back",
        Action::Delete => "delete",
    }
}

impl Line {
    pub(super) fn title(&self) -> String {
        self.object
            .as_ref()
            .map_or_else(|| shown(&self.key), |(kind, name)| shown(format!("{kind} {name}").as_bytes()))
    }

    fn text(&self) -> String {
        let word = match self.sort {
            Sort::Pending | Sort::Written => action_name(self.action),
            Sort::LeftOut if self.outcome == "stays" => "stays",
            Sort::LeftOut => "left out",
            Sort::Blocked if self.object.is_some() && self.action == Action::BringBack => "cannot return",
            Sort::Blocked | Sort::Failed => "not written",
        };
        let width = if self.object.is_some() { 13 } else { 11 };
        let changes = self.fields.as_ref().map(|(_, text)| format!("undoes {text}"));
        let why = Some(self.why.clone()).filter(|why| !why.is_empty()).or(changes);
        let why = why.map(|why| format!("  ({})", shown(why.as_bytes()))).unwrap_or_default();
        format!("{word:width$}  {}{why}\n", self.title())
    }

    fn row(&self) -> Row {
        let mut fields = Map::new();
        kv::put_bytes(&mut fields, "key", &self.key);
        fields.insert("action".into(), json!(action_name(self.action).replace(' ', "_")));
        fields.insert("outcome".into(), json!(self.outcome));
        fields.extend(self.fields.as_ref().map(|(paths, _)| ("fields".into(), json!(paths))));
        if self.object.is_some() || self.sort == Sort::Blocked {
            fields.insert("reason".into(), json!(Some(&self.why).filter(|why| !why.is_empty())));
        }
        let Some((kind, name)) = &self.object else {
            return Row { fields, cells: vec![shown(&self.key)], tone: None };
        };
        fields.extend([("kind".into(), json!(kind)), ("name".into(), json!(name))]);
        Row { fields, cells: vec![format!("{kind}/{name}")], tone: None }
    }
}

/// The number of differences for each action and sort.
#[derive(Default)]
pub(super) struct Totals {
    counts: [[u64; Sort::Failed as usize + 1]; ACTIONS.len()],
    /// Those that are left out because of leases.
    leased: u64,
}

impl Totals {
    fn each(&self, sort: Sort) -> [u64; ACTIONS.len()] {
        self.counts.map(|counts| counts[sort as usize])
    }

    pub(super) fn with(&self, sort: Sort) -> u64 {
        self.each(sort).iter().sum()
    }

    pub(super) fn skipped(&self) -> u64 {
        self.with(Sort::Blocked) + self.with(Sort::Failed)
    }
}

/// All differences of an undo.
pub(super) struct Listing {
    /// `None` if objects are selected.
    pub(super) changes: Option<Changes>,
    pub(super) objects: Objects,
    /// The state that it goes back to: its revision, its time or that of the deletion, and its description.
    pub(super) revision: i64,
    pub(super) time: Option<Time>,
    pub(super) title: String,
}

impl Listing {
    pub(super) fn lines(&self) -> impl Iterator<Item = Done<Line>> {
        let keys = self.changes.iter().flat_map(Changes::iter).map(|change| {
            let change = change?;
            let (outcome, sort, why) = words(change.outcome);
            Ok(Line {
                key: change.key,
                object: None,
                fields: None,
                action: change.action,
                outcome,
                sort,
                why,
            })
        });
        keys.chain(self.objects.lines().map(Ok))
    }

    pub(super) fn totals(&self) -> Done<Totals> {
        let mut totals = Totals::default();
        for entry in self.changes.iter().flat_map(Changes::outcomes) {
            let (action, outcome) = entry?;
            totals.counts[action as usize][words(outcome).1 as usize] += 1;
            totals.leased += u64::from(matches!(outcome, Outcome::Leased | Outcome::LeaseExpired));
        }
        self.objects.lines().for_each(|line| totals.counts[line.action as usize][line.sort as usize] += 1);
        Ok(totals)
    }

    pub(super) fn noun(&self) -> &'static str {
        if self.changes.is_some() { "key" } else { "object" }
    }

    pub(super) fn count(&self, number: u64) -> String {
        output::count(bytes(number), self.noun())
    }

    /// What is still to be written, in one line.
    pub(super) fn summary(&self, totals: &Totals) -> String {
        let [back, changed, deleted] = totals.each(Sort::Pending);
        let rest = match (self.changes.is_some(), totals.with(Sort::Blocked)) {
            (true, 0) => format!("{deleted} to delete"),
            (true, blocked) => format!("{deleted} to delete, {blocked} cannot return"),
            (false, blocked) => format!("{blocked} cannot return"),
        };
        format!("back to {}: {back} to bring back, {changed} to change back, {rest}", self.title)
    }

    /// What differs and stays, with the flags that would write it.
    pub(super) fn about_left_out(&self, totals: &Totals) -> String {
        let mut lines = match totals.leased {
            0 => String::new(),
            some => format!("{} left out because of leases; --include-leased writes them, too\n", keys(some)),
        };
        for own in self.changes.iter().flat_map(|changes| &changes.own_left_out) {
            lines.push_str(&format!(
                "{} stay as they are; --prefix {} undoes them\n",
                own.title(),
                own.prefix()
            ));
        }
        lines
    }

    /// Shows the first lines of each kind on standard error, where the prompt follows.
    pub(super) fn preview(&self) -> Done {
        let mut kinds: [(u64, String); ACTIONS.len() + 1] = Default::default();
        let mut blocked = String::new();
        for line in self.lines() {
            let line = line?;
            let (count, lines) = match line.sort {
                Sort::Pending => &mut kinds[line.action as usize],
                Sort::Blocked => {
                    blocked.push_str(&line.text());
                    continue;
                }
                Sort::Written | Sort::LeftOut | Sort::Failed => &mut kinds[ACTIONS.len()],
            };
            *count += 1;
            if *count <= PREVIEW_LINES {
                lines.push_str(&line.text());
            }
        }
        for (count, lines) in kinds {
            output::eprint_text(&lines);
            if count > PREVIEW_LINES {
                output::eprint_text(&format!(
                    "             and {} more; --dry-run lists all\n",
                    count - PREVIEW_LINES
                ));
            }
        }
        output::eprint_text(&blocked);
        Ok(())
    }

    /// Prints the result on standard output.
    pub(super) fn result(&self, format: Format, totals: &Totals, is_dry: bool) -> Done {
        match format {
            Format::Plain | Format::Table => self.plain(totals, is_dry),
            Format::Json => self.document(totals),
            Format::Jsonl | Format::Yaml | Format::Name => {
                self.lines().try_for_each(|line| output::queue_one(format, line?.row(), ""))?;
                output::flush()
            }
        }
    }

    fn plain(&self, totals: &Totals, is_dry: bool) -> Done {
        let is_by_key = self.changes.is_some();
        for line in self.lines() {
            let line = line?;
            let is_missed = line.sort == Sort::Failed || line.sort == Sort::Blocked && is_by_key;
            if is_missed || is_dry && line.sort != Sort::Written {
                output::queue(line.text())?;
            }
        }
        let ([back, changed, deleted], written) = (totals.each(Sort::Written), totals.with(Sort::Written));
        output::say(match (is_by_key, self.count(back)) {
            _ if is_dry => String::new(),
            (true, _) if written + totals.skipped() == 0 => format!("nothing to write for {}\n", self.title),
            (true, back) => format!("{back} brought back, {changed} changed back, {deleted} deleted\n"),
            (false, _) if written == 0 => format!("nothing written for revision {}\n", self.revision),
            (false, back) => format!("{back} brought back, {changed} changed back\n"),
        })
    }

    /// One JSON document, with a line for each key.
    fn document(&self, totals: &Totals) -> Done {
        let head = [
            ("revision", json!(self.revision)),
            ("time", json!(self.time.map(|time| time.to_string()))),
            ("pending", json!(totals.with(Sort::Pending))),
            ("written", json!(totals.with(Sort::Written))),
            ("skipped", json!(totals.skipped())),
            ("left_out", json!(totals.with(Sort::LeftOut))),
        ];
        let head = head.map(|(name, value)| format!("  \"{name}\": {value},\n")).concat();
        let list = if self.changes.is_some() { "keys" } else { "objects" };
        output::say(format!("{{\n{head}  \"{list}\": ["))?;
        for (at, line) in self.lines().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            output::queue(usertext::escape::controls(format!(
                "{comma}\n    {}",
                Value::Object(line?.row().fields)
            )))?;
        }
        output::say("\n  ]\n}\n")
    }
}
