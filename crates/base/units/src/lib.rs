//! Sizes and durations as people type them, such as `4MB`, `4 GiB` and `7d`.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod duration;
mod number;
mod size;

pub use duration::parse_duration;
pub use size::{format_size, parse_percent, parse_size};
