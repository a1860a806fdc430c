//! `cert renew`: signs certificates again, with the same keys and names.

use advice::{advice, mainstay};

use super::{
    AUTHORITY, DAY, DAYS_MAX, HEADS, authority::Authority, date, end, facts::Facts, folder, folder::Folder,
    ledger, lists, now, row, warn_of_old_export,
};
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, Format},
};

pub(crate) async fn run(context: Context) -> Done {
    let folder = folder(&context);
    let ends = end(&context)?;
    let within = context.flags.get(flag::WITHIN);
    let soon = now() + within.clamp(0, DAYS_MAX) * DAY;
    let mut names = context.args.clone();
    names.iter().try_for_each(|name| folder.pair(name).map(drop))?;
    if names.is_empty() {
        names = folder.names()?;
        // The attempt to renew an unreadable one reports it.
        names.retain(|name| !folder.facts(&folder.certificate_of(name)).is_ok_and(|facts| facts.ends > soon));
    }
    if names.is_empty() && context.format == Format::Plain {
        return output::say(format!("no certificate expires within {within} days\n"));
    }
    // The authority comes first, because no certificate can outlive it.
    names.sort_by_key(|name| name != AUTHORITY);
    let mut goal = Goal::new();
    let mut rows = Vec::new();
    for name in names {
        let path = folder.certificate_of(&name);
        let facts = match renew(&folder, &name, ends) {
            Ok(facts) => facts,
            Err(failed) => {
                goal.left(format!("{name} was not renewed: {}", failed.what), failed.next);
                continue;
            }
        };
        warn_of_old_export(&context, &name);
        rows.push(row(&path, &facts));
        if facts.ends < ends && facts.ends <= soon {
            goal.left(
                format!(
                    "{} still expires on {}, together with the authority",
                    path.display(),
                    date(facts.ends)
                ),
                advice!("`{}`, then the same command", mainstay!("cert renew ca --days 3650")),
            );
        }
    }
    if !rows.is_empty() || context.format != Format::Plain {
        output::rows(context.format, HEADS, rows)?;
    }
    goal.reached()
}

/// Renews a certificate, and returns what its file then has.
fn renew(folder: &Folder, name: &str, ends: i64) -> Done<Facts> {
    let pair = folder.pair(name)?;
    let old = folder.certificate(&pair.certificate)?;
    let authority = Authority::open(folder)?;
    // Some directories, such as kubeadm's, hold certificates from several authorities.
    if !authority.has_signed(&old) {
        let what = format!("{} is not signed by the authority in {folder}", pair.certificate.display());
        return Err(Failed::new(what).next("sign with the tool that made it"));
    }
    if name == AUTHORITY {
        let renewed = authority.renewed(ends.max(folder.facts(&pair.certificate)?.ends))?;
        folder.replace(&pair.certificate, &renewed.pem())?;
    } else {
        ledger::sign_again(folder, &authority, name, ends, &lists::of_folder(folder)?)?;
    }
    folder.facts(&pair.certificate)
}
