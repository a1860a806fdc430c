//! `history`: the versions of keys, from the cluster or from a backup.

mod cluster;
mod indent;
mod timeline;

use std::{collections::BTreeMap, time::Duration};

use advice::mainstay;
use backup::{
    history::{self, Change, Event, Since, Version, When},
    past::Source,
};
use bytes::Bytes;
use serde_json::json;
use similar::TextDiff;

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
    let span = Span::of(&context)?;
    let since = match context.flags.get(flag::SINCE) {
        "" => Since::Ever,
        text => match text.parse() {
            Ok(revision) => Since::Revision(revision),
            Err(_) => Since::Time(crate::time::read(text)?),
        },
    };
    let mut printer = Printer::new(&context, since)?;
    let mut timeline = Timeline::open(&context, matches!(since, Since::Time(_))).await?;
    timeline.read(&span, since, &mut |event| printer.hear(event)).await?;
    let ends_deleted = printer.ends_deleted;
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
    /// `None` if no values are shown.
    viewer: Option<Viewer>,
    /// The last version of each key that exists, as text.
    texts: BTreeMap<Bytes, String>,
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
    fn new(context: &Context, since: Since) -> Done<Printer> {
        Ok(Printer {
            format: context.format,
            since,
            viewer: (!context.flags.get(flag::KEYS_ONLY)).then(|| Viewer::new(context)).transpose()?,
            texts: BTreeMap::new(),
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
            Event::Gap { first, last } => self.gap = Some((self.gap.map_or(first, |(first, _)| first), last)),
            Event::Lineage(name) => {
                self.print_gap();
                if self.lineage.replace(name.clone()).is_some() {
                    output::eprint_text(&format!("the lineage {name} begins\n"));
                }
            }
            Event::Reached(_) => {}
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
        if !self.is_wanted(version) {
            // A gap has no time, so it is known to be early only by the version after it.
            self.gap = self.gap.filter(|_| !matches!(self.since, Since::Time(_)));
            return Ok(());
        }
        self.print_gap();
        let what = match (change, pair.version) {
            (Change::Written, 1) => "created",
            (Change::Written, _) => "changed",
            (Change::Deleted | Change::Vanished, _) => "deleted",
        };
        let mut row = decoded.map_or_else(|| kv::row(pair, true), |decoded| decoded.row(pair));
        row.fields.insert("event".into(), json!(what));
        row.fields.extend(self.lineage.clone().map(|name| ("lineage".into(), json!(name))));
        let time = match when {
            When::At(time) => {
                row.fields.insert("time".into(), json!(time.to_string()));
                time.to_string()
            }
            When::Before(time) => {
                row.fields.insert("before".into(), json!(time.to_string()));
                format!("before {time}")
            }
            When::Unknown => String::new(),
        };
        let mut revision = pair.mod_revision.to_string();
        if *change == Change::Vanished {
            row.fields.insert("or_earlier".into(), json!(true));
            revision.push_str(" or earlier");
        }
        let comma = if time.is_empty() { "" } else { ", " };
        let head = format!("{what}  {}  at revision {revision}{comma}{time}\n", shown(&pair.key));
        row.cells = vec![shown(&pair.key), what.to_owned(), revision, time];
        match self.format {
            Format::Plain | Format::Jsonl | Format::Name => {
                let below =
                    text.map(|text| before.map_or_else(|| text.clone(), |before| difference(&before, &text)));
                output::one(self.format, row, head + &indented(&below.unwrap_or_default()))
            }
            Format::Table | Format::Json | Format::Yaml => {
                self.rows.push(row);
                Ok(())
            }
        }
    }

    fn finish(mut self, span: &Span, has_source: bool) -> Done {
        self.print_gap();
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
