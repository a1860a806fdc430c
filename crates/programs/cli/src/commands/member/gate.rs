//! `member ok-to-stop`: whether the cluster keeps its quorum if a member stops.
//!
//! The order of a check matters: it reads the hold, then asks whether the held member has restarted, then examines the
//! members, and finally replaces the hold if that has not changed. So of two tools that check at once, only one gets a yes.

use std::time::Duration;

use advice::{Advice, advice, mainstay};
use client::{Client, Reason};
use proto::etcdserverpb as pb;
use serde_json::json;
use survey::{
    hold::{self, Hold, Slot},
    stop::{self, Prober},
};

use super::{all, called, label, no_member, row};
use crate::{
    change::Goal,
    commands::backup::span,
    context::Context,
    fail::{Done, Failed, MISUSED, UNHEALTHY},
    flag, output,
};

/// Pause between two checks of `--wait`.
const INTERVAL: Duration = Duration::from_millis(500);

/// Why a member must not be stopped.
enum Refusal {
    /// A later check may succeed.
    NotNow(Failed),
    /// Waiting does not help.
    Final(Failed),
}

impl From<Failed> for Refusal {
    fn from(failed: Failed) -> Refusal {
        match failed.reason {
            Some(Reason::PermissionDenied) => Refusal::Final(
                failed.next(format!("a user who may read and write the key {}, such as root", hold::KEY)),
            ),
            Some(Reason::NoSpace) => {
                Refusal::Final(failed.next("a check without --hold, which writes nothing"))
            }
            Some(Reason::NoUser | Reason::AuthenticationFailed) => Refusal::Final(failed),
            _ if failed.code == MISUSED => Refusal::Final(failed),
            _ => Refusal::NotNow(failed),
        }
    }
}

impl From<survey::Error> for Refusal {
    fn from(error: survey::Error) -> Refusal {
        Failed::from(error).into()
    }
}

/// A "no", as opposed to a check that has failed.
fn no(what: String, next: impl Into<Advice>) -> Failed {
    Failed::quietly(UNHEALTHY).about(what).next(next)
}

pub(crate) async fn run(context: Context) -> Done {
    let hold_for = hold_time(&context)?;
    if context.flags.get(flag::RELEASE) {
        return release(&context).await;
    }
    let mut client = None;
    let mut last_reason = String::new();
    loop {
        match check(&context, &mut client, hold_for).await {
            Ok(member) => return approve(&context, &member, hold_for),
            Err(Refusal::NotNow(failed)) if context.flags.get(flag::WAIT) => {
                if failed.what != last_reason {
                    output::eprint_text(&usertext::escape::controls(format!("waiting: {}\n", failed.what)));
                    last_reason = failed.what;
                }
                tokio::time::sleep(INTERVAL).await;
            }
            Err(Refusal::NotNow(failed) | Refusal::Final(failed)) => return Err(failed),
        }
    }
}

/// The TTL of the hold; `None` without `--hold`.
fn hold_time(context: &Context) -> Done<Option<Duration>> {
    let holds = context.flags.get(flag::HOLD);
    if context.flags.get(flag::RELEASE) && (holds || context.flags.get(flag::WAIT)) {
        return Err(Failed::misused("--release cannot be combined with --hold or --wait"));
    }
    if !holds && context.flags.changed(flag::FOR.0) {
        return Err(Failed::misused("--for is the time of a hold").next("--hold as well"));
    }
    match u64::try_from(context.flags.get(flag::FOR)) {
        Ok(nanos @ 1..) => Ok(holds.then(|| Duration::from_secs(nanos.div_ceil(1_000_000_000)))),
        _ => Err(Failed::misused("--for must be positive")
            .next("a time in which the member surely stops, such as --for 10m")),
    }
}

fn approve(context: &Context, member: &pb::Member, hold_for: Option<Duration>) -> Done {
    let mut row = row(member);
    row.fields.insert("ok_to_stop".into(), json!(true));
    row.fields.insert("hold_seconds".into(), json!(hold_for.map(|time| time.as_secs())));
    let held =
        hold_for.map(|time| format!("; no other stop is approved until it is back, or for {}", span(time)));
    output::one(
        context.format,
        row,
        format!("{} may be stopped{}\n", label(member), held.unwrap_or_default()),
    )
}

