//! All that is known of the past: the cluster's own backup, which has times and what was compacted, and then the cluster's
//! history, which has the last seconds. With `--from`, only that source.

use backup::{
    history::{Event, Since},
    past::Source,
};

use super::read;
use crate::{
    commands::backup::{own, past},
    context::Context,
    fail::Done,
    flag,
    kv::Span,
};

/// The sources of a command.
pub(in crate::commands) struct Timeline {
    context: Context,
    source: Option<Source>,
    /// Whether the cluster's history follows the source.
    has_cluster: bool,
    /// Whether the cluster's history alone will do.
    is_optional: bool,
}

impl Timeline {
    pub(in crate::commands) async fn open(context: &Context, needs_times: bool) -> Done<Timeline> {
        let has_cluster = !context.flags.changed(flag::FROM) && !context.flags.changed(flag::LINEAGE);
        let is_optional = has_cluster && !needs_times && !context.flags.changed(flag::KEY_FILE);
        let context = if is_optional {
            own::optional(context).await.unwrap_or_else(|| context.clone())
        } else {
            own::required(context.clone()).await?
        };
        let source = match past::source(&context) {
            Err(failed) if is_optional => {
                own::warn_unused(&context, &failed);
                None
            }
            source => source?,
        };
        Ok(Timeline { context, source, has_cluster, is_optional })
    }

    /// Adds the cluster's history also to a backup that the user has named, if it is this cluster's.
    pub(in crate::commands) fn up_to_now(self) -> Timeline {
        let flags = &self.context.flags;
        Timeline { has_cluster: !flags.changed(flag::LINEAGE) && !flags.changed(flag::OTHER_CLUSTER), ..self }
    }

    pub(in crate::commands) fn has_source(&self) -> bool {
        self.source.is_some()
    }

    pub(in crate::commands) fn has_times(&self) -> bool {
        matches!(self.source, Some(Source::Backup { .. }))
    }

    /// Calls `visit` with each event once. Events before `since` may be among them.
    pub(in crate::commands) async fn read(
        &mut self,
        span: &Span,
        since: Since,
        visit: &mut dyn FnMut(Event) -> Done,
    ) -> Done {
        let mut reached = 0;
        if let Some(source) = &self.source {
            let mut has_versions = false;
            let mut note = |event: Event| {
                has_versions |= matches!(event, Event::Version(_));
                reached = match &event {
                    Event::Lineage(_) => 0,
                    Event::Version(version) => version.pair.mod_revision.max(reached),
                    Event::Gap { last, .. } | Event::Reached(last) => reached.max(*last),
                };
                visit(event)
            };
            match read(&self.context, Some(source), span, since, &mut note).await {
                Err(failed) if self.is_optional && !has_versions => {
                    own::warn_unused(&self.context, &failed);
                    (self.source, reached) = (None, 0);
                }
                read => read?,
            }
        }
        if !self.has_cluster {
            return Ok(());
        }
        let first = if let Since::Revision(first) = since { first.max(reached + 1) } else { reached + 1 };
        let mut rest = |event| match event {
            Event::Version(version) if version.pair.mod_revision <= reached => Ok(()),
            Event::Gap { first, last } => visit(Event::Gap { first: first.max(reached + 1), last }),
            other => visit(other),
        };
        read(&self.context, None, span, Since::Revision(first), &mut rest).await
    }
}
