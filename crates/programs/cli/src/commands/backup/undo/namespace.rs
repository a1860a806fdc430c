//! `undo --namespace`: writes the objects of a namespace of Kubernetes back into the store, below a running API server.
//!
//! `moment` finds the time of the deletion, `gather` reads the objects of then and of now, `plan` decides what is
//! written and in which order, and `write` does it. There is no journal: the plan is made from what is missing, so the
//! same command continues an interrupted one.

mod gather;
mod listing;
mod moment;
mod objects;
mod plan;
mod selection;
mod write;

use backup::{
    Time, Until,
    past::Source,
    undo::{Action, Live},
};
use client::Client;
use kube_model::{
    catalog::Catalog,
    clock::Moment,
    names::{self, Format},
};

use self::{
    gather::Reader,
    objects::Layout,
    plan::{Outcome, Plan, Put, Request},
    selection::Selection,
};
use super::Lost;
use crate::{
    change::{
        Goal,
        readable::{ApiServer, Needs, Store},
    },
    commands::{
        backup::{
            past::{self, Keys, Reading},
            until,
        },
        room::{self, Room, Verdict},
    },
    context::Context,
    fail::{Done, Failed},
    flag, output,
    progress::Progress,
};

pub(super) async fn run(context: &Context, server: &ApiServer, actions: &[Action]) -> Done {
    let flags = &context.flags;
    let layout = layout(context, server)?;
    let catalog = Catalog::built_in();
    let selection = Selection::parse(flags.get(flag::RESOURCE), &catalog)?;
    let client = context.connect().await?;
    let now = Keys::Cluster(client.clone());
    let live = Reader { keys: &now, revision: 0, layout: &layout };
    let mut then = Earlier::open(context, &client, &live, &selection).await;
    // The deletion may be older than the cluster's history.
    if then.is_err()
        && let Some(with_backup) = crate::commands::backup::own::optional(context).await
    {
        then = Earlier::open(&with_backup, &client, &live, &selection).await;
    }
    let then = then?;
    // The user has not chosen this moment, which may be long ago.
    let is_cautious = then.is_found && !flags.changed(flag::ONLY);
    let actions = if is_cautious { &[Action::BringBack] } else { actions };
    let earlier = Reader { keys: &then.keys, revision: then.revision, layout: &layout };
    let states = gather::states(&earlier, &live, &catalog).await?;
    let request = Request {
        namespace: &layout.namespace,
        selection: &selection,
        actions,
        catalog: &catalog,
        now: Moment::now(),
        refusal: &|_| None,
    };
    let mut plan = Plan::new(&request, &states)?;

    let store = Store { client: &client, prefixes: &[] };
    let mut findings = server.check(&needs(server, &layout, plan.puts()), store).await?;
    if findings.has_refusals() {
        let refusal = |put: &Put| server.refusal(&findings, &layout.key(&put.id), &put.value);
        plan = Plan::new(&Request { refusal: &refusal, ..request }, &states)?;
        // Objects that a controller makes again need no cure.
        findings.retain(&needs(server, &layout, plan.refused()));
    }
    findings.not_checked.extend(then.not_checked.clone());
    let room = check_room(context, &client, &layout, &plan).await;

    let summary = listing::summary(&plan, &then.title);
    if flags.get(flag::DRY_RUN) {
        listing::result(context.format, &plan, then.revision, then.time, true)?;
    } else {
        listing::preview(&plan);
    }
    if is_cautious && plan.kept > 0 {
        output::eprint_text(&format!(
            "{} changed since; the same command with {} changes them back, too\n",
            listing::objects(plan.kept),
            then.flags
        ));
    }
    let is_question = plan.pending() > 0;
    let question = super::checked_plan(summary.clone(), &findings, &room).asks_if(is_question);
    let Some(mut goal) = super::ask(context, &client, question, &room).await? else { return Ok(()) };
    let again = format!("{}{}", if is_cautious { "--only deleted " } else { "" }, then.flags);
    if is_question {
        if flags.get(flag::YES) {
            output::eprint_text(&format!("{summary}\n"));
        } else {
            server.confirm(&needs(server, &layout, plan.puts()), store, &findings).await?;
        }
        let mut progress = Progress::new(plan.pending());
        let written = write::write(&client, &live, &mut plan, &mut |objects| progress.add(objects)).await;
        drop(progress);
        written.map_err(|failed| super::unfinished(failed, &again, matches!(then.keys, Keys::Cluster(_))))?;
        verify(&live, &plan, &mut goal).await;
    }
    listing::result(context.format, &plan, then.revision, then.time, false)?;
    if let missed @ 1.. = plan.missed() {
        goal.left(
            format!("{} not written", listing::objects(missed)),
            format!("remove the causes; the same command with {again} compares them again"),
        );
    }
    super::finish(goal, &findings)
}

