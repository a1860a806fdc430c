//! Receives the changes of a cluster. When a watch breaks, a new watch resumes where it left off, possibly on another
//! member.

use std::time::Duration;

use client::{Code, Reason, Watch};
use tokio::task::{JoinError, JoinSet};

use crate::{
    decide::{
        feed::{Broken, Feed},
        follow::Whole,
    },
    error::Error,
    source::Source,
};

/// The pause before a broken watch is opened again.
const PAUSE: Duration = Duration::from_millis(200);
/// The interval at which members send batched changes. One reply per change would put much more load on them.
const GATHERED: Duration = Duration::from_millis(100);

/// Why no further changes can be received.
#[derive(Debug)]
pub(crate) enum Ended {
    /// The next changes do not follow the previous ones.
    Broken(Broken),
    /// The cluster has refused the watch.
    Refused(Error),
}

impl From<Broken> for Ended {
    fn from(broken: Broken) -> Ended {
        Ended::Broken(broken)
    }
}

impl From<Ended> for Error {
    fn from(ended: Ended) -> Error {
        match ended {
            Ended::Broken(broken) => Error::Missing(broken.to_string()),
            Ended::Refused(error) => error,
        }
    }
}

/// Receives the changes of a cluster.
pub(crate) struct Watched {
    source: Source,
    feed: Feed,
    watch: Option<Watch>,
    /// Opens the next watch. It is a task because callers may drop [`Watched::next`] before a slow member has answered.
    opening: JoinSet<Result<Watch, client::Error>>,
}

impl Watched {
    pub(crate) fn new(source: Source, feed: Feed) -> Watched {
        Watched { source, feed, watch: None, opening: JoinSet::new() }
    }

    /// Opens a new watch, possibly on another member, because the current watch has stalled.
    pub(crate) fn reopen(&mut self) {
        self.watch = None;
        self.opening = JoinSet::new();
    }

    /// Waits for the next revision, even while no member is reachable. Returns it with the leases that its keys are
    /// attached to. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<(Whole, Vec<i64>), Ended> {
        loop {
            if let Some(next) = self.feed.take() {
                return Ok(next);
            }
            self.step().await?;
        }
    }

    /// The next revision, if it was already received.
    pub(crate) fn ready(&mut self) -> Option<(Whole, Vec<i64>)> {
        self.feed.take()
    }

    /// Waits until the cluster has proved that its history contains the previous revisions.
    pub(crate) async fn prove(&mut self) -> Result<(), Ended> {
        while !self.feed.is_proved() {
            self.step().await?;
        }
        Ok(())
    }

    async fn step(&mut self) -> Result<(), Ended> {
        let Some(watch) = &mut self.watch else { return self.open().await };
        match watch.next().await {
            Ok(Some(reply)) => return Ok(self.feed.hear(reply)?),
            // If the revision was compacted, servers send no reason, only the compacted revision.
            Err(client::Error::WatchCanceled(reason))
                if reason.is_empty() || Reason::of(&reason) == Some(Reason::Compacted) =>
            {
                self.feed.compacted()?;
            }
            Err(client::Error::WatchCanceled(reason))
                if Reason::of(&reason) == Some(Reason::PermissionDenied) =>
            {
                let reason = format!("{reason}: a backup needs a user with the role root");
                return Err(Ended::Refused(client::Error::WatchCanceled(reason).into()));
            }
            Err(error) if error.reason() == Some(Reason::RevisionTooLarge) => self.feed.too_large()?,
            // The member or the connection is gone.
            Ok(None) => {}
            Err(error) if error.is_unanswered() => {}
            Err(error) => return Err(Ended::Refused(error.into())),
        }
        self.watch = None;
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }

    async fn open(&mut self) -> Result<(), Ended> {
        if self.opening.is_empty() {
            let source = self.source.clone();
            let create = self.feed.open();
            self.opening.spawn(async move { source.client.watch_gathered(create, GATHERED).await });
        }
        let Some(opened) = self.opening.join_next().await else { return Ok(()) };
        let failed = |error: JoinError| {
            Ended::Refused(Error::Damaged(format!("a task of the backup has failed: {error}")))
        };
        match opened.map_err(failed)? {
            Ok(watch) => self.watch = Some(watch),
            Err(client::Error::TimeUp(_)) => {}
            Err(error) if error.status().is_some_and(|status| status.code() == Code::Unavailable) => {
                tokio::time::sleep(PAUSE).await;
            }
            Err(error) => return Err(Ended::Refused(error.into())),
        }
        Ok(())
    }
}
