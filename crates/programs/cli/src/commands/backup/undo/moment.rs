//! Finds the state to go back to, and its source. The result is the command as it would be with `--revision` and `--from`.

use backup::{
    Time,
    history::{Event, Since, When},
};
use client::Client;
use keyspace::Own;
use proto::etcdserverpb as pb;

use super::{
    actions,
    incidents::{Finder, Incident},
    is_one_key, listing, prefixes, settings,
};
use crate::{
    commands::{backup::own, history::Timeline},
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::Span,
    output::{self, quoted, shown},
    table::{self, Row, Screen},
};

/// The older part of a backup is read only if this many milliseconds have no deletion.
const RECENT: u64 = 3_600_000;

pub(super) async fn settle(mut context: Context) -> Done<Context> {
    if let Some(key) = context.args.first().cloned() {
        if context.flags.changed(flag::PREFIX) {
            return Err(Failed::misused(format!("unexpected extra argument {key:?}"))
                .next("--prefix before each prefix"));
        }
        context.set(flag::KEY_PREFIXES, &key)?;
    }
    actions(&context)?;
    let flags = &context.flags;
    let is_namespace = flags.changed(flag::NAMESPACE);
    let prefixes = if is_namespace {
        vec![format!("/{}/", flags.get(flag::ETCD_PREFIX).trim_matches('/')).into_bytes()]
    } else {
        prefixes(&context)?
    };
    let has_moment = flags.changed(flag::AT) || flags.changed(flag::REVISION);
    if has_moment && flags.changed(flag::BEFORE) {
        return Err(Failed::misused("--before cannot be given together with --at or --revision"));
    }
    if flags.get(flag::RESUME) && !is_namespace {
        return resumed(own::if_implied(context).await?).await;
    }
    // A snapshot is a moment by itself.
    let is_snapshot = std::path::Path::new(&cmdline::words::to_os(flags.get(flag::FROM))).is_file();
    if flags.changed(flag::BEFORE) {
        before(&mut context, &prefixes).await?;
    } else if !has_moment && !is_namespace && !is_snapshot {
        before_last_deletion(&mut context, &prefixes).await?;
    }
    let revision = context.flags.get(flag::REVISION);
    let key = Span::below(prefixes.first().cloned().unwrap_or_default()).key;
    own::if_compacted(own::if_implied(context).await?, &key, revision).await
}

fn span(is_one_key: bool, prefix: &[u8]) -> Span {
    if is_one_key { Span { key: prefix.to_vec(), end: Vec::new() } } else { Span::below(prefix.to_vec()) }
}

/// The advice for an argument that may have been meant as a prefix.
fn as_prefix(context: &Context) -> String {
    format!("--prefix {}, for all keys that begin with it", quoted(context.arg(0)))
}

/// An undo has nothing to do if its keys never existed, which is not what its user has meant. Below a prefix that is
/// only a warning, because an earlier undo may have deleted them all.
pub(super) async fn check_keys_exist(context: &Context, client: &Client) -> Done {
    for prefix in prefixes(context)? {
        let request = pb::RangeRequest { count_only: true, ..span(is_one_key(context), &prefix).request() };
        if client.range(request).await?.count > 0 {
            continue;
        }
        if is_one_key(context) {
            return Err(Failed::new(format!(
                "there is no key {:?}, and nothing to bring back",
                shown(&prefix)
            ))
            .next(format!("another moment; or {}", as_prefix(context))));
        }
        output::eprint_text(&format!(
            "Warning: no key begins with {:?}, and none is brought back. Check its spelling: a prefix is not a pattern\n",
            shown(&prefix)
        ));
    }
    Ok(())
}

async fn resumed(context: Context) -> Done<Context> {
    if context.flags.changed(flag::FROM)
        || !settings(&context)?.resumes_from_backup(&context.connect().await?).await?
    {
        return Ok(context);
    }
    Ok(own::optional(&context).await.unwrap_or(context))
}

