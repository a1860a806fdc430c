//! Opens the earlier state that `--from` names.

use std::{
    cell::Cell,
    path::Path,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

use backup::{
    Until,
    past::{KeyRange, Loaded, Progress, Source, State},
};
use client::Client;
use cmdline::words;
use proto::etcdserverpb as pb;

use super::{bytes, progress::ProgressPrinter, span, target, until};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, size},
};

/// Without a terminal, progress is a line at this interval.
const LINE_EVERY: Duration = Duration::from_secs(5);
/// The interval between two updates for work that does not report its progress.
const TICK: Duration = Duration::from_secs(1);

/// The backup or the snapshot file in `--from`; `None` without that flag.
pub(in crate::commands) fn source(context: &Context) -> Done<Option<Source>> {
    let flags = &context.flags;
    let path = words::to_os(flags.get(flag::FROM));
    if flags.changed(flag::FROM) && !Path::new(&path).is_file() {
        let lineage = Some(flags.get(flag::LINEAGE).to_owned()).filter(|lineage| !lineage.is_empty());
        return Ok(Some(Source::Backup { target: target(context)?, lineage }));
    }
    if let Some(name) = [flag::AT, flag::LINEAGE, flag::KEY_FILE].into_iter().find(|name| flags.changed(name))
    {
        let other = if flags.changed(flag::FROM) { "a snapshot file" } else { "the cluster" };
        return Err(Failed::misused(format!("--{name} is for backups: {other} has only revisions"))
            .next("--from with the directory or the URL of a backup"));
    }
    Ok(flags.changed(flag::FROM).then(|| Source::Snapshot(path.into())))
}

/// The keys with a prefix in the state that `--from` names, with `--at` or `--revision`.
pub(crate) async fn load(context: &Context, prefix: &[u8]) -> Done<Loaded> {
    let source = source(context)?.ok_or_else(|| Failed::misused("--from must say where the backup is"))?;
    let reading = Reading::new();
    Ok(source.load(until(context)?, prefix, &|progress| reading.hear(progress)).await?)
}

/// Shows the progress of reading a backup on standard error. The last line is removed when this is dropped.
pub(in crate::commands) struct Reading {
    printer: ProgressPrinter,
    begun: Instant,
    /// When the last permanent line was printed.
    printed: Cell<Instant>,
}

impl Reading {
    pub(in crate::commands) fn new() -> Reading {
        let begun = Instant::now();
        Reading { printer: ProgressPrinter::new(), begun, printed: Cell::new(begun) }
    }

    pub(super) fn hear(&self, progress: Progress) {
        match progress {
            Progress::Warning(text) => self.printer.line(&format!("Warning: {text}")),
            Progress::Read(0) => self.show("reading the backup"),
            Progress::Read(done) => self.show(&format!("reading the backup: {}", size(bytes(done)))),
        }
    }

    pub(in crate::commands) fn show(&self, text: &str) {
        let text = format!("{text}, {}", span(self.begun.elapsed()));
        if self.printer.is_terminal {
            self.printer.draw(&text);
        } else if self.printed.get().elapsed() >= LINE_EVERY {
            self.printed.set(Instant::now());
            self.printer.line(&text);
        }
    }

    /// Must be called before other output.
    pub(in crate::commands) fn wipe(&self) {
        self.printer.wipe();
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        self.wipe();
    }
}

/// Runs work that blocks, and shows `doing` with the time so far. The work gets a function that prints permanent lines.
pub(super) fn with_progress<T>(doing: &str, work: impl FnOnce(&dyn Fn(&str)) -> T) -> T {
    let (sender, lines) = mpsc::channel::<String>();
    thread::scope(move |scope| {
        scope.spawn(move || {
            let reading = Reading::new();
            loop {
                match lines.recv_timeout(TICK) {
                    Ok(line) => reading.printer.line(&line),
                    Err(RecvTimeoutError::Timeout) => reading.show(doing),
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        });
        // The closure owns the sender, so the thread ends with the work.
        work(&move |line| drop(sender.send(line.to_owned())))
    })
}

/// The keys that a command reads.
pub(in crate::commands) enum Keys {
    Cluster(Client),
    Stored(Box<State>),
}

impl Keys {
    /// The cluster, or these keys of the state that `--from` names with `--at` or `--revision`.
    pub(in crate::commands) async fn open(context: &Context, span: &crate::kv::Span) -> Done<Keys> {
        let Some(source) = source(context)? else { return Ok(Keys::Cluster(context.connect().await?)) };
        let until = match (context.flags.get(flag::AT), context.flags.get(flag::REVISION)) {
            ("", ..=0) => Until::Newest,
            ("", revision) => Until::Revision(revision),
            (at, 0) => Until::Time(crate::time::read(at)?),
            _ => return Err(Failed::misused("--at and --revision cannot be given together")),
        };
        let reading = Reading::new();
        let ranges = vec![KeyRange::new(span.key.clone(), span.end.clone())];
        let state = source.state(until, ranges, &|progress| reading.hear(progress)).await?;
        drop(reading);
        output::eprint_text(&format!("{}\n", moment(state.revision, state.time)));
        Ok(Keys::Stored(Box::new(state)))
    }

    pub(in crate::commands) async fn range(&self, request: pb::RangeRequest) -> Done<pb::RangeResponse> {
        match self {
            Keys::Cluster(client) => Ok(client.range(request).await?),
            Keys::Stored(state) => Ok(state.range(&request)?),
        }
    }
}

/// Names a state.
pub(super) fn moment(revision: i64, time: Option<backup::Time>) -> String {
    let time = time.map(|time| format!(", the newest at {time}")).unwrap_or_default();
    format!("revision {revision}{time}")
}
