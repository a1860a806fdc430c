//! The protobuf encoding of built-in kinds.

mod decode;
mod encode;
mod part;
mod text;
mod wire;

pub(crate) use decode::{decode, decode_up_to};
pub(crate) use encode::encode;
pub(crate) use part::part;
pub(crate) use text::write_json;
pub(crate) use wire::{Fields, Wire, put_bytes, put_varint};

#[cfg(test)]
mod tests;
