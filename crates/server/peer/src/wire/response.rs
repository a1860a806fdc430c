//! The HTTP/1.1 response that carries a stream: its headers, and the framing of its body (RFC 9112, 6.3 and 7.1).
//! Hyper's decoder only works within a hyper connection, which `download` avoids for speed. The tests compare this
//! decoder with hyper's.

use std::io;

use http::{
    HeaderName, HeaderValue, Response, StatusCode,
    header::{CONTENT_LENGTH, TRANSFER_ENCODING},
};
use httparse::Status;

/// Maximum size of the response headers, and of a chunk size line, in bytes.
pub(crate) const HEAD_BYTES_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 100;

fn invalid(what: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("invalid HTTP response: {}", what.to_string()))
}

/// Parses the bytes up to the end of the headers; `None` if they are not complete yet.
pub(crate) fn parse_head(bytes: &[u8]) -> io::Result<Option<Response<Framing>>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Response::new(&mut headers);
    if parsed.parse(bytes).map_err(invalid)?.is_partial() {
        return if bytes.len() < HEAD_BYTES_MAX {
            Ok(None)
        } else {
            Err(invalid("its headers are too long"))
        };
    }
    let mut head = Response::new(());
    *head.status_mut() = StatusCode::from_u16(parsed.code.unwrap_or(0)).map_err(invalid)?;
    for header in &*parsed.headers {
        let name = HeaderName::from_bytes(header.name.as_bytes()).map_err(invalid)?;
        head.headers_mut().append(name, HeaderValue::from_bytes(header.value).map_err(invalid)?);
    }
    if head.headers().contains_key(TRANSFER_ENCODING) {
        head.headers_mut().remove(CONTENT_LENGTH);
    }
    let values = |name| head.headers().get_all(name).iter().collect::<Vec<_>>();
    let framing = match (&values(TRANSFER_ENCODING)[..], &values(CONTENT_LENGTH)[..]) {
        _ if matches!(head.status(), StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED) => Framing::Rest(0),
        // HTTP/1.0 has no chunks.
        ([.., coding], _)
            if coding.as_bytes().eq_ignore_ascii_case(b"chunked") && parsed.version == Some(1) =>
        {
            Framing::Size(Vec::new())
        }
        ([.., coding], _) => return Err(invalid(format!("unsupported transfer encoding {coding:?}"))),
        ([], [length]) if length.as_bytes().iter().all(u8::is_ascii_digit) => {
            Framing::Rest(length.to_str().map_err(invalid)?.parse().map_err(invalid)?)
        }
        ([], []) => Framing::UntilClosed,
        ([], _) => return Err(invalid("its length is not a single number")),
    };
    Ok(Some(head.map(|()| framing)))
}

/// The part of a body that the decoder expects next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// A chunk size line. Holds the bytes received so far.
    Size(Vec<u8>),
    /// This many bytes of a chunk, at least one.
    Chunk(u64),
    /// The remaining bytes of the CRLF after a chunk.
    ChunkEnd(&'static [u8]),
    /// This many bytes, and then the end. Trailers are not read.
    Rest(u64),
    /// Content, until the connection is closed.
    UntilClosed,
}

impl Framing {
    pub(crate) fn has_ended(&self) -> bool {
        *self == Framing::Rest(0)
    }

