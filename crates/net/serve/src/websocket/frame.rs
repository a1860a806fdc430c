//! The server side of WebSocket frames (RFC 6455).

use std::{io, pin::pin, rc::Rc, time::Duration};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{
    budget::{Hold, Share},
    stall_timeout::StallTimeout,
};

/// Payloads are read in steps of at most this many bytes, so that a client cannot force an allocation just by
/// declaring a large length.
const GROW_MAX: usize = 64 << 10;
/// Longest payload of a control frame.
const CONTROL_MAX: u64 = 125;
/// Markers for a length of two bytes, and of eight bytes.
const TWO: u8 = 126;
const EIGHT: u8 = 127;

/// Status codes for closing a socket.
pub const NORMAL: u16 = 1000;
const PROTOCOL_ERROR: u16 = 1002;
const TOO_SLOW: u16 = 1008;
const TOO_LONG: u16 = 1009;
/// The answer is incomplete.
pub const BROKEN: u16 = 1011;
const TRY_LATER: u16 = 1013;

/// The type of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants have the RFC's names")]
pub enum Opcode {
    /// Continues a message.
    More = 0,
    Text = 1,
    Binary = 2,
    Close = 8,
    Ping = 9,
    Pong = 10,
}

impl Opcode {
    fn of(bits: u8) -> Option<Opcode> {
        use Opcode::{Binary, Close, More, Ping, Pong, Text};
        [More, Text, Binary, Close, Ping, Pong].into_iter().find(|opcode| *opcode as u8 == bits)
    }

    fn is_control(self) -> bool {
        matches!(self, Opcode::Close | Opcode::Ping | Opcode::Pong)
    }
}

/// A message of a client.
#[derive(Debug, PartialEq, Eq)]
pub enum Message {
    /// Text or binary, which are treated alike.
    Data(Vec<u8>),
    /// Must be answered with the same data.
    Ping(Vec<u8>),
    /// The answer to a ping.
    Pong,
}

/// How to close a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Close {
    /// With this status code.
    With(u16),
    /// Without a frame, because the client is gone.
    Silent,
}

impl From<io::Error> for Close {
    fn from(_: io::Error) -> Close {
        Close::Silent
    }
}

/// The messages of a client.
pub struct Frames<R> {
    reader: R,
    /// Longest message, in bytes.
    len_max: usize,
    /// The received frames of a fragmented message.
    partial: Option<Vec<u8>>,
    share: Rc<Share>,
    /// Memory reserved for the current message, or for the last one.
    hold: Option<Hold>,
    /// Timeout for the rest of the current message.
    timeout: StallTimeout,
}

impl<R: AsyncRead + Unpin> Frames<R> {
    /// `timeout` is the timeout from the first to the last byte of each message.
    pub fn new(reader: R, len_max: usize, share: Rc<Share>, timeout: Duration) -> Frames<R> {
        let timeout = StallTimeout::new(timeout);
        Frames { reader, len_max, partial: None, share, hold: None, timeout }
    }

    /// Hands the memory reservation of the last message over to the caller.
    pub fn take_hold(&mut self) -> Option<Hold> {
        self.hold.take()
    }

    /// The next message.
    ///
    /// # Errors
    /// Returns how to close the socket.
    pub async fn next(&mut self) -> Result<Message, Close> {
        loop {
            let [flags, len] = self.head().await?;
            // No extensions are supported, so the other flags must be 0, and clients must mask their
            // payloads.
            let opcode = Opcode::of(flags & 0x0f).filter(|_| flags & 0x70 == 0 && len & 0x80 != 0);
            let opcode = opcode.ok_or(Close::With(PROTOCOL_ERROR))?;
            let last = flags & 0x80 != 0;
            let len = match len & 0x7f {
                TWO => u64::from(u16::from_be_bytes(self.bytes().await?)),
                EIGHT => u64::from_be_bytes(self.bytes().await?),
                short => u64::from(short),
            };
            let out_of_order = match opcode {
                Opcode::More => self.partial.is_none(),
                Opcode::Text | Opcode::Binary => self.partial.is_some(),
                Opcode::Close | Opcode::Ping | Opcode::Pong => !last || len > CONTROL_MAX,
            };
            if out_of_order {
                return Err(Close::With(PROTOCOL_ERROR));
            }
            let mut payload =
                if opcode.is_control() { None } else { self.partial.take() }.unwrap_or_default();
            self.read_payload(&mut payload, len).await?;
            match opcode {
                Opcode::Close => return Err(Close::With(answer_to(&payload))),
                Opcode::Ping => return Ok(Message::Ping(payload)),
                Opcode::Pong => return Ok(Message::Pong),
                _ if last => return Ok(Message::Data(payload)),
                _ => self.partial = Some(payload),
            }
        }
    }

