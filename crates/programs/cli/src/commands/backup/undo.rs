//! `undo`: writes an earlier state of some keys into the running cluster.
//!
//! `request` reads the flags. `choice` or `moment` finds what to go back to. `backup::undo` compares keys and writes them,
//! and `objects` does so for those of Kubernetes. `listing` prints both.

mod choice;
mod listing;
mod moment;
#[cfg_attr(not(feature = "kubernetes"), path = "undo/objects/absent.rs")]
mod objects;
mod request;

use advice::{advice, mainstay};
use backup::{
    Time, Until,
    undo::{self, Action, Origin, Progress as Step, Undo},
};
use batch::Write;
use bytes::Bytes;
use client::{Client, Interrupt, Reason};

use self::{
    choice::{Choice, Search},
    listing::{Listing, Sort, counted},
    moment::Past,
    objects::Kubernetes,
    request::{Request, Target},
};
use super::past::{self, Reading};
use crate::{
    change::{
        Goal, Plan,
        readable::{ApiServer, Findings, Needs, Store, api_server},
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

/// What `--namespace` and `--resource` name.
#[cfg_attr(not(feature = "kubernetes"), allow(dead_code, reason = "the flags are refused"))]
struct Selected {
    /// The key of the Namespace, and its name.
    namespace: Option<(Bytes, String)>,
    /// The user's word for an object, if exactly one is named.
    object: Option<String>,
}

/// What to go back to.
#[cfg_attr(not(feature = "kubernetes"), allow(dead_code, reason = "no objects are planned"))]
struct Input<'a> {
    /// `None` for an undo that is resumed.
    goal: Option<undo::Goal<'a>>,
    is_of_deletions: bool,
    /// Of the state. For a backup, they are known only once it is read.
    revision: i64,
    time: Option<Time>,
}

struct Run<'a> {
    request: &'a Request<'a>,
    undo: Undo<'a>,
    server: &'a ApiServer,
    kubernetes: &'a Kubernetes<'a>,
    choice: Option<Choice>,
}

pub(crate) async fn run(context: Context) -> Done {
    let flags = &context.flags;
    let server = api_server(&context, flags.get(flag::OTHER_CLUSTER))?;
    let request = Request::parse(&context)?;
    let mut kubernetes = Kubernetes::new(&context, &server)?;
    let key = crate::commands::encryption::key(&context)?;
    let client = context.connect().await?;
    let mut past = Past::new(&request);
    let resolved = kubernetes.resolve(&client).await;
    let is_kubernetes = request.prefixes.iter().any(|prefix| kubernetes.root_of(prefix).is_some());
    if is_kubernetes && matches!((&request.target, &resolved), (Target::Deletions(_), _) | (_, Err(_))) {
        past.warn_without_backup().await?;
    }
    resolved?;
    let is_object = |key: &[u8], value: &[u8]| kubernetes.is_object(key, value);
    let undo = Undo {
        client: &client,
        prefixes: &request.prefixes,
        is_one_key: request.is_one_key,
        actions: &request.actions,
        include_leased: flags.get(flag::INCLUDE_LEASED),
        other_cluster: flags.get(flag::OTHER_CLUSTER),
        key: key.as_ref(),
        is_object: &is_object,
    };
    let is_resumed = request.target == Target::Resume;
    let has_journal = !request.is_by_object && (is_resumed || !flags.get(flag::DRY_RUN));
    let unfinished = if has_journal { undo.unfinished().await? } else { None };
    // By now, "10m ago" may refer to a time after the mistake being undone, so rerunning the command must not silently
    // start over.
    if unfinished.is_some() && !is_resumed && !flags.get(flag::RESTART) {
        return Err(Failed::misused("an earlier undo of this prefix is unfinished")
            .next("--resume finishes it as it was confirmed; --restart compares the keys again"));
    }

    let mut run = Run { request: &request, undo, server: &server, kubernetes: &kubernetes, choice: None };
    let until = run.settle(&mut past).await?;
    let source = match until {
        Some(until) => moment::source(&undo, &context, until).await?,
        None if is_resumed => moment::resumed(&context, unfinished).await?,
        None => None,
    };
    let goal = match (until, &source) {
        (Some(until), Some(source)) => Some(undo::Goal::Stored(source, until)),
        (Some(Until::Revision(revision)), None) => Some(undo::Goal::Revision(revision)),
        (Some(_), None) => return Err(Failed::misused("the cluster's own history has no times")),
        (None, _) => run.choice.as_ref().map(|choice| undo::Goal::Versions(&choice.chosen)),
    };
    let is_of_deletions = run.choice.is_some() || unfinished == Some(Origin::Deletions);
    let revision = match goal {
        Some(undo::Goal::Revision(revision)) => revision,
        _ => run.choice.as_ref().map_or(0, |choice| choice.chosen.revision),
    };
    let input = Input { goal, is_of_deletions, revision, time: None };
    let prepare = async {
        let listing = run.compare(input, source.as_ref(), &mut past).await?;
        run.ask(listing).await
    };
    // Signals are caught, so that the copy of the backup's database is removed from the temporary directory.
    let prepared = if source.is_some() {
        interruptible("interrupted; this run has written nothing", prepare).await?
    } else {
        prepare.await?
    };
    let Some((listing, goal)) = prepared else { return Ok(()) };
    run.write(listing, goal).await
}

