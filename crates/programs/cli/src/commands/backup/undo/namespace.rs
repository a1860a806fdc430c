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

use backup::{Until, past::Source, undo::Action};
use client::Client;
use kube_model::{
    catalog::Catalog,
    clock::Moment,
    names::{self, Format},
};
use proto::etcdserverpb as pb;

use self::{
    gather::Reader,
    objects::Layout,
    plan::{Plan, Request},
    selection::Selection,
};
use crate::{
    commands::backup::{
        past::{self, Keys, Reading},
        until,
    },
    context::Context,
    fail::{Done, Failed, INCOMPLETE},
    flag, output,
    progress::Progress,
};

pub(super) async fn run(context: &Context, actions: &[Action]) -> Done {
    let flags = &context.flags;
    let layout = layout(context)?;
    let catalog = Catalog::built_in();
    let selection = Selection::parse(flags.get(flag::RESOURCE), &catalog)?;
    let mut source = past::source(context)?;
    let mut until = until(context)?;
    let mut actions = actions;
    let client = context.connect().await?;
    let now = Keys::Cluster(client.clone());
    let live = Reader { keys: &now, revision: 0, layout: &layout };
    // A snapshot is a moment by itself.
    if until == Until::Newest && !matches!(source, Some(Source::Snapshot(_))) {
        until = Until::Revision(moment::before_deletion(context, source.as_mut(), &live, &selection).await?);
        // The user has not chosen this moment, which may be long ago.
        actions = if flags.changed(flag::ONLY) { actions } else { &[Action::BringBack] };
    }
    let then = open(context, &client, &layout, source, until).await?;
    let (revision, time) = match (&then, until) {
        (Keys::Stored(state), _) => (state.revision, state.time),
        (Keys::Cluster(_), Until::Revision(revision)) => (revision, None),
        (Keys::Cluster(_), _) => return Err(Failed::misused("the cluster's own history has no times")),
    };
    let earlier = Reader { keys: &then, revision, layout: &layout };
    let states = gather::states(&earlier, &live, &catalog).await?;
    let request = Request {
        namespace: &layout.namespace,
        selection: &selection,
        actions,
        catalog: &catalog,
        now: Moment::now(),
    };
    let mut plan = Plan::new(&request, &states)?;
    let summary = listing::summary(&plan, &past::moment(revision, time));
    if flags.get(flag::DRY_RUN) {
        listing::result(context.format, &plan, revision, time, true)?;
        output::eprint_text(&format!("dry run: {summary}\n"));
        return Ok(());
    }
    listing::preview(&plan);
    if plan.pending() > 0 {
        if flags.get(flag::YES) {
            output::eprint_text(&format!("{summary}\n"));
        }
        output::confirm(flags.get(flag::YES), &summary)?;
        let mut progress = Progress::new(plan.pending());
        let written = write::write(&client, &live, &mut plan, &mut |objects| progress.add(objects)).await;
        drop(progress);
        written.inspect_err(|_| {
            output::eprint_text(&format!(
                "The undo is unfinished: the same command with --revision {revision}, and without --at, writes the rest.\n"
            ));
        })?;
    }
    listing::result(context.format, &plan, revision, time, false)?;
    match plan.missed() {
        0 => Ok(()),
        missed => {
            let mut failed = Failed::new(format!("{} not written", listing::objects(missed))).next(format!(
                "remove the causes; the same command with --revision {revision}, and without --at, compares them again"
            ));
            failed.code = INCOMPLETE;
            Err(failed)
        }
    }
}

fn layout(context: &Context) -> Done<Layout> {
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
    let root = format!("/{}/", flags.get(flag::ETCD_PREFIX).trim_matches('/')).replace("//", "/");
    Ok(Layout { root, namespace: namespace.to_owned() })
}

/// The keys of the earlier state: those of the source, or else the cluster itself.
async fn open(
    context: &Context,
    client: &Client,
    layout: &Layout,
    source: Option<Source>,
    until: Until,
) -> Done<Keys> {
    let Some(source) = source else { return Ok(Keys::Cluster(client.clone())) };
    let probe =
        pb::RangeRequest { key: layout.key(&layout.namespace_id()), count_only: true, ..Default::default() };
    let header = client.range(probe).await?.header.unwrap_or_default();
    let reading = Reading::new();
    let report = |progress| reading.hear(progress);
    let state = match context.flags.get(flag::OTHER_CLUSTER) {
        true => source.state(until, &report).await?,
        false => source.state_of(&header, until, &report).await?,
    };
    Ok(Keys::Stored(Box::new(state)))
}
