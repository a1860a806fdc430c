//! Positions in the queue of a lock or an election, for tools that hold them until their session ends.

use super::line::{Claim, Ticket};
use crate::{Error, Key, Revision, Session, Value};

/// A position in a queue: the first one holds the lock, or leads. Dropping it has no effect, because the key
/// stays until the session ends.
#[derive(Debug)]
pub struct Standing(Ticket);

impl Standing {
    /// Joins the queue with this name. If the session has already joined, it keeps its position and gets the
    /// new `value`. `what` is the name of the lock or leadership in errors.
    ///
    /// # Errors
    /// `Lost` if the session has ended.
    pub async fn join(
        session: &Session,
        name: impl Into<Key>,
        value: impl Into<Value>,
        what: &'static str,
    ) -> Result<Standing, Error> {
        let claim = Claim::of(session, &name.into(), value.into(), what);
        // This does not wait for other tasks of the session, because a tool may request a lock that it
        // already holds.
        Ticket::take_with_guard(session, claim, None).await?.map(Standing).ok_or(Error::Lost { what })
    }

    /// Waits until this position is the first, and returns a revision at which it was first. Each later owner
    /// gets a greater revision.
    ///
    /// # Errors
    /// `Lost` if the key or the session has ended.
    pub async fn wait(&self) -> Result<Revision, Error> {
        self.0.wait().await
    }

    /// Waits until the position is lost: the key was deleted, or the session has ended.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Changes the value that observers see.
    ///
    /// # Errors
    /// `Lost` if the key or the session has ended.
    pub async fn say(&self, value: impl Into<Value>) -> Result<(), Error> {
        self.0.say(value).await
    }

    /// Leaves the queue, so that the next session takes over.
    ///
    /// # Errors
    /// As for any write.
    pub async fn leave(&self) -> Result<(), Error> {
        self.0.delete().await
    }

    /// The key that represents this position.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.0.key
    }
}
