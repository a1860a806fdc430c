//! `recover`: revives a cluster that has lost most of its members, with the data of a survivor.

mod first;
mod judge;
mod lacks;
mod rivals;
mod source;
mod steps;

use std::{
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use advice::{Advice, advice, mainstay};
use cmdline::words;
use etcdutl::{Renewal, Survivor, are_alike};
use serde_json::{Value, json};
use snapshots::{Failure, Key};

use self::{
    judge::{Verdict, judge},
    source::{Candidate, Live},
};
use super::encryption;
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, Format, count, quoted},
    table::Row,
};

const HEADS: &[&str] = &["MEMBER", "LOG", "COMMITTED", "REVISION", "KEYS", "WHERE"];

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Failed {
        Failed::new(failure.text)
    }
}

fn wal_dir(context: &Context) -> Option<PathBuf> {
    Some(context.flags.get(flag::WAL_DIR)).filter(|dir| !dir.is_empty()).map(|dir| words::to_os(dir).into())
}

/// # Errors
/// When `--wal-dir` would apply to several members. They would look like one member, and the others would seem lost.
fn check_one_log(sources: &[String], wal_dir: Option<&Path>) -> Done {
    let directories = sources.iter().filter(|source| Path::new(&words::to_os(source)).is_dir());
    if wal_dir.is_none() || directories.count() < 2 {
        return Ok(());
    }
    Err(Failed::misused("--wal-dir names the log of one member, but several directories were given").next(
        advice!(
            "`{}` for each member, and then make the plan from those files",
            mainstay!("recover plan DIRECTORY --wal-dir LOG -o json > m1.json")
        ),
    ))
}

pub(crate) async fn plan(context: Context) -> Done {
    if context.args.is_empty() {
        return first::advise(&context).await;
    }
    let wal_dir = wal_dir(&context);
    check_one_log(&context.args, wal_dir.as_deref())?;
    let key = encryption::key(&context)?;
    let mut left = Vec::new();
    let mut live = Vec::new();
    for word in &context.args {
        match source::read(word, wal_dir.as_deref(), key.as_ref(), &context).await? {
            Candidate::Files(found) => left.extend(found),
            Candidate::Live(member) => live.push(member),
        }
    }
    let verdict = judge(&left, &live)?;
    let chosen = match verdict {
        Verdict::Renew { chosen } => Some(chosen),
        Verdict::Start | Verdict::Stop => None,
    };
    if let Some(chosen) = chosen
        && let Some(unclear) = rivals::check(&context, &left[chosen]).await?
    {
        output::eprint_text(&format!("Warning: {}\n", unclear.what));
    }
    if let Some(chosen) = chosen {
        for loss in lacks::report(&context, &left[chosen]).await.losses {
            output::eprint_text(&format!("Warning: {loss}\n"));
        }
    }
    let mut rows: Vec<Row> =
        left.iter().enumerate().map(|(at, survivor)| row(survivor, chosen == Some(at))).collect();
    rows.extend(live.iter().map(Live::row));
    output::rows(context.format, HEADS, rows)?;
    if context.format == Format::Plain {
        for line in chosen.map_or_else(Vec::new, |chosen| differences(&left, chosen, key.as_ref())) {
            output::say(context.suggest(advice!("\n{}\n", line)))?;
        }
        output::say(format!(
            "\n{}",
            steps::text(&verdict, &left, &live, &encryption::key_flags(&context), &context.cluster)
        ))?;
    }
    Ok(())
}

fn row(survivor: &Survivor, chosen: bool) -> Row {
    let (term, index) = survivor.last();
    let mut fields = match serde_json::to_value(survivor) {
        Ok(Value::Object(fields)) => fields,
        // A struct always serializes to a JSON object.
        _ => serde_json::Map::new(),
    };
    fields.insert("chosen".to_owned(), json!(chosen));
    let cells = vec![
        judge::label(&survivor.name, &survivor.id),
        format!("{term}/{index}"),
        survivor.committed.to_string(),
        survivor.revision.to_string(),
        survivor.keys.to_string(),
        survivor.data_dir.clone(),
    ];
    Row { fields, cells, tone: None }
}

