//! A connection and a client whose frames are written by hand.

mod probes;

use std::{
    future::Future,
    io::IoSlice,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, Wake, Waker},
};

use bytes::Bytes;
use proptest::prelude::*;

use crate::{
    Code, Connection, Fields, Gone, Limits, Request,
    frame::{self, Head},
    hpack::Encoder,
};

const LIMITS: Limits =
    Limits { stream_window: 1_000, connection_window: 100_000, header_bytes_max: 2_000, streams_max: 100 };
/// `POST http /`.
const POST: &[u8] = b"\x83\x86\x84";

/// Counts wake-ups.
#[derive(Default)]
struct WakeCounter(AtomicUsize);

impl Wake for WakeCounter {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

/// A frame: type, flags, stream and payload.
type Frame = (u8, u8, u32, Vec<u8>);

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&Head { len: payload.len(), kind, flags, stream }.bytes()[..], payload].concat()
}

fn reset(stream: u32, code: Code) -> Frame {
    (frame::RST_STREAM, 0, stream, code.0.to_be_bytes().to_vec())
}

struct Client(Connection<()>);

impl Client {
    fn new(limits: Limits) -> Client {
        let mut client = Client(Connection::new(limits));
        client.send(frame::SETTINGS, 0, 0, &[]);
        client.read();
        client
    }

    fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.0.receive(&frame(kind, flags, stream, payload)).unwrap();
    }

    /// Opens a stream.
    fn ask(&mut self, stream: u32, ends: bool) -> Request<()> {
        let flags = frame::END_HEADERS | if ends { frame::END_STREAM } else { 0 };
        self.send(frame::HEADERS, flags, stream, POST);
        self.0.next_request().expect("a request")
    }

    /// All frames that were written since the last call.
    fn read(&mut self) -> Vec<Frame> {
        let mut bytes = Vec::new();
        while !self.0.output().is_empty() {
            let mut output = self.0.output_mut();
            let mut slices = [IoSlice::new(&[]); 4];
            let filled = output.slices(&mut slices);
            let before = bytes.len();
            slices[..filled].iter().for_each(|slice| bytes.extend_from_slice(slice));
            let written = bytes.len() - before;
            output.advance(written);
        }
        self.0.make_room();
        let mut rest = &bytes[..];
        let mut frames = Vec::new();
        while let Some((head, after)) = rest.split_first_chunk() {
            let Head { len, kind, flags, stream } = Head::read(head);
            frames.push((kind, flags, stream, after[..len].to_vec()));
            rest = &after[len..];
        }
        frames
    }
}

fn poll<T>(future: impl Future<Output = T>) -> Poll<T> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

fn ok(encoder: &mut Encoder, out: &mut Vec<u8>) {
    encoder.status(200, out);
}

#[test]
fn a_call() {
    let mut client = Client::new(LIMITS);
    let Request { head, mut body, mut reply, .. } = client.ask(1, false);
    assert_eq!((head.parts.method.as_str(), head.parts.uri.path()), ("POST", "/"));
    assert!(poll(body.data()).is_pending());
    client.send(frame::DATA, 0, 1, b"ab");
    client.send(frame::DATA, frame::PADDED | frame::END_STREAM, 1, b"\x02cd\0\0");
    assert_eq!(poll(body.data()), Poll::Ready(Some(Ok(Bytes::from_static(b"abcd")))));
    assert_eq!(poll(body.data()), Poll::Ready(None));
    reply.fields(false, ok).unwrap();
    assert_eq!(reply.capacity(1 << 20), 65_535);
    reply.data(Bytes::from_static(b"xyz"), false).unwrap();
    reply.fields(true, |encoder, out| encoder.field(b"a", b"b", out)).unwrap();
    assert_eq!(reply.fields(true, ok), Err(Gone));
    drop((body, reply));
    let expected = [
        (frame::HEADERS, frame::END_HEADERS, 1, b"\x88".to_vec()),
        (frame::DATA, 0, 1, b"xyz".to_vec()),
        (frame::HEADERS, frame::END_HEADERS | frame::END_STREAM, 1, b"\0\x01a\x01b".to_vec()),
    ];
    assert_eq!(client.read(), expected);
}

