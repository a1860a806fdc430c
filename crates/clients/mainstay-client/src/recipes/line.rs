//! The waiting queue of a lock or an election. Each of its keys belongs to a session, and the key that was
//! created first is at the front.

use tokio::{runtime::Handle, sync::OwnedMutexGuard, time::sleep};

use super::{copies, late};
use crate::{
    Client, Compare, Entry, Error, Event, Key, Keys, LeaseId, Listing, Op, Revision, Session, Value,
    call::Method,
    data::revision,
    decide::retry::{Class, Pause},
    lease::finish,
    wire,
};

/// The key with which a session joins a queue.
pub(crate) struct Claim {
    pub(crate) key: Key,
    pub(crate) value: Value,
    /// The keys to wait for. Our key is at the front when all older keys in this range are gone.
    pub(crate) others: Keys,
    /// The name of the lock or leadership in errors.
    pub(crate) what: &'static str,
}

/// Our key in a queue. Dropping it leaves the queue.
#[derive(Debug)]
pub(crate) struct Ticket {
    session: Session,
    pub(crate) key: Key,
    /// The revision at which the key was created.
    pub(super) since: Revision,
    /// Whether the session already had this key.
    pub(crate) found: bool,
    others: Keys,
    what: &'static str,
    /// A revision at which the key was at the front of the queue; `None` if it has not reached the front.
    pub(super) front: Option<Revision>,
    /// Whether the oldest key of the queue had no lease when ours joined.
    is_behind_copy: bool,
    /// Whether another request that creates the key may still be executed.
    late: bool,
    /// The guard that gives this task exclusive use of the key, which all tasks of the session share. `None` for a key
    /// that stays until the session ends, or that has already been deleted.
    local_lock: Option<OwnedMutexGuard<()>>,
    /// The runtime that deletes the key. A thread without a runtime may drop this value while the session
    /// still exists.
    runtime: Handle,
}

impl Ticket {
    /// Joins a queue after all other tasks of the session have released the key. `None` if the key belongs to
    /// another session.
    ///
    /// # Errors
    /// `Lost` if the session has ended.
    pub(crate) async fn take(session: &Session, claim: Claim) -> Result<Option<Ticket>, Error> {
        let local_lock = tokio::select! {
            biased;
            local_lock = session.local_lock(&claim.key).lock_owned() => local_lock,
            () = session.lost() => return Err(Error::Lost { what: claim.what }),
        };
        Ticket::take_with_guard(session, claim, Some(local_lock)).await
    }

    /// Like [`Ticket::take`], for a caller that already holds the guard `local_lock`. If `local_lock` is `None`, the key stays
    /// until the session ends: other tasks of the session may rely on it, so neither a failure nor dropping the result
    /// deletes it.
    pub(crate) async fn take_with_guard(
        session: &Session,
        claim: Claim,
        local_lock: Option<OwnedMutexGuard<()>>,
    ) -> Result<Option<Ticket>, Error> {
        let session = session.clone();
        let what = claim.what;
        // The server may still accept the lease, although it is no longer renewed.
        if session.is_lost() {
            return Err(Error::Lost { what });
        }
        let taken = finish(async move { Ticket::create(session, claim, local_lock).await }).await;
        taken.map_err(|error| match error {
            Error::LeaseNotFound => Error::Lost { what },
            error => error,
        })
    }

