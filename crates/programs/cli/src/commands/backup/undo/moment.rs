//! Finds the state to go back to and its source, and reads histories.

use advice::{advice, mainstay};
use backup::{
    Time, Until,
    history::{Event, Since, When},
    past::Source,
    undo::{History, Origin, Undo},
};
use proto::etcdserverpb as pb;
use types::KeyRange;

use super::request::{Request, Target};
use crate::{
    commands::{
        backup::{own, past},
        history::{self, Timeline},
    },
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::Span,
    output::{self, quoted, shown},
};

/// The backup and the cluster's history. The backup is looked for at the first reading.
pub(super) struct Past<'a> {
    context: &'a Context,
    timeline: Option<Timeline>,
    has_backup: bool,
}

impl<'a> Past<'a> {
    pub(super) fn new(request: &Request<'a>) -> Past<'a> {
        // For a state, the history shows what has become of this cluster's leases. Another cluster's backup does not.
        let is_state = matches!(request.target, Target::State(_) | Target::Before(_));
        let has_backup = !(is_state && request.context.flags.get(flag::OTHER_CLUSTER));
        Past { context: request.context, timeline: None, has_backup }
    }

    pub(super) async fn timeline(&mut self) -> Done<&mut Timeline> {
        let timeline = match self.timeline.take() {
            Some(timeline) => timeline,
            None => Timeline::open(self.context, false).await?.up_to_now(),
        };
        Ok(self.timeline.insert(timeline))
    }

    /// Comes before any advice to wait.
    pub(super) async fn warn_without_backup(&mut self) -> Done {
        if !self.timeline().await?.has_source() {
            self.context.tell(advice!(
                "Warning: no backup was found, so only the cluster's history is left, of which Kubernetes keeps five to ten minutes. \
                 Before you wait for anything, keep it with `{}`; --from FILE --other-cluster reads that\n",
                mainstay!("etcdctl snapshot save FILE")
            ));
        }
        Ok(())
    }
}

impl History for Past<'_> {
    type Error = Failed;

    async fn read(&mut self, range: &KeyRange, since: Since, visit: &mut dyn FnMut(Event) -> Done) -> Done {
        if self.has_backup {
            self.timeline().await?.read(&span(range), since, visit).await
        } else {
            history::read(self.context, None, &span(range), since, visit).await
        }
    }
}

fn span(range: &KeyRange) -> Span {
    Span { key: range.key.to_vec(), end: range.end.to_vec() }
}

/// Where a state is; `None` for the cluster's own history.
pub(super) async fn source(undo: &Undo<'_>, context: &Context, until: Until) -> Done<Option<Source>> {
    let key = undo.ranges().first().map(|range| range.key.clone()).unwrap_or_default();
    past::source(&match until {
        Until::Time(_) => own::required(context.clone()).await?,
        Until::Revision(revision) => {
            own::if_compacted(own::if_implied(context.clone()).await?, &key, revision).await?
        }
        Until::Newest => own::if_implied(context.clone()).await?,
    })
}

/// The source that an unfinished undo has read, as far as the flags and the cluster name it.
pub(super) async fn resumed(context: &Context, origin: Option<Origin>) -> Done<Option<Source>> {
    let context = own::if_implied(context.clone()).await?;
    let own = if origin == Some(Origin::Backup) { own::optional(&context).await } else { None };
    past::source(&own.unwrap_or(context))
}

/// The state before the first change at a time or later. `history` rounds times up, so the state at a time that it prints
/// already has the change.
pub(super) async fn before(undo: &Undo<'_>, context: &Context, time: Time) -> Done<Until> {
    let mut timeline = Timeline::open(context, true).await?;
    // The keys of a full backup from the same second are older than the change.
    let is_later = |when| match when {
        When::At(at) => at >= time,
        When::Before(at) => at > time,
        When::Unknown => false,
    };
    let mut firsts = Vec::new();
    for range in undo.ranges() {
        let mut first = None;
        let mut note = |event| {
            if let Event::Version(version) = event
                && is_later(version.when)
            {
                first.get_or_insert((version.pair.mod_revision, version.when));
            }
            Ok(())
        };
        timeline.read(&span(&range), Since::Time(Time(time.0.saturating_sub(1000))), &mut note).await?;
        firsts.extend(first);
    }
    Ok(match firsts.into_iter().min_by_key(|(revision, _)| *revision) {
        Some((revision, When::At(_))) => Until::Revision(revision - 1),
        _ => Until::Time(time),
    })
}

/// The advice for an argument that may have been meant as a prefix.
pub(super) fn as_prefix(context: &Context) -> String {
    format!("--prefix {}, for all keys that begin with it", quoted(context.arg(0)))
}

/// Explains a plan without any key. Keys that never existed are not what the user has meant. Below a prefix that is only a
/// warning, because an earlier undo may have deleted them all.
pub(super) async fn explain_nothing(request: &Request<'_>, undo: &Undo<'_>, revision: i64) -> Done {
    let flags = &request.context.flags;
    for prefix in &request.prefixes {
        let span = if undo.is_one_key {
            Span { key: prefix.clone(), end: Vec::new() }
        } else {
            Span::below(prefix.clone())
        };
        if undo.client.range(pb::RangeRequest { count_only: true, ..span.request() }).await?.count > 0 {
            continue;
        }
        let prefix = shown(prefix);
        if undo.is_one_key {
            return Err(Failed::new(format!("there is no key {prefix:?}, and nothing to bring back"))
                .next(format!("another moment; or {}", as_prefix(request.context))));
        }
        output::eprint_text(&format!(
            "Warning: no key begins with {prefix:?}, and none is brought back. Check its spelling: a prefix is not a pattern\n"
        ));
    }
    let hint = match (&request.target, flags.get(flag::AT)) {
        (Target::Deletions(_), _) => {
            output::eprint_text("Nothing to undo: the deleted keys exist again.\n");
            return Ok(());
        }
        _ if flags.changed(flag::BEFORE) => String::new(),
        (_, "") => format!(
            " That state includes the change at {revision} itself: to undo it, use --before {revision}."
        ),
        (_, at) => format!(
            " That state includes the changes at that time: to undo them, use --before {}.",
            quoted(at)
        ),
    };
    let kinds = flags.get(flag::ONLY).join(" or ");
    let scope = if request.has_only { format!(", as far as {kinds} keys go") } else { String::new() };
    let same =
        if undo.is_one_key { "this key is as it was" } else { "the keys below this prefix are as they were" };
    output::eprint_text(&format!("Nothing to undo: {same} at revision {revision}{scope}.{hint}\n"));
    Ok(())
}
