//! `undo`: writes an earlier state of some keys into the running cluster.

mod incidents;
mod listing;
mod moment;
#[cfg(feature = "kubernetes")]
mod namespace;

use advice::{advice, mainstay};
use backup::undo::{Action, Change, Changes, Outcome, Progress as Step, Undo};
use client::{Client, Interrupt, Reason};
use cmdline::words;
use keyspace::{Included, Own};

use super::{
    past::{self, Reading},
    until,
};
use crate::{
    change::{
        Goal, Plan,
        readable::{ApiServer, Findings, Needs, Store},
    },
    commands::room::{Put, Room, Verdict},
    context::Context,
    fail::{Done, Failed, INCOMPLETE},
    flag,
    output::{self, shown},
    progress::Progress,
};

/// Keys or objects that a warning or an error names, at most.
const NAMED_MAX: usize = 5;
/// The cure for keys that are gone again.
const STOP_THE_CAUSE: &str = "stop what deletes or writes them, and undo again";

pub(crate) async fn run(context: Context) -> Done {
    let server = ApiServer::new(&context)?;
    let context = moment::settle(context).await?;
    // In other builds, `ApiServer::new` has refused the flag.
    #[cfg(feature = "kubernetes")]
    if context.flags.changed(flag::NAMESPACE) {
        return namespace::run(&context, &server, &actions(&context)?).await;
    }
    let undo = settings(&context)?;
    // Signals are caught, so that the copy of the backup's database is removed from the temporary directory.
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    let prepared = tokio::select! {
        prepared = prepare(&context, &server, &undo) => prepared?,
        () = interrupt.wait() => return Err(Failed::new("interrupted; this run has written nothing")),
    };
    let Some(Confirmed { client, mut changes, findings, mut goal }) = prepared else { return Ok(()) };
    let pending = changes.totals()?.with(Outcome::Pending);
    let mut lost = Lost::default();
    if pending > 0 {
        changes.confirm()?;
        let mut progress = Progress::new(usize::try_from(pending).unwrap_or(usize::MAX));
        let mut report = |keys| progress.add(keys);
        let written = tokio::select! {
            written = changes.write(&client, &mut report) => written.map_err(Failed::from),
            () = interrupt.wait() => Err(Failed::new("interrupted")),
        };
        drop(progress);
        written.map_err(|failed| unfinished(failed, "--resume", undo.source.is_none()))?;
        let mut note = |change: Change| lost.add(shown(&change.key));
        let verified = tokio::select! {
            verified = changes.verify(&client, &mut note) => verified.map_err(Failed::from),
            () = interrupt.wait() => Err(Failed::new("interrupted")),
        };
        if let Err(failed) = verified {
            goal.left(
                format!("the written keys were not read again: {}", failed.what),
                "--dry-run compares them",
            );
        }
    }
    let totals = changes.totals()?;
    listing::result(context.format, &changes, &totals, false)?;
    let revision = changes.revision;
    changes.finish()?;
    if let skipped @ 1.. = listing::skipped(&totals) {
        let again = format!(
            "the same command with --revision {revision}{} instead of --at compares them again",
            moment::only(&context)
        );
        goal.left(format!("{} not written", listing::keys(skipped)), again);
    }
    lost.note("key", &mut goal);
    finish(goal, &findings)
}

/// The keys or objects that were written, and that another client has deleted or created again.
#[derive(Default)]
struct Lost {
    count: i64,
    first: Vec<String>,
}

impl Lost {
    fn add(&mut self, name: String) {
        self.count += 1;
        self.first.extend((self.first.len() < NAMED_MAX).then_some(name));
    }

    fn note(self, noun: &str, goal: &mut Goal) {
        if self.count > 0 {
            let (count, first) = (output::count(self.count, noun), self.first.join(", "));
            goal.left(
                format!("another client has repeated the mistake for {count}: {first}"),
                STOP_THE_CAUSE,
            );
        }
    }
}

