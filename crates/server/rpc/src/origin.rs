//! The caller of a call, for the audit log and for traces.

use std::rc::Rc;

/// Where a call comes from.
pub(crate) struct Origin<'a> {
    /// `host:port` of the client.
    pub(crate) remote: Rc<str>,
    /// The local address of the connection, if known.
    pub(crate) local: &'a str,
    /// The name in the client's certificate, even if it does not identify the user of this call.
    pub(crate) common_name: Option<&'a str>,
    /// Whether the call came through the JSON gateway.
    pub(crate) gateway: bool,
    /// The header `traceparent`.
    pub(crate) traceparent: Option<&'a str>,
    /// The number of open requests of the connection, including this one.
    pub(crate) open_requests: usize,
}
