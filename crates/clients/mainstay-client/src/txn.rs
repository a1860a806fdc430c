//! Transactions: several operations that are executed atomically if all compares succeed.

use bytes::Bytes;

use crate::{
    Client, Entry, Error, Key, Keys, LeaseId, Revision, Value,
    call::Method,
    data::revision,
    decide::retry::Class,
    wire::{self, Operand, Request, Response},
};

pub(crate) const PATH: &str = "/etcdserverpb.KV/Txn";

/// A condition for a key. A key that does not exist has revision, version and lease 0. It has no value, so
/// compares of its value always fail.
///
/// ```
/// use mainstay_client::{Compare, Revision};
/// let unchanged = Compare::mod_revision("a").equals(Revision(7));
/// let newer = Compare::version("a").greater(3);
/// let absent = Compare::absent("a");
/// ```
#[derive(Clone, Debug)]
pub struct Compare {
    keys: Keys,
    target: i32,
    result: i32,
    operand: Operand,
    /// The namespace of `keys`, if it differs from the transaction's namespace.
    namespace: Option<Bytes>,
}

/// The left side of a [`Compare`]. `T` is the type of the right side.
#[derive(Clone, Debug)]
#[must_use = "a compare needs an operator and a value"]
pub struct Left<T> {
    keys: Keys,
    target: i32,
    operand: fn(T) -> Operand,
}

impl<T> Left<T> {
    /// True if both sides are equal.
    pub fn equals(self, right: impl Into<T>) -> Compare {
        self.compare(0, right.into())
    }

    /// True if the left side is greater.
    pub fn greater(self, right: impl Into<T>) -> Compare {
        self.compare(1, right.into())
    }

    /// True if the left side is less.
    pub fn less(self, right: impl Into<T>) -> Compare {
        self.compare(2, right.into())
    }

    /// True if both sides differ.
    pub fn differs(self, right: impl Into<T>) -> Compare {
        self.compare(3, right.into())
    }

    fn compare(self, result: i32, right: T) -> Compare {
        Compare {
            keys: self.keys,
            target: self.target,
            result,
            operand: (self.operand)(right),
            namespace: None,
        }
    }
}

impl Compare {
    /// The number of writes since the key was created. If there are several keys, the condition must be true
    /// for each.
    pub fn version(keys: impl Into<Keys>) -> Left<i64> {
        Left { keys: keys.into(), target: 0, operand: Operand::Version }
    }

    /// The revision at which the key was created.
    pub fn create_revision(keys: impl Into<Keys>) -> Left<Revision> {
        Left { keys: keys.into(), target: 1, operand: |revision| Operand::CreateRevision(revision.0) }
    }

    /// The revision of the last write.
    pub fn mod_revision(keys: impl Into<Keys>) -> Left<Revision> {
        Left { keys: keys.into(), target: 2, operand: |revision| Operand::ModRevision(revision.0) }
    }

    /// The value, compared byte by byte.
    pub fn value(keys: impl Into<Keys>) -> Left<Value> {
        Left { keys: keys.into(), target: 3, operand: |value| Operand::Value(value.into_bytes()) }
    }

    /// The lease that the key is attached to.
    pub fn lease(keys: impl Into<Keys>) -> Left<LeaseId> {
        Left { keys: keys.into(), target: 4, operand: |lease| Operand::Lease(lease.0) }
    }

    /// True if the key exists.
    #[must_use]
    pub fn exists(key: impl Into<Key>) -> Compare {
        Compare::create_revision(key.into()).differs(Revision(0))
    }

    /// True if none of the keys exists.
    #[must_use]
    pub fn absent(keys: impl Into<Keys>) -> Compare {
        Compare::create_revision(keys).equals(Revision(0))
    }

    /// Uses this namespace instead of the transaction's namespace.
    pub(crate) fn within(self, namespace: Bytes) -> Compare {
        Compare { namespace: Some(namespace), ..self }
    }

    fn into_wire(self, namespace: &Bytes) -> wire::Compare {
        let (key, range_end) = self.keys.to_wire(self.namespace.as_ref().unwrap_or(namespace));
        wire::Compare {
            result: self.result,
            target: self.target,
            key,
            operand: Some(self.operand),
            range_end,
        }
    }
}

