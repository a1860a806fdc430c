//! Reads the values that kube-apiserver 1.38 stores with `--storage-compression-config`. It compresses before it
//! encrypts. We never write this form: every release reads a value without it.
//!
//! | bytes | content |
//! |---|---|
//! | 4 | a zero byte, and `k8s` |
//! | 1 | the algorithm |
//! | 4 | the CRC32C of all other bytes, little-endian |
//! | the rest | the value itself, or its length as a varint and a raw DEFLATE stream |

use std::{borrow::Cow, io::Read};

use flate2::bufread::DeflateDecoder;

use crate::protobuf::Fields;

const MAGIC: &[u8] = b"\0k8s";
const VERBATIM: u8 = 0;
const DEFLATE: u8 = 1;
/// Kubernetes compresses no longer value, and refuses to read one.
const PLAIN_BYTES_MAX: u64 = 1472 << 10;

const DAMAGED: &str = "it is compressed, and damaged";

/// Whether a value that is not encrypted is in this form.
pub fn is_compressed(stored: &[u8]) -> bool {
    stored.starts_with(MAGIC)
}

/// The encoded object in a value that is not encrypted. A value that is not compressed is returned as it is.
///
/// # Errors
/// When it is damaged or too long, or its algorithm is unknown.
pub fn decompressed<'a>(stored: impl Into<Cow<'a, [u8]>>) -> Result<Cow<'a, [u8]>, &'static str> {
    let stored = stored.into();
    if !is_compressed(&stored) {
        return Ok(stored);
    }
    let (head @ [.., algorithm], rest) = stored.split_first_chunk::<5>().ok_or(DAMAGED)?;
    let (sum, body) = rest.split_first_chunk().ok_or(DAMAGED)?;
    if u32::from_le_bytes(*sum) != crc32c::crc32c_append(crc32c::crc32c(head), body) {
        return Err(DAMAGED);
    }
    match *algorithm {
        VERBATIM => Ok(body.to_vec().into()),
        DEFLATE => inflate(body).map(Cow::Owned),
        _ => Err("it is compressed with an unknown algorithm"),
    }
}

fn inflate(body: &[u8]) -> Result<Vec<u8>, &'static str> {
    let mut rest = Fields(body);
    let len = rest.varint().ok_or(DAMAGED)?;
    if len > PLAIN_BYTES_MAX {
        return Err("it is compressed, and longer than Kubernetes allows");
    }
    let (mut plain, mut decoder) = (Vec::new(), DeflateDecoder::new(rest.0));
    // One more byte shows a stream that is longer than it says.
    decoder.by_ref().take(len + 1).read_to_end(&mut plain).map_err(|_| DAMAGED)?;
    if plain.len() as u64 == len && decoder.into_inner().is_empty() { Ok(plain) } else { Err(DAMAGED) }
}

#[cfg(test)]
mod tests {
    use base64::{Engine, engine::general_purpose::STANDARD};

    use super::*;
    use crate::{
        catalog::Catalog,
        codec::{Raw, glance, load, put_whole_json},
        protobuf::put_varint,
    };

    /// A value that Kubernetes' code has stored, and its plain form (tests/interop/suite/cmd/kubestorage).
    fn recorded(name: &str) -> (Vec<u8>, Vec<u8>) {
        let row = include_str!("compressed.tsv").lines().find_map(|line| line.strip_prefix(name)).unwrap();
        let (stored, plain) = row[1..].split_once('\t').unwrap();
        (STANDARD.decode(stored).unwrap(), STANDARD.decode(plain).unwrap())
    }

    /// A value with the right checksum.
    fn framed(algorithm: u8, len: u64, stream: &[u8]) -> Vec<u8> {
        let (head, mut body) = ([MAGIC, &[algorithm]].concat(), Vec::new());
        put_varint(&mut body, len);
        body.extend(stream);
        let sum = crc32c::crc32c(&[&head[..], &body].concat());
        [&head[..], &sum.to_le_bytes(), &body].concat()
    }

    #[test]
    fn compressed_values_of_kubernetes_are_read() {
        for name in ["configmap", "custom", "secret", "incompressible"] {
            let (stored, plain) = recorded(name);
            assert_eq!(decompressed(&stored).unwrap(), plain, "{name}");
            assert_eq!(decompressed(&plain).unwrap(), plain, "{name}");
        }
        assert_eq!(decompressed(recorded("largest").0).unwrap(), vec![b' '; PLAIN_BYTES_MAX as usize]);
    }

    #[test]
    fn a_compressed_object_is_served_like_a_plain_one() {
        let catalog = Catalog::built_in();
        let maps = catalog.resource("", "v1", "configmaps").unwrap();
        let served = |bytes: &[u8]| {
            let (raw, mut json) = (Raw::bare(bytes, 7), Vec::new());
            put_whole_json(maps, raw, &mut json).unwrap();
            (load(maps, raw).unwrap(), glance(maps, raw, &["metadata"]).unwrap(), json)
        };
        let (stored, plain) = recorded("configmap");
        assert_eq!(served(&stored), served(&plain));
    }

    #[test]
    fn damaged_compressed_values_are_refused() {
        let (stored, _) = recorded("configmap");
        for at in MAGIC.len()..stored.len() {
            let mut changed = stored.clone();
            changed[at] ^= 1;
            assert_eq!((decompressed(changed), decompressed(&stored[..at])), (Err(DAMAGED), Err(DAMAGED)));
        }
    }

    #[test]
    fn a_compressed_stream_must_have_its_length_and_no_more_than_the_limit() {
        let (largest, _) = recorded("largest");
        let stream = &largest[12..];
        assert_eq!(framed(DEFLATE, PLAIN_BYTES_MAX, stream), largest);
        for (len, stream) in [
            (100, stream),
            (PLAIN_BYTES_MAX, &stream[..stream.len() / 2]),
            (PLAIN_BYTES_MAX, &[stream, b"x"].concat()),
        ] {
            assert_eq!(decompressed(framed(DEFLATE, len, stream)), Err(DAMAGED));
        }
        assert!(decompressed(framed(DEFLATE, PLAIN_BYTES_MAX + 1, stream)).unwrap_err().contains("longer"));
        assert!(decompressed(framed(2, PLAIN_BYTES_MAX, stream)).unwrap_err().contains("unknown"));
    }
}