    /// Strips the framing from `bytes` and passes the content to `take`. Bytes after the end are ignored.
    pub(crate) fn decode(&mut self, mut bytes: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<()> {
        while !bytes.is_empty() && !self.has_ended() {
            let used = match self {
                Framing::Size(line) => {
                    let end = bytes.iter().position(|byte| *byte == b'\n');
                    let used = end.map_or(bytes.len(), |end| end + 1);
                    if line.len() + used > HEAD_BYTES_MAX {
                        return Err(invalid("a chunk size line is too long"));
                    }
                    // The line nearly always arrives in one piece, which needs no copy.
                    if end.is_none() || !line.is_empty() {
                        line.extend_from_slice(&bytes[..used]);
                    }
                    if end.is_some() {
                        *self = after_size(if line.is_empty() { &bytes[..used] } else { line })?;
                    }
                    used
                }
                Framing::Chunk(left) | Framing::Rest(left) => {
                    let used = usize::try_from(*left).map_or(bytes.len(), |left| left.min(bytes.len()));
                    take(&bytes[..used]);
                    *left -= used as u64;
                    if *self == Framing::Chunk(0) {
                        *self = Framing::ChunkEnd(b"\r\n");
                    }
                    used
                }
                Framing::ChunkEnd(left) => {
                    let rest = left.strip_prefix(&bytes[..1]);
                    *self = match rest.ok_or_else(|| invalid("a chunk is longer than its size"))? {
                        [] => Framing::Size(Vec::new()),
                        rest => Framing::ChunkEnd(rest),
                    };
                    1
                }
                Framing::UntilClosed => {
                    take(bytes);
                    bytes.len()
                }
            };
            bytes = &bytes[used..];
        }
        Ok(())
    }
}

fn after_size(line: &[u8]) -> io::Result<Framing> {
    match httparse::parse_chunk_size(line) {
        // The parser treats an empty size as 0.
        Ok(Status::Complete((_, 0))) if line.starts_with(b"0") => Ok(Framing::Rest(0)),
        Ok(Status::Complete((_, size @ 1..))) => Ok(Framing::Chunk(size)),
        _ => Err(invalid("the size of a chunk is not a number")),
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use http_body_util::BodyExt;
    use hyper_util::rt::TokioIo;
    use proptest::prelude::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

    /// The content of a body that arrives in pieces of `step` bytes; `None` if it is invalid or incomplete.
    fn content(head: &str, body: &[u8], step: usize) -> Option<Vec<u8>> {
        let mut framing = parse_head(head.as_bytes()).ok()??.into_body();
        let mut content = Vec::new();
        for piece in body.chunks(step) {
            framing.decode(piece, |bytes| content.extend_from_slice(bytes)).ok()?;
        }
        (framing.has_ended() || framing == Framing::UntilClosed).then_some(content)
    }

    async fn read_by_hyper(head: &str, body: &[u8]) -> Option<(StatusCode, HeaderMap, Vec<u8>)> {
        let (client, mut server) = tokio::io::duplex(1 << 16);
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(client)).await.ok()?;
        tokio::spawn(connection);
        let response = sender.send_request(http::Request::new(String::new()));
        server.read_u8().await.unwrap();
        server.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
        server.shutdown().await.unwrap();
        let (head, body) = response.await.ok()?.into_parts();
        Some((head.status, head.headers, body.collect().await.ok()?.to_bytes().to_vec()))
    }

    fn compare_with_hyper(head: &str, body: &[u8], step: usize) {
        let parsed = parse_head(head.as_bytes()).ok().flatten().map(|head| head.into_parts().0);
        let ours =
            parsed.zip(content(head, body, step)).map(|(head, body)| (head.status, head.headers, body));
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert_eq!(ours, runtime.block_on(read_by_hyper(head, body)), "{head}{}", body.escape_ascii());
    }

    /// Valid and invalid status lines. The tests omit input that only hyper accepts and no member sends: a status
    /// below 200, a transfer encoding other than chunked, and a duplicate `Content-Length`.
    const STATUS_LINE: &str = "HTTP/1\\.[01112] (200|204|304|412|999|20|2000)( OK| |)\r?\n";
    const HEADERS: [&str; 9] = [
        "Content-Length: 3\r\n",
        "content-length:00 \n",
        "Content-Length: 99\r\n",
        "Content-Length: +2\r\n",
        "Transfer-Encoding: Chunked\r\n",
        "X-Server-Version:\t3.7.0\r\nX-Server-Version: \u{e9}\r\n",
        "Empty:\r\n",
        "Space : before\r\n",
        " folded\r\n",
    ];

    /// Valid and invalid chunks.
    const CHUNKS: [&str; 12] = [
        "1\r\na\r\n",
        "A\r\n0\r\n\r\n56789\r\n",
        "00b\r\nhello world\r\n",
        "2;name=value\r\nbc\r\n",
        "1 \r\nd\r\n",
        "1\r\ntoo long\r\n",
        "1\ne\r\n",
        "1\r\nf\n",
        "\r\n",
        "-1\r\ng\r\n",
        "0x1\r\nh\r\n",
        "10000000000000001\r\ni\r\n",
    ];

    proptest! {
        #[test]
        fn chunks_are_read_as_hyper_reads_them(
            chunks in prop::collection::vec(prop_oneof![4 => 0..5usize, 1 => 5..CHUNKS.len()], 0..5),
            is_complete: bool,
            step in 1..40usize,
        ) {
            let end = if is_complete { "0\r\n\r\n" } else { "" };
            let body: String = chunks.iter().map(|chunk| CHUNKS[*chunk]).chain([end]).collect();
            compare_with_hyper(CHUNKED, body.as_bytes(), step);
        }

        #[test]
        fn heads_are_read_as_hyper_reads_them(
            line in STATUS_LINE,
            headers in prop::sample::subsequence(&HEADERS, 0..3).prop_shuffle(),
        ) {
            compare_with_hyper(&format!("{line}{}\r\n", headers.concat()), b"1\r\na\r\n0\r\n\r\n", 4);
        }
    }

    #[test]
    fn the_head_says_where_the_body_ends() {
        let with = |header: &str| content(&format!("HTTP/1.1 412 No\r\n{header}\r\n\r\n"), b"abcde", 2);
        assert_eq!(with("Content-Length: 3").unwrap(), b"abc");
        assert_eq!(with("Content-Length: 0").unwrap(), b"");
        assert_eq!(with("Connection: close").unwrap(), b"abcde");
        for header in ["Content-Length: 6", "Content-Length: -1", "Transfer-Encoding: gzip", "no colon"] {
            assert_eq!(with(header), None, "{header}");
        }
    }

    #[test]
    fn heads_and_lines_are_limited() {
        let endless = format!("HTTP/1.1 200 OK\r\nName: {}", "x".repeat(HEAD_BYTES_MAX));
        assert!(parse_head(&endless.as_bytes()[..100]).unwrap().is_none());
        assert!(parse_head(endless.as_bytes()).is_err());
        let mut framing = Framing::Size(Vec::new());
        framing.decode(&[b'0'; HEAD_BYTES_MAX], |_| {}).unwrap();
        assert!(framing.decode(b"0", |_| {}).is_err());
    }
}
