//! HTTP/2 frames, and the handlers that answer the requests in them.

use std::task::{Context, Poll, Waker};

use http2::{Connection, Limits};

use crate::{Target, input::Input, twice};

pub(crate) const FRAMES: Target = Target {
    name: "frames",
    what: "HTTP/2 after the preface, with calls that read, answer and abort",
    run: frames,
    seeds,
    memory: frames_memory,
    len_max: 4 << 10,
};

/// Ten bytes open a stream, and each request may have its own header table.
fn frames_memory(input: &[u8]) -> usize {
    twice(input) + 200 * input.len()
}

/// The first bytes control what the handlers do and how the input is split.
fn frames(bytes: &[u8]) {
    let mut input = Input(bytes);
    let step = usize::from(input.byte()).max(1);
    let acts = input.byte();
    let limits =
        Limits { stream_window: 1000, connection_window: 100_000, header_bytes_max: 1000, streams_max: 50 };
    let mut connection = Connection::<()>::new(limits);
    let mut calls = Vec::new();
    let mut cx = Context::from_waker(Waker::noop());
    for piece in input.0.chunks(step) {
        if connection.receive(piece).is_err() {
            break;
        }
        while let Some(request) = connection.next_request() {
            calls.push(request);
        }
        let Some(call) = calls.last_mut() else { continue };
        match acts % 5 {
            0 => drop(calls.pop()),
            1 => {
                if let Poll::Ready(Some(Ok(data))) = call.body.poll_data(&mut cx) {
                    call.body.release(data.len());
                }
            }
            2 => drop(call.reply.fields(false, |encoder, out| encoder.status(200, out))),
            3 => {
                if let Poll::Ready(Ok(len)) = call.reply.poll_capacity(&mut cx, 100) {
                    let _ = call.reply.data(vec![0; len].into(), false);
                }
            }
            _ => {}
        }
        let written = connection.output().len();
        connection.output_mut().advance(written);
        connection.make_room();
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let frame = |kind: u8, flags: u8, payload: &[u8]| {
        let len = u32::try_from(payload.len()).unwrap().to_be_bytes();
        let stream = u8::from(!matches!(kind, 4 | 6 | 7));
        [&len[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let url = b"http://127.0.0.1:2379";
    let block = [&[0x83, 0x86, 0x84, 0x41, url.len() as u8][..], url].concat();
    let padded = [&[2][..], &block, &[0, 0]].concat();
    let with_priority = [&[0, 0, 0, 0, 9][..], &block].concat();
    let settings = frame(4, 0, &[0, 4, 0, 0, 1, 0]);
    let data = frame(0, 1, b"\0\0\0\0\x05abcde");
    [frame(1, 4, &block), frame(1, 0x0c, &padded), frame(1, 0x24, &with_priority), frame(6, 0, &[0; 8])]
        .into_iter()
        .zip(0..)
        .map(|(first, act)| [&[255, act][..], &settings, &first, &data, &frame(8, 0, &[0, 0, 1, 0])].concat())
        .collect()
}
