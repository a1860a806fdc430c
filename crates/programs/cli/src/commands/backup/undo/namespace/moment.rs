//! Finds the last revision before a namespace or an object was deleted.

use backup::{
    history::{Change, Event, Since},
    past::Source,
};

use super::{
    gather::Reader,
    objects::{DEFINITIONS, Object},
    selection::{Item, Selection},
};
use crate::{
    commands::history,
    context::Context,
    fail::{Done, Failed},
    kv::Span,
};

const CHOOSE: &str = "--revision N, or --at TIME with a backup, for the state to go back to";

/// The revision before the last deletion began. The source is narrowed to the lineage that has it.
pub(super) async fn before_deletion(
    context: &Context,
    source: Option<&mut Source>,
    live: &Reader<'_>,
    selection: &Selection,
) -> Done<i64> {
    let layout = live.layout;
    let exists = live.get(&layout.namespace_id()).await?.is_some_and(|namespace| !namespace.is_deleting());
    let (id, what) = match &selection.0[..] {
        [item @ Item { name: Some(name), .. }] if exists => {
            (format!("{}/{}/{name}", path_of(item, live).await?, layout.namespace), item.text.clone())
        }
        _ => (layout.namespace_id(), format!("the namespace {}", layout.namespace)),
    };
    let span = Span { key: layout.key(&id).to_vec(), end: Vec::new() };
    let mut search = Search::default();
    history::read(context, source.as_deref(), &span, Since::Ever, &mut |event| {
        search.hear(event);
        Ok(())
    })
    .await?;
    match (search.found, source) {
        (Some(found), Some(Source::Backup { lineage, .. })) => {
            *lineage = found.lineage;
            Ok(found.revision)
        }
        (Some(found), _) => Ok(found.revision),
        (None, Some(_)) => Err(Failed::new(format!("the backup does not show when {what} was deleted"))
            .next(format!("again in a few seconds, if that was just now; or {CHOOSE}"))),
        (None, None) => {
            Err(Failed::new(format!("the cluster's history does not show when {what} was deleted"))
                .next(format!("--from with a backup, which also has what was compacted; or {CHOOSE}")))
        }
    }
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

#[derive(Debug, PartialEq, Eq)]
struct Found {
    lineage: Option<String>,
    revision: i64,
}

/// Follows the versions of one object.
#[derive(Debug, Default)]
struct Search {
    lineage: Option<String>,
    /// Whether its last version was not being deleted.
    is_alive: bool,
    /// Versions may be missing up to this revision.
    gap_end: i64,
    found: Option<Found>,
}

impl Search {
    fn hear(&mut self, event: Event) {
        match event {
            Event::Lineage(name) => (self.lineage, self.gap_end) = (Some(name), 0),
            Event::Gap { last, .. } => self.gap_end = last,
            Event::Reached(_) => {}
            Event::Version(version) => {
                let revision = version.pair.mod_revision;
                let is_exact = revision > self.gap_end && version.change != Change::Vanished;
                let is_alive = version.change == Change::Written
                    && !Object::new(String::new(), version.pair).is_deleting();
                if std::mem::replace(&mut self.is_alive, is_alive) && !is_alive {
                    // If the deletion began in a gap, an earlier deletion must not be taken for the last one.
                    let found = Found { lineage: self.lineage.clone(), revision: revision - 1 };
                    self.found = Some(found).filter(|_| is_exact);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use backup::history::{Version, When};
    use proto::mvccpb::KeyValue;

    use super::*;

    #[test]
    fn the_last_deletion_is_found_where_it_began() {
        let version = |mod_revision, change, metadata: &str| {
            let value =
                format!(r#"{{"apiVersion":"v1","kind":"Namespace","metadata":{{{metadata}}}}}"#).into();
            Event::Version(Version {
                pair: KeyValue { mod_revision, value, ..KeyValue::default() },
                change,
                when: When::Unknown,
            })
        };
        let alive = |revision| version(revision, Change::Written, "");
        let ending =
            |revision| version(revision, Change::Written, r#""deletionTimestamp":"2026-01-01T00:00:00Z""#);
        let gone = |revision| version(revision, Change::Deleted, "");
        for (events, expected) in [
            (vec![alive(2), alive(3)], None),
            (vec![alive(2), ending(7), ending(8), gone(9)], Some(6)),
            (vec![alive(2), gone(4), alive(5), ending(7), gone(9), alive(11)], Some(6)),
            (vec![Event::Gap { first: 1, last: 8 }, ending(8), gone(9)], None),
            (vec![alive(2), gone(4), alive(5), Event::Gap { first: 6, last: 8 }, ending(8), gone(9)], None),
        ] {
            let mut search = Search::default();
            events.iter().for_each(|event| search.hear(event.clone()));
            assert_eq!(search.found.map(|found| found.revision), expected, "{events:?}");
        }
    }
}
