//! A tunnel through Konnectivity's gRPC service. As in kube-apiserver, each tunnel has a connection of its own, so a slow
//! reader delays no other.

use std::future::poll_fn;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::{RecvStream, SendStream, client::ResponseFuture};
use http::{Request, header};
use prost::Message;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex, split},
    net::UnixStream,
    task::JoinSet,
    time::{Duration, timeout},
};

use super::route::Stream;

/// The types of packets.
const DIAL_REQUEST: i32 = 0;
const DIAL_RESPONSE: i32 = 1;
const CLOSE_REQUEST: i32 = 2;
const CLOSE_RESPONSE: i32 = 3;
const DATA: i32 = 4;
const DIAL_CLOSED: i32 = 5;

/// The most that is sent in one packet, and that waits for the reader.
const CHUNK_BYTES: usize = 32 << 10;
/// gRPC's default limit for a message.
const PACKET_BYTES_MAX: usize = 4 << 20;
/// A flag for compression, and the length.
const PREFIX_BYTES: usize = 5;
/// How long the server may take to confirm a close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The fields that a client uses. At most one of the optional ones is set.
#[derive(Message)]
struct Packet {
    #[prost(int32, tag = 1)]
    kind: i32,
    #[prost(message, optional, tag = 2)]
    dial_request: Option<DialRequest>,
    #[prost(message, optional, tag = 3)]
    dial_response: Option<DialResponse>,
    #[prost(message, optional, tag = 4)]
    data: Option<Data>,
    #[prost(message, optional, tag = 5)]
    close_request: Option<CloseRequest>,
}

#[derive(Message)]
struct DialRequest {
    #[prost(string, tag = 1)]
    protocol: String,
    #[prost(string, tag = 2)]
    address: String,
    /// Identifies the dial among those of all clients of the server.
    #[prost(int64, tag = 3)]
    random: i64,
}

#[derive(Message)]
struct DialResponse {
    #[prost(string, tag = 1)]
    error: String,
    #[prost(int64, tag = 2)]
    connection: i64,
}

#[derive(Message)]
struct Data {
    #[prost(int64, tag = 1)]
    connection: i64,
    #[prost(bytes = "bytes", tag = 3)]
    bytes: Bytes,
}

#[derive(Message)]
struct CloseRequest {
    #[prost(int64, tag = 1)]
    connection: i64,
}

/// Asks the server for a connection to `address`. Tasks on the current runtime carry its bytes.
pub(super) async fn dial(socket: UnixStream, address: String) -> Result<Box<dyn Stream>, String> {
    let failed = |why: String| format!("dial tcp {address} through Konnectivity: {why}");
    // Dropping the set closes the connection to the server.
    let mut driver = JoinSet::new();
    let (mut sender, response) =
        open(socket, &mut driver).await.map_err(|error| failed(error.to_string()))?;
    let random = i64::from(kube_model::random::jitter() >> 1) << 32 | i64::from(kube_model::random::jitter());
    let dial_request = Some(DialRequest { protocol: "tcp".into(), address: address.clone(), random });
    send(&mut sender, Packet { kind: DIAL_REQUEST, dial_request, ..Packet::default() })
        .await
        .map_err(failed)?;
    let body = response.await.map_err(|error| failed(error.to_string()))?.into_body();
    let mut packets = Packets { body, buffer: BytesMut::new() };
    let connection = match packets.next().await.map_err(failed)? {
        Packet { kind: DIAL_RESPONSE, dial_response: Some(answer), .. } if answer.error.is_empty() => {
            answer.connection
        }
        Packet { dial_response: Some(answer), .. } => return Err(failed(answer.error)),
        Packet { kind: DIAL_CLOSED, .. } => return Err(failed("the server has given up".into())),
        Packet { kind, .. } => {
            return Err(failed(format!("the server answers with a packet of type {kind}")));
        }
    };
    let (near, far) = duplex(CHUNK_BYTES);
    tokio::spawn(async move {
        carry(far, connection, sender, packets).await;
        drop(driver);
    });
    Ok(Box::new(near))
}

async fn open(
    socket: UnixStream,
    driver: &mut JoinSet<()>,
) -> Result<(SendStream<Bytes>, ResponseFuture), h2::Error> {
    let (client, connection) = h2::client::handshake(socket).await?;
    // Its errors also end the streams.
    driver.spawn(async move { drop(connection.await) });
    let request = Request::post("http://localhost/ProxyService/Proxy")
        .header(header::CONTENT_TYPE, "application/grpc")
        .header(header::TE, "trailers")
        .body(())
        .expect("all parts are constant");
    let (response, sender) = client.ready().await?.send_request(request, false)?;
    Ok((sender, response))
}

