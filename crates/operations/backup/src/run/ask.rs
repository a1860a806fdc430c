//! Finds out what no watch reports: the newest revision, the TTLs of leases, and the users.

use std::{fmt, sync::Arc, time::Duration};

use bolt::Snapshot;
use prost::Message;
use proto::leasepb;
use types::bucket;

use crate::{
    database::users::{self, Users},
    decide::{
        users::{UsersVersion, recorder::UsersCopy},
        writer::{Answer, Question},
    },
    error::Result,
    source::{Now, Source, UsersSeen},
};

/// Fewer leases are asked for by calls, which cost less than a commit of the database.
const MANY_LEASES: usize = 256;
/// How long the member's database is waited for.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Gives a writer the database of its own member. That has the hashes of passwords, which the API hides, and the TTLs of
/// all leases, for which the API needs one call each.
#[derive(Clone)]
pub struct MemberDatabase(Arc<dyn Fn() -> Option<Snapshot> + Send + Sync>);

impl fmt::Debug for MemberDatabase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemberDatabase")
    }
}

impl MemberDatabase {
    /// `open` blocks until the database has everything that the member has applied.
    pub fn new(open: impl Fn() -> Option<Snapshot> + Send + Sync + 'static) -> MemberDatabase {
        MemberDatabase(Arc::new(open))
    }

    /// `None` after any failure. The writer then does what one outside of a member does.
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Snapshot) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let open = Arc::clone(&self.0);
        tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(move || read(&open()?))).await.ok()?.ok()?
    }
}

/// What a question is asked with.
pub(super) struct Asker {
    pub(super) source: Source,
    pub(super) member: Option<MemberDatabase>,
    /// The revision of the last answer, and the users at that time.
    pub(super) seen: Option<(i64, UsersSeen)>,
    /// The version of users that the writer knows.
    pub(super) known: Option<UsersVersion>,
}

/// The result of [`Asker::ask`].
pub(super) struct Asked {
    pub(super) answer: Answer,
    pub(super) users: UsersSeen,
    /// The users themselves, if they have changed and could be read.
    pub(super) copy: Option<UsersCopy>,
}

impl Asker {
    pub(super) async fn ask(self, question: Question) -> Result<Asked> {
        let leases = self.ttls(question.leases).await?;
        let Now { time, revision, cluster } = self.source.ask().await?;
        let is_idle = self.seen.is_some_and(|(before, _)| before == revision);
        let last = self.seen.map(|(_, users)| users).filter(|_| !question.with_users);
        let users = self.source.users(is_idle, last).await?;
        let copy = self.copy(users.0).await?;
        let users = copy.as_ref().map_or(users, |copy| (copy.version, None));
        Ok(Asked {
            answer: Answer { time, revision, cluster, next: question.next, leases, users: Some(users.0) },
            users,
            copy,
        })
    }

    async fn ttls(&self, mut ids: Vec<i64>) -> Result<Vec<(i64, i64)>> {
        let mut ttls = Vec::new();
        if let Some(member) = self.member.as_ref().filter(|_| ids.len() >= MANY_LEASES) {
            ids.sort_unstable();
            let wanted = ids.clone();
            let read = move |db: &Snapshot| {
                Some(wanted.iter().filter_map(|id| Some((*id, ttl_in(db, *id)?))).collect())
            };
            ttls = member.read(read).await.unwrap_or_default();
            ids.retain(|id| ttls.binary_search_by_key(id, |(id, _)| *id).is_err());
        }
        ttls.extend(self.source.all_granted(&ids).await?);
        Ok(ttls)
    }

    /// The users of this version or a later one.
    async fn copy(&self, current: UsersVersion) -> Result<Option<UsersCopy>> {
        let has_changed = self.known.is_some_and(|known| known != current);
        let Some(member) = self.member.as_ref().filter(|_| has_changed) else { return Ok(None) };
        let read = move |db: &Snapshot| {
            users::version(db).ok().filter(|version| *version >= current).zip(Users::read(db).ok()?.pack())
        };
        let Some((version, packed)) = member.read(read).await else { return Ok(None) };
        Ok(Some(UsersCopy { version, packed, revision: self.source.ask().await?.revision }))
    }
}

fn ttl_in(db: &Snapshot, id: i64) -> Option<i64> {
    let row = db.get(bucket::LEASE, &id.to_be_bytes()).ok()??;
    Some(leasepb::Lease::decode(row).ok()?.ttl)
}
