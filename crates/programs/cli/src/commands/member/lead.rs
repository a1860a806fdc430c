//! `member lead`: moves the leadership, and holds it there.

use std::time::Duration;

use client::{Client, Reason, Settings, get_page, post_page};
use proto::etcdserverpb as pb;
use routes::Route;
use serde_json::json;

use super::{all, find, row};
use crate::{
    change::Goal,
    commands::{backup::span, space_pages::logged_in, survey::http_ports},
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
        transfer(&context, &client, leader, member.id).await?;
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
        goal.left(format!("member {name} does not lead"), "`mainstay status`, then the same command again");
    }
    goal.reached()?;
    output::one(context.format, row, plain)
}

/// The leader according to this member, or to another if it cannot be reached at its client URL.
async fn leader_by(client: &Client, member: &pb::Member) -> Done<u64> {
    let settings = Settings { endpoints: member.client_ur_ls.clone(), ..logged_in(client) };
    let own = async { Client::open(&settings).await?.status(pb::StatusRequest {}).await };
    match own.await {
        Ok(status) => Ok(status.leader),
        Err(_) => Ok(client.status(pb::StatusRequest {}).await?.leader),
    }
}

async fn transfer(context: &Context, client: &Client, leader: u64, target_id: u64) -> Done {
    // Only the leader accepts this request.
    let urls =
        all(client).await?.into_iter().find(|other| other.id == leader).map(|other| other.client_ur_ls);
    let mut settings = context.settings()?;
    settings.endpoints = urls
        .filter(|urls| !urls.is_empty())
        .ok_or_else(|| Failed::new("there is no leader at the moment").next("mainstay status"))?;
    Client::open(&settings).await?.move_leader(pb::MoveLeaderRequest { target_id }).await?;
    Ok(())
}

enum Held {
    Yes,
    /// etcd and earlier releases never hand over to a better member.
    Needless,
}

async fn hold(context: &Context, client: &Client, leader: &pb::Member, duration: Duration) -> Done<Held> {
    let address = leader.client_ur_ls.first().ok_or_else(|| Failed::new("it has no client URL"))?;
    // The token is used again, because each login costs the cluster a password hash.
    let settings = logged_in(client);
    // The other members may learn of the election first. Once the member has answered, its pages know of it too.
    Client::open(&settings.only(address)).await?.status(pb::StatusRequest {}).await?;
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
