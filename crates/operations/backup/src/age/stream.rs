//! The encrypted contents after the header. They consist of 64 KiB pieces (chunks, in the age format). Each piece is
//! authenticated separately, so no unauthenticated data is ever returned.

use std::io::{self, BufRead, BufReader, Read, Write};

use crypto::aead::{Aad, LessSafeKey, Nonce};

use super::{FileKey, Identity, Recipient, cipher, damaged, derive, header, random};

const PIECE: usize = 64 << 10;
const TAG: usize = 16;

/// Key and nonces for the pieces, which must be encrypted or decrypted in order.
struct Pieces {
    key: LessSafeKey,
    /// Number of pieces so far.
    count: u64,
}

impl Pieces {
    fn new(key: &FileKey, salt: &[u8; 16]) -> io::Result<Pieces> {
        Ok(Pieces { key: cipher(&derive(key, salt, b"payload")?)?, count: 0 })
    }

    fn nonce(&mut self, is_last: bool) -> Nonce {
        let mut nonce = [0; 12];
        nonce[3..11].copy_from_slice(&self.count.to_be_bytes());
        nonce[11] = is_last.into();
        self.count += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

/// Encrypts the bytes that are written to it. The file is only readable after [`Writer::finish`].
pub(crate) struct Writer<W> {
    out: W,
    pieces: Pieces,
    /// The current piece. A full piece stays buffered until more bytes arrive, because the last piece has to be
    /// encrypted with a flag that marks it as last.
    waiting: Vec<u8>,
}

impl<W: Write> Writer<W> {
    pub(crate) fn new(mut out: W, recipients: &[Recipient]) -> io::Result<Writer<W>> {
        let key = random()?;
        let salt = random()?;
        header::write(&mut out, &key, recipients)?;
        out.write_all(&salt)?;
        Ok(Writer { out, pieces: Pieces::new(&key, &salt)?, waiting: Vec::with_capacity(PIECE + TAG) })
    }

    fn send(&mut self, is_last: bool) -> io::Result<()> {
        let nonce = self.pieces.nonce(is_last);
        let sealed = self.pieces.key.seal_in_place_append_tag(nonce, Aad::empty(), &mut self.waiting);
        sealed.map_err(|_| io::Error::other("a chunk cannot be encrypted"))?;
        let written = self.out.write_all(&self.waiting);
        // Cleared even after an error, because a compressor on top of this writer writes once more when it is dropped.
        self.waiting.clear();
        written
    }

    /// Writes the last piece.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        self.send(true)?;
        Ok(self.out)
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.waiting.len() == PIECE && !bytes.is_empty() {
            self.send(false)?;
        }
        let length = bytes.len().min(PIECE - self.waiting.len());
        self.waiting.extend_from_slice(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        // Only the last piece may be incomplete, so the current one cannot be written yet.
        Ok(())
    }
}

/// Decrypts the bytes that are read through it.
pub(crate) struct Reader<R> {
    input: BufReader<R>,
    pieces: Pieces,
    piece: Vec<u8>,
    /// Number of bytes of the piece that the caller has read.
    at: usize,
    is_over: bool,
}

impl<R: Read> Reader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// `PermissionDenied` if none of the private keys can decrypt it.
    pub(crate) fn new(input: R, identities: &[Identity]) -> io::Result<Reader<R>> {
        let mut input = BufReader::with_capacity(PIECE, input);
        let key = header::read(&mut input, identities)?;
        let mut salt = [0; 16];
        input.read_exact(&mut salt).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => damaged("it ends too early"),
            _ => error,
        })?;
        Ok(Reader { input, pieces: Pieces::new(&key, &salt)?, piece: Vec::new(), at: 0, is_over: false })
    }

    fn next(&mut self) -> io::Result<()> {
        let mut piece = std::mem::take(&mut self.piece);
        piece.clear();
        self.at = 0;
        self.input.by_ref().take((PIECE + TAG) as u64).read_to_end(&mut piece)?;
        let is_last = self.input.fill_buf()?.is_empty();
        // Only an empty file has an empty piece.
        if piece.len() == TAG && self.pieces.count > 0 {
            return Err(damaged("its last chunk is empty"));
        }
        let nonce = self.pieces.nonce(is_last);
        let opened = self.pieces.key.open_in_place(nonce, Aad::empty(), &mut piece);
        let length = opened.map_err(|_| damaged("a chunk was changed, or the end is missing"))?.len();
        piece.truncate(length);
        // `is_over` is not set after an error, so that reading again returns an error instead of the end of the file.
        (self.piece, self.is_over) = (piece, is_last);
        Ok(())
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.at == self.piece.len() {
            if self.is_over {
                return Ok(0);
            }
            self.next()?;
        }
        let length = out.len().min(self.piece.len() - self.at);
        out[..length].copy_from_slice(&self.piece[self.at..self.at + length]);
        self.at += length;
        Ok(length)
    }
}