/// An operation of a transaction.
#[derive(Clone, Debug)]
pub struct Op(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Get(Keys),
    /// Reads the key with the lowest create revision.
    Oldest(Keys),
    Put {
        key: Key,
        value: Value,
        lease: i64,
        previous: bool,
    },
    Delete {
        keys: Keys,
        previous: bool,
    },
    Txn(Box<Parts>),
}

impl Op {
    /// Reads keys.
    #[must_use]
    pub fn get(keys: impl Into<Keys>) -> Op {
        Op(Kind::Get(keys.into()))
    }

    /// Reads the key with the lowest create revision.
    pub(crate) fn oldest(keys: Keys) -> Op {
        Op(Kind::Oldest(keys))
    }

    /// Writes a key.
    #[must_use]
    pub fn put(key: impl Into<Key>, value: impl Into<Value>) -> Op {
        Op(Kind::Put { key: key.into(), value: value.into(), lease: 0, previous: false })
    }

    /// Deletes keys.
    #[must_use]
    pub fn delete(keys: impl Into<Keys>) -> Op {
        Op(Kind::Delete { keys: keys.into(), previous: false })
    }

    /// Executes a nested transaction. The client of the inner transaction is ignored.
    #[must_use]
    pub fn txn(txn: Txn) -> Op {
        Op(Kind::Txn(Box::new(txn.parts)))
    }

    /// Attaches a written key to a lease, which deletes the key when it expires.
    #[must_use]
    pub fn with_lease(mut self, id: impl Into<LeaseId>) -> Op {
        if let Kind::Put { lease, .. } = &mut self.0 {
            *lease = id.into().0;
        }
        self
    }

    /// Makes the result of a write or delete contain the previous entries.
    #[must_use]
    pub fn with_previous(mut self) -> Op {
        if let Kind::Put { previous, .. } | Kind::Delete { previous, .. } = &mut self.0 {
            *previous = true;
        }
        self
    }

    fn writes(&self) -> bool {
        match &self.0 {
            Kind::Get(_) | Kind::Oldest(_) => false,
            Kind::Put { .. } | Kind::Delete { .. } => true,
            Kind::Txn(parts) => parts.writes(),
        }
    }

    fn into_wire(self, namespace: &Bytes) -> wire::RequestOp {
        let request = match self.0 {
            Kind::Get(keys) => {
                let (key, range_end) = keys.to_wire(namespace);
                Request::Range(wire::RangeRequest { key, range_end, ..Default::default() })
            }
            Kind::Oldest(keys) => {
                let (key, range_end) = keys.to_wire(namespace);
                let limit = 1;
                let sort_order = 1;
                let sort_target = 2;
                let one = wire::RangeRequest { limit, sort_order, sort_target, ..Default::default() };
                Request::Range(wire::RangeRequest { key, range_end, ..one })
            }
            Kind::Put { key, value, lease, previous } => {
                let (key, _) = Keys::from(key).to_wire(namespace);
                Request::Put(wire::PutRequest { key, value: value.into_bytes(), lease, prev_kv: previous })
            }
            Kind::Delete { keys, previous } => {
                let (key, range_end) = keys.to_wire(namespace);
                Request::Delete(wire::DeleteRangeRequest { key, range_end, prev_kv: previous })
            }
            Kind::Txn(parts) => Request::Txn(parts.into_wire(namespace)),
        };
        wire::RequestOp { request: Some(request) }
    }
}

/// The result of an [`Op`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum OpResult {
    /// The entries that were read.
    Get(Vec<Entry>),
    /// A key was written.
    Put {
        /// The previous entry, if it existed and was requested.
        previous: Option<Entry>,
    },
    /// Keys were deleted.
    Delete {
        /// Number of deleted keys.
        deleted: u64,
        /// The previous entries, if they were requested.
        previous: Vec<Entry>,
    },
    /// The result of the nested transaction.
    Txn(TxnResult),
}

/// The result of a transaction.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TxnResult {
    /// Whether all compares succeeded.
    pub succeeded: bool,
    /// The revision of its writes, or the revision at which it read.
    pub revision: Revision,
    /// The results of the executed operations, in order.
    pub results: Vec<OpResult>,
}

impl TxnResult {
    /// All entries from read operations, in order.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.results
            .iter()
            .filter_map(|result| match result {
                OpResult::Get(entries) => Some(entries),
                _ => None,
            })
            .flatten()
    }
}

