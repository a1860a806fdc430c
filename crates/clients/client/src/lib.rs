//! etcd's v3 API with etcd's own messages, for tools and members. Other programs should use
//! `mainstay-client`, which this crate is based on. That crate handles connections, failover, logins and retries.
//!
//! A [`Client`] has several endpoints of a cluster. A server's response is final, unless that server is a learner
//! or has no leader. After a broken connection, reads and other repeatable calls are sent again, but writes with an
//! unknown result are not.
//!
//! [`Watches`] resume at the same revision after a broken stream, and [`Session`] keeps a lease alive.
//! [`Mutex`] and [`Election`] are etcd's recipes, built on watches and sessions. Proxies forward calls with [`Relay`].

mod call;
mod client;
mod election;
mod endpoint;
mod error;
mod fetch;
mod interrupt;
mod keepalive;
mod leases;
mod lock;
mod pages;
mod paging;
mod reason;
mod relay;
mod reuse;
mod session;
mod settings;
mod stream;
mod watch;
mod watches;

pub use client::Client;
pub use election::{Election, Observer};
pub use endpoint::{Endpoint, endpoint_entries};
pub use error::{Code, Error, Status};
pub use fetch::{connect, fetch, post};
pub use interrupt::Interrupt;
pub use keepalive::KeepAlive;
pub use lock::Mutex;
pub use mainstay_client::raw::{CHECK_INTERVAL, Health, Roster, with_usual_port};
pub use pages::{get_page, post_page};
pub use paging::Pages;
pub use reason::Reason;
pub use relay::{Relay, RelayedReplies};
pub use reuse::{Reuse, Reused};
pub use session::Session;
pub use settings::{Settings, Tls};
pub use stream::Replies;
pub use tls::{authorities, certificate, trust_everybody};
pub use watch::Watch;
pub use watches::{WatchReply, Watches};

/// The range end for all keys with `prefix`. It is the next key without this prefix, or a zero byte if there
/// is none.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    vec![0]
}

#[cfg(test)]
mod tests {
    #[test]
    fn prefixes_end_before_the_next_key() {
        for (prefix, end) in
            [(&b"a"[..], &b"b"[..]), (b"a\xff", b"b"), (b"\xff\xff", b"\0"), (b"", b"\0"), (b"a\0", b"a\x01")]
        {
            assert_eq!(super::prefix_end(prefix), end, "{prefix:?}");
        }
    }
}
