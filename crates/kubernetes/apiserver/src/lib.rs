//! The Kubernetes API on an etcd v3 store. `kubectl`, client-go and controllers can use it like Kubernetes.
//!
//! The built-in kinds are tables in `data/`, which one generic engine reads. Objects are stored in the format
//! of kube-apiserver. [`start`] serves the API with the [`Settings`] of a command line.

mod admission;
mod audit;
mod auth;
mod background;
mod catalog;
mod cel;
mod cells;
mod certificates;
mod clock;
mod codec;
mod conversion;
mod converters;
mod copies;
mod defaults;
mod definitions;
mod discovery;
mod encryption;
mod engine;
mod fields;
mod handler;
mod health;
mod in_flight;
mod json;
mod jsonpath;
mod kinds;
mod media;
mod names;
mod object;
mod openapi;
mod openapi_v2;
mod outbound;
mod patches;
mod protobuf;
mod quantity;
mod query;
mod ranges;
mod request;
mod rules;
mod runtime_config;
mod schema;
mod selector;
mod server;
mod settings;
mod shared;
mod status;
mod store;
mod tables;
mod typed;
mod types;
mod version;
mod view;
mod yaml;

pub use server::{ApiServer, StartError, start};
pub use settings::{Authorization, Command, Program, Settings};
pub use version::KUBERNETES_VERSION;

/// Reads the tables of the built-in kinds. [`start`] does this, too. To start faster, a program can call this on another
/// thread while it does other work.
pub fn read_tables() {
    std::sync::LazyLock::force(&types::TYPES);
}
