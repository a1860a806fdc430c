//! Work that must wait until the backend file contains everything that was applied at the time of the
//! request.

use crate::api::{MaybeCaller, port::ReplyTo};

#[derive(Debug)]
pub(super) enum AfterFlush {
    /// A snapshot for a client.
    Snapshot(ReplyTo, MaybeCaller),
    /// The database, for a reader in this process.
    Database(ReplyTo),
    /// A database for another member, with the message that belongs to it.
    PeerSnapshot(Box<consensus::Message>),
    /// A hash over the whole file.
    Hash(ReplyTo),
    /// A key-value hash that has to be computed.
    HashKv(ReplyTo, Box<mvcc::HashPlan>),
}