#[test]
fn a_whole_reply() {
    static FIELDS: [Fields; 2] = [&[], &[("a", "b")]];
    let mut client = Client::new(LIMITS);
    let Request { mut reply, .. } = client.ask(1, true);
    let mut whole = |len: usize| reply.whole(FIELDS, len, |out| out.extend(std::iter::repeat_n(b'x', len)));
    assert_eq!(whole(3), Ok(()));
    assert_eq!(whole(3), Err(Gone), "the reply has ended");
    assert!(!reply.takes_whole(3));
    let expected = [
        (frame::HEADERS, frame::END_HEADERS, 1, b"\x88".to_vec()),
        (frame::DATA, 0, 1, b"xxx".to_vec()),
        (frame::HEADERS, frame::END_HEADERS | frame::END_STREAM, 1, b"\x40\x01a\x01b".to_vec()),
    ];
    assert_eq!(client.read(), expected);
    let mut reply = client.ask(3, true).reply;
    assert_eq!(
        (reply.capacity(1 << 20), reply.takes_whole(3), reply.takes_whole(5_000)),
        (65_532, true, false)
    );
}

#[test]
fn usual_fields_are_right_whatever_the_table_contains() {
    static FIELDS: [Fields; 2] = [&[("a", "b")], &[("c", "d")]];
    let mut client = Client::new(LIMITS);
    let answer = |client: &mut Client, stream: u32| {
        client.ask(stream, true).reply.whole(FIELDS, 0, |_| {}).unwrap();
        let frames = client.read();
        [frames[frames.len() - 3].3.clone(), frames[frames.len() - 1].3.clone()]
    };
    assert_eq!(answer(&mut client, 1), [b"\x88\x40\x01a\x01b".to_vec(), b"\x40\x01c\x01d".to_vec()]);
    for stream in [3, 5, 7] {
        assert_eq!(answer(&mut client, stream), [b"\x88\xbf".to_vec(), b"\xbe".to_vec()]);
    }
    // Another field enters the table.
    let mut other = client.ask(9, true).reply;
    other.fields(true, |encoder, out| encoder.known("e", "f", out)).unwrap();
    for stream in [11, 13] {
        assert_eq!(answer(&mut client, stream), [b"\x88\xc0".to_vec(), b"\xbf".to_vec()]);
    }
    // The client sets its table size to zero, and the next reply confirms the change.
    client.send(frame::SETTINGS, 0, 0, &[0, 1, 0, 0, 0, 0]);
    let literals = [b"\x88\x00\x01a\x01b".to_vec(), b"\x00\x01c\x01d".to_vec()];
    assert_eq!(answer(&mut client, 15), [[&b"\x20\x20"[..], &literals[0]].concat(), literals[1].clone()]);
    assert_eq!(answer(&mut client, 17), literals);
    assert_eq!(answer(&mut client, 19), literals);
}

#[test]
fn reading_data_reopens_the_windows() {
    let mut client = Client::new(LIMITS);
    let Request { mut body, reply, .. } = client.ask(1, false);
    client.send(frame::DATA, 0, 1, &[0; 600]);
    assert_eq!(client.read(), []);
    assert!(poll(body.data()).is_ready());
    body.release(600);
    assert_eq!(client.read(), [(frame::WINDOW_UPDATE, 0, 1, 600_u32.to_be_bytes().to_vec())]);
    client.send(frame::DATA, 0, 1, &[0; 1_000]);
    client.send(frame::DATA, 0, 1, &[0; 1]);
    assert_eq!(client.read(), [reset(1, Code::FLOW_CONTROL_ERROR)]);
    assert_eq!(poll(body.data()), Poll::Ready(Some(Err(Gone))));
    drop((body, reply));
    // Whatever happened to the streams, the connection's window is restored, except for a part too small to
    // announce.
    for stream in (3..300).step_by(2) {
        let request = client.ask(stream, false);
        client.send(frame::DATA, 0, stream, &[0; 1_000]);
        drop(request);
        assert_eq!(client.read().last(), Some(&reset(stream, Code::CANCEL)));
    }
}

