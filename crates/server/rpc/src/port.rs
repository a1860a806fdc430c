//! The types through which calls reach the member.
//!
//! Calls use the types of `node` directly. In tests, `tests::port` provides types with the same names, which wrap
//! either a real member or a scripted one.

#[cfg(test)]
pub(crate) use crate::tests::port::{
    Port, RangeReply, SnapshotImage, Summary, WatchFrame, WatchInput, WatchOutput, connect,
};
#[cfg(not(test))]
pub(crate) use node::{Port, RangeReply, SnapshotImage, WatchFrame, WatchInput, WatchOutput};

/// Facts about the member that are known without asking the core.
#[cfg(not(test))]
pub(crate) type Summary = std::sync::Arc<node::Summary>;

#[cfg(not(test))]
pub(crate) fn connect(handle: &node::NodeHandle) -> (Port, Summary) {
    (handle.port(), handle.summary())
}
