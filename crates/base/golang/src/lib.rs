//! Parses and prints values like Go's standard library. Users of etcd and Kubernetes rely on these rules in error
//! texts and in accepted values (`1h30m`, `0x10`, `T` for true).
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod duration;
mod files;
pub mod json;
mod net;
mod number;
pub mod printed;
mod text;
pub mod url;
pub mod yaml;

pub use files::{io_text, join, path_error};
pub use net::preferred_address;
pub use number::{NumberError, parse_bool, parse_signed, parse_unsigned};
pub use text::{byte_list, hex, quote, quote_bytes, quote_list};
