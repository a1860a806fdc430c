//! Certificates and keys for servers, clients and members. They are read from files and verified with the
//! same results as in Go's library.
//!
//! [`ServerTls`] and [`ClientTls`] contain the settings, and create configurations of `rustls` for listeners
//! and for connections. Both verify the other side with the same [`Verifier`].
//!
//! Other crates handle sockets and handshakes, and decide when to reload files (`serve`, `client`,
//! `peer`).

mod by_name;
mod chain;
mod client;
mod curve;
pub mod der;
#[doc(hidden)]
pub mod fuzzing;
mod identity;
mod names;
mod pem;
mod provider;
mod server;
#[doc(hidden)]
pub mod validity;
mod verifier;
mod version_1;

pub use by_name::NamedCertificate;
pub use chain::unusable;
pub use client::{ClientTls, authorities, certificate, trust_everybody};
pub use identity::{IdentityError, Shown, identity};
pub use names::{BadName, CertNames};
pub use pem::{FileError, RSA_BITS_MIN, certificates, key, revocations};
pub use provider::provider;
pub use server::{DeferredTls, Extras, ServerTls, TlsError, TlsSetting, TlsSide, TlsVersion};
pub use verifier::{Verifier, VerifierError, explain, explained, has_wrong_name};
