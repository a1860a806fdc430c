//! `backup run` and `backup now`. Both look at the location before they report success.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use backup::{Archive, Coverage, Depth, Event, Inspector, Lineage, Target, Verdict};
use client::Interrupt;
use os::IgnorePoison;
use serde_json::json;

use super::{bytes, progress::ProgressPrinter, settings, successor};
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, size},
    table::Row,
};

/// Maximum time for the last look at the location, which may hang.
const LAST_LOOK: Duration = Duration::from_secs(20);
const RESUME: &str = "start the backup again: it reads the missed changes from the cluster's history";

/// What the events of a run have shown, and the location alone does not.
#[derive(Default)]
struct Outcome {
    /// Why the last writer has not stored all changes that it had received.
    unfinished: Option<String>,
    /// The last inspection, if it has found the backup of another cluster.
    foreign: Option<Coverage>,
    /// The lineage that this process has written last.
    lineage: Option<Lineage>,
}

impl Outcome {
    fn hear(&mut self, event: &Event) {
        match event {
            Event::Unfinished(reason) => self.unfinished = Some(reason.clone()),
            // The next writer stores them.
            Event::Begins { lineage, .. } => (self.unfinished, self.lineage) = (None, Some(*lineage)),
            Event::Waits => self.unfinished = None,
            Event::Inspected(found) => {
                self.foreign = (found.coverage.verdict == Verdict::Foreign).then(|| found.coverage.clone());
            }
            _ => {}
        }
    }
}

pub(crate) async fn run(context: Context) -> Done {
    let settings = settings(&context)?;
    let target = settings.target.clone();
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    let printer = Arc::new(ProgressPrinter::new());
    let outcome = Arc::new(Mutex::new(Outcome::default()));
    let report = {
        let (printer, outcome) = (Arc::clone(&printer), Arc::clone(&outcome));
        Arc::new(move |event: Event| {
            outcome.lock().ignore_poison().hear(&event);
            printer.hear(&event);
        })
    };
    backup::run(settings, report, async { interrupt.wait().await }).await?;
    printer.line("stopped");
    let Outcome { unfinished, foreign, lineage } = std::mem::take(&mut *outcome.lock().ignore_poison());
    let mut goal = Goal::new();
    if let Some(reason) = unfinished {
        goal.left(format!("the last changes are not stored: {reason}"), RESUME);
        return goal.reached();
    }
    let coverage = match foreign {
        Some(coverage) => coverage,
        None => look(lineage.map(|lineage| target.of_cluster(lineage.cluster)).unwrap_or(target)).await,
    };
    // A doubtful location was warned of at the start.
    if coverage.verdict.loses_writes() && coverage.verdict != Verdict::Misplaced {
        let summary = coverage.summary();
        let error = coverage.error.map(|error| format!("; {error}")).unwrap_or_default();
        let has_own_advice = coverage.obstacle.is_some() || coverage.verdict == Verdict::Foreign;
        goal.left(summary.headline + &error, if has_own_advice { summary.next.as_str() } else { RESUME });
    }
    goal.reached()
}

async fn look(target: Target) -> Coverage {
    let silent = format!("the backup at {} does not answer", target.url());
    let look = move || Inspector::new(&target).answer(Depth::Newest, None, backup::clock()).coverage;
    let found = tokio::time::timeout(LAST_LOOK, tokio::task::spawn_blocking(look)).await;
    found.ok().and_then(Result::ok).unwrap_or_else(|| Coverage::unknown(silent, backup::clock()))
}

pub(crate) async fn now(context: Context) -> Done {
    let context = super::own::for_writing(context).await?;
    let settings = settings(&context)?;
    let target = settings.target.clone();
    let printer = Arc::new(ProgressPrinter::new());
    let hears = Arc::clone(&printer);
    let report = Arc::new(move |event: Event| {
        // The completed backup is printed below.
        if !matches!(event, Event::Full { .. }) {
            hears.hear(&event);
        }
    });
    let full = backup::now(settings, report).await?;
    printer.wipe();
    let mut goal = Goal::new();
    match Archive::read(&target).and_then(|archive| archive.check_stored(&full)) {
        Ok(()) => {
            if context.flags.get(flag::TAKE_OVER) {
                successor::confirm(&target, full.lineage().cluster, None)?;
            }
            let row = Row::new(
                [
                    ("revision", json!(full.revision())),
                    ("time", json!(full.time().to_string())),
                    ("bytes", json!(full.seal.bytes)),
                    ("compared", json!(full.seal.hash.is_some())),
                ],
                vec![full.revision().to_string()],
            );
            let text = format!("revision {} is safe, {}\n", full.revision(), size(bytes(full.seal.bytes)));
            output::one(context.format, row, text)?;
        }
        Err(error) => {
            let what =
                format!("the full backup of revision {} cannot be read back: {error}", full.revision());
            goal.stopped(Failed::from(error).about(what), "take the full backup again");
        }
    }
    goal.reached()
}
