//! Finds the last revision before a namespace or an object was deleted.
//!
//! The cluster's history has the newest changes, and a backup the older ones. A deletion in the backup is the last one
//! only if the two together leave no revisions out.

mod search;

use backup::{
    Time,
    history::{Since, When},
    past::Source,
    undo::Live,
};

use self::search::{Choice, Found, Present, Search};
use super::{
    gather::Reader,
    objects::{DEFINITIONS, Object},
    selection::{Item, Selection},
};
use crate::{
    commands::{backup::past::Reading, history},
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::Span,
    output,
};

const CHOOSE: &str = "--revision N, or --at TIME with a backup, for the state to go back to";

/// The moment before a deletion began.
pub(super) struct Deletion {
    pub(super) revision: i64,
    /// The time of the deletion, if it is known.
    pub(super) time: Option<Time>,
    /// The moment, for people.
    pub(super) title: String,
    pub(super) not_checked: Option<String>,
}

impl Deletion {
    fn new(found: &Found, what: &str) -> Deletion {
        let (time, when) = match found.when {
            When::At(time) => (Some(time), format!(" at {time}")),
            When::Before(time) => (None, format!(", which was before {time}")),
            When::Unknown => (None, String::new()),
        };
        let title = format!("revision {}, just before {what} was deleted{when}", found.revision);
        Deletion { revision: found.revision, time, title, not_checked: None }
    }
}

/// Narrows the source to the lineage that has the deletion, or removes it if only the cluster's history has it.
pub(super) async fn last_deletion(
    context: &Context,
    cluster: Live<'_>,
    source: &mut Option<Source>,
    live: &Reader<'_>,
    selection: &Selection,
) -> Done<Deletion> {
    let layout = live.layout;
    let exists = live.get(&layout.namespace_id()).await?.is_some_and(|namespace| !namespace.is_deleting());
    let (id, what) = match &selection.0[..] {
        [item @ Item { name: Some(name), .. }] if exists => {
            (format!("{}/{}/{name}", path_of(item, live).await?, layout.namespace), item.text.clone())
        }
        _ => (layout.namespace_id(), format!("the namespace {}", layout.namespace)),
    };
    let span = Span { key: layout.key(&id).to_vec(), end: Vec::new() };
    let Some(backup) = source.clone() else {
        return search(context, None, &span)
            .await?
            .found
            .map(|found| Deletion::new(&found, &what))
            .ok_or_else(|| {
                Failed::new(format!("the cluster's history does not show when {what} was deleted"))
                    .next(format!("--from with a backup, which also has what was compacted; or {CHOOSE}"))
            });
    };

    let reading = Reading::new();
    let report = |progress| reading.hear(progress);
    let is_other = context.flags.get(flag::OTHER_CLUSTER);
    if !is_other {
        backup.check_owner(cluster, &report).await?;
    }
    let mut end = backup.end(cluster, 0, &report).await?;
    // The revisions of another cluster, or of a lineage that has ended, say nothing about those of this cluster.
    let is_comparable = end.is_own || !is_other && !context.flags.changed(flag::LINEAGE);
    let object = live.get(&id).await?.filter(|object| !object.is_deleting());
    let mut present =
        Present { created: object.map(|object| object.pair.create_revision), ..Present::default() };
    if is_comparable {
        let revision = cluster.header().await?.revision;
        // A proxy may not serve the history. The backup must then have everything.
        (present.found, present.compacted) =
            search(context, None, &span).await.map_or((None, revision), |own| (own.found, own.gap_end));
        if present.found.is_none() && !present.is_covered(end.revision, end) {
            end = backup.end(cluster, present.compacted, &report).await?;
        }
    }
    drop(reading);
    let stored = search(context, Some(&backup), &span).await?;
    match stored.choose(end, &present) {
        Choice::Backup(found) => {
            if let Some(Source::Backup { lineage, .. }) = source {
                lineage.clone_from(&found.lineage);
            }
            let not_checked = (!is_comparable)
                .then(|| format!("whether {what} was deleted again after the end of this backup"));
            Ok(Deletion { not_checked, ..Deletion::new(found, &what) })
        }
        Choice::Cluster(found) => {
            output::eprint_text(
                "The backup does not have this moment, so the cluster's own history is used.\n",
            );
            *source = None;
            Ok(Deletion::new(found, &what))
        }
        Choice::Behind { until } => {
            let known = stored.found.as_ref().map(|found| {
                format!(". The last deletion that it has leads to {}", Deletion::new(found, &what).title)
            });
            Err(Failed::new(format!(
                "the backup does not show when {what} was last deleted: it has no complete history after revision \
                 {until}, and neither has the cluster{}",
                known.unwrap_or_default()
            ))
            .next(format!("again when `mainstay status` shows that the backup is current; or {CHOOSE}")))
        }
        Choice::None => {
            Err(Failed::new(format!("the backup does not show when {what} was deleted")).next(CHOOSE))
        }
    }
}

/// Follows one key through a source, or through the cluster's history.
async fn search(context: &Context, source: Option<&Source>, span: &Span) -> Done<Search> {
    let mut search = Search::default();
    let mut hear = |event| {
        search.hear(event);
        Ok(())
    };
    match source {
        None => history::read(context, None, span, Since::Ever, &mut hear).await?,
        // Unlike the command `history`, the search needs to hear how far the reading has come.
        Some(source) => {
            let reading = Reading::new();
            backup::history::read(source, &span.key, &span.end, Since::Ever, &mut |event| {
                reading.show("searching the backup");
                hear(event)
            })?;
        }
    }
    Ok(search)
}

async fn path_of(item: &Item, live: &Reader<'_>) -> Done<String> {
    if let Some(path) = &item.built_in {
        return Ok(path.clone());
    }
    let definitions = live.list(&format!("{DEFINITIONS}/"), false).await?;
    let path = |definition: &Object| {
        let (plural, group) = definition.name().split_once('.')?;
        Some(format!("{group}/{plural}")).filter(|path| item.is_custom(path, Some(definition)))
    };
    definitions.values().find_map(path).ok_or_else(|| {
        Failed::new(format!("the cluster has no resource for {:?}", item.text))
            .next("a name that `kubectl api-resources` lists")
    })
}
