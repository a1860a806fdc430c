//! Writes to the systemd journal with its own protocol: one datagram of fields per line.

use std::{
    io::{self, Write},
    os::unix::net::UnixDatagram,
    path::Path,
    time::Duration,
};

/// The socket of the journal.
pub(super) const SOCKET: &str = "/run/systemd/journal/socket";
/// Log levels and their syslog priorities. All others are critical.
const PRIORITIES: [(&str, u8); 4] = [("debug", 7), ("info", 6), ("warn", 4), ("error", 3)];
/// The level and the caller are found within this many bytes from the start of a line.
const HEAD_BYTES: usize = 256;
/// The send timeout. After a timeout, writes are non-blocking until the journal accepts a line again.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to the journal.
pub(super) struct Journal {
    socket: UnixDatagram,
    identifier: String,
    hangs: bool,
}

impl Journal {
    /// Connects to the journal.
    ///
    /// # Errors
    /// Fails if there is no journal.
    pub(super) fn open(path: &Path) -> io::Result<Journal> {
        let socket = UnixDatagram::unbound()?;
        socket
            .connect(path)
            .map_err(|error| io::Error::new(error.kind(), format!("can't find journal ({error})")))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let program = std::env::args().next().unwrap_or_default();
        let identifier = Path::new(&program).file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Journal { socket, identifier, hangs: false })
    }

    fn send(&mut self, datagram: &[u8]) -> io::Result<()> {
        let sent = self.socket.send(datagram);
        // A send timeout is also reported as `WouldBlock`.
        let hangs = sent.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        if hangs != self.hangs {
            self.socket.set_nonblocking(hangs)?;
            self.hangs = hangs;
        }
        sent.map(drop)
    }
}

impl Write for Journal {
    /// Sends a line. If the journal does not accept it, because it hangs or because the line is too long for
    /// a datagram, the line is written to standard error.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = line.trim_ascii_end();
        let head = String::from_utf8_lossy(&text[..text.len().min(HEAD_BYTES)]);
        let is_level = |level: &str| {
            head.starts_with(&format!("{{\"level\":\"{level}\"")) || head.split('\t').nth(1) == Some(level)
        };
        let priority =
            PRIORITIES.iter().find(|(level, _)| is_level(level)).map_or(2, |(_, priority)| *priority);
        let fields = format!("PRIORITY={priority}\nSYSLOG_IDENTIFIER={}\nMESSAGE=", self.identifier);
        if self.send(&[fields.as_bytes(), text, b"\n"].concat()).is_err() {
            io::stderr().write_all(line)?;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_their_priority() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixDatagram::bind(&path).unwrap();
        let mut journal = Journal::open(&path).unwrap();
        for (line, priority) in [
            ("{\"level\":\"info\",\"msg\":\"a\"}\n", 6),
            ("2026-01-01T00:00:00.000000Z\twarn\tnode/boot.rs:3\ta\n", 4),
            ("{\"level\":\"fatal\",\"msg\":\"a\"}\n", 2),
        ] {
            journal.write_all(line.as_bytes()).unwrap();
            let mut datagram = [0; 512];
            let len = listener.recv(&mut datagram).unwrap();
            let text = std::str::from_utf8(&datagram[..len]).unwrap();
            assert!(text.starts_with(&format!("PRIORITY={priority}\nSYSLOG_IDENTIFIER=")), "{text}");
            assert!(text.ends_with(&format!("\nMESSAGE={line}")), "{text}");
        }
        assert!(Journal::open(&dir.path().join("none")).is_err());
    }

    #[test]
    fn a_blocked_journal_does_not_block_callers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixDatagram::bind(&path).unwrap();
        let mut journal = Journal::open(&path).unwrap();
        let mut taken = 0;
        while !journal.hangs {
            assert!(taken < 1_000_000, "the system keeps every line");
            journal.write_all(b"a\n").unwrap();
            taken += 1;
        }
        journal.write_all(b"goes to standard error at once\n").unwrap();
        assert!(journal.hangs);
        let mut datagram = [0; 512];
        // Reads all lines except the last, which detected the hang.
        (1..taken).for_each(|_| assert!(listener.recv(&mut datagram).unwrap() > 0));
        journal.write_all(b"b\n").unwrap();
        assert!(!journal.hangs);
        let len = listener.recv(&mut datagram).unwrap();
        assert!(datagram[..len].ends_with(b"MESSAGE=b\n"));
    }
}