fn needs<'a>(server: &ApiServer, layout: &Layout, puts: impl Iterator<Item = &'a Put>) -> Needs {
    let mut needs = Needs::default();
    puts.for_each(|put| server.add(&mut needs, &layout.key(&put.id), &put.value));
    needs
}

async fn check_room(context: &Context, client: &Client, layout: &Layout, plan: &Plan<'_>) -> Verdict {
    let mut room = Room::survey(context, client).await;
    for put in plan.puts() {
        let key = layout.key(&put.id);
        room.put(room::Put {
            key: &key,
            value_len: put.value.len(),
            is_new: put.shown == 0,
            is_leased: false,
        });
    }
    room.check().await
}

/// Notes the objects that were written, and that are gone again or about to be.
async fn verify(live: &Reader<'_>, plan: &Plan<'_>, goal: &mut Goal) {
    let mut lost = Lost::default();
    for step in plan.steps.iter().filter(|step| step.outcome == Outcome::Written) {
        match live.get(&step.object.id).await {
            Ok(Some(object)) if !object.is_deleting() => {}
            Ok(_) => lost.add(format!("{} {}", step.kind, step.object.name())),
            Err(failed) => {
                let what = format!("the written objects were not read again: {}", failed.what);
                goal.left(what, "--dry-run compares them");
                break;
            }
        }
    }
    lost.note("object", goal);
}

fn layout(context: &Context, server: &ApiServer) -> Done<Layout> {
    let flags = &context.flags;
    let others = [flag::KEY_PREFIXES.0, flag::RESUME.0, flag::RESTART.0, flag::INCLUDE_LEASED.0];
    if let Some(name) = others.into_iter().find(|name| flags.changed(name)) {
        return Err(Failed::misused(format!("--{name} and --namespace cannot be given together")));
    }
    let namespace = flags.get(flag::NAMESPACE);
    if names::problem(Format::DnsLabel, namespace).is_some() {
        return Err(Failed::misused(format!("{namespace:?} is not the name of a namespace"))
            .next("one name of lower-case letters, digits and dashes"));
    }
    Ok(Layout { root: server.root.clone(), namespace: namespace.to_owned() })
}

/// The state to go back to.
struct Earlier {
    /// Those of the source, or else the cluster itself.
    keys: Keys,
    revision: i64,
    time: Option<Time>,
    /// The moment, for people.
    title: String,
    /// What makes the same command go back to this state again.
    flags: String,
    /// Whether the user has left it to the command to find the moment.
    is_found: bool,
    not_checked: Option<String>,
}

impl Earlier {
    async fn open(
        context: &Context,
        client: &Client,
        live: &Reader<'_>,
        selection: &Selection,
    ) -> Done<Earlier> {
        let cluster = Live { client, prefix: live.layout.root.as_bytes() };
        let mut source = past::source(context)?;
        let mut until = until(context)?;
        let mut deletion = None;
        // A snapshot is a moment by itself.
        if until == Until::Newest && !matches!(source, Some(Source::Snapshot(_))) {
            let found = moment::last_deletion(context, cluster, &mut source, live, selection).await?;
            until = Until::Revision(found.revision);
            deletion = Some(found);
        }
        let (revision, time, keys) = match (&source, until) {
            (Some(source), _) => {
                let reading = Reading::new();
                let is_other = context.flags.get(flag::OTHER_CLUSTER);
                let ranges = vec![backup::undo::range_of(cluster.prefix)];
                let state =
                    source.state_for(cluster, is_other, until, ranges, &|step| reading.hear(step)).await?;
                (state.revision, state.time, Keys::Stored(Box::new(state)))
            }
            (None, Until::Revision(revision)) => (revision, None, Keys::Cluster(client.clone())),
            (None, _) => return Err(Failed::misused("the cluster's own history has no times")),
        };
        let without = match until {
            Until::Time(_) => " in place of --at",
            _ if source.is_none() && context.flags.changed(flag::FROM) => " in place of the backup's flags",
            _ => "",
        };
        Ok(Earlier {
            keys,
            revision,
            time: deletion.as_ref().map_or(time, |deletion| deletion.time),
            title: deletion.as_ref().map_or_else(|| past::moment(revision, time), |own| own.title.clone()),
            flags: format!("--revision {revision}{without}"),
            is_found: deletion.is_some(),
            not_checked: deletion.and_then(|deletion| deletion.not_checked),
        })
    }
}
