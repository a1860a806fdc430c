//! The state of a watch without its connection, for the simulator of whole clusters. Not part of the public
//! API: it can change without notice.

use prost::Message;

use crate::{
    Changes, Entry, Error, Revision,
    decide::follow::{Follow, Heard},
    wire,
};

/// The state of a watch, without its stream.
#[derive(Debug)]
pub struct Following(Follow);

impl Following {
    /// A watch that starts at this revision.
    #[must_use]
    pub fn new(from: Revision) -> Following {
        Following(Follow::new(from, true, 0))
    }

    /// Returns the revision at which a new stream starts. The server sends an incomplete revision again.
    pub fn reopen(&mut self) -> Revision {
        self.0.reopened();
        self.0.next()
    }

    /// Processes an encoded reply. Returns whether the stream can continue.
    ///
    /// # Errors
    /// Returns the reason why the watch has ended.
    pub fn hear(&mut self, reply: &[u8]) -> Result<bool, Error> {
        let reply = wire::WatchResponse::decode(reply).map_err(|error| undecodable(&error))?;
        match self.0.hear(reply, false) {
            Heard::Fine => Ok(true),
            Heard::Reopen { .. } => Ok(false),
            Heard::Over(error) => Err(error),
        }
    }

    /// The next complete revision, or progress.
    pub fn take(&mut self) -> Option<Changes> {
        self.0.take()
    }
}

/// Decodes the reply to a range request into its revision and entries.
///
/// # Errors
/// Fails if the reply cannot be decoded.
pub fn listing(reply: &[u8]) -> Result<(Revision, Vec<Entry>), Error> {
    let reply = wire::RangeResponse::decode(reply).map_err(|error| undecodable(&error))?;
    let entries = reply.kvs.into_iter().map(|kv| Entry::from_wire(kv, 0)).collect();
    Ok((crate::data::revision(reply.header), entries))
}

fn undecodable(error: &prost::DecodeError) -> Error {
    Error::Refused { code: 13, message: format!("the reply cannot be read: {error}") }
}
