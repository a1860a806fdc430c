//! The objects of Kubernetes: their types, encodings, defaults, patches and errors.
//!
//! The built-in kinds are tables in `data/`. Objects are JSON trees, which code reads and changes through the
//! typed views in [`api`]. This crate does not access the store or serve requests.

#![allow(missing_docs, reason = "most fields and variants are named as in Kubernetes' API")]

pub mod api;
pub mod catalog;
pub mod clock;
pub mod codec;
pub mod conversion;
pub mod custom;
pub mod defaults;
pub mod fields;
pub mod footprint;
pub mod gated;
pub mod json;
pub mod jsonpath;
mod lookup;
pub mod names;
pub mod net;
pub mod object;
pub mod openapi;
pub mod patches;
pub mod protobuf;
pub mod quantity;
pub mod query;
pub mod random;
pub mod release;
pub mod request;
pub mod selector;
pub mod served;
pub mod status;
pub mod tables;
pub mod typed;
pub mod types;
pub mod user;
pub mod view;
pub mod webhook;
pub mod yaml;
pub mod zones;
