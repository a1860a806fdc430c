//! Entries for followers that are behind the store: see `log::backlog`.

use types::raft::Entry;

use super::RawNode;
use crate::{BacklogStatus, LogStore, log::Backlog, raft::Role};

impl<S: LogStore> RawNode<S> {
    /// The driver promises to supply the entries after `after` for follower `to`, even if the store drops them. That
    /// follower then gets no snapshot for lack of them. The promise ends with the leadership.
    pub fn open_backlog(&mut self, to: u64, after: u64) {
        if let Role::Leader(_) = self.raft.role {
            let core = &mut self.raft.core;
            core.backlogs.insert(to, Backlog::new(&core.log, after));
        }
    }

    /// Takes back the promise for all other followers.
    pub fn retain_backlogs(&mut self, is_kept: impl Fn(u64) -> bool) {
        self.raft.core.backlogs.retain(|to, _| is_kept(*to));
    }

    /// Frees the entries that follower `to` has acknowledged, and tells what it needs; `None` if it has no backlog.
    pub fn poll_backlog(&mut self, to: u64) -> Option<BacklogStatus> {
        let core = &mut self.raft.core;
        let progress = core.tracker().progress.get(&to)?;
        let (matched, is_active) = (progress.matched, progress.recent_active);
        Some(core.backlogs.get_mut(&to)?.release(matched, core.log.first_index(), is_active))
    }

    /// Supplies entries in the order in which they were written, and sends them. Those that were replaced are ignored.
    pub fn extend_backlog(&mut self, to: u64, entries: Vec<Entry>) {
        let core = &mut self.raft.core;
        if let Some(backlog) = core.backlogs.get_mut(&to) {
            backlog.extend(entries);
            core.send_entries(to);
        }
    }
}
