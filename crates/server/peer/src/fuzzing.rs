//! Entry points for `tests/fuzz`: functions that decode bytes as if they came from another member.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use crate::{
    compat, questions, repair, urls,
    wire::{
        Decoded, ENVELOPE_BYTES_MAX, Framed, MESSAGE_BYTES_MAX, MsgAppDecoder, decode_message, parse_head,
    },
};

/// Decodes the stream of appends, fed in pieces of `step` bytes.
pub fn appends(bytes: &[u8], step: usize) {
    let mut decoder = MsgAppDecoder::new(1, 2);
    for piece in bytes.chunks(step.max(1)) {
        decoder.push(piece);
        while let Ok(Some(_)) = decoder.next() {}
    }
}

/// Decodes the stream of all messages other than appends, fed in pieces of `step` bytes.
pub fn messages(bytes: &[u8], step: usize) {
    let mut decoder = Framed::new(MESSAGE_BYTES_MAX);
    for piece in bytes.chunks(step.max(1)) {
        decoder.push(piece);
        while let Ok(Some(_)) = decoder.next() {}
    }
}

/// Decodes the response that carries a stream. Its body is fed in pieces of `step` bytes.
pub fn response(bytes: &[u8], step: usize) {
    let body = bytes.windows(4).position(|end| end == b"\r\n\r\n").map_or(bytes.len(), |end| end + 4);
    if let Ok(Some(mut head)) = parse_head(&bytes[..body]) {
        let _ = bytes[body..].chunks(step.max(1)).try_for_each(|piece| head.body_mut().decode(piece, |_| {}));
    }
}

/// Decodes the message before a snapshot file. Returns the number of remaining bytes, which belong to the
/// file.
#[must_use]
pub fn envelope(bytes: &[u8]) -> Option<usize> {
    let mut decoder = Framed::new(ENVELOPE_BYTES_MAX);
    decoder.push(bytes);
    decoder.next().ok().flatten()?;
    Some(decoder.into_rest().len())
}

/// Decodes a posted message; `None` if it is not a message for raft.
#[must_use]
pub fn message(bytes: &[u8]) -> Option<consensus::Message> {
    match decode_message(Bytes::copy_from_slice(bytes), MESSAGE_BYTES_MAX) {
        Ok(Decoded::Message(message)) => Some(message),
        _ => None,
    }
}

/// Decodes the response to a request other than a raft message. Lines in the form `name: value` are read as headers of
/// a member.
pub fn answer(status: u16, body: &[u8]) {
    if let Ok(status) = StatusCode::from_u16(status) {
        questions::fuzz_answer(status, body);
    }
    let headers: HeaderMap = body
        .split(|byte| *byte == b'\n')
        .filter_map(|line| {
            let colon = line.iter().position(|byte| *byte == b':')?;
            let value = HeaderValue::from_bytes(&line[colon + 1..]).ok()?;
            Some((HeaderName::from_bytes(&line[..colon]).ok()?, value))
        })
        .collect();
    let _ = compat::can_stream(&headers);
    if let Ok(text) = std::str::from_utf8(body) {
        let _ = compat::parse_id(text);
        let _ = urls::Url::parse(text);
    }
}

/// Decodes a request for lost entries.
pub fn repair_question(bytes: &[u8]) {
    let _ = repair::asked(bytes);
}

/// Decodes the answer to such a request.
pub fn repair_answer(bytes: &[u8]) {
    let _ = repair::answered(Bytes::copy_from_slice(bytes));
}
