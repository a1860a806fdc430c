//! Encodes the header fields that nearly all replies have in common.

use crate::hpack::Encoder;

/// Names and values of fields that many replies have.
pub type Fields = &'static [(&'static str, &'static str)];

/// The encoded header blocks of the last reply. The next reply with the same fields reuses them, as long as the
/// client's HPACK table is unchanged.
#[derive(Debug, Default)]
pub(crate) struct Blocks {
    /// The fields, and the state of the encoder's table for which the cached blocks are valid.
    known: Option<([Fields; 2], u64)>,
    head: Vec<u8>,
    tail: Vec<u8>,
}

impl Blocks {
    /// Encodes two blocks: the status 200 with the `head` fields, and the `tail` fields.
    pub(crate) fn encode(&mut self, encoder: &mut Encoder, [head, tail]: [Fields; 2]) -> [&[u8]; 2] {
        let table = encoder.changes();
        let is_known = self.known.is_some_and(|([known_head, known_tail], known_table)| {
            known_table == table && std::ptr::eq(known_head, head) && std::ptr::eq(known_tail, tail)
        });
        if !is_known {
            self.head.clear();
            self.tail.clear();
            encoder.begin(&mut self.head);
            encoder.status(200, &mut self.head);
            head.iter().for_each(|&(name, value)| encoder.known(name, value, &mut self.head));
            tail.iter().for_each(|&(name, value)| encoder.known(name, value, &mut self.tail));
            // Blocks that add a field to the table are not cached: next time, that field is encoded as an index.
            self.known = (encoder.changes() == table).then_some(([head, tail], table));
        }
        [&self.head, &self.tail]
    }
}
