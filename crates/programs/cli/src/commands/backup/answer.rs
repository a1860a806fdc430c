//! `backup show` and `backup verify`. Also has the code that all commands use to print whether a backup can be
//! restored.

use advice::{advice, mainstay};
use backup::{
    Archive, Cause, Coverage, Depth, Fork, Gap, Inspection, Inspector, Summary, Target, Time, Verdict,
};
use serde_json::{Value, json};

use super::{location, progress::ProgressPrinter, target};
use crate::{
    context::Context,
    fail::{Done, Failed},
    output::{self, Format, quoted, shown},
    table::{Row, Screen, Tone},
};

/// The answer for terminals, below a headline.
pub(in crate::commands) fn text(summary: &Summary, headline: &str) -> String {
    let tone = match summary.verdict {
        Verdict::Current => Tone::Good,
        verdict if verdict.loses_writes() => Tone::Bad,
        _ => Tone::Warn,
    };
    // The texts are escaped, because they may come from a member.
    let screen = Screen::of_stdout();
    let line = |text: &String| format!("{}\n", screen.hang("  ", &shown(text.as_bytes())));
    let next = (!summary.next.is_empty()).then(|| format!("do: {}", summary.next));
    let lines: String = summary.details.iter().chain(&summary.witnesses()).chain(&next).map(line).collect();
    format!("{}\n{lines}", screen.paint(&screen.hang("", &shown(headline.as_bytes())), tone))
}

/// The answer as JSON.
pub(in crate::commands) fn document(summary: &Summary) -> Value {
    let mut all = json!({
        "verdict": summary.verdict.name(),
        "headline": summary.headline,
        "details": summary.details,
        "from": summary.from.map(|time| time.rounded_up().to_string()),
        "until": summary.until.map(|time| time.to_string()),
        "revision": summary.revision,
        "checked_by": summary.checked_by,
    });
    if let Some(obstacle) = &summary.obstacle {
        all["error"] = json!(obstacle);
    }
    all
}

/// The answer as JSON, with each range, gap and damaged object.
pub(super) fn full_document(coverage: &Coverage) -> Value {
    let time = |time: Option<Time>| time.map(|time| time.to_string());
    let range = |range: &backup::Range| {
        let from = time(range.from.map(Time::rounded_up));
        let until = time(range.until);
        json!({ "first": range.first, "last": range.last, "from": from, "until": until, "lineage": range.lineage.to_string() })
    };
    let gap = |gap: &Gap| {
        let (first, last) = gap.revisions.unzip();
        let until = time(gap.until.map(Time::rounded_up));
        json!({ "first": first, "last": last, "from": time(gap.from), "until": until, "lost": gap.is_lost, "expired": gap.is_expired })
    };
    let mut all = document(&coverage.summary());
    all["ranges"] = coverage.ranges.iter().map(range).collect();
    all["gaps"] = coverage.gaps.iter().map(gap).collect();
    let object = |(name, reason): &(String, String)| json!({ "name": name, "reason": reason });
    all["damaged"] = coverage.damaged.iter().map(object).collect();
    all["unreadable"] = coverage.unreadable.iter().map(object).collect();
    let fork =
        |fork: &Fork| json!({ "lineage": fork.lineage, "revision": fork.revision, "objects": fork.objects });
    all["forks"] = coverage.forks.iter().map(fork).collect();
    all
}

/// The answer for terminals, with each gap.
pub(super) fn full_text(coverage: &Coverage) -> String {
    let summary = coverage.summary_of(usize::MAX);
    text(&summary, &summary.headline)
}

pub(crate) async fn show(context: Context) -> Done {
    let target = super::existing_target(&context)?;
    if !context.arg(0).is_empty() {
        let time = crate::time::read(context.arg(0))?;
        let found = Archive::read(&target)?.without_noted_damage().find(time)?;
        let row = Row::new(
            [("revision", json!(found.revision)), ("time", json!(found.time.to_string()))],
            vec![found.revision.to_string()],
        );
        let plain = format!("revision {} was the newest at {}\n", found.revision, found.time);
        return output::one(context.format, row, plain);
    }
    let coverage =
        Inspector::new(&target).look(Depth::Newest, None, backup::clock(), &|_, _, _| {})?.coverage;
    let rows = coverage.ranges.iter().map(|range| {
        let name = range.lineage.to_string();
        let until = range.until.map(|time| time.to_string()).unwrap_or_default();
        Row::new(
            [
                ("first", json!(range.first)),
                ("last", json!(range.last)),
                ("from", json!(range.from.map(|time| time.rounded_up().to_string()))),
                ("safe_until", json!(until)),
                ("lineage", json!(name)),
                ("verdict", json!(coverage.verdict.name())),
            ],
            vec![range.first.to_string(), range.last.to_string(), until.clone(), name.clone()],
        )
    });
    output::rows(context.format, &["FIRST REVISION", "LAST", "SAFE UNTIL", "LINEAGE"], rows.collect())?;
    print_damage(&coverage);
    match context.format {
        Format::Plain => output::say(format!("\n{}", full_text(&coverage))),
        _ => {
            if coverage.verdict != Verdict::Current {
                output::eprint_text(&format!("Warning: {}\n", coverage.summary().headline));
            }
            Ok(())
        }
    }
}