#[test]
fn replies_share_a_window_in_turn() {
    let mut client = Client::new(LIMITS);
    let mut replies: Vec<_> = [1, 3, 5].map(|stream| client.ask(stream, true)).into();
    let bells: Vec<_> = replies.iter().map(|_| Arc::new(WakeCounter::default())).collect();
    let mut want = |number: usize| {
        let waker = Waker::from(Arc::clone(&bells[number]));
        let reply: &mut crate::Reply = &mut replies[number].reply;
        match reply.poll_capacity(&mut Context::from_waker(&waker), 40_000) {
            Poll::Ready(capacity) => {
                let capacity = capacity.unwrap();
                reply.data(vec![0; capacity].into(), false).unwrap();
                capacity
            }
            Poll::Pending => 0,
        }
    };
    assert_eq!([want(0), want(1), want(2), want(0)], [40_000, 25_535, 0, 0]);
    let rung = || bells.iter().map(|wakes| wakes.0.load(Relaxed)).collect::<Vec<_>>();
    client.read();
    assert_eq!(rung(), [0, 0, 0]);
    // There is room for one reply: the one that has waited longest.
    client.send(frame::WINDOW_UPDATE, 0, 0, &30_000_u32.to_be_bytes());
    assert_eq!(rung(), [0, 0, 1]);
    assert_eq!(want(2), 30_000);
    client.send(frame::WINDOW_UPDATE, 0, 0, &70_000_u32.to_be_bytes());
    assert_eq!(rung(), [1, 0, 1]);
    // Now the stream's window is smaller than the connection's.
    assert_eq!([want(0), want(0)], [25_535, 0]);
    client.send(frame::WINDOW_UPDATE, 0, 1, &1_u32.to_be_bytes());
    assert_eq!(rung(), [2, 0, 1]);
    assert_eq!(want(0), 1);
}

/// Long replies that always have more data never block a small reply, even when they are always polled first.
#[test]
fn endless_replies_do_not_block_others() {
    let mut client = Client::new(LIMITS);
    // The largest possible windows.
    client.send(frame::SETTINGS, 0, 0, &[0, 4, 0x7f, 0xff, 0xff, 0xff]);
    client.send(frame::WINDOW_UPDATE, 0, 0, &0x7fff_0000_u32.to_be_bytes());
    let mut lists: Vec<_> = (0..7).map(|n| client.ask(1 + 2 * n, true)).collect();
    let mut small = lists.pop().unwrap();
    let mut cx = Context::from_waker(Waker::noop());
    for round in 0.. {
        for list in &mut lists {
            while let Poll::Ready(capacity) = list.reply.poll_capacity(&mut cx, 1 << 20) {
                list.reply.data(vec![0; capacity.unwrap()].into(), false).unwrap();
            }
        }
        if small.reply.poll_capacity(&mut cx, 10).is_ready() {
            break;
        }
        // Each round writes everything that fits.
        assert!(round < 3, "the small reply never gets its turn");
        client.read();
    }
}

/// The slot of a dropped reply may be reused by another stream.
#[test]
fn a_reused_position_gets_a_new_turn() {
    let mut client = Client::new(LIMITS);
    let mut first = client.ask(1, true);
    first.reply.data(vec![0; 65_535].into(), false).unwrap();
    let wait = |request: &mut Request<()>| {
        let wakes = Arc::new(WakeCounter::default());
        let waker = Waker::from(Arc::clone(&wakes));
        assert!(request.reply.poll_capacity(&mut Context::from_waker(&waker), 10).is_pending());
        wakes
    };
    let mut gone = client.ask(3, true);
    let mut second = client.ask(5, true);
    wait(&mut gone);
    let of_second = wait(&mut second);
    drop(gone);
    let mut third = client.ask(7, true);
    let of_third = wait(&mut third);
    // There is room for one reply.
    client.send(frame::WINDOW_UPDATE, 0, 0, &10_u32.to_be_bytes());
    assert_eq!([of_second, of_third].map(|wakes| wakes.0.load(Relaxed)), [1, 0]);
}

