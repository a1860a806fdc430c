//! Moves bytes from one non-blocking socket to another. On Linux they stay in the kernel, in a pipe. Other systems, and
//! a process that has no file descriptors left for a pipe, use a buffer.
//!
//! Only bytes on their way need a pipe or a buffer, so idle connections have neither.

use std::{cell::Cell, io, mem, os::fd::AsFd};

use rustix::buffer::spare_capacity;
#[cfg(target_os = "linux")]
use rustix::{
    fd::OwnedFd,
    pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice},
};

/// The size of a pipe or a buffer. By default, Linux gives a user small pipes once the others have 64 MiB.
const CHUNK_BYTES: usize = 256 << 10;

thread_local! {
    /// An empty place. A new pipe for each chunk would cost more than it saves.
    static SPARE: Cell<Option<Place>> = const { Cell::new(None) };
}

/// Bytes that were received, until they are sent.
#[derive(Debug)]
pub struct Chunk {
    place: Place,
    /// Number of bytes that are not sent yet.
    left: usize,
}

#[derive(Debug)]
enum Place {
    #[cfg(target_os = "linux")]
    Pipe {
        reader: OwnedFd,
        writer: OwnedFd,
    },
    Buffer(Vec<u8>),
}

impl Place {
    fn new() -> Place {
        #[cfg(target_os = "linux")]
        if let Ok((reader, writer)) = pipe_with(PipeFlags::CLOEXEC) {
            // A smaller pipe only needs more calls.
            let _ = fcntl_setpipe_size(&writer, CHUNK_BYTES);
            return Place::Pipe { reader, writer };
        }
        Place::Buffer(Vec::new())
    }
}

impl Chunk {
    /// Takes what has arrived at a socket. `None` at the end of the stream.
    ///
    /// # Errors
    /// The socket's errors; `WouldBlock` if nothing has arrived.
    pub fn receive(socket: impl AsFd) -> io::Result<Option<Chunk>> {
        let mut chunk = Chunk { place: SPARE.take().unwrap_or_else(Place::new), left: 0 };
        chunk.left = match &mut chunk.place {
            #[cfg(target_os = "linux")]
            Place::Pipe { writer, .. } => {
                splice(socket, None, writer, None, CHUNK_BYTES, SpliceFlags::NONBLOCK)?
            }
            Place::Buffer(buffer) => {
                buffer.clear();
                buffer.reserve_exact(CHUNK_BYTES);
                rustix::io::read(socket, spare_capacity(buffer))?
            }
        };
        Ok((chunk.left > 0).then_some(chunk))
    }

    /// Sends the bytes that are left.
    ///
    /// # Errors
    /// The socket's errors. After `WouldBlock`, the next call goes on where this one has stopped.
    pub fn send(&mut self, socket: impl AsFd) -> io::Result<()> {
        while self.left > 0 {
            self.left -= match &self.place {
                #[cfg(target_os = "linux")]
                Place::Pipe { reader, .. } => {
                    splice(reader, None, &socket, None, self.left, SpliceFlags::NONBLOCK)?
                }
                Place::Buffer(buffer) => rustix::io::write(&socket, &buffer[buffer.len() - self.left..])?,
            };
        }
        Ok(())
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        // Bytes that are left in a pipe would reach another connection.
        if self.left == 0 {
            let place = mem::replace(&mut self.place, Place::Buffer(Vec::new()));
            // Fails only while the thread ends.
            let _ = SPARE.try_with(|spare| spare.set(Some(place)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::{ErrorKind, Read, Write},
        net::{Shutdown, TcpListener, TcpStream},
        thread,
    };

    use super::*;

    fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
    }

    fn places() -> [Place; 2] {
        [Place::new(), Place::Buffer(Vec::new())]
    }

    #[test]
    fn all_bytes_arrive_although_the_receiver_stalls() {
        let bytes: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(16 << 10);
        for place in places() {
            SPARE.set(Some(place));
            let ((mut sender, from), (to, mut receiver)) = (pair(), pair());
            rustix::net::sockopt::set_socket_send_buffer_size(&to, 64 << 10).unwrap();
            to.set_nonblocking(true).unwrap();
            let (mut received, mut stalls) = (Vec::new(), 0);
            let sent = bytes.clone();
            let sending = thread::spawn(move || sender.write_all(&sent).unwrap());
            let mut taken = 0;
            while let Some(mut chunk) = Chunk::receive(&from).unwrap() {
                taken += chunk.left;
                while let Err(error) = chunk.send(&to) {
                    assert_eq!(error.kind(), ErrorKind::WouldBlock);
                    stalls += 1;
                    let waiting = taken - chunk.left - received.len();
                    Read::take(&mut receiver, waiting as u64).read_to_end(&mut received).unwrap();
                }
            }
            sending.join().unwrap();
            to.shutdown(Shutdown::Write).unwrap();
            receiver.read_to_end(&mut received).unwrap();
            assert!(stalls > 0 && received == bytes, "{stalls} stalls, {} bytes", received.len());
        }
    }

    #[test]
    fn bytes_that_were_not_sent_reach_no_other_connection() {
        for place in places() {
            SPARE.set(Some(place));
            let ((mut sender, from), (to, receiver)) = (pair(), pair());
            sender.write_all(b"a").unwrap();
            drop(Chunk::receive(&from).unwrap().unwrap());
            sender.write_all(b"b").unwrap();
            Chunk::receive(&from).unwrap().unwrap().send(to).unwrap();
            assert_eq!(io::read_to_string(receiver).unwrap(), "b");
        }
    }
}
