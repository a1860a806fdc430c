//! Prints the differences of an undo. They are read from its journal one by one, so that memory stays bounded. Values are
//! never printed: they may be secrets.

use backup::undo::{Action, Change, Changes, Outcome, Totals};
use serde_json::{Map, Value, json};

use crate::{
    commands::backup::{bytes, past},
    fail::Done,
    kv,
    output::{self, Format, shown},
    table::Row,
};

/// Maximum number of keys of each kind that are shown before the confirmation prompt.
const PREVIEW_KEYS: u64 = 20;
const ACTIONS: [Action; 3] = [Action::BringBack, Action::ChangeBack, Action::Delete];
/// The outcomes of keys whose planned write was skipped.
const SKIPPED: [Outcome; 4] = [Outcome::Conflict, Outcome::LeaseLost, Outcome::TooLarge, Outcome::HeldBack];
/// The outcomes of keys that were excluded from the start.
const LEFT_OUT: [Outcome; 2] = [Outcome::LeaseExpired, Outcome::Leased];

pub(super) fn keys(number: u64) -> String {
    output::count(bytes(number), "key")
}

pub(super) fn skipped(totals: &Totals) -> u64 {
    SKIPPED.iter().map(|outcome| totals.with(*outcome)).sum()
}

fn left_out(totals: &Totals) -> u64 {
    LEFT_OUT.iter().map(|outcome| totals.with(*outcome)).sum()
}

pub(super) fn action_name(action: Action) -> &'static str {
    match action {
        Action::BringBack => "bring back",
        Action::ChangeBack => "change back",
        Action::Delete => "delete",
    }
}

/// The outcome's name in JSON, and the reason why a key is not written.
fn outcome_name(outcome: Outcome) -> (&'static str, &'static str) {
    match outcome {
        Outcome::Pending => ("pending", ""),
        Outcome::Written => ("written", ""),
        Outcome::LeaseExpired => ("lease_expired", "its lease has expired"),
        Outcome::Leased => ("leased", "it has another lease now, or its holder may have given it up"),
        Outcome::Conflict => ("conflict", "it was changed after it was shown"),
        Outcome::LeaseLost => ("lease_lost", "its lease expired after it was shown"),
        Outcome::TooLarge => ("too_large", "it is larger than the server's --max-request-bytes"),
        Outcome::HeldBack => ("unreadable", "the API server may be unable to read it"),
    }
}

fn line(change: &Change) -> String {
    let key = shown(&change.key);
    match (change.outcome, outcome_name(change.outcome).1) {
        (_, "") => format!("{:11}  {key}\n", action_name(change.action)),
        (outcome, why) if LEFT_OUT.contains(&outcome) => format!("left out     {key}  ({why})\n"),
        (_, why) => format!("not written  {key}  ({why})\n"),
    }
}

fn state(changes: &Changes) -> String {
    past::moment(changes.revision, changes.time)
}

/// What is still to be written, in one line.
pub(super) fn summary(changes: &Changes, totals: &Totals) -> String {
    let part = |action| format!("{} to {}", totals.of(action, Outcome::Pending), action_name(action));
    let held = match totals.with(Outcome::HeldBack) {
        0 => String::new(),
        some => format!(", {some} cannot return"),
    };
    format!("back to {}: {}{held}", state(changes), ACTIONS.map(part).join(", "))
}

/// What differs and stays, with the flags that would write it.
fn about_left_out(changes: &Changes, totals: &Totals) -> String {
    let mut lines = match left_out(totals) {
        0 => String::new(),
        some => format!("{} left out because of leases; --include-leased writes them, too\n", keys(some)),
    };
    for own in &changes.own_left_out {
        lines.push_str(&format!("{} stay as they are; --prefix {} undoes them\n", own.title(), own.prefix()));
    }
    lines
}

/// Shows the first keys of each kind on standard error, where the prompt follows.
pub(super) fn preview(changes: &Changes, totals: &Totals) -> Done {
    let mut kinds: [(u64, String); ACTIONS.len() + 1] = Default::default();
    for change in changes.iter() {
        let change = change?;
        let kind = if change.outcome == Outcome::Pending { change.action as usize } else { ACTIONS.len() };
        let (count, lines) = &mut kinds[kind];
        *count += 1;
        if *count <= PREVIEW_KEYS {
            lines.push_str(&line(&change));
        }
    }
    for (count, lines) in kinds {
        output::eprint_text(&lines);
        if count > PREVIEW_KEYS {
            output::eprint_text(&format!(
                "             and {} more; --dry-run lists all\n",
                count - PREVIEW_KEYS
            ));
        }
    }
    output::eprint_text(&about_left_out(changes, totals));
    Ok(())
}

fn row(change: &Change) -> Row {
    let mut fields = Map::new();
    kv::put_bytes(&mut fields, "key", &change.key);
    fields.insert("action".into(), json!(action_name(change.action).replace(' ', "_")));
    fields.insert("outcome".into(), json!(outcome_name(change.outcome).0));
    Row { fields, cells: vec![shown(&change.key)], tone: None }
}

/// Prints the result on standard output.
pub(super) fn result(format: Format, changes: &Changes, totals: &Totals, is_dry: bool) -> Done {
    match format {
        Format::Plain | Format::Table => plain(changes, totals, is_dry),
        Format::Json => document(changes, totals),
        Format::Jsonl | Format::Yaml | Format::Name => {
            changes.iter().try_for_each(|change| output::one(format, row(&change?), ""))
        }
    }
}

fn plain(changes: &Changes, totals: &Totals, is_dry: bool) -> Done {
    for change in changes.iter() {
        let change = change?;
        if SKIPPED.contains(&change.outcome) || is_dry && change.outcome != Outcome::Written {
            output::say(line(&change))?;
        }
    }
    if is_dry {
        output::eprint_text(&about_left_out(changes, totals));
        return Ok(());
    }
    let [brought, changed, deleted] = ACTIONS.map(|action| totals.of(action, Outcome::Written));
    output::say(match brought + changed + deleted + skipped(totals) {
        0 => format!("nothing to write for {}\n", state(changes)),
        _ => format!("{} brought back, {changed} changed back, {deleted} deleted\n", keys(brought)),
    })
}

/// One JSON document, with a line for each key.
fn document(changes: &Changes, totals: &Totals) -> Done {
    let head = [
        ("revision", json!(changes.revision)),
        ("time", json!(changes.time.map(|time| time.to_string()))),
        ("pending", json!(totals.with(Outcome::Pending))),
        ("written", json!(totals.with(Outcome::Written))),
        ("skipped", json!(skipped(totals))),
        ("left_out", json!(left_out(totals))),
    ];
    let head = head.map(|(name, value)| format!("  \"{name}\": {value},\n")).concat();
    output::say(format!("{{\n{head}  \"keys\": ["))?;
    for (at, change) in changes.iter().enumerate() {
        output::say(format!(
            "{}\n    {}",
            if at == 0 { "" } else { "," },
            Value::Object(row(&change?).fields)
        ))?;
    }
    output::say("\n  ]\n}\n")
}