    async fn create(
        session: Session,
        claim: Claim,
        local_lock: Option<OwnedMutexGuard<()>>,
    ) -> Result<Option<Ticket>, Error> {
        let Claim { key, value, others, what } = claim;
        // The `Ticket` is created before the request is sent. If the reply is lost, dropping the `Ticket` deletes the
        // key, which may have been created.
        let mut ticket = Ticket {
            session,
            key,
            since: Revision(0),
            found: false,
            others,
            what,
            front: None,
            is_behind_copy: false,
            late: false,
            local_lock,
            runtime: Handle::current(),
        };
        let put = Op::put(&ticket.key, value.clone()).with_lease(&ticket.session);
        let oldest = Op::oldest(ticket.others.clone());
        let txn = ticket.client().txn().when(Compare::absent(&ticket.key)).then(put).then(oldest.clone());
        // The request may be retried, because a key with our lease is ours, whichever attempt created it.
        let sent = txn.otherwise(Op::get(&ticket.key)).otherwise(oldest).idempotent().send().await;
        let in_doubt = match &sent {
            Ok((_, in_doubt)) => *in_doubt,
            Err(error) => matches!(error, Error::OutcomeUnknown { .. }),
        };
        ticket.late = in_doubt && ticket.local_lock.is_some();
        let (done, _) = sent?;
        let mut entries = done.entries();
        if done.succeeded {
            ticket.since = done.revision;
        } else if let Some(entry) = entries.next()
            && entry.lease == Some(ticket.session.id())
        {
            (ticket.since, ticket.found) = (entry.create_revision, true);
            if entry.value != value {
                ticket.say(value).await?;
            }
        } else {
            return Ok(None);
        }
        let ahead = entries.next().filter(|oldest| oldest.create_revision < ticket.since);
        ticket.front = ahead.is_none().then_some(done.revision);
        ticket.is_behind_copy = ahead.is_some_and(|oldest| lost_lease(oldest).is_some());
        Ok(Some(ticket))
    }

    /// Whether no owner was ahead of the key when it joined the queue.
    ///
    /// # Errors
    /// As for any read.
    pub(crate) async fn is_first(&self) -> Result<bool, Error> {
        if !self.is_behind_copy {
            return Ok(self.front.is_some());
        }
        Ok(owner_before(self.client(), &self.others, self.since).await?.0.is_none())
    }

    /// Waits until the key is at the front. Returns a revision at which it was at the front.
    ///
    /// # Errors
    /// `Lost` if the key or the session has ended.
    pub(crate) async fn wait(&self) -> Result<Revision, Error> {
        if let Some(at) = self.front {
            return Ok(at);
        }
        let client = self.client();
        let in_front = async {
            while let (Some(other), at) = owner_before(client, &self.others, self.since).await? {
                match lost_lease(&other) {
                    Some(lease) => tokio::select! {
                        ended = wait_for_end(client, &other, at) => ended?,
                        ended = copies::wait_until_abandoned(client, lease) => ended?,
                    },
                    None => wait_for_end(client, &other, at).await?,
                }
            }
            client.range(&self.key).await
        };
        let list = tokio::select! {
            list = in_front => list?,
            () = self.session.lost() => Listing::default(),
        };
        if list.entries.first().is_some_and(|entry| entry.create_revision == self.since) {
            Ok(list.revision)
        } else {
            Err(self.lost_error())
        }
    }

    /// Changes the value of the key, if it is still ours. This is not retried after a broken connection: a
    /// delayed first attempt could replace a later value.
    ///
    /// # Errors
    /// `Lost` if the key or the session has ended.
    pub(crate) async fn say(&self, value: impl Into<Value>) -> Result<(), Error> {
        let put = Op::put(&self.key, value).with_lease(&self.session);
        if self.client().txn().when(self.fence()).then(put).commit().await?.succeeded {
            Ok(())
        } else {
            Err(self.lost_error())
        }
    }

    fn lost_error(&self) -> Error {
        Error::Lost { what: self.what }
    }

    pub(crate) fn client(&self) -> &Client {
        self.session.client()
    }

    /// A condition that is true as long as the key is ours.
    pub(crate) fn fence(&self) -> Compare {
        let namespace = self.client().namespace.clone();
        Compare::create_revision(&self.key).equals(self.since).within(namespace)
    }

    /// Waits until the key may have been deleted.
    pub(crate) async fn lost(&self) {
        let deleted = async {
            let mut pause = Pause::default();
            loop {
                match self.client().range(&self.key).await {
                    Ok(list) if list.entries.first().is_none_or(|key| key.create_revision != self.since) => {
                        return;
                    }
                    // The result does not matter, because the loop reads the key again.
                    Ok(list) => drop(wait_for_end(self.client(), &list.entries[0], list.revision).await),
                    // If errors persist, the session ends.
                    Err(_) => {}
                }
                sleep(pause.next()).await;
            }
        };
        tokio::select! {
            () = deleted => {}
            () = self.session.lost() => {}
        }
    }