#[derive(Clone, Debug, Default)]
struct Parts {
    when: Vec<Compare>,
    then: Vec<Op>,
    otherwise: Vec<Op>,
}

impl Parts {
    fn writes(&self) -> bool {
        self.then.iter().chain(&self.otherwise).any(Op::writes)
    }

    fn into_wire(self, namespace: &Bytes) -> wire::TxnRequest {
        let ops = |ops: Vec<Op>| ops.into_iter().map(|op| op.into_wire(namespace)).collect();
        wire::TxnRequest {
            compare: self.when.into_iter().map(|compare| compare.into_wire(namespace)).collect(),
            success: ops(self.then),
            failure: ops(self.otherwise),
        }
    }
}

/// A transaction executes the operations of `then` if all compares of `when` succeed, and those of
/// `otherwise` if not.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// use mainstay_client::{Compare, Op};
///
/// let moved = client
///     .txn()
///     .when(Compare::value("from").equals("1"))
///     .when(Compare::absent("to"))
///     .then(Op::delete("from"))
///     .then(Op::put("to", "1"))
///     .otherwise(Op::get("from"))
///     .commit()
///     .await?;
/// println!("{} at revision {}", moved.succeeded, moved.revision);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "the transaction is sent only by `commit`"]
pub struct Txn {
    client: Client,
    parts: Parts,
    class: Class,
}

impl Txn {
    pub(crate) fn new(client: Client) -> Txn {
        Txn { client, parts: Parts::default(), class: Class::Write }
    }

    /// Adds a condition.
    pub fn when(mut self, compare: Compare) -> Txn {
        self.parts.when.push(compare);
        self
    }

    /// Adds an operation for the case that all conditions are true.
    pub fn then(mut self, op: Op) -> Txn {
        self.parts.then.push(op);
        self
    }

    /// Adds an operation for the case that a condition is false.
    pub fn otherwise(mut self, op: Op) -> Txn {
        self.parts.otherwise.push(op);
        self
    }

    /// Allows the transaction to be retried after a broken connection. This is only safe if a second
    /// execution does no harm, even if it is delayed until after later writes of this program. The
    /// transaction then only fails with [`Error::OutcomeUnknown`] when the time limit is reached.
    pub fn idempotent(mut self) -> Txn {
        self.class = Class::Repeatable;
        self
    }

    /// Sends the transaction.
    ///
    /// # Errors
    /// As for any write, or as for any read if the transaction does not write. It is not an error if a condition is
    /// false.
    pub async fn commit(self) -> Result<TxnResult, Error> {
        Ok(self.send().await?.0)
    }

    /// Like [`Txn::commit`], but also returns whether an earlier attempt may have been executed, or may still
    /// be.
    pub(crate) async fn send(self) -> Result<(TxnResult, bool), Error> {
        let client = &self.client;
        let namespace = &self.client.namespace;
        let class = if self.parts.writes() { self.class } else { Class::Read };
        let request = self.parts.into_wire(namespace);
        let answered = client.open::<wire::TxnResponse>(Method::new(PATH, class), &request).await?;
        Ok((result(answered.first, namespace.len()), answered.in_doubt))
    }
}

fn result(reply: wire::TxnResponse, namespace: usize) -> TxnResult {
    let entries = |kvs: Vec<wire::KeyValue>| -> Vec<Entry> {
        kvs.into_iter().map(|kv| Entry::from_wire(kv, namespace)).collect()
    };
    let one = |response: wire::ResponseOp| {
        Some(match response.response? {
            Response::Range(range) => OpResult::Get(entries(range.kvs)),
            Response::Put(put) => {
                OpResult::Put { previous: put.prev_kv.map(|kv| Entry::from_wire(kv, namespace)) }
            }
            Response::Delete(delete) => OpResult::Delete {
                deleted: u64::try_from(delete.deleted).unwrap_or_default(),
                previous: entries(delete.prev_kvs),
            },
            Response::Txn(txn) => OpResult::Txn(result(txn, namespace)),
        })
    };
    TxnResult {
        succeeded: reply.succeeded,
        revision: revision(reply.header),
        results: reply.responses.into_iter().filter_map(one).collect(),
    }
}

impl Client {
    /// Executes several operations atomically if all compares succeed.
    #[must_use = "the transaction is sent only by `commit`"]
    pub fn txn(&self) -> Txn {
        Txn::new(self.clone())
    }
}
