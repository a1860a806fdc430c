//! `history` without a key: one line for each object of Kubernetes that was created, changed or deleted.

use backup::history::Version;
use kube_undo::{ObjectChange, ObjectEvent, Selection, Summary};
use serde_json::json;

use crate::{
    change::readable::api_server,
    context::Context,
    fail::Done,
    flag,
    kubernetes::describe,
    kv::{self, Span},
    output::{self, Format, shown},
    table::Row,
};

const HEADS: &[&str] = &["OBJECT", "NAMESPACE", "EVENT", "REVISION", "TIME", "WHAT"];

pub(super) struct Objects(Summary);

impl Objects {
    /// Also returns the keys to read.
    pub(super) async fn new(context: &Context) -> Done<(Objects, Span)> {
        let (flags, server) = (&context.flags, api_server(context, false)?);
        let namespace = flags.changed(flag::NAMESPACE).then(|| flags.get(flag::NAMESPACE));
        let mut selection = Selection::parse(&server.root, namespace, flags.get(flag::RESOURCE))?;
        // A backup is read also if the cluster is down.
        if !flags.changed(flag::FROM) {
            selection.learn_names(&context.connect().await?, &server).await?;
        }
        let span = Span::below(server.root.clone().into_bytes());
        Ok((Objects(Summary::new(server, selection, flags.get(flag::SHOW_SECRETS))), span))
    }

    pub(super) fn add(&mut self, version: &Version, is_wanted: bool) {
        self.0.add(version, is_wanted);
    }

    pub(super) fn print(self, format: Format) -> Done {
        let rows = Vec::from_iter(self.0.finish().iter().map(row));
        if rows.is_empty() && format == Format::Plain {
            output::eprint_text("no object was created, changed or deleted\n");
            return Ok(());
        }
        output::rows(format, HEADS, rows)
    }
}

fn row(change: &ObjectChange) -> Row {
    let ObjectChange { key, kind, namespace, name, revision, when, event, fields, managers, is_unread } =
        change;
    let event = match event {
        ObjectEvent::Created => "created",
        ObjectEvent::Changed => "changed",
        ObjectEvent::Deleted => "deleted",
        ObjectEvent::Recreated => "recreated",
        ObjectEvent::Temporary => "temporary",
    };
    let mut what = Vec::from_iter(describe(fields.values()));
    what.extend(managers.iter().map(|manager| format!("by {manager}")));
    what.extend(is_unread.then(|| "a version is encrypted or compacted".to_owned()));
    let fields = fields.values().map(|field| {
        json!({"path": field.path, "before": field.before, "after": field.after, "managers": field.managers})
    });
    let mut row = Row::new(
        [
            ("kind", json!(kind)),
            ("namespace", json!(namespace)),
            ("name", json!(name)),
            ("event", json!(event)),
            ("revision", json!(revision)),
            ("fields", fields.collect()),
            ("managers", json!(managers)),
            ("unread", json!(is_unread)),
        ],
        Vec::new(),
    );
    kv::put_bytes(&mut row.fields, "key", key);
    let time = super::put_time(&mut row, *when);
    let cells = [
        format!("{kind}/{name}"),
        namespace.clone(),
        event.to_owned(),
        revision.to_string(),
        time,
        what.join(", "),
    ];
    row.cells = cells.iter().map(|cell| shown(cell.as_bytes())).collect();
    row
}
