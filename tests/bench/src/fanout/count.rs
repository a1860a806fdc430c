//! Counts the events in watch replies as they arrive, in pieces of any length. Nothing is copied or decoded, because the
//! generator must cost less than the server.

use anyhow::{Context, Result, bail};
use prost::encoding::decode_varint;

use crate::client::PREFIX;

/// Fields of `WatchResponse`: number and wire type.
const CREATED: u8 = 3 << 3;
const CANCELED: u8 = 4 << 3;
const EVENTS: u8 = 11 << 3 | LEN;
/// The wire types, in the lowest three bits.
const VARINT: u8 = 0;
const LEN: u8 = 2;

/// Counts of the messages and events received on a stream.
#[derive(Debug, Default)]
pub(super) struct Count {
    pub(super) messages: u64,
    pub(super) created: usize,
    pub(super) canceled: bool,
    pub(super) events: u64,
    /// The beginning of a prefix or field, when the rest has not arrived.
    partial: Vec<u8>,
    /// Bytes until the next prefix or field.
    skipped: usize,
    /// Bytes from there to the end of the message.
    left: usize,
}

impl Count {
    /// Parses the next bytes of the stream and updates the counts.
    pub(super) fn feed(&mut self, mut bytes: &[u8]) -> Result<()> {
        loop {
            let skipped = self.skipped.min(bytes.len());
            self.skipped -= skipped;
            bytes = &bytes[skipped..];
            if bytes.is_empty() {
                return Ok(());
            }
            if self.partial.is_empty() {
                match self.item(bytes)? {
                    Some(taken) => bytes = &bytes[taken..],
                    None => {
                        self.partial.extend_from_slice(bytes);
                        return Ok(());
                    }
                }
            } else {
                self.partial.push(bytes[0]);
                bytes = &bytes[1..];
                let partial = std::mem::take(&mut self.partial);
                if self.item(&partial)?.is_none() {
                    self.partial = partial;
                }
            }
        }
    }

    /// Reads the prefix of a message, or a field up to its content. Returns the number of bytes, or `None` if
    /// more bytes are needed.
    fn item(&mut self, bytes: &[u8]) -> Result<Option<usize>> {
        if self.left == 0 {
            let Some([_, a, b, c, d]) = bytes.first_chunk::<PREFIX>() else { return Ok(None) };
            self.left = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
            self.messages += 1;
            return Ok(Some(PREFIX));
        }
        let tag = bytes[0];
        let mut rest = &bytes[1..];
        let Ok(number) = decode_varint(&mut rest) else { return Ok(None) };
        match tag {
            CREATED => self.created += 1,
            CANCELED => self.canceled = true,
            EVENTS => self.events += 1,
            _ => {}
        }
        match tag & 7 {
            VARINT => {}
            LEN => self.skipped = usize::try_from(number)?,
            other => bail!("a watch reply with the wire type {other}"),
        }
        let field = bytes.len() - rest.len();
        self.left = self.left.checked_sub(field + self.skipped).context("a field exceeds its watch reply")?;
        Ok(Some(field))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::{
        etcdserverpb::{ResponseHeader, WatchResponse},
        mvccpb::{Event, KeyValue},
    };

    use super::*;

    #[test]
    fn events_are_counted_however_the_bytes_are_split() {
        let header = Some(ResponseHeader { revision: 7, member_id: u64::MAX, ..ResponseHeader::default() });
        let event = |len| {
            let kv = KeyValue { value: vec![b'v'; len].into(), ..KeyValue::default() };
            Event { kv: Some(kv), ..Event::default() }
        };
        let created = WatchResponse { header, created: true, watch_id: 300, ..WatchResponse::default() };
        let events = WatchResponse {
            header,
            events: vec![event(0), event(100), event(300)],
            ..WatchResponse::default()
        };
        let mut bytes = Vec::new();
        for reply in [&created, &events, &WatchResponse::default(), &events] {
            let reply = reply.encode_to_vec();
            bytes.push(0);
            bytes.extend_from_slice(&(reply.len() as u32).to_be_bytes());
            bytes.extend_from_slice(&reply);
        }
        for step in 1..=bytes.len() {
            let mut count = Count::default();
            bytes.chunks(step).for_each(|part| count.feed(part).unwrap());
            assert_eq!((count.messages, count.created, count.events), (4, 1, 6), "step {step}");
            assert!(!count.canceled);
        }
        let canceled = WatchResponse { canceled: true, ..WatchResponse::default() }.encode_to_vec();
        let mut count = Count::default();
        count.feed(&[0, 0, 0, 0, canceled.len() as u8]).unwrap();
        count.feed(&canceled).unwrap();
        assert!(count.canceled);
    }
}
