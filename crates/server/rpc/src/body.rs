//! Replies that are encoded in pieces.

use node::{Error, StreamedReply};

use crate::{member::RangeReply, slow};

/// A message of a known length that is read while it is sent.
pub(crate) trait Body {
    /// Its length, and what the log of slow calls says about it.
    fn for_log(&self) -> slow::Reply<'_>;

    /// See [`node::RangeReply::fill`].
    fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> impl Future<Output = Result<(), Error>>;
}

impl Body for RangeReply {
    fn for_log(&self) -> slow::Reply<'_> {
        slow::Reply { bytes: &[], len: self.encoded_len(), count: self.count() }
    }

    fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> impl Future<Output = Result<(), Error>> {
        RangeReply::fill(self, piece, full)
    }
}

impl Body for Box<StreamedReply> {
    fn for_log(&self) -> slow::Reply<'_> {
        slow::Reply { bytes: self.head(), len: self.encoded_len(), count: 0 }
    }

    fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> impl Future<Output = Result<(), Error>> {
        StreamedReply::fill(self, piece, full)
    }
}
