//! Connections, TLS and gRPC. [`crate::decide`] determines how to continue after a failure.

mod check;
mod connection;
mod dial;
mod ending;
mod endpoint;
mod exchange;
mod frame;
mod monitor;
mod pool;
mod race;
mod reason;
mod tls;
mod tunnel;

pub use connection::Silence;
pub(crate) use connection::{Connection, SILENT};
pub use dial::Io;
pub(crate) use dial::dial;
pub use endpoint::{Endpoint, host_of, with_usual_port, without_login};
pub use exchange::Requests;
pub(crate) use exchange::{Exchange, Head, Shape, decoded};
pub use frame::frame;
pub(crate) use frame::{PREFIX, framed};
pub use pool::BadEndpoint;
pub(crate) use pool::{Pool, PoolOptions};
pub(crate) use reason::of as reason_of;
pub(crate) use tls::read as read_tls;
pub use tunnel::{Proxy, use_proxies};
