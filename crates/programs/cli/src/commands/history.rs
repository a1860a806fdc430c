//! `history`: the versions of keys, or the changes of Kubernetes' objects, from the cluster or from a backup.

mod cluster;
mod indent;
#[cfg_attr(not(feature = "kubernetes"), path = "history/objects/absent.rs")]
mod objects;
mod timeline;

use std::{collections::HashMap, time::Duration};

use advice::mainstay;
use backup::{
    Until,
    history::{self, Change, Event, Since, Version, When},
    past::Source,
};
use bytes::Bytes;
use serde_json::json;
use similar::TextDiff;

use self::objects::Objects;
pub(super) use self::timeline::Timeline;
use super::backup::past::Reading;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    kubernetes::{Decoded, Viewer},
    kv::{self, Span},
    output::{self, Format, indented, shown},
    table::Row,
};

/// Number of unchanged lines around a difference.
const CONTEXT_LINES: usize = 3;
/// After this time, a difference that is correct but longer than necessary is good enough.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);
const HEADS: &[&str] = &["KEY", "EVENT", "REVISION", "TIME"];

pub(crate) async fn run(context: Context) -> Done {
    check_selection(&context)?;
    let since = match context.flags.get(flag::SINCE) {
        "" => Since::Ever,
        text => match text.parse() {
            Ok(revision) => Since::Revision(revision),
            Err(_) => Since::Time(crate::time::read(text)?),
        },
    };
    let until = match context.flags.get(flag::UNTIL) {
        "" => Until::Newest,
        text => match text.parse() {
            Ok(revision) => Until::Revision(revision),
            Err(_) => Until::Time(crate::time::read(text)?),
        },
    };
    let is_backwards = match (since, until) {
        (Since::Revision(first), Until::Revision(last)) => first > last,
        (Since::Time(first), Until::Time(last)) => first > last,
        _ => false,
    };
    if is_backwards {
        return Err(Failed::misused("--until is before --since"));
    }
    let (objects, span) = if context.args.is_empty() {
        Objects::new(&context).await.map(|(objects, span)| (Some(objects), span))?
    } else {
        (None, Span::of(&context)?)
    };
    let mut printer = Printer::new(&context, since, until, objects)?;
    let needs_times = matches!((since, until), (Since::Time(_), _) | (_, Until::Time(_)));
    let mut timeline = Timeline::open(&context, needs_times).await?;
    timeline.read(&span, since, &mut |event| printer.hear(event)).await?;
    let ends_deleted = printer.ends_deleted && until == Until::Newest;
    printer.finish(&span, timeline.has_source())?;
    if ends_deleted
        && context.format == Format::Plain
        && context.args.len() == 1
        && !context.flags.changed(flag::FROM)
    {
        let key = output::quoted(context.arg(0));
        let undo = context.suggest(match (span.is_one(), key.starts_with('-')) {
            (true, false) => mainstay!("undo {key}"),
            (true, true) => mainstay!("undo -- {key}"),
            (false, false) => mainstay!("undo --prefix {key}"),
            (false, true) => mainstay!("undo --prefix={key}"),
        });
        output::eprint_text(&format!("to bring deleted keys back: {undo}\n"));
    }
    Ok(())
}

