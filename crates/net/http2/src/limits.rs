//! What a connection allows its client.

/// Limits for a client.
#[derive(Clone, Debug)]
pub struct Limits {
    /// How many bytes of a request may arrive before its handler reads them.
    pub stream_window: u32,
    /// The same limit for all requests of a connection combined; at least 65,535.
    pub connection_window: u32,
    /// Maximum total size of a request's header fields, counting 32 extra bytes per field.
    pub header_bytes_max: u32,
    /// Concurrent requests; `u32::MAX` for no limit.
    pub streams_max: u32,
}
