//! Copies a snapshot out of a file or a pipe, which may be compressed.

use std::{
    io::{self, BufRead, BufReader, Read},
    path::Path,
};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};
use snapshots::{LocalFile, kind};
use usertext::escape::shell_word;

use crate::error::{Error, Result, file};

/// Number of bytes per read.
const PIECE: usize = 256 << 10;

/// Returns the CRC32C of the unpacked bytes.
///
/// # Errors
/// `File`; `Misused` for an archive, with the name of the snapshot in it, and for any other file.
pub(super) fn copy(from: &Path, to: &LocalFile) -> Result<u32> {
    let unread = file(from);
    let mut source = std::fs::File::open(from).map_err(&unread)?;
    let head = kind::head(&mut source).map_err(&unread)?;
    let packed = BufReader::new(head.chain(source));
    let mut source: Box<dyn Read> = if head.starts_with(kind::GZIP) {
        Box::new(MultiGzDecoder::new(packed))
    } else if head.starts_with(kind::ZSTD) {
        Box::new(ZstdFrames::new(packed).map_err(&unread)?)
    } else {
        Box::new(packed)
    };
    let head = kind::head(&mut source).map_err(&unread)?;
    let mut source = head.chain(source);
    if !kind::is_database(&head) {
        return Err(Error::Misused(describe(from, &head, source)));
    }
    let copy = to.create().and_then(|_| to.open_as(vfs::OpenMode::ReadWrite)).map_err(file(&to.path))?;
    let (mut at, mut sum, mut piece) = (0, 0, Vec::with_capacity(PIECE));
    while source.by_ref().take(PIECE as u64).read_to_end(&mut piece).map_err(&unread)? > 0 {
        copy.write_all_at(&piece, at).map_err(file(&to.path))?;
        (at, sum) = (at + piece.len() as u64, crc32c::crc32c_append(sum, &piece));
        piece.clear();
    }
    Ok(sum)
}

/// Says what to do with a file that is no snapshot. `contents` begin with `head`.
fn describe(path: &Path, head: &[u8], contents: impl Read) -> String {
    let word = |bytes: &[u8]| shell_word(bytes).into_owned();
    let shown = word(path.as_os_str().as_encoded_bytes());
    let inside = if kind::is_tar(head) {
        in_tar(contents).map(|name| format!("tar -xf {shown} -- {}", word(&name)))
    } else {
        in_zip(head).map(|name| format!("unzip {shown} {}", word(name)))
    };
    match (inside, kind::of_head(head)) {
        (Some(command), _) => {
            format!("{shown} is an archive: take the snapshot out with `{command}`, and restore that")
        }
        (None, _) if kind::is_tar(head) => format!("{shown} is a tar archive without a snapshot"),
        (None, Some(what)) => format!("{shown} is no snapshot: it seems to be {what}"),
        (None, None) => format!("{shown} is no snapshot, or its beginning is damaged"),
    }
}

/// The name of the first database in a tar archive.
fn in_tar(contents: impl Read) -> Option<Vec<u8>> {
    let mut archive = tar::Archive::new(contents);
    archive.entries().ok()?.map_while(io::Result::ok).find_map(|mut entry| {
        kind::is_database(&kind::head(&mut entry).ok()?).then(|| entry.path_bytes().into_owned())
    })
}

/// The name of the first entry of a zip archive, unless that is a directory. k3s writes archives of one file.
fn in_zip(head: &[u8]) -> Option<&[u8]> {
    let (header, rest) = head.split_at_checked(30).filter(|_| head.starts_with(kind::ZIP))?;
    rest.get(..u16::from_le_bytes([header[26], header[27]]).into()).filter(|name| !name.ends_with(b"/"))
}

/// The frames of a zstd file, each compared with its checksum. The library's reader does neither.
struct ZstdFrames<R: BufRead>(StreamingDecoder<R, FrameDecoder>);

impl<R: BufRead> ZstdFrames<R> {
    fn new(source: R) -> io::Result<Self> {
        StreamingDecoder::new(source).map(ZstdFrames).map_err(io::Error::other)
    }
}

impl<R: BufRead> Read for ZstdFrames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.0.read(buffer)?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }
            let frame = &self.0.decoder;
            if frame.get_checksum_from_data().is_some_and(|sum| Some(sum) != frame.get_calculated_checksum())
            {
                return Err(io::Error::other("the data does not match its zstd checksum"));
            }
            if self.0.get_mut().fill_buf()?.is_empty() {
                return Ok(0);
            }
            let mut next = FrameDecoder::new();
            next.init(self.0.get_mut()).map_err(io::Error::other)?;
            self.0.decoder = next;
        }
    }
}
