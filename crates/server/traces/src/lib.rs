//! Sends the spans of distributed traces to a collector. Like etcd, it uses OTLP over gRPC without TLS.
//!
//! The spans come from the queue of a [`telemetry::span::Tracer`]. A separate thread collects them in
//! batches, and retries each batch until the collector accepts it or a minute has passed. If the queue fills
//! up meanwhile, further spans are dropped.
//!
//! The choice of traced calls (`telemetry::span`) and the contents of spans (`rpc`) are outside of this
//! crate.

mod collector;
mod export;
mod identity;
mod otlp;

pub use export::{AddressError, Exporter};
pub use identity::Identity;