async fn interruptible<T>(why: &str, work: impl Future<Output = Done<T>>) -> Done<T> {
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    tokio::select! {
        done = work => done,
        () = interrupt.wait() => Err(Failed::new(why)),
    }
}

impl Run<'_> {
    /// The state to go back to; `None` for deletions, and for an undo that is resumed.
    async fn settle(&mut self, past: &mut Past<'_>) -> Done<Option<Until>> {
        let Run { request, kubernetes, .. } = *self;
        Ok(match &request.target {
            Target::State(until) => Some(*until),
            Target::Before(time) => Some(moment::before(&self.undo, request.context, *time).await?),
            Target::Resume => {
                // The journal has only what was confirmed.
                self.undo.actions = &[Action::BringBack, Action::ChangeBack];
                None
            }
            Target::Deletions(named) => {
                let choice = Search { request, undo: &self.undo, kubernetes }.choose(past, named).await?;
                if request.wants_more_than_deleted() {
                    return Ok(Some(Until::Revision(choice.chosen.revision)));
                }
                (self.undo.actions, self.choice) = (&[Action::BringBack], Some(choice));
                None
            }
        })
    }

    async fn compare(
        &self,
        mut input: Input<'_>,
        source: Option<&backup::past::Source>,
        past: &mut Past<'_>,
    ) -> Done<Listing> {
        let reading = Reading::new();
        let report = |step| match step {
            Step::Reading(progress) => reading.hear(progress),
            Step::Compared(keys) => reading.show(&format!("{} compared", listing::keys(keys))),
        };
        let mut changes = match input.goal {
            _ if self.request.is_by_object => None,
            Some(goal) => Some(self.undo.compare(goal, past, &report).await?),
            None => Some(self.undo.resume(source, past, &report).await?),
        };
        drop(reading);
        let objects = self.kubernetes.plan(&self.undo, &mut input, changes.as_mut(), past).await?;
        let (revision, time) =
            changes.as_ref().map_or((input.revision, input.time), |own| (own.revision, own.time));
        let (title, time) = match &self.choice {
            Some(Choice { title: Some(title), time, .. }) => (title.clone(), *time),
            _ => (past::moment(revision, time), time),
        };
        Ok(Listing { changes, objects, revision, time, title })
    }

    /// Checks the differences against the cluster, shows them, and asks for confirmation. `None` for a dry run.
    async fn ask(&self, mut listing: Listing) -> Done<Option<(Listing, Goal)>> {
        let Run { request, undo, server, .. } = self;
        let (context, flags) = (request.context, &request.context.flags);
        let store = Store { client: undo.client, prefixes: undo.prefixes };
        let mut findings = server.check(&self.needs(&listing), store).await?;
        if findings.has_refusals() {
            self.kubernetes.refuse(&mut listing.objects, undo.actions, &mut findings)?;
        }
        let room = room(context, undo.client, &listing).await?;

        let totals = listing.totals()?;
        let (summary, is_resumed) = (listing.summary(&totals), request.target == Target::Resume);
        if flags.get(flag::DRY_RUN) {
            listing.result(context.format, &totals, true)?;
        } else if is_resumed {
            output::eprint_text(&format!("resuming: {summary}\n"));
        } else {
            listing.preview()?;
        }
        let is_cautious = self.choice.is_some() && !request.has_only;
        let moment = if is_cautious { request.at_revision(listing.revision) } else { String::new() };
        output::eprint_text(&(listing.about_left_out(&totals) + &listing.objects.notes(&moment)));
        let rest = self.rest();
        if let Some((what, command)) = &rest {
            output::eprint_text(&format!("{what}. For all that the deletion took: {command}\n"));
        } else if listing.lines().next().is_none() && !is_resumed && !request.is_by_object {
            moment::explain_nothing(request, undo, listing.revision).await?;
        }

        let unfinished = self.choice.as_ref().and_then(Choice::unfinished);
        if let Some(what) = &unfinished {
            output::eprint_text(&format!("Warning: {what}\n"));
        }

        let is_question = !is_resumed && totals.with(Sort::Pending) > 0;
        let mut plan = checked_plan(summary.clone(), &findings, &room).asks_if(is_question);
        self.choice.iter().flat_map(|choice| &choice.not_checked).for_each(|what| plan.not_checked(what));
        let Some(mut goal) = ask(context, undo.client, plan, &room).await? else { return Ok(None) };
        if is_question && flags.get(flag::YES) {
            output::eprint_text(&format!("{summary}\n"));
        } else if is_question {
            server.confirm(&self.needs(&listing), store, &findings).await?;
        }
        if flags.get(flag::RESTART) {
            undo.abandon().await?;
        }
        findings.problems().for_each(|(what, cure)| goal.left(what, cure));
        rest.into_iter().for_each(|(what, command)| goal.left(what, command));
        if let Some(what) = unfinished {
            goal.left(what, "if Kubernetes deletes them, undo that, too");
        }
        Ok(Some((listing, goal)))
    }

    /// Only objects have needs, and they have been taken out of the differences of keys.
    fn needs(&self, listing: &Listing) -> Needs {
        let mut needs = Needs::default();
        for write in listing.objects.puts() {
            write.value.iter().for_each(|value| self.server.add(&mut needs, &write.key, value));
        }
        needs
    }

    /// The dependents that lie outside the selection, and the command that brings them back.
    fn rest(&self) -> Option<(String, String)> {
        let rest = &self.choice.as_ref()?.rest;
        let names = counted(rest.iter().map(|key| shown(key)), "dependent")?;
        Some((format!("The selection leaves out {names}"), self.whole(rest.first()?)?))
    }

    /// The command for all that the chosen deletions took below the API server's prefix of a key.
    fn whole(&self, key: &[u8]) -> Option<String> {
        let choice = self.choice.as_ref().filter(|choice| choice.is_wider)?;
        Some(self.request.for_prefix(&self.kubernetes.root_of(key)?, &choice.flags))
    }

    /// Writes, reads the keys again, and prints the result.
    async fn write(&self, mut listing: Listing, mut goal: Goal) -> Done {
        let (request, client) = (self.request, self.undo.client);
        let target = self
            .choice
            .as_ref()
            .map_or_else(|| request.at_revision(listing.revision), |own| own.flags.clone());
        let pending = listing.totals()?.with(Sort::Pending);
        let mut lost = Vec::new();
        if pending > 0 {
            let mut progress = Progress::new(usize::try_from(pending).unwrap_or(usize::MAX));
            let mut report = || progress.add(1);
            listing.changes.iter_mut().try_for_each(undo::Changes::confirm)?;
            let write = async {
                if let Some(changes) = &listing.changes {
                    changes.write(client, &mut report).await?;
                }
                self.kubernetes.write(&mut listing.objects, &self.undo, &mut report).await
            };
            let written = interruptible("interrupted", write).await;
            drop(progress);
            written.map_err(|failed| self.unfinished(failed, &target))?;
            let verify = async {
                if let Some(changes) = &listing.changes {
                    changes.verify(&self.undo, &mut |key| lost.push(shown(key))).await?;
                }
                self.kubernetes.verify(&listing.objects, client, &mut |name| lost.push(name)).await
            };
            if let Err(failed) = interruptible("interrupted", verify).await {
                goal.left(
                    format!("the written keys were not read again: {}", failed.what),
                    "--dry-run compares them",
                );
            }
        }
        let totals = listing.totals()?;
        listing.result(request.context.format, &totals, false)?;
        if let skipped @ 1.. = totals.skipped() {
            let blocked = listing.objects.lines().find(|line| line.sort == Sort::Blocked);
            let cure = match blocked.and_then(|line| self.whole(&line.key)).filter(|_| self.rest().is_none())
            {
                Some(command) => format!("remove the causes; or, for all that the deletion took: {command}"),
                None => format!("remove the causes, and compare them again: {}", request.again(&target)),
            };
            goal.left(format!("{} not written", listing.count(skipped)), cure);
        }
        if let Some(lost) = counted(lost.into_iter(), listing.noun()) {
            let what = format!("another client has repeated the mistake for {lost}");
            goal.left(what, "stop what deletes or writes them, and undo again");
        }
        listing.changes.map_or(Ok(()), undo::Changes::finish)?;
        goal.reached().map_err(|mut failed| {
            failed.code = INCOMPLETE;
            failed
        })
    }

    /// Says how to go on after a write has failed. A selection of objects has no journal: its plan is made from what is missing.
    fn unfinished(&self, failed: Failed, target: &str) -> Failed {
        let request = self.request;
        let how = if request.is_by_object {
            request.again(target)
        } else {
            "the same command with --resume".to_owned()
        };
        let is_from_history = !request.context.flags.changed(flag::FROM);
        let warning = if is_from_history {
            " Do not compact before: it may come from the cluster's history."
        } else {
            ""
        };
        // The error's own remedy is printed after this message.
        output::eprint_text(&format!("The undo is unfinished: {how} writes the rest.{warning}\n"));
        match failed.reason {
            Some(Reason::NoSpace) => failed.next(format!("{how}, which says how much room is missing")),
            _ => failed,
        }
    }
}

/// The writes that are not done yet.
fn writes(listing: &Listing) -> impl Iterator<Item = Done<Write>> {
    let keys = listing.changes.iter().flat_map(undo::Changes::pending).map(|write| Ok(write?));
    keys.chain(listing.objects.puts().cloned().map(Ok))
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

async fn room(context: &Context, client: &Client, listing: &Listing) -> Done<Verdict> {
    let mut room = Room::survey(context, client).await;
    for write in writes(listing) {
        let Write { key, value, lease, shown } = write?;
        match value {
            Some(value) => {
                room.put(Put {
                    key: &key,
                    value_len: value.len(),
                    is_new: shown == 0,
                    is_leased: lease != 0,
                });
            }
            None => room.delete(&key),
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