/// Changing the window size updates all streams, so it is done once per frame, however many settings the frame has.
#[test]
fn a_frame_of_settings_changes_windows_once() {
    let mut client = Client::new(LIMITS);
    let mut reply = client.ask(1, true).reply;
    reply.data(vec![0; 65_535].into(), false).unwrap();
    client.send(frame::WINDOW_UPDATE, 0, 0, &1_000_u32.to_be_bytes());
    let wakes = Arc::new(WakeCounter::default());
    let waker = Waker::from(Arc::clone(&wakes));
    assert!(reply.poll_capacity(&mut Context::from_waker(&waker), 100).is_pending());
    let size = |bytes: u32| [&[0, 4][..], &bytes.to_be_bytes()].concat();
    client.send(frame::SETTINGS, 0, 0, &[size(70_000), size(65_535)].concat());
    assert_eq!((wakes.0.load(Relaxed), reply.capacity(100)), (0, 0), "nothing has changed");
    client.send(frame::SETTINGS, 0, 0, &[size(0), size(65_545)].concat());
    assert_eq!((wakes.0.load(Relaxed), reply.capacity(100)), (1, 10));
}

#[test]
fn a_reset_by_the_client_is_noticed() {
    let mut client = Client::new(LIMITS);
    let Request { mut body, mut reply, .. } = client.ask(1, false);
    let wakes = Arc::new(WakeCounter::default());
    let waker = Waker::from(Arc::clone(&wakes));
    assert!(reply.poll_reset(&mut Context::from_waker(&waker)).is_pending());
    client.send(frame::RST_STREAM, 0, 1, &8_u32.to_be_bytes());
    assert_eq!(wakes.0.load(Relaxed), 1);
    assert!(reply.poll_reset(&mut Context::from_waker(&waker)).is_ready());
    assert_eq!((poll(body.data()), reply.fields(true, ok)), (Poll::Ready(Some(Err(Gone))), Err(Gone)));
    drop((body, reply));
    assert_eq!(client.read(), []);
    // The end of the connection is noticed as well.
    let Request { mut body, mut reply, .. } = client.ask(3, false);
    drop(client);
    assert_eq!((poll(body.data()), reply.fields(true, ok)), (Poll::Ready(Some(Err(Gone))), Err(Gone)));
}

#[test]
fn an_early_answer_ends_the_request() {
    let mut client = Client::new(LIMITS);
    let mut request = client.ask(1, false);
    request.reply.fields(true, ok).unwrap();
    drop(request);
    let flags = frame::END_HEADERS | frame::END_STREAM;
    let answer = (frame::HEADERS, flags, 1, b"\x88".to_vec());
    assert_eq!(client.read(), [answer, reset(1, Code::NO_ERROR)]);
    // Data that was already in transit.
    client.send(frame::DATA, 0, 1, b"abc");
    assert_eq!(client.read(), [reset(1, Code::STREAM_CLOSED)]);
}