    /// Reserves memory for `bytes`, and for the earlier fragments of the message.
    fn hold(&mut self, bytes: usize) -> Result<(), Close> {
        let bytes = bytes + self.partial.as_ref().map_or(0, Vec::len);
        if self.share.hold_in(&mut self.hold, bytes) { Ok(()) } else { Err(Close::With(TRY_LATER)) }
    }

    /// Reads the first bytes of a frame. Between two messages, a client may be idle.
    async fn head(&mut self) -> Result<[u8; 2], Close> {
        if self.partial.is_some() {
            return self.bytes().await;
        }
        self.timeout.renew();
        let mut head = [0; 2];
        self.reader.read_exact(&mut head).await?;
        Ok(head)
    }

    /// Reads the next bytes of the current message.
    async fn bytes<const N: usize>(&mut self) -> Result<[u8; N], Close> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).await?;
        Ok(bytes)
    }

    /// Reads more of the current message, subject to its timeout.
    async fn fill(&mut self, bytes: &mut [u8]) -> Result<(), Close> {
        let read = self.timeout.wait(pin!(self.reader.read_exact(bytes))).await;
        read.ok_or(Close::With(TOO_SLOW))??;
        self.timeout.came(bytes.len());
        Ok(())
    }

    /// Reads a payload and removes its mask.
    async fn read_payload(&mut self, payload: &mut Vec<u8>, len: u64) -> Result<(), Close> {
        let room = self.len_max.saturating_sub(payload.len());
        let mut left = usize::try_from(len).ok().filter(|len| *len <= room).ok_or(Close::With(TOO_LONG))?;
        let mask: [u8; 4] = self.bytes().await?;
        let start = payload.len();
        while left > 0 {
            let from = payload.len();
            let step = left.min(GROW_MAX);
            self.hold(from + step)?;
            payload.resize(from + step, 0);
            self.fill(&mut payload[from..]).await?;
            left -= step;
        }
        for (byte, mask) in payload[start..].iter_mut().zip(mask.into_iter().cycle()) {
            *byte ^= mask;
        }
        Ok(())
    }
}

/// The status code for the reply to a client's close frame: the client's own code, if it is valid.
fn answer_to(payload: &[u8]) -> u16 {
    match payload.first_chunk() {
        Some(code) => match u16::from_be_bytes(*code) {
            code @ (1000..=1003 | 1007..=1014 | 3000..=4999) => code,
            _ => PROTOCOL_ERROR,
        },
        None => NORMAL,
    }
}

/// Writes a frame.
///
/// # Errors
/// Fails if the client is gone.
pub async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    opcode: Opcode,
    last: bool,
    payload: &[u8],
) -> io::Result<()> {
    let mut head = vec![if last { 0x80 } else { 0 } | opcode as u8];
    match payload.len() {
        len @ 0..=125 => head.push(len as u8),
        len @ 126..=0xffff => {
            head.push(TWO);
            head.extend((len as u16).to_be_bytes());
        }
        len => {
            head.push(EIGHT);
            head.extend((len as u64).to_be_bytes());
        }
    }
    head.extend_from_slice(payload);
    writer.write_all(&head).await?;
    writer.flush().await
}

#[cfg(test)]
mod tests {
    use tokio::{io::duplex, time::timeout};

    use super::*;
    use crate::budget::Budget;

    const MASK: [u8; 4] = [1, 2, 3, 4];

    /// A frame of a client.
    fn frame(flags: u8, payload: &[u8]) -> Vec<u8> {
        let len = match payload.len() {
            len @ 0..126 => vec![0x80 | len as u8],
            len => [&[0x80 | TWO][..], &(len as u16).to_be_bytes()].concat(),
        };
        let masked = payload.iter().zip(MASK.into_iter().cycle()).map(|(byte, mask)| byte ^ mask);
        [vec![flags], len, MASK.to_vec(), masked.collect()].concat()
    }

    async fn messages(bytes: &[u8], len_max: usize) -> (Vec<Message>, Close) {
        let mut frames = Frames::new(bytes, len_max, Share::new(Budget::new(1 << 10)), Duration::MAX);
        let mut messages = Vec::new();
        loop {
            match frames.next().await {
                Ok(message) => messages.push(message),
                Err(close) => return (messages, close),
            }
        }
    }

