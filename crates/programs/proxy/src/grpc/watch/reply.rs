//! Decodes etcd's replies on a watch stream, as far as necessary. Events stay encoded unless a watcher needs
//! only some of them.

use bytes::{Buf, Bytes, BytesMut};
use prost::{
    DecodeError, Message,
    encoding::{DecodeContext, decode_key, decode_varint, message, skip_field},
};
use proto::{
    etcdserverpb::WatchResponse,
    mvccpb::{Event, event::EventType},
};

use crate::grpc::namespace::Namespace;

/// Field number of `WatchResponse.events`.
const EVENTS: u32 = 11;

/// A reply, split into its head and its events.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) head: WatchResponse,
    pub(crate) events: Option<Events>,
}

/// The events of one reply, at least one.
#[derive(Debug)]
pub(crate) struct Events {
    /// Fields of a `WatchResponse`, one for each event.
    fields: Bytes,
    /// Revision of the first event.
    pub(crate) first: i64,
    /// Revision of the last event.
    pub(crate) last: i64,
    /// Cached encodings of views that do not contain all events.
    views: Vec<(View, Bytes)>,
}

/// The events that a watcher gets, and their form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct View {
    /// First revision to include.
    pub(crate) from: i64,
    pub(crate) no_puts: bool,
    pub(crate) no_deletes: bool,
    /// Whether to leave out the previous key-value pairs.
    pub(crate) no_prev: bool,
}

impl Reply {
    /// # Errors
    /// When `message` is not a valid `WatchResponse`.
    pub(crate) fn read(message: Bytes, namespace: &Namespace) -> Result<Reply, DecodeError> {
        let Some((at, first, last)) = find_events(&message)? else {
            return Ok(Reply::decoded(WatchResponse::decode(message)?, namespace));
        };
        let head = message.slice(..at);
        let mut fields = message.slice(at..);
        if !namespace.is_empty() {
            let mut all = WatchResponse::decode(fields)?.events;
            all.iter_mut().for_each(|event| namespace.happened(event));
            fields = encode(&all);
        }
        let events = Events { fields, first, last, views: Vec::new() };
        Ok(Reply { head: WatchResponse::decode(head)?, events: Some(events) })
    }

    /// Decodes a reply that has no events, or whose events are not contiguous at the end of the message.
    fn decoded(mut head: WatchResponse, namespace: &Namespace) -> Reply {
        let mut all = std::mem::take(&mut head.events);
        all.iter_mut().for_each(|event| namespace.happened(event));
        let revision = |event: &Event| event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
        let ends = all.first().map(revision).zip(all.last().map(revision));
        let events =
            ends.map(|(first, last)| Events { fields: encode(&all), first, last, views: Vec::new() });
        Reply { head, events }
    }
}

/// Finds the start of the events, and the revisions of the first and the last one. Returns `None` if other
/// fields follow them.
fn find_events(message: &Bytes) -> Result<Option<(usize, i64, i64)>, DecodeError> {
    let mut rest = message.clone();
    let mut found: Option<(usize, i64, i64)> = None;
    while rest.has_remaining() {
        let at = message.len() - rest.remaining();
        let (tag, wire_type) = decode_key(&mut rest)?;
        if tag != EVENTS {
            if found.is_some() {
                return Ok(None);
            }
            skip_field(wire_type, tag, &mut rest, DecodeContext::default())?;
            continue;
        }
        let length = usize::try_from(decode_varint(&mut rest)?).unwrap_or(usize::MAX);
        if length > rest.remaining() {
            // The full decoder will report the error.
            return Ok(None);
        }
        let event = rest.split_to(length);
        found = Some(match found {
            None => {
                let revision = revision(event)?;
                (at, revision, revision)
            }
            Some((at, first, _)) if rest.has_remaining() => (at, first, first),
            Some((at, first, _)) => (at, first, revision(event)?),
        });
    }
    Ok(found)
}

fn revision(event: Bytes) -> Result<i64, DecodeError> {
    Ok(Event::decode(event)?.kv.map_or(0, |pair| pair.mod_revision))
}

fn encode(events: &[Event]) -> Bytes {
    let mut fields = BytesMut::with_capacity(message::encoded_len_repeated(EVENTS, events));
    message::encode_repeated(EVENTS, events, &mut fields);
    fields.freeze()
}

impl Events {
    /// Encodes the events of a view as fields of a `WatchResponse`; empty if none are left. Watchers with
    /// equal views share the bytes.
    pub(crate) fn view(&mut self, view: View) -> Bytes {
        let whole = view.from <= self.first && !view.no_puts && !view.no_deletes && !view.no_prev;
        if whole {
            return self.fields.clone();
        }
        if let Some((_, fields)) = self.views.iter().find(|(known, _)| *known == view) {
            return fields.clone();
        }
        // So far, the events may only have been skipped over, not decoded. If they turn out to be malformed, they are
        // forwarded unchanged.
        let Ok(WatchResponse { mut events, .. }) = WatchResponse::decode(self.fields.clone()) else {
            return self.fields.clone();
        };
        events.retain(|event| {
            let dropped =
                if event.r#type == i32::from(EventType::Put) { view.no_puts } else { view.no_deletes };
            !dropped && event.kv.as_ref().is_none_or(|pair| pair.mod_revision >= view.from)
        });
        if view.no_prev {
            events.iter_mut().for_each(|event| event.prev_kv = None);
        }
        let fields = encode(&events);
        self.views.push((view, fields.clone()));
        fields
    }
}