/// Warns about survivors that have the same log as the chosen survivor but different data, which means that one of
/// the two is damaged. Only directories on this machine can be compared.
fn differences(left: &[Survivor], chosen: usize, key: Key<'_>) -> Vec<Advice> {
    let best = &left[chosen];
    let is_here = |survivor: &&Survivor| Path::new(&survivor.data_dir).join("member").is_dir();
    if !is_here(&best) {
        return Vec::new();
    }
    let others = left.iter().filter(|other| other.id != best.id).filter(is_here);
    let sentences = others.filter_map(|other| {
        let name = judge::label(&other.name, &other.id);
        let best_name = judge::label(&best.name, &best.id);
        match are_alike(best, other, key) {
            Ok(Some(false)) => Some(advice!("Warning: {name} and {best_name} hold different data where they should be equal, so one of them is damaged. \
                 Look for a backup (`{}`) before you go on.", mainstay!("backup list --to BACKUP"))),
            Ok(_) => None,
            Err(error) => Some(advice!("Warning: {name} cannot be compared with {best_name}: {error}")),
        }
    });
    sentences.collect()
}

pub(crate) async fn apply(context: Context) -> Done {
    let dir = PathBuf::from(words::to_os(context.arg(0)));
    let wal_dir = wal_dir(&context);
    let key = encryption::key(&context)?;
    let key_flags = encryption::key_flags(&context);
    let mut renewal = Renewal::of(&dir, wal_dir.as_deref(), context.flags.get(flag::STATE), key.as_ref())
        .map_err(|failure| {
            let next = mainstay!("recover plan {}{key_flags}", quoted(context.arg(0)));
            Failed::from(failure).next(next)
        })?;
    let survivor = renewal.survivor().clone();
    if let Some(unclear) = rivals::check(&context, &survivor).await? {
        return Err(unclear);
    }
    let comparison = lacks::report(&context, &survivor).await;
    comparison.check_accepted(&context, &survivor)?;
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let (newest, written) = comparison.newest;
    let raise = || {
        backup::raised_revision(newest, written, backup::clock())
            .ok_or_else(|| Failed::misused("revisions would overflow").next("--keep-revisions"))
    };
    let raised_to = (!context.flags.get(flag::KEEP_REVISIONS)).then(raise).transpose()?;
    let aside = renewal.run(&format!("recovered-{}", since.as_nanos()), raised_to)?;
    let aside: Vec<String> = aside.iter().map(|path| path.display().to_string()).collect();
    let revision = raised_to.unwrap_or(survivor.revision);
    let mut goal = Goal::new();
    if let Err(left) = renewal.verify(revision, key.as_ref()) {
        let aside = aside.join(" and ");
        goal.left(
            format!("{left}. The old files are unchanged, in {aside}"),
            "move the new files away, give the old ones their names without `.lost-N`, and make the plan again",
        );
    }
    goal.reached()?;
    super::backup::successor::after_recovery(&context, &survivor, &dir, wal_dir.as_deref())?;
    let row = Row::new(
        [
            ("member", json!(survivor.name)),
            ("keys", json!(survivor.keys)),
            ("revision", json!(revision)),
            ("aside", json!(aside)),
            ("dropped", json!(survivor.dropped)),
            ("claims", json!(survivor.claims)),
        ],
        vec![survivor.name.clone()],
    );
    let plain = format!(
        "{} is now a separate cluster, with {}, at revision {revision}. The old files are in {}; delete them when all is well.\n\n{}",
        judge::label(&survivor.name, &survivor.id),
        count(i64::try_from(survivor.keys).unwrap_or(i64::MAX), "key"),
        aside.join(" and "),
        steps::after_apply(&survivor, &key_flags)
    );
    output::one(context.format, row, plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_with_separate_logs_are_planned_one_by_one() {
        let check = |sources: &[&str], log: Option<&str>| {
            let sources: Vec<String> = sources.iter().map(|source| (*source).to_owned()).collect();
            check_one_log(&sources, log.map(Path::new)).is_ok()
        };
        assert!(check(&["/", "m2.json"], Some("/log")) && check(&["/", "/"], None));
        assert!(!check(&["/", "/"], Some("/log")));
    }
}
