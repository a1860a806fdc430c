//! Users, roles and permissions as replicated state.
//!
//! [`Auth`] contains the state that log entries have created: whether auth is enabled, users with their
//! bcrypt hashes, roles with their key ranges, and the auth revision, which increases with every change. Each kind of
//! entry has its own method. Each method has the same result on every member, and returns the writes and the
//! invalidated tokens ([`Applied`]). Hashing passwords, tokens and certificates are outside of this crate: a request
//! arrives here with a [`Subject`], which contains the user and the auth revision at which the credentials were
//! checked.
//!
//! There is one way to check permissions. [`Guarded::accesses`] returns the permissions that a request needs,
//! and is the only code that examines requests for that (nested transactions, previous values, leases).
//! [`Auth::authorize`] checks them and returns the request as [`Authorized`], which no other code can create.
//! A request type that does not list its permissions cannot be authorized, and the compiler enforces this. The table
//! [`METHODS`] shows where each method is checked, and a test compares it with the contract.
//!
//! See contract/semantics.md sections 7 and 14.6, and the auth columns of contract/grpc.tsv (upstream:
//! server/auth/store.go, server/etcdserver/apply/auth.go).
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod access;
mod applied;
mod digest;
mod error;
mod intents;
mod methods;
mod ranges;
mod roles;
mod rows;
mod state;
mod users;

pub use access::Guarded;
pub use access::{Access, Authorized, LeaseKeys, Subject, WhichLeases};
pub use applied::{Applied, Tokens};
pub use digest::PasswordDigest;
pub use error::{AuthError, Rejection};
pub use methods::{METHODS, PermissionCheck, permission_check};
pub use ranges::RangeSet;
pub use rows::{Rows, check_name};
pub use state::Right;
pub use state::{Auth, Credential};

/// The name of the user and the role with all permissions.
pub const ROOT: &str = "root";
