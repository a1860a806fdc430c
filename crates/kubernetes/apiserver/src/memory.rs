//! The memory that clients can make the server hold. It is charged in bytes, before it is allocated.
//!
//! - `accounts`: all that a client can keep for long, per user: open requests, bodies, replies, events, small trees.
//! - `trees`: large decoded objects. Requests wait for this memory in the order of their arrival.
//! - `request`: what one request holds of both.
//! - `stored`: the objects in the cache, per namespace.
//! - `slots`: streams to other servers, and threads that wait for an authorization webhook.

mod accounts;
mod request;
mod slots;
pub(crate) mod stored;
mod trees;

use std::sync::Arc;

pub(crate) use self::{
    accounts::{Account, Accounts, Hold, Stage, compact},
    request::{Access, RequestMemory},
    slots::Slots,
    trees::Trees,
};

const MIB: usize = 1 << 20;
/// Maximum number of open logs, terminals and proxies. Each has two sockets.
const STREAMS_MAX: usize = 8000;

/// How the memory limit of the process is divided. Sizes are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) accounts: usize,
    pub(crate) trees: usize,
    /// The stored objects, and their recent changes.
    pub(crate) stored: Option<usize>,
    pub(crate) history: Option<usize>,
    /// What conversion webhooks have made of stored objects.
    pub(crate) conversions: usize,
    /// The OpenAPI documents that are kept.
    pub(crate) openapi: usize,
    /// The trees of one write. Beyond `trees`, the write runs alone.
    pub(crate) write: usize,
    /// The streams of all HTTP/2 connections, including those that are not authenticated yet.
    pub(crate) streams: usize,
    /// The buffers of all connections.
    pub(crate) buffers: usize,
    pub(crate) connections: usize,
    /// Jobs that compute at one time. Each can briefly need some 64 MiB that are not known in advance, for defaults,
    /// the copies of a patch, or the values of an expression.
    pub(crate) computing: usize,
    /// Worker threads, including those that wait.
    pub(crate) threads: usize,
}

impl Limits {
    /// `limit` is the memory that the process may use, if that is known.
    pub(crate) fn within(limit: Option<u64>) -> Limits {
        let Some(limit) = limit.and_then(|limit| usize::try_from(limit).ok()) else {
            let roomy = Limits::within(Some(16 << 30));
            return Limits {
                trees: 512 * MIB,
                write: usize::MAX,
                stored: None,
                history: None,
                connections: usize::MAX >> 4,
                computing: usize::MAX,
                ..roomy
            };
        };
        // Below this, ordinary requests would be refused.
        let limit = limit.max(128 * MIB);
        Limits {
            accounts: limit / 4,
            trees: limit / 4,
            write: limit / 2,
            stored: Some(limit / 3),
            history: Some(limit / 8),
            conversions: limit / 16,
            openapi: limit / 32,
            streams: (limit / 8).min(512 * MIB),
            buffers: (limit / 16).min(512 * MIB),
            connections: limit / (256 << 10),
            computing: (limit / (320 * MIB)).max(2),
            threads: (limit / (8 * MIB)).clamp(128, 1024),
        }
    }
}

/// The budgets of a server.
#[derive(Debug)]
pub(crate) struct Memory {
    pub(crate) limits: Limits,
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) trees: Trees,
    pub(crate) streams: Slots,
    pub(crate) decisions: Slots,
}

impl Memory {
    pub(crate) fn new(limits: Limits) -> Memory {
        Memory {
            limits,
            accounts: Accounts::new(limits.accounts),
            trees: Trees::new(limits.trees),
            streams: Slots::new("logs, terminals and proxies", STREAMS_MAX.min(limits.connections / 2)),
            decisions: Slots::new("questions to the authorization webhook", limits.threads / 2),
        }
    }
}