#[test]
fn invalid_heads_are_answered() {
    let mut client = Client::new(LIMITS);
    let flags = frame::END_HEADERS | frame::END_STREAM;
    client.send(frame::HEADERS, flags, 1, b"\x83");
    assert_eq!(client.read(), [reset(1, Code::PROTOCOL_ERROR)]);
    let large = [POST, b"\0\x01a\x7f\xd1\x0e", &[b'x'; 2_000]].concat();
    client.send(frame::HEADERS, flags, 3, &large);
    assert_eq!(client.read(), [(frame::HEADERS, flags, 3, b"\x08\x03431".to_vec())]);
    assert!(client.0.next_request().is_none());
    let mut open: Vec<_> = (0..100).map(|n| client.ask(5 + 2 * n, true)).collect();
    client.send(frame::HEADERS, flags, 301, POST);
    assert_eq!(client.read(), [reset(301, Code::REFUSED_STREAM)]);
    open.pop();
    client.read();
    client.ask(303, true);
    // A body that does not have its announced length.
    let length = [POST, b"\x5c\x013"].concat();
    client.send(frame::HEADERS, frame::END_HEADERS, 305, &length);
    let _request = client.0.next_request().unwrap();
    client.read();
    client.send(frame::DATA, frame::END_STREAM, 305, b"ab");
    assert_eq!(client.read(), [reset(305, Code::PROTOCOL_ERROR)]);
}

#[test]
fn an_orderly_shutdown() {
    let mut client = Client::new(LIMITS);
    let first = client.ask(1, true);
    client.0.leave();
    let frames = client.read();
    assert_eq!(frames.iter().map(|frame| frame.0).collect::<Vec<_>>(), [frame::GOAWAY, frame::PING]);
    // One request was in transit when the GOAWAY was sent.
    let second = client.ask(3, true);
    client.send(frame::PING, frame::ACK, 0, &frames[1].3);
    let goaway = [3_u32.to_be_bytes(), [0; 4]].concat();
    assert_eq!(client.read(), [(frame::GOAWAY, 0, 0, goaway)]);
    client.send(frame::HEADERS, frame::END_HEADERS, 5, POST);
    assert!(client.0.next_request().is_none() && !client.0.is_over());
    drop((first, second));
    assert!(client.0.is_over());
}

#[test]
fn serious_protocol_errors_end_the_connection() {
    let headers = frame::HEADERS;
    let ends = frame::END_HEADERS;
    let cases: [(Vec<u8>, Code); 15] = [
        (frame(frame::DATA, 0, 0, b"a"), Code::PROTOCOL_ERROR),
        (frame(frame::DATA, 0, 1, b"a"), Code::PROTOCOL_ERROR),
        (frame(frame::DATA, frame::PADDED, 1, b"\x01"), Code::PROTOCOL_ERROR),
        (frame(headers, ends, 2, POST), Code::PROTOCOL_ERROR),
        (frame(headers, ends, 1, b"\xff\xff\xff\xff\xff"), Code::COMPRESSION_ERROR),
        ([frame(headers, 0, 1, POST), frame(frame::PING, 0, 0, &[0; 8])].concat(), Code::PROTOCOL_ERROR),
        (frame(frame::CONTINUATION, ends, 1, POST), Code::PROTOCOL_ERROR),
        (frame(frame::RST_STREAM, 0, 1, &[0; 4]), Code::PROTOCOL_ERROR),
        (frame(frame::SETTINGS, 0, 0, &[0; 5]), Code::FRAME_SIZE_ERROR),
        (frame(frame::SETTINGS, 0, 0, &[0, 4, 0xff, 0, 0, 0]), Code::FLOW_CONTROL_ERROR),
        (frame(frame::PING, 0, 0, &[0; 7]), Code::FRAME_SIZE_ERROR),
        (frame(frame::PUSH_PROMISE, 0, 1, &[0; 4]), Code::PROTOCOL_ERROR),
        (frame(frame::WINDOW_UPDATE, 0, 0, &[0; 4]), Code::PROTOCOL_ERROR),
        (frame(frame::WINDOW_UPDATE, 0, 0, &[0x7f, 0xff, 0xff, 0xff]), Code::FLOW_CONTROL_ERROR),
        (vec![0, 0x40, 1, 0, 0, 0, 0, 0, 1], Code::FRAME_SIZE_ERROR),
    ];
    for (bytes, code) in cases {
        let mut client = Client::new(LIMITS);
        let fault = client.0.receive(&bytes).expect_err("a protocol error");
        assert_eq!(fault.code, code, "{bytes:?}: {fault}");
        let (kind, _, _, payload) = client.read().pop().unwrap();
        assert_eq!((kind, &payload[4..8]), (frame::GOAWAY, &code.0.to_be_bytes()[..]));
    }
}

