//! Splits a body into JSON values.

use bytes::{Buf, Bytes, BytesMut};

use super::{
    Refused,
    scan::{Scan, Seen},
};

/// Parses the values of a body that arrives in pieces, like Go's stream decoder.
#[derive(Debug)]
pub struct Values {
    /// Received bytes that were not returned yet.
    bytes: BytesMut,
    /// Number of these bytes that were scanned.
    seen: usize,
    /// Number of spaces before the value.
    start: usize,
    scan: Scan,
    /// Size of the returned values that share their allocation with `bytes`.
    returned: usize,
}

impl Default for Values {
    fn default() -> Values {
        Values { bytes: BytesMut::new(), seen: 0, start: 0, scan: Scan::new(), returned: 0 }
    }
}

impl Values {
    /// Adds the next piece of the body.
    pub fn push(&mut self, piece: &[u8]) {
        self.bytes.extend_from_slice(piece);
    }

    /// Number of stored bytes.
    pub fn held(&self) -> usize {
        self.bytes.len()
    }

    /// The next value; `None` if more of the body is needed.
    ///
    /// # Errors
    /// Fails if the next value is invalid. Nothing after it can be read then.
    pub fn next_value(&mut self) -> Result<Option<Bytes>, Refused> {
        while let Some(&byte) = self.bytes.get(self.seen) {
            match self.scan.push(byte)? {
                Seen::Space => self.start = self.seen + 1,
                Seen::Inside => {}
                Seen::Last => return Ok(Some(self.cut(self.seen + 1))),
                Seen::Behind => return Ok(Some(self.cut(self.seen))),
            }
            self.seen += 1;
        }
        if self.start == self.bytes.len() {
            // There is no partial value, so the memory of the previous one is released.
            *self = Values::default();
        }
        Ok(None)
    }

    /// The last value after the end of the body; `None` if there is none.
    ///
    /// # Errors
    /// Fails if the body ends within a value.
    pub fn last_value(&mut self) -> Result<Option<Bytes>, Refused> {
        if let Some(value) = self.next_value()? {
            return Ok(Some(value));
        }
        if self.start == self.bytes.len() {
            return Ok(None);
        }
        if self.scan.may_end() {
            Ok(Some(self.cut(self.bytes.len())))
        } else {
            Err(Refused("unexpected EOF".into()))
        }
    }

    fn cut(&mut self, end: usize) -> Bytes {
        let mut value = self.bytes.split_to(end);
        value.advance(self.start);
        self.returned += end;
        if self.returned > self.bytes.len() {
            // A short rest would keep the whole allocation alive, although `held` does not count it.
            self.bytes = BytesMut::from(&self.bytes[..]);
            self.returned = 0;
        }
        (self.seen, self.start, self.scan) = (0, 0, Scan::new());
        value.freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_the_next_value_does_not_keep_the_last_one_in_memory() {
        let mut values = Values::default();
        values.push(format!("\"{}\"{{", "x".repeat(10_000)).as_bytes());
        let value = values.next_value().unwrap().unwrap();
        assert!(value.is_unique());
        values.push(b"}");
        assert_eq!(values.next_value().unwrap().unwrap(), "{}");
    }
}
