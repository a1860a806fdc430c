//! `member lead`: moves the leadership, and holds it there.

use std::time::Duration;

use advice::{advice, mainstay};
use client::{Client, Reason, get_page, post_page};
use doctor::Seen;
use proto::etcdserverpb as pb;
use routes::Route;
use serde_json::json;
use survey::{http_ports, logged_in};

use super::{all, find, row};
use crate::{
    change::Goal,
    commands::backup::span,
    context::Context,
    fail::{Done, Failed},
    flag, output,
};

pub(crate) async fn run(context: Context) -> Done {
    let Ok(nanos) = u64::try_from(context.flags.get(flag::FOR)) else {
        return Err(Failed::misused("--for is negative").next("--for 1h, or --for 0s to end a hold"));
    };
    let duration = Duration::from_secs(nanos.div_ceil(1_000_000_000));
    let client = context.connect().await?;
    let member = find(&client, context.arg(0)).await?;
    let leader = client.status(pb::StatusRequest {}).await?.leader;
    let name = super::label(&member);
    let mut plain = if leader == member.id {
        format!("member {name} is the leader already\n")
    } else {
        let former = find(&client, &format!("{leader:x}"))
            .await
            .map_or_else(|_| format!("{leader:x}"), |one| super::label(&one));
        transfer(&client, leader, member.id).await?;
        format!("member {name} is the leader now, in place of {former}\n")
    };
    let mut row = row(&member);
    match hold(&context, &client, &member, duration).await {
        Ok(Held::Yes) => {
            row.fields.insert("leadership_held_seconds".into(), json!(duration.as_secs()));
            plain.push_str(&if duration.is_zero() {
                "it hands over as soon as another member is preferred\n".to_owned()
            } else {
                format!(
                    "it keeps the leadership for {}, even if another member is preferred\n",
                    span(duration)
                )
            });
        }
        Ok(Held::Needless) => {}
        // After a transfer, the member holds the leadership for the default time by itself.
        Err(_) if !context.flags.changed(flag::FOR.0) => {}
        Err(failed) => {
            let what = format!("member {name} leads, but --for has not taken effect: {}", failed.what);
            return Err(failed.about(what));
        }
    }
    let mut goal = Goal::new();
    // With a duration of zero, it may have handed over already, as the user has asked.
    if !duration.is_zero() && leader_by(&client, &member).await? != member.id {
        goal.left(
            format!("member {name} does not lead"),
            advice!("`{}`, then the same command again", mainstay!("status")),
        );
    }
    goal.reached()?;
    output::one(context.format, row, plain)
}

/// The member as it answers at its own address.
async fn asked(client: &Client, id: u64) -> Done<Seen> {
    let members = all(client).await?;
    let seen = survey::ask_some(&members, |other| other == id, &logged_in(client)).await.pop();
    let seen =
        seen.ok_or_else(|| Failed::new("there is no leader at the moment").next(mainstay!("status")))?;
    match &seen.status {
        Ok(_) => Ok(seen),
        Err(absence) => Err(Failed::new(format!("{} cannot be asked: {absence}", seen.title()))
            .next("its address in --endpoints, too")),
    }
}

/// The leader according to this member, or to another if it cannot be reached.
async fn leader_by(client: &Client, member: &pb::Member) -> Done<u64> {
    match asked(client, member.id).await.ok().and_then(|seen| seen.status.ok()) {
        Some(report) => Ok(report.leader.0),
        None => Ok(client.status(pb::StatusRequest {}).await?.leader),
    }
}

async fn transfer(client: &Client, leader: u64, target_id: u64) -> Done {
    // Only the leader accepts this request.
    let settings = logged_in(client).only(&asked(client, leader).await?.endpoint);
    Client::open(&settings).await?.move_leader(pb::MoveLeaderRequest { target_id }).await?;
    Ok(())
}

enum Held {
    Yes,
    /// etcd and earlier releases never hand over to a better member.
    Needless,
}

async fn hold(context: &Context, client: &Client, leader: &pb::Member, duration: Duration) -> Done<Held> {
    let settings = logged_in(client);
    // The other members may learn of the election first. Once the member has answered, its pages know of it too.
    let address = &asked(client, leader.id).await?.endpoint;
    let separate =
        http_ports::addresses(&settings, context.flags.get(flag::HTTP_ENDPOINTS), &[leader.id]).await;
    let address = separate.get(&leader.id).unwrap_or(address);
    match get_page(address, &settings, Route::Placement.path()).await {
        Err(error) if error.reason() == Some(Reason::PageNotFound) => return Ok(Held::Needless),
        Err(error) => {
            return Err(Failed::from(error).next("--http-endpoints, if it has --listen-client-http-urls"));
        }
        Ok(_) => {}
    }
    post_page(address, &settings, &format!("{}?seconds={}", Route::HoldLeader.path(), duration.as_secs()))
        .await?;
    Ok(Held::Yes)
}
