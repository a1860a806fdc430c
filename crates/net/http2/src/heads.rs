//! Parses request heads (method, path and headers) from HPACK blocks.

use std::{cell::OnceCell, rc::Rc};

use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Uri,
    header::{CONTENT_LENGTH, HOST, TE},
    request::Parts,
    uri::PathAndQuery,
};

use crate::hpack::{Decoder, Field, Malformed, Outline, TIMEOUT};

/// Number of cached heads. An apiserver calls fewer distinct methods than this on one connection.
const KNOWN_MAX: usize = 8;
/// Maximum length of a cached header block, in bytes.
const KNOWN_LEN_MAX: usize = 256;
/// Maximum number of fields, whatever their size. A `HeaderMap` panics when it gets too many.
const FIELDS_MAX: usize = 5000;

/// The head of a request. Requests with identical heads on a connection may share one instance.
#[derive(Debug)]
pub struct Head<T> {
    /// Method, path and fields, except [`crate::Request::timeout`]. The authority becomes the field `host`,
    /// unless that field exists.
    pub parts: Parts,
    /// A value that the owner of the connection has derived from this head, cached with it.
    pub note: OnceCell<T>,
    /// The announced length of the body.
    pub(crate) content_length: Option<u64>,
}

/// Why a head is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The block cannot be decoded, so the connection must end.
    Broken,
    /// The fields are longer than allowed.
    TooLarge,
    /// The request violates RFC 9113, 8.
    Invalid,
}

impl From<Malformed> for Refusal {
    fn from(_: Malformed) -> Refusal {
        Refusal::Broken
    }
}

/// Parses heads, and caches repeated ones.
#[derive(Debug)]
pub(crate) struct Heads<T> {
    decoder: Decoder,
    /// Maximum total size of the header fields, counting 32 extra bytes per field.
    bytes_max: usize,
    known: Vec<Known<T>>,
    /// The index in `known` that is evicted next.
    next: usize,
}

/// A cached head.
#[derive(Debug)]
struct Known<T> {
    /// Its encoded block, and the state of the decoder's table in which the block decodes to this head.
    block: Vec<u8>,
    table: Option<u64>,
    /// The timeout in the block.
    timeout: Option<HeaderValue>,
    /// The numbers of its fields ([`Outline`]), if all are in the table. They identify the head even after
    /// the table has changed.
    numbers: Vec<u64>,
    /// The size of the fields without the timeout.
    size: usize,
    head: Rc<Head<T>>,
}

impl<T> Known<T> {
    fn has(&self, outline: &Outline) -> bool {
        !self.numbers.is_empty() && self.numbers == outline.numbers()
    }
}

impl<T> Heads<T> {
    pub(crate) fn new(bytes_max: usize) -> Heads<T> {
        Heads { decoder: Decoder::default(), bytes_max, known: Vec::new(), next: 0 }
    }

    /// Parses the head in a block. The timeout is returned separately, so that requests with different
    /// timeouts can share a head.
    pub(crate) fn read(&mut self, block: &[u8]) -> Result<(Rc<Head<T>>, Option<HeaderValue>), Refusal> {
        let table = Some(self.decoder.changes());
        if let Some(known) = self.known.iter().find(|known| known.table == table && known.block == block) {
            return Ok((Rc::clone(&known.head), known.timeout.clone()));
        }
        let outline = self.decoder.outline(block);
        if let Some(outline) = &outline
            && let Some(known) = self.known.iter_mut().find(|known| known.has(outline))
        {
            if outline.timeout.is_none() {
                known.block.clear();
                known.block.extend_from_slice(block);
                (known.table, known.timeout) = (table, None);
            }
            let head = Rc::clone(&known.head);
            let size = known.size;
            return Ok((head, self.read_timeout(outline, size)?));
        }
        let mut draft = Draft::default();
        let mut size = 0;
        let mut count = 0;
        let bytes_max = self.bytes_max;
        self.decoder.read(block, |field| {
            size += field.size();
            count += 1;
            if size <= bytes_max && count <= FIELDS_MAX {
                draft.take(field);
            }
        })?;
        if size > bytes_max || count > FIELDS_MAX {
            return Err(Refusal::TooLarge);
        }
        let timeout = draft.timeout.take();
        let head = Rc::new(draft.finish().ok_or(Refusal::Invalid)?);
        let table = table.filter(|table| *table == self.decoder.changes());
        if block.len() <= KNOWN_LEN_MAX && (table.is_some() || outline.is_some()) {
            let outline = outline.unwrap_or_default();
            self.remember(Known {
                block: block.to_vec(),
                table,
                timeout: timeout.clone(),
                numbers: outline.numbers().to_vec(),
                size: size - outline.timeout.map_or(0, |(field, _)| field.size()),
                head: Rc::clone(&head),
            });
        }
        Ok((head, timeout))
    }

