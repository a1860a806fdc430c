//! Prints a plan, by kinds and names. Values are never printed: they may be secrets.

use backup::{Time, undo::Action};
use serde_json::{Value, json};

use super::plan::{Outcome, Plan, Step};
use crate::{
    commands::backup::undo::listing::action_name,
    fail::Done,
    output::{self, Format, shown},
    table::Row,
};

/// Maximum number of lines of each sort before the confirmation prompt. All objects that cannot return are shown.
const PREVIEW_LINES: usize = 40;

pub(super) fn objects(number: usize) -> String {
    output::count(number as i64, "object")
}

/// The outcome's name in JSON, the first word of its line, and the reason why the object is not written.
fn words(step: &Step<'_>) -> (&'static str, &'static str, String) {
    let (name, word, why) = match &step.outcome {
        Outcome::Pending => ("pending", action_name(step.action), ""),
        Outcome::Written => ("written", action_name(step.action), ""),
        Outcome::Conflict => (
            "conflict",
            "not written",
            "it, its owner, a dependent or the namespace was changed after it was shown",
        ),
        Outcome::TooLarge => {
            ("too_large", "not written", "it is larger than the server's --max-request-bytes")
        }
        Outcome::Recreated => ("recreated", "left out", "its controller makes a new one"),
        Outcome::WasDeleting => ("was_deleting", "left out", "it was already being deleted"),
        Outcome::Stays => ("stays", "stays", "it was created since; kubectl can delete it"),
        Outcome::Blocked(obstacle) => return (obstacle.name(), "cannot return", obstacle.to_string()),
    };
    (name, word, why.to_owned())
}

fn line(step: &Step<'_>) -> String {
    let (_, word, why) = words(step);
    let why = if why.is_empty() { why } else { format!("  ({why})") };
    format!("{}\n", shown(format!("{word:13}  {} {}{why}", step.kind, step.object.name()).as_bytes()))
}

/// The steps in the order of writing, then those that need no write, and last those that cannot be written.
fn sorts<'a>(plan: &'a Plan<'a>) -> [Vec<&'a Step<'a>>; 3] {
    let written = plan.groups.iter().flatten().map(|index| &plan.steps[*index]).collect();
    let with =
        |is_wanted: fn(&Outcome) -> bool| plan.steps.iter().filter(|step| is_wanted(&step.outcome)).collect();
    [
        written,
        with(|outcome| matches!(outcome, Outcome::Recreated | Outcome::WasDeleting | Outcome::Stays)),
        with(|outcome| matches!(outcome, Outcome::Blocked(_))),
    ]
}

fn count(plan: &Plan<'_>, action: Action, outcome: &Outcome) -> usize {
    plan.steps.iter().filter(|step| step.action == action && step.outcome == *outcome).count()
}

/// What is still to be written, in one line.
pub(super) fn summary(plan: &Plan<'_>, moment: &str) -> String {
    let [back, changed] =
        [Action::BringBack, Action::ChangeBack].map(|action| count(plan, action, &Outcome::Pending));
    format!(
        "back to {moment}: {back} to bring back, {changed} to change back, {} cannot return",
        plan.missed()
    )
}

/// Shows the plan on standard error, where the prompt follows.
pub(super) fn preview(plan: &Plan<'_>) {
    for (steps, max) in sorts(plan).into_iter().zip([PREVIEW_LINES, PREVIEW_LINES, usize::MAX]) {
        steps.iter().take(max).for_each(|step| output::eprint_text(&line(step)));
        if steps.len() > max {
            output::eprint_text(&format!("{:13}  and {} more; --dry-run lists all\n", "", steps.len() - max));
        }
    }
}

fn row(step: &Step<'_>) -> Row {
    let (outcome, _, why) = words(step);
    let fields = [
        ("kind", json!(step.kind)),
        ("name", json!(step.object.name())),
        ("key", json!(String::from_utf8_lossy(&step.object.pair.key))),
        ("action", json!(action_name(step.action).replace(' ', "_"))),
        ("outcome", json!(outcome)),
        ("reason", json!(Some(why).filter(|why| !why.is_empty()))),
    ];
    Row::new(fields, vec![format!("{}/{}", step.kind, step.object.name())])
}

/// Prints the result on standard output.
pub(super) fn result(
    format: Format,
    plan: &Plan<'_>,
    revision: i64,
    time: Option<Time>,
    is_dry: bool,
) -> Done {
    let mut steps = sorts(plan).into_iter().flatten();
    let [back, changed] =
        [Action::BringBack, Action::ChangeBack].map(|action| count(plan, action, &Outcome::Written));
    match format {
        Format::Plain | Format::Table if is_dry => steps.try_for_each(|step| output::say(line(step))),
        Format::Plain | Format::Table => {
            let mut failed =
                steps.filter(|step| matches!(step.outcome, Outcome::Conflict | Outcome::TooLarge));
            failed.try_for_each(|step| output::say(line(step)))?;
            output::say(match back + changed {
                0 => format!("nothing written for revision {revision}\n"),
                _ => format!("{} brought back, {changed} changed back\n", objects(back)),
            })
        }
        Format::Json => output::say(output::document(&json!({
            "revision": revision,
            "time": time.map(|time| time.to_string()),
            "pending": plan.pending(),
            "written": back + changed,
            "skipped": plan.missed(),
            "objects": steps.map(|step| Value::Object(row(step).fields)).collect::<Vec<_>>(),
        }))),
        Format::Jsonl | Format::Yaml | Format::Name => {
            steps.try_for_each(|step| output::one(format, row(step), ""))
        }
    }
}