    #[tokio::test]
    async fn messages_in_one_frame_and_in_many() {
        let long = vec![b'x'; 300];
        let bytes = [
            frame(0x81, b"one"),
            frame(0x02, b"t"),
            frame(0x89, b"ping"),
            frame(0x00, b"w"),
            frame(0x80, b"o"),
            frame(0x8a, b""),
            frame(0x82, &long),
            frame(0x88, &[3, 0xe8]),
        ];
        let (messages, close) = messages(&bytes.concat(), 300).await;
        let data = |data: &[u8]| Message::Data(data.to_vec());
        let ping = Message::Ping(b"ping".to_vec());
        assert_eq!(messages, [data(b"one"), ping, data(b"two"), Message::Pong, data(&long)]);
        assert_eq!(close, Close::With(NORMAL));
    }

    #[tokio::test]
    async fn faults() {
        let cases: [(Vec<u8>, Close); 12] = [
            (vec![], Close::Silent),
            (frame(0x81, b"cut")[..7].to_vec(), Close::Silent),
            (vec![0x81, 1, b'x'], Close::With(PROTOCOL_ERROR)),
            (frame(0xc1, b"x"), Close::With(PROTOCOL_ERROR)),
            (frame(0x83, b"x"), Close::With(PROTOCOL_ERROR)),
            (frame(0x80, b"x"), Close::With(PROTOCOL_ERROR)),
            (frame(0x09, b"x"), Close::With(PROTOCOL_ERROR)),
            (frame(0x89, &[0; 126]), Close::With(PROTOCOL_ERROR)),
            ([frame(0x01, b"a"), frame(0x81, b"b")].concat(), Close::With(PROTOCOL_ERROR)),
            (frame(0x81, &[0; 11]), Close::With(TOO_LONG)),
            ([frame(0x01, &[0; 6]), frame(0x80, &[0; 5])].concat(), Close::With(TOO_LONG)),
            ([&[0x81, 0x80 | EIGHT][..], &[0xff; 8]].concat(), Close::With(TOO_LONG)),
        ];
        for (bytes, expected) in cases {
            assert_eq!(messages(&bytes, 10).await, (vec![], expected), "{bytes:?}");
        }
        for (code, answer) in
            [(&[3, 0xe9][..], 1001), (&[3, 0xed], PROTOCOL_ERROR), (&[0], NORMAL), (b"", NORMAL)]
        {
            assert_eq!(messages(&frame(0x88, code), 10).await.1, Close::With(answer));
        }
    }

    #[tokio::test]
    async fn a_spent_budget_closes() {
        let end = messages(&frame(0x81, &[0; 2000]), 1 << 20).await;
        assert_eq!(end, (vec![], Close::With(TRY_LATER)));
    }

    #[tokio::test]
    async fn a_ping_between_fragments_does_not_change_the_message() {
        let bytes = [frame(0x01, &[0; 700]), frame(0x89, b"?")].concat();
        let share = Share::new(Budget::new(1 << 10));
        let mut frames = Frames::new(&bytes[..], 1 << 10, Rc::clone(&share), Duration::MAX);
        assert_eq!(frames.next().await, Ok(Message::Ping(b"?".to_vec())));
        assert!(share.hold(400).is_none());
        assert!(share.hold(300).is_some());
    }

    #[tokio::test]
    async fn a_started_message_must_be_finished_in_time() {
        let begun = frame(0x01, b"begun");
        let cases = [
            begun.clone(),
            [&begun[..], &frame(0x89, b"")].concat(),
            [&begun[..], &[0x80]].concat(),
            begun[..3].to_vec(),
            begun[..7].to_vec(),
            vec![0x81, 0x80 | TWO, 0],
        ];
        for bytes in cases {
            let (mut client, server) = duplex(100);
            client.write_all(&bytes).await.unwrap();
            let share = Share::new(Budget::new(1 << 10));
            let mut frames = Frames::new(server, 1 << 10, share, Duration::from_millis(5));
            let end = async {
                loop {
                    if let Err(close) = frames.next().await {
                        break close;
                    }
                }
            };
            let end = timeout(Duration::from_secs(10), end).await;
            assert_eq!(end, Ok(Close::With(TOO_SLOW)), "{bytes:?}");
        }
        let (_client, server) = duplex(100);
        let share = Share::new(Budget::new(1 << 10));
        let mut frames = Frames::new(server, 1 << 10, share, Duration::from_millis(1));
        timeout(Duration::from_millis(20), frames.next())
            .await
            .expect_err("a client may be idle between messages");
    }

    #[tokio::test]
    async fn frames_to_clients() {
        for (len, head) in [
            (3, &[0x81, 3][..]),
            (300, &[0x81, TWO, 1, 44]),
            (70_000, &[0x81, EIGHT, 0, 0, 0, 0, 0, 1, 0x11, 0x70]),
        ] {
            let payload = vec![b'x'; len];
            let mut written = Vec::new();
            write(&mut written, Opcode::Text, true, &payload).await.unwrap();
            assert_eq!(written, [head, &payload].concat());
        }
    }
}