/// A step of a client that follows some of the rules.
fn step() -> impl Strategy<Value = Frame> {
    let kind = prop_oneof![4 => Just(frame::DATA), 6 => Just(frame::HEADERS), 6 => 2..11_u8];
    let payload = prop_oneof![
        3 => Just(POST.to_vec()),
        1 => (1..200_000_u32).prop_map(|n| n.to_be_bytes().to_vec()),
        2 => prop::collection::vec(any::<u8>(), 0..40),
        1 => (0..1_200_usize).prop_map(|len| vec![0; len]),
        1 => Just([&[0, 4][..], &500_u32.to_be_bytes()].concat()),
    ];
    (kind, prop_oneof![Just(4), Just(5), any::<u8>()], 0..30_u32, payload)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// No sequence of frames makes a connection panic or leak a slot, whatever the calls do.
    #[test]
    fn any_frames(steps in prop::collection::vec((step(), 0..8_u8), 0..60)) {
        let mut client = Client::new(LIMITS);
        let mut open = Vec::new();
        for ((kind, flags, stream, payload), act) in steps {
            if client.0.receive(&frame(kind, flags, stream, &payload)).is_err() {
                break;
            }
            while let Some(request) = client.0.next_request() {
                open.push((request.body, request.reply));
            }
            let Some((body, reply)) = open.last_mut() else { continue };
            let mut cx = Context::from_waker(Waker::noop());
            match act {
                0 => drop(open.pop()),
                1 => {
                    if let Poll::Ready(Some(Ok(data))) = body.poll_data(&mut cx) {
                        body.release(data.len());
                    }
                }
                2 => {
                    let _ = reply.fields(stream == 0, ok);
                }
                3 => {
                    if let Poll::Ready(Ok(n)) = reply.poll_capacity(&mut cx, 50_000) {
                        let _ = reply.data(vec![0; n].into(), stream == 0);
                    }
                }
                4 => reply.reset(Code::CANCEL),
                5 => drop(client.read()),
                6 => open.rotate_left(1),
                _ => {}
            }
        }
        drop(open);
        client.0.leave();
        drop(client.read());
    }
}

/// A client does not retry a call that was reset with CANCEL, but retries when its connection ends.
#[test]
fn calls_are_not_reset_when_their_connection_ends() {
    let mut client = Client::new(LIMITS);
    let request = client.ask(1, false);
    client.0.abandon();
    drop(request);
    assert_eq!(client.read(), []);
}

/// While a connection is blocked, its input is not read, so an incomplete header block must not time out.
#[test]
fn a_blocked_connection_waits_for_no_head() {
    let mut client = Client::new(LIMITS);
    client.0.receive(&frame(frame::HEADERS, frame::END_HEADERS, 1, POST)[..10]).unwrap();
    assert_eq!(client.0.unfinished_head(), Some(1));
    while !client.0.is_blocked() {
        client.0.ping();
    }
    assert_eq!(client.0.unfinished_head(), None);
    client.read();
    assert_eq!(client.0.unfinished_head(), Some(1));
}

#[test]
fn unread_resets_stop_the_reading() {
    let mut client = Client::new(LIMITS);
    let blocking = (1..1 << 20).step_by(2).find(|stream| {
        client.send(frame::HEADERS, frame::END_HEADERS | frame::END_STREAM, *stream, b"\x83");
        client.0.is_blocked()
    });
    assert_eq!(client.read().pop(), Some(reset(blocking.unwrap(), Code::PROTOCOL_ERROR)));
    assert!(!client.0.is_blocked());
}