/// `history` rounds times up, so the state at a time that it prints already has the change.
async fn before(context: &mut Context, prefixes: &[Vec<u8>]) -> Done {
    let text = context.flags.get(flag::BEFORE);
    let time = match text.trim_start_matches("revision ").parse::<i64>() {
        Ok(revision @ 2..) => return context.set(flag::REVISION, &(revision - 1).to_string()),
        Ok(_) => {
            return Err(Failed::misused("--before must be more than 1: no change has an earlier revision"));
        }
        Err(_) => crate::time::read(text)?,
    };
    let mut timeline = Timeline::open(context, true).await?;
    let mut found: Option<(i64, When)> = None;
    let mut lineages = std::collections::BTreeSet::new();
    for prefix in prefixes {
        let span = span(is_one_key(context), prefix);
        let mut note = |event| {
            match event {
                Event::Lineage(name) => drop(lineages.insert(name)),
                Event::Version(version) if matches!(version.when, When::At(at) | When::Before(at) if at >= time) =>
                {
                    let revision = version.pair.mod_revision;
                    found = found.filter(|(first, _)| *first <= revision).or(Some((revision, version.when)));
                }
                _ => {}
            }
            Ok(())
        };
        timeline.read(&span, Since::Time(Time(time.0.saturating_sub(1000))), &mut note).await?;
    }
    match found {
        Some((revision, When::At(_))) if lineages.len() == 1 => {
            context.set(flag::REVISION, &(revision - 1).to_string())
        }
        _ => context.set(flag::AT, &time.to_string()),
    }
}

async fn before_last_deletion(context: &mut Context, prefixes: &[Vec<u8>]) -> Done {
    if context.flags.changed(flag::ONLY) && context.flags.get(flag::ONLY) != ["deleted"] {
        return Err(Failed::misused("without a time or a revision, only deleted keys are brought back")
            .next("--before with a revision or a time; without --only, the last changes are listed"));
    }
    let mut timeline = Timeline::open(context, false).await?.up_to_now();
    let since = if timeline.has_times() {
        Since::Time(Time(backup::clock().0.saturating_sub(RECENT)))
    } else {
        Since::Ever
    };
    let is_key = is_one_key(context);
    let (mut found, mut unknown_until) = search(&mut timeline, prefixes, is_key, since).await?;
    if timeline.has_times() && !found.iter().any(|incident| incident.is_deletion) {
        (found, unknown_until) = search(&mut timeline, prefixes, is_key, Since::Ever).await?;
    }
    output::eprint_text(&table_of(&found));
    let mut deletions = found.iter().filter(|incident| incident.is_deletion);
    let Some(newest) = deletions.next() else {
        let (what, next) = match unknown_until {
            0 => (String::new(), ""),
            last => {
                (format!("; revisions up to {last} are compacted"), "--from with a backup that has them; or ")
            }
        };
        let (place, wider) = if is_key {
            ("of this key", format!("{}; or ", as_prefix(context)))
        } else {
            ("below this prefix", String::new())
        };
        return Err(Failed::misused(format!("no deletion is known {place} (keys with a lease do not count){what}"))
            .next(format!("{wider}{next}--before REVISION or --at TIME, to undo changes. `mainstay history --prefix PREFIX` shows them")));
    };
    if unknown_until > newest.last {
        return Err(Failed::new(format!("not done: revisions up to {unknown_until} are compacted and not in the backup, so a later deletion may be missing"))
            .next(format!("again when the backup is current; or --before {} --only deleted", newest.first)));
    }
    // Going on to an older one would make a repeated command bring back more each time.
    if let Some(older) = deletions.find(|incident| !incident.missing.is_empty()) {
        output::eprint_text(&format!(
            "Only after this undo, bring back the deletion before it with --before {} --only deleted\n",
            older.first
        ));
    }
    if let Some(change) = found.iter().find(|incident| !incident.is_deletion) {
        output::eprint_text(&format!(
            "For changes, add their revision: --before {} --only changed\n",
            change.first
        ));
    }
    output::eprint_text(&format!(
        "The newest deletion took {} at revision {}.\n",
        listing::keys(newest.keys),
        newest.first
    ));
    context.set(flag::REVISION, &(newest.first - 1).to_string())?;
    context.set(flag::ONLY, "deleted")
}

