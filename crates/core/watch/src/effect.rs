//! The work that the hub requests from its caller.

use mvcc::RowRef;

use crate::{
    frame::{FanOut, Frame},
    request::StreamId,
    slice::{HistoryQuery, JobId},
};

/// Work for the caller.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a reply. The frames of a stream must be sent in the order of their effects. Frames for a closed
    /// stream are dropped.
    Send {
        /// The receiver.
        stream: StreamId,
        /// The reply.
        frame: Frame,
    },
    /// Like [`Effect::Send`], for each frame of the `FanOut`.
    FanOut(FanOut),
    /// Call [`HistoryQuery::view`] immediately, pass the result to [`HistoryQuery::read`] on another thread, and call
    /// [`crate::Hub::history_read`]. At most one `ReadHistory` or `ReadRows` runs at a time.
    ReadHistory(HistoryQuery),
    /// Pass these rows to [`mvcc::Store::detach`] immediately, fetch them on another thread, and call
    /// [`crate::Hub::rows_read`].
    ReadRows {
        /// Identifies the result.
        job: JobId,
        /// The rows.
        rows: Vec<RowRef>,
    },
}
