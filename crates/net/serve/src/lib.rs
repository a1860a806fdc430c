//! An HTTP server: listeners with and without TLS, HTTP/1.1, HTTP/2 and gRPC calls, and limits for all
//! resources that clients can occupy.
//!
//! [`open`] opens the listeners in [`Listen`], and [`start`] serves them with an [`App`]. Each network thread
//! has a single-threaded runtime with one task per connection. When the task of an HTTP/2 connection wakes
//! up, it reads all available frames, runs the calls that they belong to, and sends all replies in one write.
//!
//! [`Routes`] is an [`App`] that selects a page or a gRPC service by its path:
//!
//! ```no_run
//! use serve::{Answer, Call, Config, Listen, Listener, Routes, Traffic};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let routes = Routes::default()
//!     // Only this path; `/hello/` would include everything below it.
//!     .page(&[Traffic::All], "/hello", |peer, request| async move {
//!         Answer::text(format!("{} from {}\n", request.uri(), peer.remote))
//!     })
//!     // All methods of a gRPC service. Each message is complete, without its length prefix.
//!     .service("example.Echo", |mut call: Call| async move {
//!         while let Some(message) = call.requests.next().await? {
//!             call.replies.send(message).await?;
//!         }
//!         Ok(())
//!     });
//! let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All)?];
//! let sockets = serve::open(&Listen { listeners, ..Listen::default() })?;
//! let server = routes.serve(Config::default(), sockets)?;
//! # drop(server); Ok(()) }
//! ```
//!
//! Not here: the meaning of requests. This crate knows neither members of a cluster nor etcd's messages.
#![allow(async_fn_in_trait, reason = "futures stay on their network thread; callers need no bounds on them")]

mod acceptor;
mod anonymous;
mod app;
pub mod budget;
mod buffers;
mod byte_pacer;
mod calls;
mod close;
mod config;
mod connection;
mod deadline;
mod direct;
mod driver;
pub mod exchange;
mod fate;
mod frame_police;
pub mod handshakes;
mod hangs;
pub mod head;
mod header_timeout;
mod heartbeat;
mod held;
mod http1;
mod http2_page;
mod idle;
mod link;
mod listen;
mod local;
pub mod message;
mod offenders;
mod pacing;
mod pause;
mod peer;
mod ping_police;
mod probe_timer;
mod rare;
mod relay;
mod removed_members;
mod replies;
mod routes;
mod server;
mod sockets;
pub mod stall_timeout;
mod status;
mod thread;
mod timeout;
pub mod websocket;
mod wire;

pub use acceptor::origin::{OriginError, check as check_origin};
pub use acceptor::{Acceptor, Credential};
pub use app::{Answer, App, Gone, RequestBody, Streamed, Upgrade, whole};
pub use byte_pacer::BytePacer;
pub use config::{Address, Config, Keepalive, Limits, Listen, Listener, Notice, Traffic, UrlError};
pub use deadline::Deadline;
pub use direct::DirectBody;
pub use exchange::End;
pub use fate::Fate;
pub use frame_police::{CREDIT_MAX, CREDIT_SUSPECT};
pub use hangs::Hangs;
pub use listen::Bound;
pub use local::Local;
pub use peer::Peer;
pub use removed_members::RemovedMembers;
pub use replies::{ReplyBuffer, Running};
pub use routes::{Call, Replies, Requests, Routes};
pub use server::{Server, StartError, start};
pub use sockets::{OpenError, Reserved, Sockets, open, reserve};
pub use status::{Code, Status};
pub use thread::{Phase, Thread};
pub use tls::{
    Extras as TlsExtras, NamedCertificate, ServerTls as Tls, TlsError, TlsSetting, TlsSide, TlsVersion,
};
pub use wire::Rewound;
