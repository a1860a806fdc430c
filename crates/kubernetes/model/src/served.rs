//! The built-in resources and subresources that can be written, generated from `data/resources.tsv`.
//!
//! Code that needs something for each of them matches on these enums, so that a new kind cannot be forgotten.

#![allow(clippy::all, reason = "the names are those of Kubernetes")]

include!(concat!(env!("OUT_DIR"), "/served.rs"));
