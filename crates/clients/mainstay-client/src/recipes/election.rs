//! Elections: the candidate that campaigned first leads.

use std::collections::BTreeMap;

use super::{
    line::{Claim, Ticket, lost_lease},
    lock::folder,
};
use crate::{Client, Compare, Entry, Error, Event, Key, Keys, Revision, Session, Value, Watch};

const LEADERSHIP: &str = "leadership";

/// The leadership in an election. Dropping it resigns in the background.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// let session = client.session(std::time::Duration::from_secs(10)).await?;
/// let leader = session.campaign("scheduler", "http://10.0.0.7:80").await?; // waits until it leads
/// tokio::select! {
///     () = leader.lost() => {}
///     () = async { /* lead */ } => leader.resign().await?,
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Leader(Ticket);

impl Session {
    /// Becomes a candidate, and waits for the leadership. Observers see `value`, for example an address.
    /// Compatible with `concurrency.NewElection(session, name).Campaign` in Go. Dropping the future withdraws
    /// the candidate.
    ///
    /// # Errors
    /// `Lost` if the session ends first.
    pub async fn campaign(&self, name: impl Into<Key>, value: impl Into<Value>) -> Result<Leader, Error> {
        let claim = Claim::of(self, &name.into(), value.into(), LEADERSHIP);
        let ticket = Ticket::take(self, claim).await?.ok_or(Error::Lost { what: LEADERSHIP })?;
        ticket.wait().await?;
        Ok(Leader(ticket))
    }
}

impl Leader {
    /// Changes the value that observers see.
    ///
    /// # Errors
    /// As for any write; `Lost` if the leadership was lost.
    pub async fn proclaim(&self, value: impl Into<Value>) -> Result<(), Error> {
        self.0.say(value).await
    }

    /// A condition for [`crate::Txn::when`] that is true while this candidate leads.
    #[must_use]
    pub fn fence(&self) -> Compare {
        self.0.fence()
    }

    /// The revision at which this candidate joined the election, like `Election.Rev` in Go. Each later leader
    /// has a greater revision, so it serves as a fencing token for writes to other systems.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.0.since
    }

    /// Waits until the leadership is lost: either the session ends, which is reported before the server lets
    /// another candidate lead, or the key is deleted.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// The candidate's key.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.0.key
    }

    /// Resigns, so that the next candidate leads.
    ///
    /// # Errors
    /// As for any write. If the write fails, the candidate resigns in the background.
    pub async fn resign(self) -> Result<(), Error> {
        self.0.leave().await
    }
}

impl Client {
    /// Observes the leader of an election.
    ///
    /// ```no_run
    /// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
    /// let mut observer = client.observe("scheduler");
    /// while let Some(leader) = observer.next().await? {
    ///     println!("{} leads", leader.value);
    /// }
    /// println!("there is no leader now");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn observe(&self, name: impl Into<Key>) -> Observer {
        let keys = Keys::prefix(folder(&name.into()));
        Observer { client: self.clone(), keys, candidates: BTreeMap::new(), watch: None, reported: None }
    }
}

/// Observes the leader of an election. Created by [`Client::observe`].
#[derive(Debug)]
pub struct Observer {
    client: Client,
    keys: Keys,
    /// All candidates by create revision. The first one leads.
    candidates: BTreeMap<Revision, Entry>,
    watch: Option<Watch>,
    /// The `mod_revision` of the last returned entry; 0 if there was no leader.
    reported: Option<Revision>,
}

impl Observer {
    /// The leader's entry: first the current one, then each change. `None` means that there is no leader. Cancel-safe.
    ///
    /// # Errors
    /// As for [`Watch::next`], except `Compacted`.
    pub async fn next(&mut self) -> Result<Option<Entry>, Error> {
        loop {
            match &mut self.watch {
                None => {
                    let list = match self.client.range(self.keys.clone()).await {
                        // The list had several pages, and its revision was compacted before the last page was read.
                        Err(Error::Compacted { .. }) => continue,
                        list => list?,
                    };
                    let newest = list.entries.iter().max_by_key(|entry| entry.mod_revision);
                    match self.client.watch(self.keys.clone()).after(list.revision, newest).await {
                        Err(Error::Compacted { .. }) => continue,
                        watch => self.watch = Some(watch?),
                    }
                    self.candidates =
                        list.entries.into_iter().map(|entry| (entry.create_revision, entry)).collect();
                }
                Some(watch) => match watch.next().await {
                    Ok(changes) => changes.events.into_iter().for_each(|event| self.apply(event)),
                    Err(Error::Compacted { .. }) => self.watch = None,
                    Err(error) => return Err(error),
                },
            }
            let leader = self.candidates.values().find(|entry| lost_lease(entry).is_none());
            let revision = leader.map_or(Revision(0), |entry| entry.mod_revision);
            if self.watch.is_some() && self.reported != Some(revision) {
                self.reported = Some(revision);
                return Ok(leader.cloned());
            }
        }
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Put { entry, .. } => drop(self.candidates.insert(entry.create_revision, entry)),
            Event::Delete { key, .. } => self.candidates.retain(|_, entry| entry.key != key),
        }
    }
}
