//! The calls that network threads make to a member; each resolves when the core has answered.
//!
//! Keys and options are not checked here: `rpc::validate` has already refused malformed requests.

mod abandoned;
pub(crate) mod call;
mod error;
pub(crate) mod events;
mod handle;
pub(crate) mod holders;
pub(crate) mod input;
pub(crate) mod mailbox;
mod outage;
pub(crate) mod peers;
pub(crate) mod port;
pub(crate) mod range_reply;
mod range_stream;
mod signal;
pub(crate) mod simple_token;
mod snapshot_image;
pub(crate) mod streamed_reply;
mod usage;
pub(crate) mod watch;
pub(crate) mod write;

use std::sync::{Arc, OnceLock};

pub use call::{AuthCall, Authenticated, Credentials, Login};
pub use error::Error;
pub use handle::{NodeHandle, Summary};
pub use outage::{Outage, Outages};
pub use port::Port;
pub use range_reply::RangeReply;
pub use range_stream::RangeStream;
pub use signal::Signal;
pub use snapshot_image::SnapshotImage;
pub use state::{AuthReply, Subject};
pub use streamed_reply::{Answered, StreamedReply};
pub use watch::{SlowWatcher, WatchFrame, WatchInput, WatchOutput};

/// The identity of a caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The token from the request's metadata, without `Bearer `.
    pub token: Option<String>,
    /// The claims of a verified signed token; `None` without one. Tokens are verified outside of the core.
    pub claims: Option<Claims>,
    /// Common name of the verified client certificate, when client certificates are required. If work continues on a
    /// user's behalf after the call, this field holds the user whose token was valid during the call.
    pub common_name: Option<String>,
    /// Whether the certificate belongs to a member, which has the permissions of root. A token takes precedence.
    pub is_member: bool,
    /// `host:port` of the client. Only set on watch streams, for logs.
    pub remote: Option<String>,
    /// The member itself, for example for health checks: passes every permission check.
    pub internal: bool,
    /// The call is refused if it needs a leader, and the member has had none for long. Other calls may wait for one.
    pub fails_fast: bool,
    /// When the client stops waiting. A write is not proposed after that.
    pub deadline: Option<std::time::Instant>,
    /// Receives the user when the core identifies the caller, for the audit log. A later lookup would fail if the call
    /// itself has ended the token.
    pub judged_as: Option<Arc<OnceLock<String>>>,
}

/// The claims of a signed token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The user, and the auth revision at which it logged in.
    pub subject: Subject,
    /// The token expires at this time, in milliseconds since 1970; `None`: never.
    pub expires_unix_ms: Option<u64>,
    /// `None` in the tokens of etcd, and in those that operators sign themselves.
    pub login: Option<LoginClaim>,
}

/// The login for which a signed token was issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoginClaim {
    /// The user's password at that time.
    pub password: auth::PasswordDigest,
    /// The log index of the login.
    pub index: u64,
}

impl Claims {
    /// Whether the token is still valid at that time.
    pub fn are_good_at(&self, unix_ms: u64) -> bool {
        self.expires_unix_ms.is_none_or(|end| unix_ms < end)
    }
}

/// The core's form of a caller: `None` without credentials, which is the common case. This keeps calls small.
pub(crate) type MaybeCaller = Option<Box<Caller>>;

impl Caller {
    /// Packs the caller for a call.
    pub(crate) fn pack(self) -> MaybeCaller {
        (self != Caller::default()).then(|| Box::new(self))
    }

    /// A caller that stands for the member itself.
    pub fn internal() -> Caller {
        Caller { internal: true, ..Caller::default() }
    }
}
