//! Responses to candidates.

use types::mutant::{self, Mutant};

use super::Raft;
use crate::{EntryId, LogStore, Message, MessageKind, journal::note, message::NO_NODE};

impl<S: LogStore> Raft<S> {
    /// Whether a candidate of a higher term is ignored. That is the case if this node has heard from a leader
    /// within the minimum election timeout, and that leader has not asked for the campaign.
    pub(super) fn ignores_candidate(&mut self, message: &Message) -> bool {
        let core = &self.core;
        let leased = core.config.check_quorum
            && self.leader() != NO_NODE
            && core.election_elapsed < core.config.election_ticks
            && !mutant::is_on(Mutant::EvidenceDeposes);
        if !leased || message.has_transfer_mark() {
            return false;
        }
        let remaining = core.config.election_ticks - core.election_elapsed;
        let verdict = "ignored";
        let at = core.term;
        self.note_verdict(
            message,
            verdict,
            &format_args!("at term {at}: lease is not expired (remaining ticks: {remaining})"),
        );
        true
    }

    /// Grants a vote or pre-vote, if this node has not voted for another member in that term, and the
    /// candidate's log is at least as up-to-date. Learners vote too, because they may already be voters
    /// without knowing it.
    pub(super) fn vote(&mut self, message: &Message) {
        let core = &self.core;
        let free = core.vote == message.from
            || core.vote == NO_NODE && self.leader() == NO_NODE
            || message.kind == MessageKind::PreVote && message.term > core.term;
        let their = EntryId { term: message.log_term, index: message.index };
        let free = free || mutant::is_on(Mutant::VoteTwice);
        let fits = core.log.is_up_to_date(their) || mutant::is_on(Mutant::VoteForStaleLog);
        if !free || !fits {
            return self.refuse_vote(message);
        }
        let term = core.term;
        self.note_verdict(message, "cast", &format_args!("at term {term}"));
        // A granted pre-vote carries the requested term, because the candidate would ignore a response with a lower
        // term.
        let core = &mut self.core;
        let response = Message::new(response_to(message.kind), message.from);
        core.send(Message { term: message.term, ..response });
        if message.kind == MessageKind::Vote {
            core.election_elapsed = 0;
            core.vote = message.from;
        }
    }

    pub(super) fn refuse_vote(&mut self, message: &Message) {
        let term = self.core.term;
        self.note_verdict(message, "rejected", &format_args!("at term {term}"));
        if term == 0 {
            // A new member is still at term 0, which is not valid in a response.
            return;
        }
        let response = Message::new(response_to(message.kind), message.from);
        self.core.send(Message { term, reject: true, ..response });
    }

    fn note_verdict(&mut self, message: &Message, verdict: &str, end: &std::fmt::Arguments<'_>) {
        let core = &mut self.core;
        let id = core.id();
        let vote = core.vote;
        let last = core.log.last();
        let Message { kind, from, log_term, index, .. } = message;
        let preposition = if verdict == "cast" { "for" } else { "from" };
        note!(
            core.journal,
            Info,
            "{id:x} [logterm: {}, index: {}, vote: {vote:x}] {verdict} {kind} {preposition} {from:x} \
             [logterm: {log_term}, index: {index}] {end}",
            last.term,
            last.index
        );
    }
}

fn response_to(kind: MessageKind) -> MessageKind {
    match kind {
        MessageKind::PreVote => MessageKind::PreVoteResp,
        _ => MessageKind::VoteResp,
    }
}