/// Splits events into pieces of about `max` bytes. A single event is not split.
pub(crate) fn pieces(mut fields: Bytes, max: usize) -> Vec<Bytes> {
    let mut pieces = Vec::new();
    while fields.len() > max {
        let mut rest = fields.clone();
        let mut end = 0;
        while rest.has_remaining() && end <= max {
            let Ok((_, _)) = decode_key(&mut rest) else { break };
            let Ok(length) = decode_varint(&mut rest) else { break };
            let Ok(length) = usize::try_from(length) else { break };
            if length > rest.remaining() {
                break;
            }
            rest.advance(length);
            let next = fields.len() - rest.remaining();
            if end > 0 && next > max {
                break;
            }
            end = next;
        }
        if end == 0 || end == fields.len() {
            break;
        }
        pieces.push(fields.split_to(end));
    }
    pieces.push(fields);
    pieces
}

#[cfg(test)]
mod tests {
    use proto::{etcdserverpb::ResponseHeader, mvccpb::KeyValue};

    use super::*;

    fn event(kind: EventType, key: &'static str, revision: i64) -> Event {
        let pair = |key: &'static str, mod_revision| KeyValue {
            key: key.into(),
            mod_revision,
            ..Default::default()
        };
        Event { r#type: kind.into(), kv: Some(pair(key, revision)), prev_kv: Some(pair(key, revision - 1)) }
    }

    fn response() -> WatchResponse {
        let events = vec![
            event(EventType::Put, "a/1", 5),
            event(EventType::Delete, "a/2", 5),
            event(EventType::Put, "a/3", 6),
        ];
        let header = Some(ResponseHeader { revision: 6, ..Default::default() });
        WatchResponse { header, watch_id: 3, events, ..Default::default() }
    }

    fn read(namespace: &str) -> (WatchResponse, Events) {
        let message = response().encode_to_vec().into();
        let reply = Reply::read(message, &Namespace::new(namespace)).expect("a reply");
        (reply.head, reply.events.expect("events"))
    }

    fn keys(fields: Bytes) -> Vec<String> {
        let events = WatchResponse::decode(fields).expect("events").events;
        let key = |event: Event| String::from_utf8(event.kv.expect("a pair").key.to_vec()).expect("text");
        events.into_iter().map(key).collect()
    }

    const WHOLE: View = View { from: 0, no_puts: false, no_deletes: false, no_prev: false };

    #[test]
    fn unfiltered_events_are_not_encoded_again() {
        let (head, mut events) = read("");
        assert_eq!((head.watch_id, head.events.len(), events.first, events.last), (3, 0, 5, 6));
        let whole = events.view(WHOLE);
        let mut message = head.encode_to_vec();
        message.extend_from_slice(&whole);
        assert_eq!(message, response().encode_to_vec());
        assert!(events.views.is_empty(), "nothing was decoded");
    }

    #[test]
    fn views_filter_events_and_fields() {
        let (_, mut events) = read("a/");
        assert_eq!(keys(events.view(WHOLE)), ["1", "2", "3"]);
        assert_eq!(keys(events.view(View { from: 6, ..WHOLE })), ["3"]);
        assert_eq!(keys(events.view(View { no_puts: true, ..WHOLE })), ["2"]);
        assert_eq!(keys(events.view(View { no_deletes: true, ..WHOLE })), ["1", "3"]);
        assert!(events.view(View { from: 6, no_puts: true, ..WHOLE }).is_empty());
        let plain = WatchResponse::decode(events.view(View { no_prev: true, ..WHOLE })).expect("events");
        assert!(plain.events.iter().all(|event| event.prev_kv.is_none()));
    }

    #[test]
    fn fragments_contain_whole_events() {
        let (_, mut events) = read("");
        let fields = events.view(WHOLE);
        let one = fields.len() / 3;
        let all =
            |max| pieces(fields.clone(), max).into_iter().map(|piece| keys(piece).len()).collect::<Vec<_>>();
        assert_eq!(all(fields.len()), [3]);
        assert_eq!(all(2 * one + 2), [2, 1]);
        assert_eq!(all(1), [1, 1, 1]);
        assert_eq!(pieces(fields.clone(), 1).concat(), fields);
    }

    #[test]
    fn fields_after_the_events_are_read() {
        let mut message = response().encode_to_vec();
        message.extend(WatchResponse { fragment: true, ..Default::default() }.encode_to_vec());
        let reply = Reply::read(message.into(), &Namespace::default()).expect("a reply");
        assert!(reply.head.fragment && reply.head.events.is_empty());
        let mut events = reply.events.expect("events");
        assert_eq!((events.first, events.last, keys(events.view(WHOLE)).len()), (5, 6, 3));
    }

    #[test]
    fn invalid_replies_are_refused() {
        for bytes in [&b"\x5a\x7f"[..], b"\xff", b"\x0a\x02\x08"] {
            assert!(Reply::read(Bytes::copy_from_slice(bytes), &Namespace::default()).is_err(), "{bytes:?}");
        }
    }
}
