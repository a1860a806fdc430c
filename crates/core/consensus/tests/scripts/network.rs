//! Simulates lost messages, as requested by a scenario.

use crate::scripts::describe::InFlight;

/// A network that loses nothing by default.
#[derive(Debug, Default)]
pub(crate) struct Network {
    /// Nodes that can only reach each other. Empty if there is no partition.
    island: Vec<u64>,
    /// Messages of this kind to this node are lost.
    lossy: Vec<(String, u64)>,
}

impl Network {
    /// Disconnects these nodes from all others. Replaces an earlier partition.
    pub(crate) fn split(&mut self, island: Vec<u64>) {
        self.island = island;
    }

    /// Drops all messages of one kind to one node.
    pub(crate) fn lose(&mut self, kind: &str, to: u64) {
        self.lossy.push((kind.to_string(), to));
    }

    /// Ends the partition, and stops dropping messages.
    pub(crate) fn heal(&mut self) {
        *self = Network::default();
    }

    pub(crate) fn delivers(&self, one: &InFlight) -> bool {
        let InFlight::Message(message) = one else { return true };
        let is_cut = self.island.contains(&message.from) != self.island.contains(&message.to);
        let is_lost = self.lossy.iter().any(|(kind, to)| *to == message.to && *kind == one.kind());
        one.is_local() || !is_cut && !is_lost
    }
}
