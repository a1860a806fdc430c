//! Lets the backup writer read the database of its own member.

use std::{
    sync::{
        LazyLock,
        mpsc::{Sender, channel},
    },
    thread,
};

use backup::MemberDatabase;
use node::{Caller, NodeHandle};
use telemetry::scope;

/// A port belongs to one thread, and the core keeps it for good. So one thread asks for all. It starts with the first
/// question, and ends with the writer.
pub(super) fn of(member: NodeHandle) -> MemberDatabase {
    let (asks, questions) = channel::<Sender<_>>();
    let answer = scope::inherit(move || {
        let port = member.port();
        for reply in questions {
            // The writer may have given up.
            let _ = reply.send(port.block_on(port.database(Caller::internal(), ())).ok());
        }
    });
    let is_started =
        LazyLock::new(|| thread::Builder::new().name("backup-reads".into()).spawn(answer).is_ok());
    MemberDatabase::new(move || {
        let (reply, replied) = channel();
        is_started.then(|| asks.send(reply))?.ok()?;
        replied.recv().ok()?
    })
}
