//! `undo`: writes an earlier state of some keys into the running cluster.

mod listing;
mod namespace;

use backup::{
    Until,
    past::Source,
    undo::{Action, Changes, Outcome, Progress as Step, Undo},
};
use client::{Client, Interrupt};
use cmdline::words;

use super::{
    past::{self, Reading},
    until,
};
use crate::{
    context::Context,
    fail::{Done, Failed, INCOMPLETE},
    flag, output,
    progress::Progress,
};

const RESUME: &str = "the same command with --resume writes the rest";

pub(crate) async fn run(context: Context) -> Done {
    if context.flags.changed(flag::NAMESPACE) {
        return namespace::run(&context, &actions(&context)?).await;
    }
    let undo = settings(&context)?;
    // Signals are caught, so that the copy of the backup's database is removed from the temporary directory.
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    let (client, mut changes) = tokio::select! {
        prepared = prepare(&context, &undo) => prepared?,
        () = interrupt.wait() => return Err(Failed::new("interrupted; this run has written nothing")),
    };
    let is_dry = context.flags.get(flag::DRY_RUN);
    let pending = changes.totals()?.with(Outcome::Pending);
    if !is_dry && pending > 0 {
        changes.confirm()?;
        let mut progress = Progress::new(usize::try_from(pending).unwrap_or(usize::MAX));
        let mut report = |keys| progress.add(keys);
        let written = tokio::select! {
            written = changes.write(&client, &mut report) => written.map_err(Failed::from),
            () = interrupt.wait() => Err(Failed::new("interrupted")),
        };
        drop(progress);
        // The error's own remedy is printed after this message.
        written.inspect_err(|_| output::eprint_text(&format!("The undo is unfinished: {RESUME}.\n")))?;
    }
    let totals = changes.totals()?;
    listing::result(context.format, &changes, &totals, is_dry)?;
    if is_dry {
        return Ok(());
    }
    let revision = changes.revision;
    changes.finish()?;
    match listing::skipped(&totals) {
        0 => Ok(()),
        skipped => {
            let mut failed = Failed::new(format!("{} not written", listing::keys(skipped))).next(format!(
                "the same command with --revision {revision} instead of --at compares them again"
            ));
            failed.code = INCOMPLETE;
            Err(failed)
        }
    }
}

fn settings(context: &Context) -> Done<Undo> {
    let flags = &context.flags;
    if !flags.changed(flag::PREFIX) {
        return Err(Failed::misused("--prefix is missing")
            .next("--prefix app/, or --prefix '' for all keys; or --namespace NAME for Kubernetes"));
    }
    if let Some(name) = [flag::RESOURCE.0, flag::ETCD_PREFIX.0].into_iter().find(|name| flags.changed(name)) {
        return Err(Failed::misused(format!("--{name} needs --namespace")));
    }
    if flags.get(flag::RESUME) && flags.get(flag::RESTART) {
        return Err(Failed::misused("--resume and --restart cannot be given together"));
    }
    let source = past::source(context)?;
    let until = until(context)?;
    if until == Until::Newest && source.is_none() && !flags.get(flag::RESUME) {
        return Err(Failed::misused("no revision to go back to was given")
            .next("--revision N; `mainstay history KEY` shows the revisions of a key"));
    }
    if until == Until::Newest && matches!(source, Some(Source::Backup { .. })) && !flags.get(flag::RESUME) {
        let from = crate::output::quoted(super::location(context)?);
        let next = format!(
            "--at \"10m ago\", or --revision N; `mainstay backup show --from {from}` shows what the backup has"
        );
        return Err(Failed::misused("no time or revision to go back to was given").next(next));
    }
    Ok(Undo {
        source,
        until,
        prefixes: flags.get(flag::KEY_PREFIXES).iter().map(|prefix| words::to_bytes(prefix)).collect(),
        actions: actions(context)?,
        include_leased: flags.get(flag::INCLUDE_LEASED),
        other_cluster: flags.get(flag::OTHER_CLUSTER),
        key: crate::commands::encryption::key(context)?,
    })
}

/// The actions in `--only`.
fn actions(context: &Context) -> Done<Vec<Action>> {
    let action = |word: &String| match word.trim() {
        "deleted" => Ok(Action::BringBack),
        "changed" => Ok(Action::ChangeBack),
        "created" => Ok(Action::Delete),
        other => Err(Failed::misused(format!("--only does not accept {other:?}"))
            .next("deleted, changed or created, separated by commas")),
    };
    let actions = context.flags.get(flag::ONLY).iter().map(action).collect::<Done<Vec<_>>>()?;
    if actions.is_empty() {
        return Err(
            Failed::misused("--only is empty").next("deleted, changed or created, separated by commas")
        );
    }
    Ok(actions)
}

/// Finds the differences, and asks for confirmation unless this is a dry run.
async fn prepare(context: &Context, undo: &Undo) -> Done<(Client, Changes)> {
    let flags = &context.flags;
    let client = context.connect().await?;
    let is_dry = flags.get(flag::DRY_RUN);
    // By now, "10m ago" may refer to a time after the mistake being undone, so rerunning the command must not silently
    // start over.
    if !is_dry && !flags.get(flag::RESUME) && undo.is_unfinished(&client).await? && !flags.get(flag::RESTART)
    {
        return Err(Failed::misused("an earlier undo of this prefix is unfinished")
            .next("--resume finishes it as it was confirmed; --restart compares the keys again"));
    }
    let reading = Reading::new();
    let report = |step| match step {
        Step::Reading(progress) => reading.hear(progress),
        Step::Compared(keys) => reading.show(&format!("{} compared", listing::keys(keys))),
    };
    let changes = match flags.get(flag::RESUME) {
        true => undo.resume(&client, &report).await,
        false => undo.compare(&client, &report).await,
    };
    reading.wipe();
    let changes = changes?;
    if is_dry {
        return Ok((client, changes));
    }
    let totals = changes.totals()?;
    if flags.get(flag::RESUME) {
        output::eprint_text(&format!("resuming: {}\n", listing::summary(&changes, &totals)));
        return Ok((client, changes));
    }
    listing::preview(&changes, &totals)?;
    if totals.with(Outcome::Pending) > 0 {
        let yes = flags.get(flag::YES);
        let summary = listing::summary(&changes, &totals);
        if yes {
            output::eprint_text(&format!("{summary}\n"));
        }
        // On another thread, so that a signal can interrupt the prompt.
        let asked = tokio::task::spawn_blocking(move || output::confirm(yes, &summary)).await;
        asked.map_err(|error| Failed::new(format!("not done: {error}")))??;
    }
    if flags.get(flag::RESTART) {
        undo.abandon(&client).await?;
    }
    Ok((client, changes))
}