/// Copies in both directions until one side ends. The user of the tunnel sees any failure as its end.
async fn carry(stream: DuplexStream, connection: i64, mut sender: SendStream<Bytes>, mut packets: Packets) {
    let (mut reader, mut writer) = split(stream);
    let outgoing = async {
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        while reader.read_buf(&mut chunk).await.is_ok_and(|count| count > 0) {
            let data = Some(Data { connection, bytes: chunk.split().freeze() });
            send(&mut sender, Packet { kind: DATA, data, ..Packet::default() }).await?;
            chunk.reserve(CHUNK_BYTES);
        }
        let close_request = Some(CloseRequest { connection });
        send(&mut sender, Packet { kind: CLOSE_REQUEST, close_request, ..Packet::default() }).await?;
        // The other direction usually ends first, with the confirmation.
        let _ = timeout(CLOSE_TIMEOUT, poll_fn(|cx| sender.poll_reset(cx))).await;
        Ok::<(), String>(())
    };
    let incoming = async {
        while let Some(packet) = packets.next().await.ok().filter(|packet| packet.kind != CLOSE_RESPONSE) {
            // If the user is gone, the other direction closes the tunnel.
            let _ = writer.write_all(&packet.data.unwrap_or_default().bytes).await;
        }
    };
    tokio::select! {
        _ = outgoing => {}
        () = incoming => {}
    }
}

/// Waits for the server's window, so that a slow backend slows its writer down.
async fn send(sender: &mut SendStream<Bytes>, packet: Packet) -> Result<(), String> {
    let message = packet.encode_to_vec();
    let mut framed = BytesMut::with_capacity(PREFIX_BYTES + message.len());
    framed.put_u8(0);
    framed.put_u32(message.len() as u32);
    framed.put_slice(&message);
    let mut rest = framed.freeze();
    while !rest.is_empty() {
        sender.reserve_capacity(rest.len());
        let granted = poll_fn(|cx| sender.poll_capacity(cx)).await.ok_or("the server has ended the call")?;
        let part = rest.split_to(granted.map_err(|error| error.to_string())?.min(rest.len()));
        sender.send_data(part, false).map_err(|error| error.to_string())?;
    }
    Ok(())
}

struct Packets {
    body: RecvStream,
    buffer: BytesMut,
}

impl Packets {
    async fn next(&mut self) -> Result<Packet, String> {
        loop {
            if let Some(packet) = take_packet(&mut self.buffer)? {
                return Ok(packet);
            }
            let chunk = self.body.data().await.ok_or("the server has ended the call")?;
            let chunk = chunk.map_err(|error| error.to_string())?;
            self.body.flow_control().release_capacity(chunk.len()).map_err(|error| error.to_string())?;
            self.buffer.extend_from_slice(&chunk);
        }
    }
}

/// `None` until the buffer has a whole packet.
fn take_packet(buffer: &mut BytesMut) -> Result<Option<Packet>, String> {
    let Some(&[compressed, a, b, c, d]) = buffer.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
    let len = u32::from_be_bytes([a, b, c, d]) as usize;
    if compressed != 0 || len > PACKET_BYTES_MAX {
        return Err("the server sends a packet that is compressed or too large".into());
    }
    if buffer.len() < PREFIX_BYTES + len {
        return Ok(None);
    }
    buffer.advance(PREFIX_BYTES);
    Packet::decode(buffer.split_to(len).freeze()).map(Some).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_arrive_in_pieces_and_have_a_limit() {
        let mut buffer = BytesMut::new();
        for byte in [0, 0, 0, 0, 2, 0x08] {
            buffer.put_u8(byte);
            assert!(take_packet(&mut buffer).unwrap().is_none());
        }
        buffer.put_u8(CLOSE_RESPONSE as u8);
        assert_eq!(take_packet(&mut buffer).unwrap().unwrap().kind, CLOSE_RESPONSE);
        for wrong in [&[1, 0, 0, 0, 0][..], &[0, 1, 0, 0, 0], &[0, 0, 0, 0, 1, 0xff]] {
            assert!(take_packet(&mut wrong.into()).is_err(), "{wrong:?}");
        }
    }
}
