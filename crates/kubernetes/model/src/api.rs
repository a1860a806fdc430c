//! The typed views of the built-in types, generated from `data/fields.tsv`. [`crate::view`] explains them.
//!
//! The type `core.v1.PodSpec` is read through `core_v1::PodSpec`, and changed through `core_v1::PodSpecMut`.

#![allow(clippy::all, reason = "the names are those of Kubernetes")]

include!(concat!(env!("OUT_DIR"), "/api.rs"));
