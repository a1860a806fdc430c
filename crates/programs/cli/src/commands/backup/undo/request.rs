//! Turns the flags of `undo` into a request, and a request into the commands that it suggests.

use std::collections::BTreeSet;

use advice::mainstay;
use backup::{Time, Until, undo::Action};
use cmdline::words;
use keyspace::{Included, Own};

use crate::{
    commands::backup::until,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::quoted,
};

/// The flags that a suggested command repeats: where the past is, and how the API server stores objects.
const REPEATED: [&str; 9] = [
    flag::FROM.0,
    flag::INSTANCE_CREDENTIALS.0,
    flag::KEY_FILE.0,
    flag::LINEAGE.0,
    flag::NO_BACKUP.0,
    flag::OTHER_CLUSTER.0,
    flag::ETCD_PREFIX.0,
    flag::ENCRYPTION_PROVIDER_CONFIG.0,
    flag::ASSUME_READABLE.0,
];

/// What to go back to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// The keys of these deletions; of the newest if there are none.
    Deletions(BTreeSet<i64>),
    /// A state. The newest is that of a snapshot.
    State(Until),
    /// The state before the first change at a time or later.
    Before(Time),
    /// What an interrupted undo was to write.
    Resume,
}

pub(super) struct Request<'a> {
    pub(super) context: &'a Context,
    /// For `--namespace` and `--resource`, the API server's prefix.
    pub(super) prefixes: Vec<Vec<u8>>,
    /// As in `get`, an argument is a key. It is then the only prefix.
    pub(super) is_one_key: bool,
    /// Whether those flags select objects, instead of keys.
    pub(super) is_by_object: bool,
    pub(super) has_resources: bool,
    pub(super) actions: Vec<Action>,
    /// Whether the user has chosen the actions.
    pub(super) has_only: bool,
    pub(super) target: Target,
}

impl Request<'_> {
    pub(super) fn parse(context: &Context) -> Done<Request<'_>> {
        let flags = &context.flags;
        let by_key = [flag::KEY_PREFIXES.0, flag::RESUME.0, flag::RESTART.0, flag::INCLUDE_LEASED.0];
        let conflicts = [
            (flag::NAMESPACE.0, &by_key[..]),
            (flag::RESOURCE.0, &by_key[..]),
            (flag::BEFORE.0, &[flag::AT.0, flag::REVISION.0][..]),
            (flag::DELETION.0, &[flag::AT.0, flag::REVISION.0, flag::BEFORE.0][..]),
        ];
        for (name, others) in conflicts.into_iter().filter(|(name, _)| flags.changed(name)) {
            if let Some(other) = others.iter().find(|other| flags.changed(other)) {
                return Err(Failed::misused(format!("--{other} and --{name} cannot be given together")));
            }
        }
        if flags.get(flag::RESUME) && flags.get(flag::RESTART) {
            return Err(Failed::misused("--resume and --restart cannot be given together"));
        }
        let request = Request {
            context,
            actions: actions(context)?,
            prefixes: prefixes(context)?,
            is_one_key: !context.args.is_empty(),
            is_by_object: flags.changed(flag::NAMESPACE) || flags.changed(flag::RESOURCE),
            has_resources: flags.changed(flag::RESOURCE),
            has_only: flags.changed(flag::ONLY),
            target: target(context)?,
        };
        if let Target::Deletions(chosen) = &request.target
            && request.wants_more_than_deleted()
            && !(request.is_by_object && chosen.is_empty())
        {
            return Err(Failed::misused("without a time or a revision, only deleted keys are brought back")
                .next("--before with a revision or a time; without --only, the last changes are listed"));
        }
        Ok(request)
    }

    pub(super) fn wants_more_than_deleted(&self) -> bool {
        self.has_only && self.actions != [Action::BringBack]
    }

    /// This command with other flags for what to go back to.
    pub(super) fn again(&self, target: &str) -> String {
        let selection = self.typed(&[flag::KEY_PREFIXES.0, flag::NAMESPACE.0, flag::RESOURCE.0]);
        match self.context.args.first() {
            Some(key) if key.starts_with('-') => self.command("", &format!("{target} -- {}", quoted(key))),
            Some(key) => self.command(&quoted(key), target),
            None => self.command(&selection, target),
        }
    }

    /// This command for all keys with a prefix.
    pub(super) fn for_prefix(&self, prefix: &str, target: &str) -> String {
        self.command(&word(flag::KEY_PREFIXES.0, prefix), target)
    }

    fn command(&self, selection: &str, target: &str) -> String {
        let words = format!("{}{} {target}", selection.trim_start(), self.typed(&REPEATED));
        self.context.suggest(mainstay!("undo {}", words.trim_start()))
    }

    /// The flags for a state, with `--only`: a suggested command must not do more than this one.
    pub(super) fn at_revision(&self, revision: i64) -> String {
        format!("--revision {revision}{}", self.typed(&[flag::ONLY.0]))
    }

    fn typed(&self, names: &[&str]) -> String {
        let entries =
            names.iter().filter_map(|name| self.context.flags.find(name)).filter(|entry| entry.changed);
        entries.flat_map(|entry| entry.given.iter().map(|value| word(entry.flag.name, value))).collect()
    }
}

