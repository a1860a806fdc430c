//! Asks a member whether it can serve. The check needs no token and, unlike pings, is not rate-limited by servers.

use std::{sync::OnceLock, time::Duration};

use http::{HeaderMap, HeaderValue, header};
use tokio::time::sleep;

use super::{Connection, Exchange, Head, Shape, framed, pool::Member};
use crate::{
    decide::{health::Health, retry::Failure},
    wire,
};

const CHECK: &str = "/grpc.health.v1.Health/Check";
const REPLY_BYTES_MAX: usize = 1 << 10;

/// A member is silent after this many steps without any data. Steps are counted instead of time, so that a
/// pause of this process is not blamed on the member.
const SILENT_STEPS: u32 = 4;
const STEP: Duration = Duration::from_millis(250);

/// Checks a member, and connects to it if necessary.
///
/// # Errors
/// Returns the reason if the connection is refused, or the handshake fails.
pub(super) async fn check(member: &Member) -> Result<Health, String> {
    let opened = OnceLock::new();
    let answer = async {
        let connection = member.connect().await?;
        Ok(ask(member, opened.get_or_init(|| connection)).await)
    };
    let silence = async {
        let mut steps = 0;
        while steps < SILENT_STEPS {
            sleep(STEP).await;
            // A large reply to another call may be delaying the reply to the check.
            let is_heard = opened.get().is_some_and(|connection| connection.load.silence() < STEP);
            steps = if is_heard { 0 } else { steps + 1 };
        }
    };
    tokio::select! {
        biased;
        health = answer => health,
        () = silence => Ok(Health::Silent),
    }
}

async fn ask(member: &Member, connection: &Connection) -> Health {
    // The check would have to wait for a free stream.
    if connection.is_full() {
        return Health::Unknown;
    }
    Health::of(&status(member, connection).await)
}

/// The reply of the health service.
///
/// # Errors
/// Returns the server's error, or the reason why there is no reply.
pub(super) async fn status(member: &Member, connection: &Connection) -> Result<i32, Failure> {
    let url = member.url(CHECK).map_err(|error| Failure::NotSent(error.to_string()))?;
    let mut headers = HeaderMap::new();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    headers.insert("hasleader", HeaderValue::from_static("true"));
    let head = Head { url, headers, bytes_max: REPLY_BYTES_MAX, shape: Shape::Single };
    let mut exchange = Exchange::open(connection.clone(), head, framed(&wire::Nothing {})).await?;
    let reply = exchange.next::<wire::Health>().await?;
    // Dropping the call before its status is read would cancel it, and servers rate-limit cancellations.
    exchange.next_message().await?;
    reply.map(|(reply, _)| reply.status).ok_or_else(|| Failure::Broken("there is no reply".to_owned()))
}
