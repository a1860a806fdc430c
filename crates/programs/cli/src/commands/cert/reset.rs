//! `cert reset`: the only way to take revocations back. It needs the member's files, so no client can do it.

use std::{
    fs::{self, File},
    io::ErrorKind,
    path::PathBuf,
};

use advice::{advice, mainstay};
use cmdline::words;
use doctor::trust::KeptRevocations;
use keyspace::Own;
use serde_json::json;

use super::folder::{SECRET, at, put};
use crate::{
    change::Plan,
    context::Context,
    fail::{Done, Failed},
    output::{self, count},
    table::Row,
};

pub(crate) async fn run(context: Context) -> Done {
    let dir = PathBuf::from(words::to_os(context.arg(0)));
    let database = dir.join("member/snap/db");
    // NFS grants an exclusive lock only on a file that is open for writing.
    let lock = File::options()
        .write(true)
        .open(&database)
        .map_err(|error| at(&database)(error).next("the --data-dir of a member"))?;
    if !os::file::try_flock(&lock, false).map_err(at(&database))? {
        return Err(Failed::new(format!("a member is running on {}", dir.display())).next("stop it first"));
    }
    let path = KeptRevocations::path(&dir);
    let start_once =
        "start the member once, so that it records the lists that it finds; then stop it, and run this again";
    let bytes = fs::read(&path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => {
            Failed::new("this member has not applied any revocation list").next(start_once)
        }
        _ => at(&path)(error),
    })?;
    let kept: KeptRevocations = serde_json::from_slice(&bytes)
        .map_err(|error| Failed::new(format!("{} is damaged: {error}", path.display())).next(start_once))?;
    let plan = Plan::new(format!(
        "this lets the member in {} accept all certificates that were revoked so far",
        dir.display()
    ));
    let Some(goal) = plan.ask(&context, None).await? else { return Ok(()) };
    let reset = KeptRevocations { ignored: &kept.ignored | &kept.applied, ..KeptRevocations::default() };
    put(&path, json!(reset).to_string(), SECRET)?;
    let lists = reset.ignored.len();
    let plain = advice!(
        "the member ignores {}\n\
         next:  reset the other members, and start them. Where ca.key is, remove ca.crl, and take the certificates that shall work out of the folder `revoked`.\n       \
         Then run `{}`, and `{}` to revoke the rest again\n",
        count(lists as i64, "revocation list"),
        mainstay!("del --prefix {}", Own::Revocation.prefix()),
        mainstay!("cert sync")
    );
    output::one(
        context.format,
        Row::new([("ignored_lists", json!(lists))], vec![lists.to_string()]),
        context.suggest(plain),
    )?;
    goal.reached()
}