/// Returns the member if it may be stopped. `kept` is the client of earlier checks, because each login costs an entry.
async fn check(
    context: &Context,
    kept: &mut Option<Client>,
    hold_for: Option<Duration>,
) -> Result<pb::Member, Refusal> {
    let client = match kept {
        Some(client) => client,
        None => kept.insert(context.connect().await?),
    };
    let slot = Slot::read(client).await?;
    let members = all(client).await?;
    let target = named(&members, context.arg(0)).map_err(Refusal::Final)?;
    let name = label(&target);
    let voters = members.iter().filter(|member| !member.is_learner).count();
    if !target.is_learner && voters < 3 {
        let what = format!(
            "{name} must not be stopped: a cluster of {} cannot lose any",
            output::count(voters as i64, "voting member")
        );
        return Err(Refusal::Final(no(
            what,
            "add members until there are three, or accept that the cluster stops",
        )));
    }
    let prober = Prober::new(client, context.flags.get(flag::HTTP_ENDPOINTS), &members).await;
    if let Some(held) = held(&slot, &prober, &members).await {
        let what = format!(
            "{name} must not be stopped: a stop of {} is held, and that member is not back yet",
            label(held)
        );
        return Err(Refusal::NotNow(no(what, advice!("--wait; or {}", release_advice(held)))));
    }
    let probes = prober.examine(&members, |_| true).await;
    let own = probes.iter().find(|probe| probe.seen.id == target.id).ok_or_else(|| no_member(&name))?;
    if let Some(reason) = stop::objection(target.id, &probes) {
        return Err(Refusal::NotNow(no(
            format!("{name} must not be stopped: {reason}"),
            own.obstacle
                .as_ref()
                .map_or(advice!("--wait, or `{}`", mainstay!("doctor")), |obstacle| obstacle.next.clone()),
        )));
    }
    if let Some(time) = hold_for {
        let hold = Hold::new(&own.seen);
        if !slot.replace(client, &hold, time).await? {
            return Err(Refusal::NotNow(no(
                format!("{name} must not be stopped: another tool has just taken the hold"),
                "--wait",
            )));
        }
        if !hold.notices_restart() {
            output::eprint_text(&format!(
                "Warning: a restart of {name} cannot be seen from here; end the hold with --release afterwards\n"
            ));
        }
    }
    if let Some(unchecked) = &own.unchecked {
        context.tell(advice!("Warning: {}; {}\n", &unchecked.what, &unchecked.next));
    }
    Ok(target)
}

/// The member whose stop is held, unless it is back. The hold of a member that has been removed is void.
async fn held<'a>(slot: &Slot, prober: &Prober, members: &'a [pb::Member]) -> Option<&'a pb::Member> {
    let hold = slot.hold.as_ref()?;
    let member = members.iter().find(|member| member.id == hold.member)?;
    let now = prober.examine(members, |id| id == member.id).await.pop()?;
    (now.absence.is_some() || !hold.is_over(&now.seen)).then_some(member)
}

fn release_advice(held: &pb::Member) -> Advice {
    advice!(
        "`{}` if no tool is going to stop it",
        mainstay!("member ok-to-stop {} --release", output::quoted(&label(held)))
    )
}

/// Refuses a change of the voters while the stop of another voter than `changed` is held: its approval has counted on them.
pub(super) async fn respect_hold(
    client: &Client,
    members: &[pb::Member],
    changed: Option<&pb::Member>,
) -> Done {
    if changed.is_some_and(|member| member.is_learner) {
        return Ok(());
    }
    let slot = match Slot::read(client).await.map_err(Failed::from) {
        // No stop is approved during this alarm, and a removal is its cure.
        Err(failed) if failed.reason == Some(Reason::Corrupt) => return Ok(()),
        slot => slot?,
    };
    match held(&slot, &Prober::new(client, "", members).await, members).await {
        Some(held) if !held.is_learner && changed.is_none_or(|member| member.id != held.id) => {
            let what = format!(
                "not done: a stop of {} is held, and with this change it could end the quorum",
                label(held)
            );
            Err(Failed::new(what)
                .next(advice!("again when that member is back; or {}", release_advice(held))))
        }
        _ => Ok(()),
    }
}

fn named(members: &[pb::Member], word: &str) -> Done<pb::Member> {
    called(members, word)?.ok_or_else(|| no_member(word))
}

async fn release(context: &Context) -> Done {
    let client = context.connect().await?;
    let member = named(&all(&client).await?, context.arg(0))?;
    let slot = Slot::read(&client).await?;
    let is_held = slot.hold.as_ref().is_some_and(|hold| hold.member == member.id);
    let is_released = is_held && slot.clear(&client).await?;
    let mut goal = Goal::new();
    if is_held && !is_released && Slot::read(&client).await?.hold.is_some_and(|hold| hold.member == member.id)
    {
        goal.left(
            format!("another tool has just taken the hold for {} again", label(&member)),
            "the same command, if that tool is not going to stop it",
        );
    }
    goal.reached()?;
    let mut row = row(&member);
    row.fields.insert("released".into(), json!(is_released));
    let state = if is_released { "is no longer held" } else { "was not held" };
    output::one(context.format, row, format!("the stop of {} {state}\n", label(&member)))
}
