//! `encryption rotate`: gives each member a new data key, and checks that it has one.

use std::time::{Duration, Instant};

use advice::{Advice, advice, mainstay};
use client::{Client, Reason, Settings};
use keysource::{KeyReport, Report};
use proto::etcdserverpb as pb;
use serde_json::Value;

use super::{
    ask,
    members::{self, Member},
    print,
};
use crate::{
    change::Goal,
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

/// Interval at which `--wait` asks the members.
const POLL: Duration = Duration::from_millis(200);
/// Minimum timeout for the start of a rotation, which waits for the key source.
const ROTATE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time without a quorum after which `--wait` gives up. An election takes far less.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn run(context: Context) -> Done {
    let client = context.connect().await?;
    let (settings, all) = ask(&context, &client).await?;
    warn_of_unlisted(&context, &client, all.len()).await;
    let mut members = chosen(&context, all)?;
    let before: Vec<u32> = members.iter().map(|member| member.key().map_or(0, |key| key.data_key)).collect();
    for member in members.iter_mut().filter(|member| member.report.is_ok()) {
        member.report = begin(&settings, &member.endpoint).await;
    }
    let waits = context.flags.get(flag::WAIT);
    let is_busy = |member: &Member| member.key().is_some_and(|key| key.rotation_percent.is_some());
    let mut had_quorum = Instant::now();
    while waits && members.iter().any(is_busy) && had_quorum.elapsed() < QUORUM_TIMEOUT {
        tokio::time::sleep(POLL).await;
        members = members::ask(&settings, members, context.timeout()).await;
        // Any answer, even a refusal of this user, shows that the cluster is not stuck.
        let asked = client.member_list(pb::MemberListRequest { linearizable: true }).await;
        if !asked.is_err_and(|error| error.is_unanswered()) {
            had_quorum = Instant::now();
        }
    }
    print(&context, &members)?;
    let mut goal = Goal::new();
    for (member, before) in members.iter().zip(before) {
        if let Some((what, how)) = left(member.key(), before, waits) {
            goal.left(format!("{}: {what}", member.name), how);
        }
    }
    goal.reached()
}

/// What a member with this report lacks, and the cure. `before` is the number of its earlier data key.
fn left(key: Option<&KeyReport>, before: u32, waits: bool) -> Option<(&'static str, Advice)> {
    const AGAIN: &str = "the same command for these members, once the problems above are fixed";
    let Some(key) = key.filter(|key| key.data_key > before) else {
        return Some(("its rotation is not confirmed", AGAIN.into()));
    };
    if key.problem.is_some() {
        return Some(("it has a new data key, but its key source fails", AGAIN.into()));
    }
    (waits && key.rotation_percent.is_some()).then_some((
        "it still needs its old data key, because the cluster has no quorum",
        advice!(
            "start the members that are down; the rotation then finishes, as `{}` shows",
            mainstay!("encryption status")
        ),
    ))
}

/// The members that are named, or else all that are not known to be unencrypted.
fn chosen(context: &Context, mut members: Vec<Member>) -> Done<Vec<Member>> {
    let is_named = |member: &Member, name: &String| [&member.name, &member.id].contains(&name);
    if let Some(name) = context.args.iter().find(|name| !members.iter().any(|member| is_named(member, name)))
    {
        return Err(Failed::new(format!("there is no member {name:?}")).next(mainstay!("encryption status")));
    }
    if !context.args.is_empty() {
        members.retain(|member| context.args.iter().any(|name| is_named(member, name)));
        return Ok(members);
    }
    let (members, clear): (Vec<_>, Vec<_>) =
        members.into_iter().partition(|member| member.report.is_err() || member.key().is_some());
    if members.is_empty() {
        return Err(Failed::new("no member is encrypted").next(mainstay!("encryption enable --help")));
    }
    for member in clear {
        output::eprint_text(&format!(
            "Warning: {} is not encrypted, and has no key to rotate\n",
            member.name
        ));
    }
    Ok(members)
}

/// `--http-endpoints` may name fewer members than the cluster has.
async fn warn_of_unlisted(context: &Context, client: &Client, listed: usize) {
    if !context.flags.changed(flag::HTTP_ENDPOINTS) || !context.args.is_empty() {
        return;
    }
    let asked = client.member_list(pb::MemberListRequest { linearizable: false }).await;
    if let Some(count) = asked.ok().map(|list| list.members.len()).filter(|count| *count > listed) {
        output::eprint_text(&format!(
            "Warning: --http-endpoints names {listed} of {count} members; the others keep their data keys\n"
        ));
    }
}

async fn begin(settings: &Settings, address: &str) -> Result<Report, String> {
    let request_timeout = settings.request_timeout.max(Some(ROTATE_TIMEOUT));
    let posted =
        client::post_page(address, &Settings { request_timeout, ..settings.clone() }, Report::ROTATE_PATH)
            .await;
    let text = posted.map_err(|error| {
        // The gateway returns its errors as JSON.
        let what = Failed::from(error).what;
        let message = what.find('{').and_then(|at| serde_json::from_str::<Value>(&what[at..]).ok());
        match message.as_ref().and_then(|refusal| refusal["message"].as_str()) {
            Some(message)
                if matches!(Reason::of(message), Some(Reason::PermissionDenied | Reason::NoUser)) =>
            {
                format!("{message}: --user must name a user with the role root")
            }
            Some(message) => message.to_owned(),
            None => what,
        }
    })?;
    serde_json::from_str(&text).map_err(|error| format!("its response is not valid: {error}"))
}

#[cfg(test)]
mod tests {
    use keysource::Problem;

    use super::*;

    #[test]
    fn only_a_new_data_key_that_a_restart_can_open_is_a_rotation() {
        let new = KeyReport { data_key: 2, ..KeyReport::default() };
        assert_eq!(left(Some(&new), 1, true), None);
        assert!(left(Some(&new), 2, true).is_some() && left(None, 1, false).is_some());
        assert!(
            left(Some(&KeyReport { problem: Some(Problem::WrongKey), ..new.clone() }), 1, false).is_some()
        );
        let busy = KeyReport { rotation_percent: Some(99), ..new };
        assert!(left(Some(&busy), 1, true).is_some() && left(Some(&busy), 1, false).is_none());
    }
}
