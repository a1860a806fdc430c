//! HPACK, which compresses header fields with a dynamic table on each side (RFC 7541).

mod decode;
mod encode;
mod huffman;
mod outline;
mod table;

pub use decode::{Decoder, Field, Malformed};
pub use encode::Encoder;
pub(crate) use outline::Outline;
pub use table::TIMEOUT;
