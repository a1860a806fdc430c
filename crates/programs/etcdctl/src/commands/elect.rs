//! `elect`: takes part in an election, or observes it.

use client::{Client, Election, Interrupt, Observer, Session};
use cmdline::words::to_bytes;
use proto::etcdserverpb as pb;

use super::lock::{TIMEOUT, release};
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    print::Printer,
};

/// Seconds until the session expires if it is not renewed.
const TTL: i64 = 60;

pub(crate) async fn run(mut context: Context) -> Done {
    if !(1..=2).contains(&context.args.len()) {
        return Err(Failed::args("elect takes one election name argument and an optional proposal argument"));
    }
    let (client, printer) = context.connect_patiently().await?;
    let listen = context.flags.get(flag::LISTEN);
    match context.args.as_slice() {
        [name] if listen => observe(&client, &printer, name).await,
        [_] => Err(Failed::args("no proposal argument but -l not set")),
        [name, proposal, ..] if !listen => campaign(&client, &printer, name, proposal).await,
        _ => Err(Failed::args("proposal given but -l is set")),
    }
}

async fn observe(client: &Client, printer: &Printer, name: &str) -> Done {
    let _session = Session::open(client, TTL).await?;
    let mut interrupt = Interrupt::new().map_err(Failed::error)?;
    let mut observer = Observer::new(client, to_bytes(name));
    loop {
        tokio::select! {
            () = interrupt.wait() => return Ok(()),
            seen = observer.next() => match seen {
                Ok(reply) => printer.range(&reply)?,
                Err(_) => return Err(Failed::error("elect: observer lost")),
            },
        }
    }
}

async fn campaign(client: &Client, printer: &Printer, name: &str, proposal: &str) -> Done {
    let session = Session::open(client, TTL).await?;
    let mut interrupt = Interrupt::new().map_err(Failed::error)?;
    let election = tokio::select! {
        candidate = Election::campaign(&session, to_bytes(name), to_bytes(proposal)) => candidate?,
        () = interrupt.wait() => {
            // The candidate's key may already exist, and would win the election later.
            let _ = release(TIMEOUT, session.close()).await;
            return Err(Failed::error("context canceled"));
        }
    };
    tokio::select! {
        won = election.win() => won?,
        () = interrupt.wait() => {
            // The candidate must not win after this process has exited.
            let _ = release(TIMEOUT, election.resign()).await;
            return Err(Failed::error("context canceled"));
        }
    }
    let request = pb::RangeRequest { key: election.key().to_vec().into(), ..Default::default() };
    let reply = tokio::select! {
        reply = client.range(request) => reply?,
        () = interrupt.wait() => return release(TIMEOUT, election.resign()).await,
    };
    printer.range(&reply)?;
    tokio::select! {
        () = interrupt.wait() => release(TIMEOUT, election.resign()).await,
        () = session.expired() => Err(Failed::error("elect: session expired")),
    }
}