    /// Leaves the queue.
    pub(crate) async fn leave(mut self) -> Result<(), Error> {
        self.delete().await?;
        self.local_lock = None;
        Ok(())
    }

    /// Deletes the key.
    pub(crate) async fn delete(&self) -> Result<(), Error> {
        delete(&self.session, &self.key, self.since).await
    }
}

/// Deletes the key that this session created at revision `since`, which is 0 if unknown.
async fn delete(session: &Session, key: &Key, since: Revision) -> Result<(), Error> {
    let client = session.client();
    let since = match since {
        Revision(0) => match client.get(key).await? {
            Some(entry) if entry.lease == Some(session.id()) => entry.create_revision,
            _ => return Ok(()),
        },
        since => since,
    };
    // The condition prevents a delayed retry from deleting a newer key of this session.
    let ours = Compare::create_revision(key).equals(since);
    client.txn().when(ours).then(Op::delete(key)).idempotent().commit().await.map(drop)
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if self.late {
            self.runtime.spawn(late::delete(&self.session, &self.key));
        }
        let Some(local_lock) = self.local_lock.take() else { return };
        let session = self.session.clone();
        let key = self.key.clone();
        let since = self.since;
        self.runtime.spawn(async move {
            let mut pause = Pause::default();
            // Only transient errors are retried, because this task keeps the session alive for as long as it runs.
            while let Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. }) =
                delete(&session, &key, since).await
                && !session.is_lost()
            {
                sleep(pause.next()).await;
            }
            // Now another task of this session may use the key.
            drop(local_lock);
        });
    }
}

/// See [`copies::lost_lease`].
pub(super) fn lost_lease(entry: &Entry) -> Option<LeaseId> {
    copies::lost_lease(&entry.key, entry.lease.is_some())
}

/// The newest of `keys` that was created before `before` and is no abandoned copy, and the revision at which it was read.
async fn owner_before(
    client: &Client,
    keys: &Keys,
    before: Revision,
) -> Result<(Option<Entry>, Revision), Error> {
    let (newest, at) = newest_before(client, keys, before, 1).await?;
    if newest.first().and_then(lost_lease).is_none() {
        return Ok((newest.into_iter().next(), at));
    }
    let (all, at) = newest_before(client, keys, before, 0).await?;
    for entry in all {
        let is_abandoned = match lost_lease(&entry) {
            Some(lease) => copies::is_abandoned(client, lease).await?,
            None => false,
        };
        if !is_abandoned {
            return Ok((Some(entry), at));
        }
    }
    Ok((None, at))
}

/// Up to `limit` of `keys` that were created before `before`, the newest first, and the revision at which they were read.
/// 0 means all.
async fn newest_before(
    client: &Client,
    keys: &Keys,
    before: Revision,
    limit: i64,
) -> Result<(Vec<Entry>, Revision), Error> {
    let (key, range_end) = keys.to_wire(&client.namespace);
    let request = wire::RangeRequest {
        key,
        range_end,
        limit,
        sort_order: 2,
        sort_target: 2,
        max_create_revision: before.0 - 1,
        ..Default::default()
    };
    let method = Method::new(crate::range::PATH, Class::Read);
    let reply: wire::RangeResponse = client.call(method, &request).await?;
    let found = reply.kvs.into_iter().map(|kv| Entry::from_wire(kv, client.namespace.len())).collect();
    Ok((found, revision(reply.header)))
}

/// Waits until a key is deleted. It existed at revision `at`.
pub(super) async fn wait_for_end(client: &Client, entry: &Entry, at: Revision) -> Result<(), Error> {
    let mut watch = match client.watch(&entry.key).after(at, Some(entry)).await {
        // The key may have been deleted. The caller checks again.
        Err(Error::Compacted { .. }) => return Ok(()),
        watch => watch?,
    };
    loop {
        match watch.next().await {
            Ok(changes) if !changes.events.iter().any(|event| matches!(event, Event::Delete { .. })) => {}
            Ok(_) | Err(Error::Compacted { .. }) => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}