    /// Reads the timeout of a request whose head is cached. `size` is the size of the request's other fields.
    fn read_timeout(&mut self, outline: &Outline, size: usize) -> Result<Option<HeaderValue>, Refusal> {
        let Some((field, enters)) = &outline.timeout else { return Ok(None) };
        if *enters {
            self.decoder.insert(field.clone());
        }
        if size + field.size() > self.bytes_max {
            return Err(Refusal::TooLarge);
        }
        HeaderValue::from_maybe_shared(field.value.clone()).map(Some).map_err(|_| Refusal::Invalid)
    }

    fn remember(&mut self, entry: Known<T>) {
        if self.known.len() < KNOWN_MAX {
            self.known.push(entry);
        } else {
            self.known[self.next] = entry;
            self.next = (self.next + 1) % KNOWN_MAX;
        }
    }

    /// Decodes trailers, to keep the HPACK table in sync. Returns whether they are valid.
    pub(crate) fn read_trailers(&mut self, block: &[u8]) -> Result<bool, Malformed> {
        let mut valid = true;
        self.decoder.read(block, |field| valid &= !field.name.starts_with(b":"))?;
        Ok(valid)
    }
}

/// A head that is being parsed.
#[derive(Default)]
struct Draft {
    method: Option<Bytes>,
    scheme: Option<Bytes>,
    authority: Option<Bytes>,
    path: Option<Bytes>,
    timeout: Option<HeaderValue>,
    headers: HeaderMap,
    invalid: bool,
}

impl Draft {
    fn take(&mut self, Field { name, value }: Field) {
        if name.starts_with(b":") {
            let slot = match &name[..] {
                b":method" => &mut self.method,
                b":scheme" => &mut self.scheme,
                b":authority" => &mut self.authority,
                b":path" => &mut self.path,
                _ => return self.invalid = true,
            };
            // Each pseudo-header may occur only once, and before all other fields.
            let is_late = !self.headers.is_empty() || self.timeout.is_some();
            self.invalid |= slot.replace(value).is_some() || is_late;
            return;
        }
        let (Ok(name), Ok(value)) =
            (HeaderName::from_lowercase(&name), HeaderValue::from_maybe_shared(value))
        else {
            return self.invalid = true;
        };
        if name == TIMEOUT && self.timeout.is_none() {
            self.timeout = Some(value);
            return;
        }
        self.invalid |= match name.as_str() {
            // These fields belong to HTTP/1.1 connections.
            "connection" | "keep-alive" | "proxy-connection" | "transfer-encoding" | "upgrade" => true,
            _ => name == TE && value != "trailers",
        };
        self.headers.append(name, value);
    }