/// The incidents, the newest first, and the last revision whose changes are not known.
async fn search(
    timeline: &mut Timeline,
    prefixes: &[Vec<u8>],
    is_one_key: bool,
    since: Since,
) -> Done<(Vec<Incident>, i64)> {
    let mut found: Vec<Incident> = Vec::new();
    let mut unknown_until = 0;
    let mut prefixes = prefixes.to_vec();
    prefixes.sort();
    prefixes.dedup_by(|inner, outer| inner.starts_with(outer) && Own::of(inner) == Own::of(outer));
    for prefix in prefixes {
        let mut finder = Finder::default();
        let mut hear = |event| {
            if !matches!(&event, Event::Version(version) if Own::of(&version.pair.key) != Own::of(&prefix)) {
                finder.hear(event);
            }
            Ok(())
        };
        timeline.read(&span(is_one_key, &prefix), since, &mut hear).await?;
        unknown_until = unknown_until.max(finder.gap.map_or(0, |(_, last)| last));
        for incident in finder.finish() {
            let id = |one: &Incident| (one.first, one.last, one.is_deletion);
            match found.iter_mut().find(|other| id(other) == id(&incident)) {
                Some(same) => same.absorb(incident),
                None => found.push(incident),
            }
        }
    }
    found.sort_by_key(|incident| std::cmp::Reverse(incident.last));
    Ok((found, unknown_until))
}

fn table_of(found: &[Incident]) -> String {
    let row = |incident: &Incident| {
        let time = match incident.when {
            When::At(time) => time.to_string(),
            When::Before(time) => format!("before {time}"),
            When::Unknown => "-".to_owned(),
        };
        let keys = listing::keys(incident.keys);
        let what = match incident.keys - incident.missing.len() as u64 {
            _ if !incident.is_deletion => format!("{keys} changed"),
            0 => format!("{keys} deleted"),
            back => format!("{keys} deleted, {back} written again"),
        };
        Row::new([], vec![incident.first.to_string(), time, what, shown(&incident.example)])
    };
    if found.is_empty() {
        return String::new();
    }
    table::write(
        &["REVISION", "TIME", "WHAT", "FIRST KEY"],
        &found.iter().map(row).collect::<Vec<_>>(),
        Screen::NONE,
    ) + "\n"
}

/// The flag `--only` for a printed command, which must not do more than this one.
pub(super) fn only(context: &Context) -> String {
    let kinds = context.flags.get(flag::ONLY).join(",");
    if context.flags.changed(flag::ONLY) { format!(" --only {}", quoted(&kinds)) } else { String::new() }
}

/// Explains a plan without any key.
pub(super) fn why_nothing(context: &Context, revision: i64) -> String {
    let flags = &context.flags;
    let kinds = flags.get(flag::ONLY).join(" or ");
    if flags.changed(flag::ONLY)
        && !flags.changed(flag::AT)
        && !context.is_typed(cmdline::typed::Text(flag::REVISION.0))
    {
        return format!("Nothing to undo: since revision {revision}, no keys remain {kinds}.\n");
    }
    let hint = match flags.get(flag::AT) {
        _ if flags.changed(flag::BEFORE) => String::new(),
        "" => format!(
            " That state includes the change at {revision} itself: to undo it, use --before {revision}."
        ),
        at => format!(
            " That state includes the changes at that time: to undo them, use --before {}.",
            quoted(at)
        ),
    };
    let scope =
        if flags.changed(flag::ONLY) { format!(", as far as {kinds} keys go") } else { String::new() };
    let same = if is_one_key(context) {
        "this key is as it was"
    } else {
        "the keys below this prefix are as they were"
    };
    format!("Nothing to undo: {same} at revision {revision}{scope}.{hint}\n")
}