/// The end of both forms.
fn finish(mut goal: Goal, findings: &Findings) -> Done {
    findings.problems().for_each(|(what, cure)| goal.left(what, cure));
    goal.reached().map_err(|mut failed| {
        failed.code = INCOMPLETE;
        failed
    })
}

/// Says how to go on after a write has failed. `flags` make the same command write the rest.
fn unfinished(failed: Failed, flags: &str, is_from_history: bool) -> Failed {
    let warning =
        if is_from_history { " Do not compact before: it comes from the cluster's history." } else { "" };
    // The error's own remedy is printed after this message.
    output::eprint_text(&format!(
        "The undo is unfinished: the same command with {flags} writes the rest.{warning}\n"
    ));
    match failed.reason {
        Some(Reason::NoSpace) => failed.next(format!("{flags}, which says how much room is missing")),
        _ => failed,
    }
}

/// The plan with what could not be checked. Prints what cannot be written.
fn checked_plan(summary: String, findings: &Findings, room: &Verdict) -> Plan {
    let warn = |text: String| output::eprint_text(&usertext::escape::controls(format!("Warning: {text}\n")));
    findings.problems().for_each(|(what, cure)| warn(format!("{what}; {cure}")));
    for key in room.too_large.iter().take(NAMED_MAX) {
        warn(format!("{} is larger than the server's --max-request-bytes, and will be refused", shown(key)));
    }
    if room.too_large.len() > NAMED_MAX {
        warn(format!("so are {} more", room.too_large.len() - NAMED_MAX));
    }
    let mut plan = Plan::new(summary);
    findings.not_checked.iter().chain(&room.not_checked).for_each(|what| plan.not_checked(what));
    plan
}

/// As in `get`, an argument is a key. [`moment::settle`] makes it the only prefix.
fn is_one_key(context: &Context) -> bool {
    !context.args.is_empty()
}

/// The prefixes, if the flags agree with each other.
fn prefixes(context: &Context) -> Done<Vec<Vec<u8>>> {
    let flags = &context.flags;
    if !flags.changed(flag::PREFIX) {
        return Err(Failed::misused("--prefix is missing").next(
            "--prefix app/, --prefix '' for all keys, or one key; or --namespace NAME for Kubernetes",
        ));
    }
    if flags.changed(flag::RESOURCE) {
        return Err(Failed::misused("--resource needs --namespace"));
    }
    let prefixes: Vec<Vec<u8>> =
        flags.get(flag::KEY_PREFIXES).iter().map(|prefix| words::to_bytes(prefix)).collect();
    let mut named = prefixes.iter().filter_map(|prefix| Own::of(prefix));
    if let Some(own) = named.find(|own| own.rules().undo == Included::Never) {
        return Err(Failed::misused(format!(
            "the keys below {} are {}, which is never undone: it describes what runs now",
            own.prefix(),
            own.title()
        )));
    }
    if flags.get(flag::RESUME) && flags.get(flag::RESTART) {
        return Err(Failed::misused("--resume and --restart cannot be given together"));
    }
    Ok(prefixes)
}

