//! Elections as in etcd: the candidate that campaigned first leads.

use std::collections::VecDeque;

use mainstay_client::raw::{Standing, lost_lease};
use proto::{
    etcdserverpb::{self as pb, range_request},
    mvccpb::{self, event::EventType},
};

use crate::{Client, Error, Session, Watches, prefix_end};

/// A candidate, or the leader. Dropping it does not resign.
#[derive(Debug)]
pub struct Election(Standing);

impl Election {
    /// Enters the election by writing a candidate key. [`Election::win`] then waits until this candidate leads.
    ///
    /// # Errors
    /// As for a call.
    pub async fn campaign(
        session: &Session,
        name: impl AsRef<[u8]>,
        proposal: impl AsRef<[u8]>,
    ) -> Result<Election, Error> {
        let name = name.as_ref().to_vec();
        let proposal = proposal.as_ref().to_vec();
        Ok(Election(Standing::join(&session.typed, name, proposal, "election: not leader").await?))
    }

    /// Waits until all earlier candidates have gone.
    ///
    /// # Errors
    /// As for a call; `Lost` when the candidate's key is gone.
    pub async fn win(&self) -> Result<(), Error> {
        self.0.wait().await?;
        Ok(())
    }

    /// Changes the proposal without losing the candidate's place in the queue.
    ///
    /// # Errors
    /// As for a call; `Lost` when the candidate's key is gone.
    pub async fn proclaim(&self, proposal: impl AsRef<[u8]>) -> Result<(), Error> {
        Ok(self.0.say(proposal.as_ref().to_vec()).await?)
    }

    /// Waits until the leadership or the candidacy is lost: the key was deleted, or the session has expired.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Gives up leadership or the candidacy.
    ///
    /// # Errors
    /// As for a call.
    pub async fn resign(&self) -> Result<(), Error> {
        Ok(self.0.leave().await?)
    }

    /// The candidate's key.
    pub fn key(&self) -> &[u8] {
        self.0.key()
    }
}

/// Observes the leader of an election. Returns the servers' messages, because tools print their headers.
#[derive(Debug)]
pub struct Observer {
    client: Client,
    prefix: Vec<u8>,
    /// The watch of the leader's key.
    watches: Option<Watches>,
    /// Replies that were received but not returned yet.
    seen: VecDeque<pb::RangeResponse>,
    /// The revision of the last returned proposal, which is not returned again.
    last: i64,
    skips_copies: bool,
}

impl Observer {
    /// Observes the election with this name.
    pub fn new(client: &Client, name: impl AsRef<[u8]>) -> Observer {
        let prefix = [name.as_ref(), b"/"].concat();
        Observer {
            client: client.clone(),
            prefix,
            watches: None,
            seen: VecDeque::new(),
            last: 0,
            skips_copies: false,
        }
    }

    /// Passes over keys that a tool has copied without their lease. etcd's observers take them for candidates.
    #[must_use]
    pub fn without_copies(self) -> Observer {
        Observer { skips_copies: true, ..self }
    }

    fn is_candidate(&self, kv: &mvccpb::KeyValue) -> bool {
        !self.skips_copies || lost_lease(&kv.key, kv.lease != 0).is_none()
    }

    /// Returns the leader's key and proposal: first the current state, then each change.
    ///
    /// # Errors
    /// As for a call; `WatchCanceled`.
    pub async fn next(&mut self) -> Result<pb::RangeResponse, Error> {
        loop {
            if let Some(seen) = self.seen.pop_front() {
                let revision = seen.kvs.first().map_or(0, |kv| kv.mod_revision);
                if std::mem::replace(&mut self.last, revision) != revision {
                    return Ok(seen);
                }
                continue;
            }
            let Some(watches) = &mut self.watches else {
                self.find().await?;
                continue;
            };
            let reply = watches.next().await?;
            if reply.reply.compact_revision > 0 {
                // The next revisions were compacted before this watch could read them.
                self.watches = None;
                continue;
            }
            if reply.reply.canceled {
                return Err(Error::WatchCanceled(reply.reply.cancel_reason));
            }
            for event in reply.reply.events {
                if event.r#type() == EventType::Delete {
                    self.watches = None;
                    break;
                }
                self.seen.push_back(one(reply.reply.header, event.kv));
            }
        }
    }

    /// Reads the leader's key and proposal once. The reply has no key if there is no leader.
    ///
    /// # Errors
    /// As for a call.
    pub async fn current(&self) -> Result<pb::RangeResponse, Error> {
        let oldest = pb::RangeRequest {
            key: self.prefix.clone().into(),
            range_end: prefix_end(&self.prefix).into(),
            limit: 1,
            sort_order: range_request::SortOrder::Ascend.into(),
            sort_target: range_request::SortTarget::Create.into(),
            ..Default::default()
        };
        let mut reply = self.client.range(oldest.clone()).await?;
        if !reply.kvs.iter().all(|kv| self.is_candidate(kv)) {
            reply = self.client.range(pb::RangeRequest { limit: 0, ..oldest }).await?;
        }
        Ok(one(reply.header, reply.kvs.into_iter().find(|kv| self.is_candidate(kv))))
    }

    /// Finds the leader, or waits for one, and watches its key. Returns without a watch if the wait for a leader fails
    /// because its start revision has been compacted.
    async fn find(&mut self) -> Result<(), Error> {
        let reply = self.current().await?;
        let mut header = reply.header;
        let mut kv = reply.kvs.into_iter().next();
        if kv.is_none() {
            let mut watches = Watches::new(&self.client, false);
            let create = pb::WatchCreateRequest {
                key: self.prefix.clone().into(),
                range_end: prefix_end(&self.prefix).into(),
                start_revision: header.as_ref().map_or(0, |header| header.revision),
                ..Default::default()
            };
            watches.add(create).await;
            while kv.is_none() {
                let received = watches.next().await?;
                if received.reply.compact_revision > 0 {
                    return Ok(());
                }
                if received.reply.canceled {
                    return Err(Error::WatchCanceled(received.reply.cancel_reason));
                }
                header = received.reply.header;
                kv = received
                    .reply
                    .events
                    .into_iter()
                    .filter(|event| event.r#type() == EventType::Put)
                    .find_map(|event| event.kv.filter(|kv| self.is_candidate(kv)));
            }
            if let (Some(header), Some(kv)) = (&mut header, &kv) {
                header.revision = kv.mod_revision;
            }
        }
        let Some(kv) = kv else { return Ok(()) };
        let create = pb::WatchCreateRequest {
            key: kv.key.clone(),
            start_revision: header.as_ref().map_or(0, |header| header.revision) + 1,
            ..Default::default()
        };
        let mut watches = Watches::new(&self.client, false);
        watches.add(create).await;
        self.watches = Some(watches);
        self.seen.push_back(one(header, Some(kv)));
        Ok(())
    }
}

fn one(header: Option<pb::ResponseHeader>, kv: Option<mvccpb::KeyValue>) -> pb::RangeResponse {
    pb::RangeResponse { header, kvs: kv.into_iter().collect(), ..Default::default() }
}