fn print_damage(coverage: &Coverage) {
    for (name, reason) in &coverage.damaged {
        output::eprint_text(&format!("{name} is damaged: {}\n", shown(reason.as_bytes())));
    }
    for (name, reason) in &coverage.unreadable {
        output::eprint_text(&format!("{name} is unreadable: {}\n", shown(reason.as_bytes())));
    }
    for Fork { objects: [one, other], revision, .. } in &coverage.forks {
        output::eprint_text(&format!("{one} and {other} disagree about revision {revision}\n"));
    }
}

/// Reads the whole backup, and writes nothing.
pub(super) fn inspect_all(inspector: &mut Inspector) -> Done<Inspection> {
    let printer = ProgressPrinter::new();
    let progress = |name: &str, at: usize, all: usize| printer.draw(&format!("{} of {all}: {name}", at + 1));
    let found = inspector.look(Depth::All, None, backup::clock(), &progress);
    printer.wipe();
    let found = found?;
    print_damage(&found.coverage);
    Ok(found)
}

/// Reads the whole backup. Any damage is recorded in the target, so that the writer and commands that read only a part
/// of the backup know about it.
pub(super) fn read_all(target: &Target) -> Done<Inspection> {
    let mut inspector = Inspector::new(target);
    let found = inspect_all(&mut inspector)?;
    // A read-only backup can be verified too.
    if let Err(error) = inspector.note_damage(&found) {
        output::eprint_text(&format!("Warning: the result was not recorded: {error}\n"));
    }
    Ok(found)
}

/// Fails unless everything that the backup claims to cover can be restored.
pub(super) fn check_intact(context: &Context, coverage: &Coverage) -> Done {
    if coverage.is_intact() {
        return Ok(());
    }
    let to = quoted(location(context)?);
    if let Some(fork) = coverage.forks.first() {
        return Err(Failed::new(fork.text()).next(advice!(
            "`{}` lists the histories, and keeps the one that --side names",
            mainstay!("backup prune --to {to} --accept-loss")
        )));
    }
    if coverage.damaged.is_empty() && !coverage.unreadable.is_empty() {
        let objects = output::count(coverage.unreadable.len() as i64, "object");
        let next = match coverage.obstacle.as_ref().map(|obstacle| obstacle.cause) {
            Some(Cause::PermissionDenied) => {
                format!("run this as the user who writes the backup, or correct the permissions at {to}")
            }
            cause => {
                cause.and_then(Cause::advice).unwrap_or("remove the cause above, and try again").to_owned()
            }
        };
        return Err(Failed::new(format!("{objects} cannot be read, but may be intact")).next(next));
    }
    let lost = coverage.gaps.iter().filter(|gap| gap.is_lost).count();
    let counts = format!(
        "{} damaged, {} lost{}",
        output::count(coverage.damaged.len() as i64, "object"),
        output::count(lost as i64, "range"),
        if coverage.lost_users().is_some() { ", and a change of users is lost" } else { "" }
    );
    Err(match coverage.ranges.last() {
        None => {
            Failed::new(format!("nothing can be restored: there is no full backup that is intact at {to}"))
                .next("check the location; if it is the right one, take a full backup at once")
        }
        Some(_) if coverage.verdict == Verdict::Incomplete => Failed::new(format!(
            "the newest changes cannot be restored: {counts}"
        ))
        .next(
            "put the missing files back, or take a full backup at once; a running writer does that by itself",
        ),
        Some(_) => Failed::new(format!("not all of the backup can be restored: {counts}")).next(advice!(
            "put the files back, or accept the loss: `{}`",
            mainstay!("backup prune --to {to} --accept-loss")
        )),
    })
}

pub(crate) async fn verify(context: Context) -> Done {
    let Inspection { coverage, archive } = read_all(&target(&context)?)?;
    let good = archive.map_or(0, |archive| archive.catalogue.objects()) as i64;
    let row = Row::new([("good", json!(good)), ("backup", full_document(&coverage))], vec![good.to_string()]);
    let plain = format!("{} verified as intact\n{}", output::count(good, "object"), full_text(&coverage));
    output::one(context.format, row, plain)?;
    check_intact(&context, &coverage)
}