    fn finish<T>(self) -> Option<Head<T>> {
        let Draft { method, scheme, authority, path, mut headers, invalid, .. } = self;
        let path = path.filter(|path| path.starts_with(b"/") || &path[..] == b"*")?;
        if invalid || scheme.is_none() {
            return None;
        }
        let length = match headers.get(CONTENT_LENGTH) {
            Some(value) => Some(value.to_str().ok()?.parse().ok()?),
            None => None,
        };
        // An invalid authority is ignored, as in Go's server: etcdctl 3.4 sends a complete URL.
        if let Some(host) = authority.and_then(|host| HeaderValue::from_maybe_shared(host).ok()) {
            headers.entry(HOST).or_insert(host);
        }
        let mut parts = Request::new(()).into_parts().0;
        parts.method = Method::from_bytes(&method?).ok()?;
        parts.uri = Uri::from(PathAndQuery::from_maybe_shared(path).ok()?);
        parts.version = http::Version::HTTP_2;
        parts.headers = headers;
        Some(Head { parts, note: OnceCell::new(), content_length: length })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::hpack::Encoder;

    fn block(fields: &[(&str, &str)]) -> Vec<u8> {
        let mut encoder = Encoder::default();
        let mut out = Vec::new();
        fields.iter().for_each(|(name, value)| encoder.field(name.as_bytes(), value.as_bytes(), &mut out));
        out
    }

    const POST: [(&str, &str); 3] = [(":method", "POST"), (":scheme", "http"), (":path", "/a.B/C?d")];

    fn read(more: &[(&str, &str)]) -> Result<Rc<Head<()>>, Refusal> {
        Heads::new(1000).read(&block(&[&POST, more].concat())).map(|(head, _)| head)
    }

    #[test]
    fn the_number_of_fields_is_limited() {
        let names: Vec<String> = (0..30_000).map(|number| format!("x{number}")).collect();
        let read = |count: usize| {
            let more = names[..count].iter().map(|name| (name.as_str(), ""));
            let fields: Vec<(&str, &str)> = POST.into_iter().chain(more).collect();
            Heads::<()>::new(2 << 20).read(&block(&fields)).map(drop)
        };
        assert_eq!((read(FIELDS_MAX - POST.len()), read(names.len())), (Ok(()), Err(Refusal::TooLarge)));
    }

    #[test]
    fn a_head() {
        let head = read(&[(":authority", "http://h:1"), ("x", "1"), ("x", "2"), ("te", "trailers")]).unwrap();
        let Parts { method, uri, headers, .. } = &head.parts;
        assert_eq!((method.as_str(), uri.path(), uri.query()), ("POST", "/a.B/C", Some("d")));
        assert_eq!(headers.get_all("x").iter().collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!(headers["host"], "http://h:1");
        assert_eq!(read(&[("content-length", "17")]).unwrap().content_length, Some(17));
    }

    #[test]
    fn invalid_heads_are_refused() {
        let invalid: [&[(&str, &str)]; 9] = [
            &[("Upper", "x")],
            &[(":method", "POST")],
            &[(":status", "200")],
            &[("x", "1"), (":authority", "h")],
            &[("connection", "close")],
            &[("te", "gzip")],
            &[("content-length", "many")],
            &[("x", "a\nb")],
            &[("", "x")],
        ];
        for more in invalid {
            assert_eq!(read(more).err(), Some(Refusal::Invalid), "{more:?}");
        }
        for missing in 0..POST.len() {
            let mut fields = POST.to_vec();
            fields.remove(missing);
            assert_eq!(Heads::<()>::new(1000).read(&block(&fields)).err(), Some(Refusal::Invalid));
        }
        assert_eq!(read(&[("x", &"y".repeat(1000))]).err(), Some(Refusal::TooLarge));
        assert_eq!(Heads::<()>::new(1000).read(&[0x80]).err(), Some(Refusal::Broken));
    }

    #[test]
    fn repeated_heads_are_shared_until_their_meaning_changes() {
        let mut heads = Heads::<u8>::new(1000);
        // A path is added to the table, where it then has index 62.
        heads.read(b"\x83\x86\x44\x02/a").unwrap();
        let mut read = |block: &[u8]| heads.read(block).unwrap();
        read(b"\x83\x86\xbe").0.note.set(7).unwrap();
        assert_eq!(read(b"\x83\x86\xbe").0.note.get(), Some(&7));
        // Another path takes that index.
        read(b"\x83\x86\x44\x02/b");
        let later = read(b"\x83\x86\xbe").0;
        assert_eq!((later.parts.uri.path(), later.note.get()), ("/b", None));
        assert_eq!(read(b"\x83\x86\xbf").0.note.get(), Some(&7));
        // Fields that are not in the table are recognised, too.
        let literal = [&b"\x83\x86\x04\x02/c"[..], b"\x00\x0cgrpc-timeout\x025S"].concat();
        read(&literal).0.note.set(9).unwrap();
        let (later, timeout) = read(&literal);
        assert_eq!((later.note.get(), timeout.unwrap().to_str().unwrap()), (Some(&9), "5S"));
        // The timeout is not part of the head.
        read(b"\x83\x86\xbf\x40\x0cgrpc-timeout\x025S").0.note.set(8).unwrap();
        let (later, timeout) = read(b"\x83\x86\xc0\x7e\x024S");
        assert_eq!((later.note.get(), timeout.unwrap().to_str().unwrap()), (Some(&8), "4S"));
        assert!(later.parts.headers.is_empty());
        assert_eq!(read(b"\x83\x86\xc1\xbe").1.unwrap(), "4S");
    }

    #[test]
    fn tokens_after_a_timeout_are_told_apart() {
        let mut heads = Heads::<()>::new(1000);
        let mut token = |rest: &[u8]| {
            let (head, _) = heads.read(&[&b"\x83\x86\x84"[..], rest].concat()).unwrap();
            head.parts.headers["token"].clone()
        };
        assert_eq!(token(b"\x40\x05token\x01a"), "a");
        assert_eq!(token(b"\x7e\x01b"), "b");
        // The timeout enters the table before the token is looked up. Later blocks refer to it by index.
        assert_eq!(token(b"\x40\x0cgrpc-timeout\x025S\xbf"), "b");
        assert_eq!(token(b"\xbe\xc0"), "a");
        assert_eq!(token(b"\xbe\xbf"), "b");
    }

    proptest! {
            /// The cache never returns a head whose fields differ from those in the request's block.
            #[test]
            fn heads_are_those_of_their_blocks(
                blocks in prop::collection::vec(prop::collection::vec((0..4, 0..8u8, 0..3usize, b'0'..b'3'), 0..5), 1..40),
                small_table in any::<bool>(),
            ) {
    let mut heads = Heads::<()>::new(1000);
    let mut decoder = Decoder::default();
                // A table of 128 bytes has room for two entries.
                let (start, room): (&[u8], _) = if small_table { (b"\x3f\x61", 2) } else { (b"", 8) };
                decoder.read(start, drop).unwrap();
                heads.read_trailers(start).unwrap();
                let mut entries = 0;
                for fields in blocks {
                    let mut block = b"\x83\x86\x84".to_vec();
                    for (kind, at, name, value) in fields {
                        let slot = at % entries.clamp(1, room);
                        match kind {
                            0 | 1 if entries > 0 => block.push(0xbe + slot),
                            2 if entries > 0 => block.extend([0x7e, 1, value]),
                            _ => {
                                let name = ["token", "grpc-timeout", "a"][name];
                                block.extend([0x40, name.len() as u8]);
                                block.extend_from_slice(name.as_bytes());
                                block.extend([1, value]);
                            }
                        }
                        entries += u8::from(block[block.len() - 1] == value && entries < room);
                    }
                    let mut expected = Vec::new();
                    decoder.read(&block, |field| expected.push((field.name, field.value))).unwrap();
                    let (head, timeout) = heads.read(&block).unwrap();
                    let mut found: Vec<_> =
                        head.parts.headers.iter().map(|(name, value)| (name.as_str().as_bytes(), value.as_bytes())).collect();
                    found.extend(timeout.iter().map(|value| (&b"grpc-timeout"[..], value.as_bytes())));
                    let mut expected: Vec<_> = expected[3..].iter().map(|(name, value)| (&name[..], &value[..])).collect();
                    // The order of different names does not matter.
                    found.sort_unstable();
                    expected.sort_unstable();
                    prop_assert_eq!(found, expected);
                }
            }
        }

    #[test]
    fn timeouts_count_towards_the_limit() {
        let mut heads = Heads::<u8>::new(200);
        for (len, fits) in [(2, true), (2, true), (40, false), (2, true)] {
            let block = [&b"\x83\x86\x84\x00\x0cgrpc-timeout"[..], &[len], &vec![b'9'; len.into()]].concat();
            assert_eq!(heads.read(&block).err(), (!fits).then_some(Refusal::TooLarge), "{len}");
        }
    }
}
