//! The protobuf encoding of built-in kinds.

mod decode;
mod encode;
mod mask;
mod text;
mod wire;

pub(crate) use decode::{DEPTH_MAX, field_of};
pub use decode::{decode, decode_up_to};
pub use encode::{encode, encode_without_version};
pub use mask::Mask;
pub use text::write_json;
pub use wire::{Fields, Wire, put_bytes, put_varint};
pub(crate) use wire::{put_fixed, put_number};

#[cfg(test)]
mod tests;
