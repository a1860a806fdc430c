//! Appending proposals to the leader's log.

use types::raft::{Entry, EntryKind, data_len};

use super::Leader;
use crate::{Error, LogStore, conf_change::ConfChangeV2, journal::note, message::NO_NODE, raft::core::Core};

impl Leader {
    /// Appends proposed entries and replicates them. A conf change that is not currently allowed is replaced with an
    /// empty entry.
    ///
    /// # Errors
    /// Returns `ProposalDropped` if this node was removed, is transferring its leadership, or has too many
    /// uncommitted entries, and `ConfChange` if a conf change is undecodable.
    pub(super) fn propose<S: LogStore>(
        &mut self,
        core: &mut Core<S>,
        mut entries: Vec<Entry>,
    ) -> Result<(), Error> {
        let id = core.id();
        if !core.tracker.progress.contains_key(&id) {
            return Err(Error::ProposalDropped);
        }
        if self.transferee != NO_NODE {
            note!(
                core.journal,
                Debug,
                "{id:x} [term {}] transfer leadership to {:x} is in progress; dropping proposal",
                core.term,
                self.transferee
            );
            return Err(Error::ProposalDropped);
        }
        if entries.iter().any(|entry| entry.kind != EntryKind::Normal) {
            self.admit_conf_changes(core, &mut entries)?;
        }
        if !self.append(core, entries) {
            return Err(Error::ProposalDropped);
        }
        core.broadcast_append();
        Ok(())
    }

    /// Accepts conf changes that are valid for the active configuration, and remembers the index of the last one.
    fn admit_conf_changes<S: LogStore>(
        &mut self,
        core: &mut Core<S>,
        entries: &mut [Entry],
    ) -> Result<(), Error> {
        let changes: Vec<_> = entries.iter().map(ConfChangeV2::from_entry).collect::<Result<_, _>>()?;
        let first = core.log.last().index + 1;
        for ((index, entry), change) in (first..).zip(entries).zip(changes) {
            let Some(change) = change else { continue };
            match self.misfit(core, &change) {
                Some(why) if core.config.conf_change_validation => {
                    let id = core.id();
                    let active = &core.tracker.config;
                    note!(
                        core.journal,
                        Info,
                        "{id:x} ignoring conf change {change} at config {active}: {why}"
                    );
                    *entry = Entry::default();
                }
                _ => self.pending_conf_index = index,
            }
        }
        Ok(())
    }

    /// The reason why a conf change is not currently allowed, according to the applied entries of this node.
    fn misfit<S: LogStore>(&self, core: &Core<S>, change: &ConfChangeV2) -> Option<String> {
        let applied = core.log.applied();
        let joint = core.tracker.config.voters.is_joint();
        let leaves_joint = change.changes.is_empty();
        if self.pending_conf_index > applied {
            let pending = self.pending_conf_index;
            Some(format!("possible unapplied conf change at index {pending} (applied to {applied})"))
        } else if joint && !leaves_joint {
            Some("must transition out of joint config first".to_string())
        } else if !joint && leaves_joint {
            Some("not in joint state; refusing empty conf change".to_string())
        } else {
            None
        }
    }

    /// Appends entries to the leader's own log. Returns `false` if too much would be uncommitted. Entries
    /// without a payload are always accepted: a new leader's first entry, and the entry that ends a joint
    /// configuration.
    pub(super) fn append<S: LogStore>(&mut self, core: &mut Core<S>, mut entries: Vec<Entry>) -> bool {
        let payload = data_len(&entries);
        let total = self.uncommitted_bytes.saturating_add(payload);
        if self.uncommitted_bytes > 0 && payload > 0 && total > core.config.uncommitted_bytes_max {
            note!(
                core.journal,
                Warn,
                "{:x} appending new entries to log would exceed uncommitted entry size limit; dropping proposal",
                core.id()
            );
            return false;
        }
        self.uncommitted_bytes = total;
        let term = core.term;
        let first = core.log.last().index + 1;
        for (index, entry) in (first..).zip(&mut entries) {
            entry.term = term;
            entry.index = index;
        }
        core.log.append(entries, &mut core.journal);
        core.acknowledge_own_append();
        true
    }

    /// Proposes the empty change that ends a joint configuration. If it is dropped because of a leadership
    /// transfer, it is retried when the next entry is applied.
    pub(super) fn leave_joint<S: LogStore>(&mut self, core: &mut Core<S>) {
        let leave = Entry { kind: EntryKind::ConfChangeV2, ..Entry::default() };
        match self.propose(core, vec![leave]) {
            Ok(()) => note!(
                core.journal,
                Info,
                "initiating automatic transition out of joint configuration {}",
                core.tracker.config
            ),
            Err(error) => note!(
                core.journal,
                Debug,
                "not initiating automatic transition out of joint configuration {}: {error}",
                core.tracker.config
            ),
        }
    }
}