/// Keys and objects are selected by different flags.
fn check_selection(context: &Context) -> Done {
    let given = |names: &[&'static str]| names.iter().copied().find(|name| context.flags.changed(name));
    let selecting = given(&[flag::NAMESPACE.0, flag::RESOURCE.0]);
    if !context.args.is_empty() {
        let of_objects = selecting.or(given(&[flag::ETCD_PREFIX.0, flag::ENCRYPTION_PROVIDER_CONFIG.0]));
        return of_objects.map_or(Ok(()), |name| {
            Err(Failed::misused(format!("KEY and --{name} cannot be given together")))
        });
    }
    if given(&[flag::PREFIX.0, flag::KEYS_ONLY.0]).is_some()
        || selecting.or(given(&[flag::SINCE.0, flag::UNTIL.0])).is_none()
    {
        return Err(Failed::misused("KEY is missing")
            .next("a key; or, for the objects of Kubernetes, --since, --until, --namespace or --resource"));
    }
    Ok(())
}

/// Adds the time of a change to the fields of its row, and returns it as text.
fn put_time(row: &mut Row, when: When) -> String {
    row.fields.extend(match when {
        When::At(time) => Some(("time".into(), json!(time.to_string()))),
        When::Before(time) => Some(("before".into(), json!(time.to_string()))),
        When::Unknown => None,
    });
    time_text(when)
}

fn time_text(when: When) -> String {
    match when {
        When::At(time) => time.to_string(),
        When::Before(time) => format!("before {time}"),
        When::Unknown => String::new(),
    }
}

/// Calls `visit` with the history of some keys in a source, or in the cluster.
pub(super) async fn read(
    context: &Context,
    source: Option<&Source>,
    span: &Span,
    since: Since,
    visit: &mut dyn FnMut(Event) -> Done,
) -> Done {
    let Some(source) = source else { return cluster::read(context, span, since, visit).await };
    let reading = Reading::new();
    history::read(source, &span.key, &span.end, since, &mut |event| match event {
        Event::Reached(revision) => {
            reading.show(&format!("reading the backup after revision {revision}"));
            visit(event)
        }
        other => {
            reading.wipe();
            visit(other)
        }
    })
}

/// Prints the events of a history.
struct Printer {
    format: Format,
    since: Since,
    until: Until,
    /// Whether a change after that time was seen. The last changes have no times, and follow it.
    is_past: bool,
    /// Takes the versions, if objects are selected.
    objects: Option<Objects>,
    /// `None` if no values are shown.
    viewer: Option<Viewer>,
    /// The last version of each key that exists, as text.
    texts: HashMap<Bytes, String>,
    lineage: Option<String>,
    /// A gap that is not printed yet, because the next one may continue it.
    gap: Option<(i64, i64)>,
    has_gaps: bool,
    /// For the formats that are printed at the end.
    rows: Vec<Row>,
    /// Whether there was a version, before `since` or after.
    has_versions: bool,
    /// Whether the last version was a deletion.
    ends_deleted: bool,
}

impl Printer {
    fn new(context: &Context, since: Since, until: Until, objects: Option<Objects>) -> Done<Printer> {
        Ok(Printer {
            format: context.format,
            since,
            until,
            is_past: false,
            objects,
            viewer: (!context.flags.get(flag::KEYS_ONLY)).then(|| Viewer::new(context)).transpose()?,
            texts: HashMap::new(),
            lineage: None,
            gap: None,
            has_gaps: false,
            rows: Vec::new(),
            has_versions: false,
            ends_deleted: false,
        })
    }

    fn hear(&mut self, event: Event) -> Done {
        match event {
            Event::Version(version) => return self.version(&version),
            Event::Gap { last, .. } if matches!(self.since, Since::Revision(since) if last < since) => {}
            Event::Gap { first, .. }
                if self.is_past || matches!(self.until, Until::Revision(until) if first > until) => {}
            Event::Gap { first, last } => self.gap = Some((self.gap.map_or(first, |(first, _)| first), last)),
            Event::Lineage(name) => {
                self.print_gap();
                if self.lineage.replace(name.clone()).is_some() {
                    output::eprint_text(&format!("the lineage {name} begins\n"));
                }
            }
            // The next object of a backup may take long.
            Event::Reached(_) => output::flush()?,
        }
        Ok(())
    }

    fn print_gap(&mut self) {
        if let Some((first, last)) = self.gap.take() {
            self.has_gaps = true;
            output::eprint_text(&format!(
                "revisions {first} to {last} are compacted: changes in them may be missing\n"
            ));
        }
    }

    fn is_wanted(&self, version: &Version) -> bool {
        match (self.since, version.when) {
            (Since::Revision(since), _) => version.pair.mod_revision >= since,
            (Since::Time(since), When::At(time) | When::Before(time)) => time >= since,
            (Since::Ever, _) | (_, When::Unknown) => true,
        }
    }

    fn version(&mut self, version: &Version) -> Done {
        let Version { pair, change, when } = version;
        self.has_versions = true;
        self.is_past |= matches!((self.until, when), (Until::Time(until), When::At(time)) if *time > until);
        if self.is_past || matches!(self.until, Until::Revision(until) if pair.mod_revision > until) {
            return Ok(());
        }
        let is_wanted = self.is_wanted(version);
        if !is_wanted {
            // A gap has no time, so it is known to be early only by the version after it.
            self.gap = self.gap.filter(|_| !matches!(self.since, Since::Time(_)));
        }
        if let Some(objects) = &mut self.objects {
            objects.add(version, is_wanted);
            return Ok(());
        }
        self.ends_deleted = *change != Change::Written;
        let decoded =
            self.viewer.as_mut().filter(|_| *change == Change::Written).map(|viewer| viewer.view(pair));
        let text = decoded.as_ref().filter(|_| self.format == Format::Plain).map(|own| {
            let json = (*own == Decoded::Other).then(|| indent::json(&pair.value));
            json.flatten().unwrap_or_else(|| own.text(&pair.value))
        });
        let before = match &text {
            Some(text) => self.texts.insert(Bytes::copy_from_slice(&pair.key), text.clone()),
            None => self.texts.remove(&pair.key),
        };
        if !is_wanted {
            return Ok(());
        }
        self.print_gap();
        let what = match (change, pair.version) {
            (Change::Written, 1) => "created",
            (Change::Written, _) => "changed",
            (Change::Deleted | Change::Vanished, _) => "deleted",
        };
        let or_earlier = if *change == Change::Vanished { " or earlier" } else { "" };
        let (key, revision) = (shown(&pair.key), pair.mod_revision);
        if self.format == Format::Plain {
            let time = time_text(*when);
            let comma = if time.is_empty() { "" } else { ", " };
            output::queue(format!("{what}  {key}  at revision {revision}{or_earlier}{comma}{time}\n"))?;
            let Some(text) = text else { return Ok(()) };
            return output::queue(indented(&before.map(|before| difference(&before, &text)).unwrap_or(text)));
        }
        let mut row = match decoded {
            None => kv::row_in(self.format, pair, true),
            Some(Decoded::Other) => kv::row_in(self.format, pair, false),
            Some(decoded) => decoded.row(pair),
        };
        row.fields.insert("event".into(), json!(what));
        row.fields.extend(self.lineage.clone().map(|name| ("lineage".into(), json!(name))));
        row.fields.extend((*change == Change::Vanished).then(|| ("or_earlier".into(), json!(true))));
        row.cells = vec![key, what.to_owned(), format!("{revision}{or_earlier}"), put_time(&mut row, *when)];
        if matches!(self.format, Format::Jsonl | Format::Name) {
            return output::queue_one(self.format, row, "");
        }
        self.rows.push(row);
        Ok(())
    }

    fn finish(mut self, span: &Span, has_source: bool) -> Done {
        self.print_gap();
        if let Some(objects) = self.objects.take() {
            if !self.has_versions {
                return Err(Failed::new(format!(
                    "no objects of Kubernetes are known below {}",
                    shown(&span.key)
                ))
                .next("a key; or --etcd-prefix, if the API server has one"));
            }
            return objects.print(self.format);
        }
        if !self.has_versions && span.is_one() && self.since == Since::Ever {
            let next = if self.has_gaps && !has_source {
                "--from with a backup, which also has what was compacted; or --prefix"
            } else {
                "--prefix"
            };
            return Err(
                Failed::new(format!("no version of the key {:?} is known", shown(&span.key))).next(next)
            );
        }
        match self.format {
            Format::Plain | Format::Jsonl | Format::Name => Ok(()),
            format => output::rows(format, HEADS, self.rows),
        }
    }
}

/// The lines that differ, in the unified format.
fn difference(before: &str, after: &str) -> String {
    let lines = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(before, after);
    lines.unified_diff().context_radius(CONTEXT_LINES).to_string()
}
