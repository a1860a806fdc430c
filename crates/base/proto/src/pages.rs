//! Mainstay's own service beside etcd's. It carries a member's pages over gRPC, so that commands need no other port.
//! `docs/routes.md` has it as a `.proto` file.

/// The full name of the service.
pub const SERVICE: &str = "mainstay.v1.Pages";
/// The method that reads a page.
pub const GET: &str = "/mainstay.v1.Pages/Get";
/// The method for a route that changes something.
pub const POST: &str = "/mainstay.v1.Pages/Post";

/// Whether this path of gRPC belongs to the service.
pub fn has_method(path: &str) -> bool {
    path == GET || path == POST
}

/// The request of both methods.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PageRequest {
    /// The path, with its query.
    #[prost(string, tag = "1")]
    pub path: String,
}

/// What the same request would get over HTTP.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PageReply {
    /// The status code of HTTP.
    #[prost(uint32, tag = "1")]
    pub status: u32,
    /// The page.
    #[prost(bytes = "bytes", tag = "2")]
    pub body: bytes::Bytes,
}
