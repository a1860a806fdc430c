//! Certificates and keys, read from files and verified with the same results as in Go's library.
//!
//! [`ClientTls`] creates a configuration of `rustls` that trusts the servers that etcd's clients trust.
//! [`certificates`], [`key`] and [`identity()`] read files, and [`explain`] says why a handshake has failed.
//!
//! What the documentation leaves out is for Mainstay's own crates: the settings of listeners, the verifier, and a reader of DER.

// Other crates handle sockets and handshakes (`serve`, `client`, `peer`).

mod by_name;
mod chain;
mod client;
mod curve;
#[doc(hidden)]
pub mod der;
#[doc(hidden)]
pub mod distrust;
#[doc(hidden)]
pub mod fuzzing;
mod identity;
#[doc(hidden)]
pub mod issued;
mod names;
mod pem;
mod provider;
#[doc(hidden)]
pub mod revocation;
mod server;
#[doc(hidden)]
pub mod validity;
mod verifier;
mod version_1;
#[doc(hidden)]
pub mod watched;

pub use by_name::NamedCertificate;
pub use chain::unusable;
pub use client::{ClientTls, authorities, certificate, trust_everybody};
pub use identity::{IdentityError, Shown, identity};
pub use names::{BadName, CertNames};
pub use pem::{FileError, RSA_BITS_MIN, certificates, key, revocations};
pub use provider::provider;
#[doc(hidden)]
pub use server::Loaded;
pub use server::{DeferredTls, Extras, ServerTls, TlsError, TlsSetting, TlsSide, TlsVersion};
pub use verifier::{Verifier, VerifierError, explain, explained, has_wrong_name};