/// A flag with its value, after a space. A switch takes its value only after an equals sign.
fn word(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') || ["true", "false"].contains(&value) { '=' } else { ' ' };
    format!(" --{name}{separator}{}", quoted(value))
}

/// The flags that choose these deletions.
pub(super) fn deletion_flags(revisions: impl IntoIterator<Item = i64>) -> String {
    Vec::from_iter(revisions.into_iter().map(|revision| format!("--deletion {revision}"))).join(" ")
}

fn target(context: &Context) -> Done<Target> {
    let flags = &context.flags;
    let until = until(context)?;
    if flags.get(flag::RESUME) {
        return Ok(Target::Resume);
    }
    if flags.changed(flag::BEFORE) {
        let text = flags.get(flag::BEFORE);
        return match text.trim_start_matches("revision ").parse::<i64>() {
            Ok(revision @ 2..) => Ok(Target::State(Until::Revision(revision - 1))),
            Ok(_) => Err(Failed::misused("--before must be more than 1: no change has an earlier revision")),
            Err(_) => Ok(Target::Before(crate::time::read(text)?)),
        };
    }
    let revision = |text: &String| {
        text.trim().parse::<i64>().ok().filter(|revision| *revision > 1).ok_or_else(|| {
            Failed::misused(format!("--deletion does not accept {text:?}"))
                .next("a revision from the list that the command prints without it")
        })
    };
    let chosen: BTreeSet<i64> = flags.get(flag::DELETION).iter().map(revision).collect::<Done<_>>()?;
    if chosen.is_empty() && flags.changed(flag::DELETION) {
        return Err(Failed::misused("--deletion is empty"));
    }
    // A snapshot is a moment by itself.
    let is_snapshot = std::path::Path::new(&words::to_os(flags.get(flag::FROM))).is_file();
    let is_state = until != Until::Newest || is_snapshot && chosen.is_empty();
    Ok(if is_state { Target::State(until) } else { Target::Deletions(chosen) })
}

fn prefixes(context: &Context) -> Done<Vec<Vec<u8>>> {
    let flags = &context.flags;
    let is_by_object = flags.changed(flag::NAMESPACE) || flags.changed(flag::RESOURCE);
    let is_selected = flags.changed(flag::KEY_PREFIXES) || is_by_object;
    let texts = match context.args.first() {
        Some(key) if is_selected => {
            return Err(Failed::misused(format!("unexpected extra argument {key:?}"))
                .next("--prefix before each prefix"));
        }
        Some(key) => std::slice::from_ref(key),
        None if is_by_object => {
            let root = format!("/{}/", flags.get(flag::ETCD_PREFIX).trim_matches('/')).replace("//", "/");
            return Ok(vec![root.into_bytes()]);
        }
        None if is_selected => flags.get(flag::KEY_PREFIXES),
        None => {
            return Err(Failed::misused("--prefix is missing").next(
                "--prefix app/, --prefix '' for all keys, or one key; or --namespace NAME or --resource KIND/NAME for Kubernetes",
            ));
        }
    };
    let prefixes: Vec<Vec<u8>> = texts.iter().map(|prefix| words::to_bytes(prefix)).collect();
    let mut named = prefixes.iter().filter_map(|prefix| Own::of(prefix));
    if let Some(own) = named.find(|own| own.rules().undo == Included::Never) {
        return Err(Failed::misused(format!(
            "the keys below {} are {}, which is never undone: it describes what runs now",
            own.prefix(),
            own.title()
        )));
    }
    Ok(prefixes)
}

/// The actions in `--only`.
fn actions(context: &Context) -> Done<Vec<Action>> {
    let action = |word: &String| match word.trim() {
        "deleted" => Ok(Action::BringBack),
        "changed" => Ok(Action::ChangeBack),
        "created" => Ok(Action::Delete),
        other => Err(Failed::misused(format!("--only does not accept {other:?}"))
            .next("deleted, changed or created, separated by commas")),
    };
    let actions = context.flags.get(flag::ONLY).iter().map(action).collect::<Done<Vec<_>>>()?;
    if actions.is_empty() {
        return Err(
            Failed::misused("--only is empty").next("deleted, changed or created, separated by commas")
        );
    }
    Ok(actions)
}
