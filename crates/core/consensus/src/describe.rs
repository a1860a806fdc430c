//! Short descriptions of messages, entries and states, in the same format as etcd.

use std::fmt::{self, Write};

use types::raft::{ConfState, Entry, EntryKind, HardState, Snapshot};

use crate::{Message, conf_change::ConfChangeV2, message::NO_NODE};

/// Formats a hard state: `Term:1 Vote:2 Commit:3`, without the vote if there is none.
pub fn hard_state(state: &HardState) -> String {
    match state.vote {
        NO_NODE => format!("Term:{} Commit:{}", state.term, state.commit),
        vote => format!("Term:{} Vote:{vote} Commit:{}", state.term, state.commit),
    }
}

/// Formats a conf state with all its lists.
pub fn conf_state(state: &ConfState) -> String {
    format!(
        "Voters:{} VotersOutgoing:{} Learners:{} LearnersNext:{} AutoLeave:{}",
        list(&state.voters),
        list(&state.voters_outgoing),
        list(&state.learners),
        list(&state.learners_next),
        state.auto_leave
    )
}

fn list(ids: &[u64]) -> String {
    let words: Vec<String> = ids.iter().map(u64::to_string).collect();
    format!("[{}]", words.join(" "))
}

/// Formats the position and the configuration of a snapshot.
pub fn snapshot(snapshot: &Snapshot) -> String {
    let meta = &snapshot.meta;
    format!("Index:{} Term:{} ConfState:{}", meta.index, meta.term, conf_state(&meta.conf_state))
}

/// Formats an entry: `term/index type payload`. The payload of a normal entry is quoted, and that of a conf
/// change is the list of its steps.
pub fn entry(entry: &Entry) -> String {
    let (name, payload) = match entry.kind {
        EntryKind::Normal => ("EntryNormal", golang::quote_bytes(&entry.data)),
        EntryKind::ConfChange => ("EntryConfChange", steps(entry)),
        EntryKind::ConfChangeV2 => ("EntryConfChangeV2", steps(entry)),
    };
    let gap = if payload.is_empty() { "" } else { " " };
    format!("{}/{} {name}{gap}{payload}", entry.term, entry.index)
}

fn steps(entry: &Entry) -> String {
    match ConfChangeV2::from_entry(entry) {
        Ok(change) => {
            let steps = change.into_iter().flat_map(|change| change.changes);
            steps.map(|step| step.to_string()).collect::<Vec<_>>().join(" ")
        }
        Err(error) => error.to_string(),
    }
}

/// Formats a message on one line. Several entries, or a snapshot, follow on lines of their own that start
/// with `indent`.
pub fn message(message: &Message, indent: &str) -> String {
    let mut out = String::new();
    write_message(&mut out, message, indent).expect("writing to a string cannot fail");
    out
}

fn write_message(out: &mut String, message: &Message, indent: &str) -> fmt::Result {
    let Message { kind, term, log_term, index, .. } = message;
    let from = member(message.from);
    let to = member(message.to);
    write!(out, "{indent}{from}->{to} {kind} Term:{term} Log:{log_term}/{index}")?;
    if message.reject {
        write!(out, " Rejected (Hint: {})", message.reject_hint)?;
    }
    if message.commit != 0 {
        write!(out, " Commit:{}", message.commit)?;
    }
    out.push_str(&entries_field(&message.entries, indent));
    if let Some(inner) = &message.snapshot
        && inner.meta.index != 0
    {
        write!(out, "\n{indent}  Snapshot: {}", snapshot(inner))?;
    }
    Ok(())
}

/// Formats entries as the part ` Entries:[...]` of a message; empty without entries.
pub fn entries_field(entries: &[Entry], indent: &str) -> String {
    match entries {
        [] => String::new(),
        [one] => format!(" Entries:[{}]", entry(one)),
        many => {
            let lines: String = many.iter().map(|one| format!("\n{indent}  {}", entry(one))).collect();
            format!(" Entries:[{lines}\n{indent}]")
        }
    }
}

fn member(id: u64) -> String {
    match id {
        NO_NODE => "None".to_string(),
        id => format!("{id:x}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn an_undecodable_conf_change_is_described_by_its_error() {
        let broken =
            Entry { kind: EntryKind::ConfChange, data: Bytes::from_static(b"\x10"), ..Entry::default() };
        assert_eq!(entry(&broken), "0/0 EntryConfChange undecodable conf change: unexpected end");
    }
}
