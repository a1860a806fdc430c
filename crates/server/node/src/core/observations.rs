//! Reports to the recorder of events what the core sees.

use bytes::Bytes;
use consensus::{Message, MessageKind};

use crate::{
    api::events::{Cause, HAND_OVERS, Observation},
    core::{contact::Contact, local::Local},
};

/// Records the event that follows from an observation, if there is one.
pub(crate) fn observe(observation: Observation, local: &Local) {
    local.summary.events().lock().observe(observation, local.member_id, local.now, || local.clock.unix_ms());
}

/// Must be called regularly. Notices members that come and go.
pub(crate) fn observe_members(contact: Contact<'_>) {
    let local = contact.local;
    let others = || contact.cluster.members().map(|member| member.id).filter(|id| *id != local.member_id);
    local.summary.events().lock().connected.retain(|id, _| others().any(|other| other == *id));
    others().for_each(|id| observe(Observation::Connected(id, contact.is_connected(id)), local));
}

/// Adds the cause of a hand-over to the message that asks the successor to campaign.
pub(crate) fn explain_hand_over(messages: &mut [Message], local: &Local) {
    for message in messages.iter_mut().filter(|message| message.kind == MessageKind::TimeoutNow) {
        let mark = local.summary.events().lock().cause(local.now).and_then(Cause::hand_over_mark);
        message.context = Bytes::from_static(mark.unwrap_or_default());
    }
}

/// Notices that the leader asks this member to take over.
pub(crate) fn observe_message(message: &Message, local: &Local) {
    if message.kind == MessageKind::TimeoutNow {
        observe(Observation::LeaderEnds(hand_over_cause(message)), local);
    }
}

/// The reason in a message that asks this member to take over.
pub(super) fn hand_over_cause(message: &Message) -> Cause {
    let known = HAND_OVERS.iter().find(|(_, mark)| message.context == *mark);
    known.map_or(Cause::HandedOver, |(cause, _)| *cause)
}