fn settings(context: &Context) -> Done<Undo> {
    let flags = &context.flags;
    Ok(Undo {
        prefixes: prefixes(context)?,
        is_one_key: is_one_key(context),
        source: past::source(context)?,
        until: until(context)?,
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

/// An undo that may begin.
struct Confirmed {
    client: Client,
    changes: Changes,
    findings: Findings,
    goal: Goal,
}

/// Finds the differences, checks them against the cluster, and asks for confirmation. `None` for a dry run.
async fn prepare(context: &Context, server: &ApiServer, undo: &Undo) -> Done<Option<Confirmed>> {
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
    let changes = if flags.get(flag::RESUME) {
        undo.resume(&client, &report).await
    } else {
        undo.compare(&client, &report).await
    };
    reading.wipe();
    let mut changes = changes?;

    let mut needs = Needs::default();
    for write in changes.pending() {
        let write = write?;
        if write.value.as_deref().is_some_and(is_being_deleted) {
            let key = shown(&write.key);
            return Err(Failed::new(format!(
                "not done: Kubernetes was already deleting {key}, and would do so again"
            ))
            .next(
                "--before with the revision at which `mainstay history` first shows its deletionTimestamp",
            ));
        }
        write.value.iter().for_each(|value| server.add(&mut needs, &write.key, value));
    }
    let store = Store { client: &client, prefixes: &undo.prefixes };
    let findings = server.check(&needs, store).await?;
    if findings.has_refusals() {
        changes.hold_back(|write| {
            write.value.as_ref().is_some_and(|value| server.refusal(&findings, &write.key, value).is_some())
        })?;
    }
    let room = room(context, &client, &changes).await?;

    let totals = changes.totals()?;
    let summary = listing::summary(&changes, &totals);
    let is_question = !flags.get(flag::RESUME) && totals.with(Outcome::Pending) > 0;
    if is_dry {
        listing::result(context.format, &changes, &totals, true)?;
    } else if flags.get(flag::RESUME) {
        output::eprint_text(&format!("resuming: {summary}\n"));
    } else {
        listing::preview(&changes, &totals)?;
    }
    if changes.iter().next().is_none() && !flags.get(flag::RESUME) {
        moment::check_keys_exist(context, &client).await?;
        output::eprint_text(&moment::why_nothing(context, changes.revision));
    }
    let plan = checked_plan(summary.clone(), &findings, &room).asks_if(is_question);
    let Some(goal) = ask(context, &client, plan, &room).await? else { return Ok(None) };
    if is_question && flags.get(flag::YES) {
        output::eprint_text(&format!("{summary}\n"));
    } else if is_question {
        server.confirm(&needs, store, &findings).await?;
    }
    if flags.get(flag::RESTART) {
        undo.abandon(&client).await?;
    }
    Ok(Some(Confirmed { client, changes, findings, goal }))
}

fn is_being_deleted(value: &[u8]) -> bool {
    let crate::kubernetes::Decoded::Object(object) = crate::kubernetes::decode(value) else { return false };
    serde_json::json!(object)["metadata"]["deletionTimestamp"].is_string()
}

async fn room(context: &Context, client: &Client, changes: &Changes) -> Done<Verdict> {
    let mut room = Room::survey(context, client).await;
    for write in changes.pending() {
        let write = write?;
        let (key, is_new, is_leased) = (&write.key[..], write.is_new, write.is_leased);
        match &write.value {
            Some(value) => room.put(Put { key, value_len: value.len(), is_new, is_leased }),
            None => room.delete(key),
        }
    }
    Ok(room.check().await)
}

/// Asks, if there is room. A dry run shows its summary in any case, and then fails as the real one would.
async fn ask(context: &Context, client: &Client, plan: Plan, room: &Verdict) -> Done<Option<Goal>> {
    if room.fits().is_err() && !context.flags.changed(flag::FROM) {
        context.tell(advice!(
            "Warning: do not compact to make room: that removes the history from which these keys come. If you must, first run \
             `{}`, and undo with --from FILE --other-cluster and a revision\n", mainstay!("etcdctl snapshot save FILE")
        ));
    }
    if !context.flags.get(flag::DRY_RUN) {
        room.fits()?;
    }
    let goal = plan.ask(context, Some(client)).await?;
    room.fits()?;
    Ok(goal)
}

#[cfg(test)]
mod tests {
    use quota::{Exceeded, Name, Resource, Scope, Target};

    #[test]
    fn only_a_write_rate_is_waited_for() {
        for resource in [Resource::Bytes, Resource::Keys, Resource::WriteRate] {
            let target = Target { scope: Scope::Prefix, name: Name(b"a/".into()) };
            let message = Exceeded { target, child: None, resource, used: 1, wanted: 1, max: 1 }.to_string();
            assert_eq!(backup::undo::is_rate_limit(&message), resource == Resource::WriteRate, "{message}");
        }
    }
}
