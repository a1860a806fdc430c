//! Packs objects: compresses them with gzip, encrypts them in the age format, or both.

use std::{
    io::{self, BufReader, BufWriter, Read, Write},
    path::Path,
};

use crypto::digest::{Context, SHA256};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use snapshots::{LocalFile, Stream};

use super::{COPY_BYTES, Target};
use crate::{
    age::{self, Identity, Recipient},
    decide::{
        chain::{Chain, Link},
        delta::{Builder, packed},
        feed::Feed,
        follow::{Mask, RevisionSum},
        names::{DeltaName, Form, Name},
    },
    error::{Error, Result, file},
};

/// Maximum size of an unpacked delta. Writers create much smaller ones.
const DELTA_MAX: u64 = 1 << 30;

/// How new objects are packed, and the keys that decrypt existing ones.
#[derive(Clone, Debug, Default)]
pub struct Packing {
    is_compressed: bool,
    recipients: Vec<Recipient>,
    /// Whether the operator has asked for no encryption, which an encrypted store needs.
    is_plaintext_wanted: bool,
    identities: Vec<Identity>,
    /// Masks the checksums that are stored in plaintext alongside encrypted objects.
    mask: Option<Mask>,
}

/// Whether a string is a private key, rather than the name of a key file.
fn is_private(text: &str) -> bool {
    text.to_lowercase().starts_with("age-secret-key-")
}

/// Reads the keys in a file. Its format is that of `age-keygen`: one key per line, and comments.
fn read_keys(path: &str) -> std::result::Result<(Vec<Recipient>, Vec<Identity>), String> {
    let bytes =
        usertext::read_file(Path::new(path)).map_err(|error| format!("{path} cannot be read: {error}"))?;
    let text = usertext::encoding::to_utf8(&bytes);
    let text = std::str::from_utf8(&text).map_err(|_| format!("{path} is not a text file"))?;
    let mut recipients = Vec::new();
    let mut identities = Vec::new();
    for (at, line) in text.lines().map(str::trim).enumerate() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        match (Recipient::parse(line), Identity::parse(line)) {
            (Ok(recipient), _) => recipients.push(recipient),
            (_, Ok(identity)) => identities.push(identity),
            // The message omits the line, because it may be a damaged private key.
            _ => return Err(format!("line {} of {path} is not a key of the age format", at + 1)),
        }
    }
    Ok((recipients, identities))
}

impl Packing {
    /// See [`crate::Target::public_keys`].
    pub(super) fn public_keys(&self) -> Vec<String> {
        let keys: std::collections::BTreeSet<String> =
            self.recipients.iter().map(ToString::to_string).collect();
        keys.into_iter().collect()
    }

    /// Creates the settings for new objects. `encrypt_to` is a list, separated by commas, of public keys and of files with
    /// public or private keys. If it is empty or `none`, objects are not encrypted.
    ///
    /// # Errors
    /// Describes what is wrong with the keys.
    pub fn new(is_compressed: bool, encrypt_to: &str) -> std::result::Result<Packing, String> {
        let mut packing = Packing { is_compressed, ..Packing::default() };
        if encrypt_to == "none" {
            return Ok(Packing { is_plaintext_wanted: true, ..packing });
        }
        for part in encrypt_to.split(',').map(str::trim) {
            if part.is_empty() && encrypt_to.is_empty() {
                continue;
            }
            if part.is_empty() || part.starts_with("age1") || is_private(part) {
                packing.recipients.push(Recipient::parse(part)?);
                continue;
            }
            let (recipients, identities) = read_keys(part)?;
            if recipients.is_empty() && identities.is_empty() {
                return Err(format!("{part} has no key"));
            }
            packing.recipients.extend(recipients);
            packing.recipients.extend(identities.iter().map(Identity::recipient));
            packing.identities.extend(identities);
        }
        Ok(packing)
    }

    /// Adds the private keys in a file, which decrypt existing objects. Does nothing if the path is empty.
    ///
    /// # Errors
    /// Describes what is wrong with the file.
    pub fn with_key_file(mut self, path: &str) -> std::result::Result<Packing, String> {
        if is_private(path) {
            return Err(
                "this is the private key itself: write it to a file, and give the file name".to_owned()
            );
        }
        if !path.is_empty() {
            let (_, identities) = read_keys(path)?;
            if identities.is_empty() {
                return Err(format!("{path} has no private key: a key begins with AGE-SECRET-KEY-1"));
            }
            self.identities.extend(identities);
        }
        Ok(self)
    }

    fn form(&self) -> Form {
        Form { gzip: self.is_compressed, age: !self.recipients.is_empty() }
    }

    /// Packs what `fill` writes.
    fn pack<W: Write>(&self, fill: impl FnOnce(&mut dyn Write) -> io::Result<()>, out: W) -> io::Result<W> {
        let Form { gzip, age } = self.form();
        let squeeze = |out: &mut dyn Write| {
            if gzip {
                let mut squeezed = GzEncoder::new(out, Compression::fast());
                fill(&mut squeezed)?;
                squeezed.finish().map(drop)
            } else {
                fill(out)
            }
        };
        let mut out = out;
        if !age {
            return squeeze(&mut out).map(|()| out);
        }
        let mut encrypted = age::Writer::new(out, &self.recipients)?;
        squeeze(&mut encrypted)?;
        encrypted.finish()
    }

    fn unpack<'a>(&self, form: Form, from: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
        let decrypted: Box<dyn Read + 'a> =
            if form.age { Box::new(age::Reader::new(from, &self.identities)?) } else { Box::new(from) };
        Ok(if form.gzip { Box::new(GzDecoder::new(decrypted)) } else { decrypted })
    }
}

/// Writes to a file, and counts and hashes the bytes.
struct Counted {
    file: BufWriter<Stream>,
    hash: Context,
    bytes: u64,
}

impl Write for Counted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.hash.update(&bytes[..written]);
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

pub(crate) fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Hashes what is read through it.
pub(crate) struct Hashed<R> {
    from: R,
    hash: Context,
}

impl<R: Read> Hashed<R> {
    pub(crate) fn new(from: R) -> Hashed<R> {
        Hashed { from, hash: Context::new(&SHA256) }
    }

    /// Reads the rest. Returns the SHA-256 of the entire contents, in hexadecimal.
    pub(crate) fn finish(mut self) -> io::Result<String> {
        let mut piece = vec![0; 64 << 10];
        while self.read(&mut piece)? > 0 {}
        Ok(hexadecimal(self.hash.finish().as_ref()))
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.from.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}

/// Whether an error of [`Packing::unpack`] means that the object is damaged.
fn is_damage(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
    [InvalidData, InvalidInput, UnexpectedEof].contains(&error.kind())
}

impl Target {
    /// Uses these settings to pack new objects and to read existing ones.
    #[must_use]
    pub fn packed(self, packing: Packing) -> Target {
        Target { packing: packing.into(), ..self }
    }

    /// Also compresses or encrypts new objects if `form` does. If there are no recipients, objects are encrypted to
    /// this target's own private keys.
    pub(crate) fn packed_as(&self, form: Form) -> Target {
        let mut packing = (*self.packing).clone();
        packing.is_compressed |= form.gzip;
        if form.age && packing.recipients.is_empty() {
            packing.recipients = packing.identities.iter().map(Identity::recipient).collect();
        }
        self.clone().packed(packing)
    }

    /// Masks the checksums of encrypted objects with a secret of the cluster.
    pub(crate) fn masked(&self, mask: Mask) -> Target {
        self.clone().packed(Packing { mask: Some(mask), ..(*self.packing).clone() })
    }

    pub(crate) fn form(&self) -> Form {
        self.packing.form()
    }

    /// Whether new objects are in plaintext only because no key was named.
    pub(crate) fn is_plaintext_by_default(&self) -> bool {
        !self.form().age && !self.packing.is_plaintext_wanted
    }

    /// See [`Seal::recipients`](crate::Seal::recipients).
    pub(crate) fn recipients_sum(&self) -> Option<u32> {
        self.form().age.then(|| crc32c::crc32c(self.public_keys().concat().as_bytes()))
    }

    /// Whether objects with this form can be read.
    pub(crate) fn reads(&self, form: Form) -> bool {
        !form.age || !self.packing.identities.is_empty()
    }

    pub(crate) fn mask(&self, sums: Vec<RevisionSum>) -> Vec<RevisionSum> {
        let mask = self.packing.mask.as_ref();
        mask.map(|mask| sums.into_iter().map(|sum| mask.apply(sum)).collect()).unwrap_or_default()
    }

    /// The chain for deltas from revision `next` on; `None` if its hashes would have to be masked, and cannot be.
    pub(crate) fn chain(&self, next: i64, last: Option<Link>) -> Option<Chain> {
        let mask = if self.form().age { Some(self.packing.mask.clone()?) } else { None };
        Some(Chain::new(next, last, mask))
    }

    /// Lets a feed compare checksums that were masked by [`Target::mask`].
    pub(crate) fn unmask(&self, feed: Feed) -> Feed {
        match &self.packing.mask {
            Some(mask) => feed.masked(mask.clone()),
            None => feed,
        }
    }

    /// Packs what `fill` writes into a file. Returns the size and the SHA-256 of that file.
    pub(crate) fn pack_file(
        &self,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
        to: &LocalFile,
    ) -> Result<(u64, String)> {
        let out = BufWriter::with_capacity(COPY_BYTES, to.create().map_err(file(&to.path))?);
        let out = Counted { file: out, hash: Context::new(&SHA256), bytes: 0 };
        let mut out = self.packing.pack(fill, out).map_err(file(&to.path))?;
        out.flush().map_err(file(&to.path))?;
        Ok((out.bytes, hexadecimal(out.hash.finish().as_ref())))
    }

    /// Unpacks an object.
    pub(crate) fn unpack_file(&self, name: &Name, form: Form, from: impl Read, to: &LocalFile) -> Result<()> {
        let packed = BufReader::with_capacity(COPY_BYTES, from);
        let mut out = BufWriter::with_capacity(COPY_BYTES, to.create().map_err(file(&to.path))?);
        let unpacked = self.packing.unpack(form, packed).and_then(|mut plain| io::copy(&mut plain, &mut out));
        match unpacked {
            Ok(_) => out.flush().map_err(file(&to.path)),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(self.locked(name, &error)),
            Err(error) if is_damage(&error) => Err(self.damaged(name, error.to_string())),
            Err(error) => Err(file(&to.path)(error)),
        }
    }

    fn locked(&self, name: &Name, error: &io::Error) -> Error {
        let url = self.url();
        Error::Misused(format!("{name} in {url}: {error}; --key-file names a file with the private key"))
    }

    /// Packs and writes a delta.
    pub(crate) fn write_delta(&self, name: DeltaName, delta: &Builder) -> Result<()> {
        let name = Name::Delta(name);
        self.write(&name.to_string(), &self.pack_delta(delta.finish_stamped(self.stamp(&name)))?)
    }

    pub(crate) fn pack_delta(&self, delta: Vec<u8>) -> Result<Vec<u8>> {
        let form = self.form();
        if form == Form::default() {
            return Ok(delta);
        }
        let body = self.packing.pack(|out| out.write_all(&delta), Vec::new());
        let body = body.map_err(|error| Error::Misused(format!("changes cannot be packed: {error}")))?;
        // Writers that cannot decrypt the delta need the checksums. For an unencrypted delta, writers compute the
        // checksums from its contents.
        let mask = self.packing.mask.as_ref().filter(|_| form.age);
        packed::write(&delta, form, &body, mask).map_err(Error::Damaged)
    }

    /// Unpacks a delta.
    pub(crate) fn unpack_delta(&self, name: &Name, object: Vec<u8>) -> Result<Vec<u8>> {
        let damaged = |what: String| self.damaged(name, what);
        let Some(packed) = packed::open(&object).map_err(damaged)? else { return Ok(object) };
        let mut delta = Vec::new();
        let plain = self.packing.unpack(packed.form, packed.body);
        let read = plain.and_then(|plain| plain.take(DELTA_MAX + 1).read_to_end(&mut delta));
        match read {
            Ok(length) if length as u64 > DELTA_MAX => {
                Err(damaged("it exceeds the maximum delta size".to_owned()))
            }
            Ok(_) => Ok(delta),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(self.locked(name, &error)),
            Err(error) => Err(damaged(error.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_from_flags_and_files() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &[u8]| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let key = Identity::new().unwrap();
        let public = key.recipient().to_string();
        let secret = key.secret_text().unwrap();
        // With a byte order mark and Windows line endings.
        let file = write(
            "key",
            format!("\u{feff}# created: today\r\n# public key: {public}\r\n\r\n{secret}\r\n").as_bytes(),
        );
        let packing = Packing::new(true, &format!("{public}, {file}")).unwrap();
        assert_eq!((packing.recipients.len(), packing.identities.len()), (2, 1));
        assert_eq!(Packing::new(false, "").unwrap().form(), Form::default());
        assert!(
            Packing::default().with_key_file(&file).is_ok() && Packing::default().with_key_file("").is_ok()
        );
        let publics = write("publics", public.as_bytes());
        assert!(Packing::new(false, &publics).unwrap().form().age);
        assert!(Packing::default().with_key_file(&publics).unwrap_err().contains("no private key"));
        assert!(!Packing::default().with_key_file(&secret).unwrap_err().contains(&secret[20..50]));
        let cut = write("cut", &secret.as_bytes()[..60]);
        for wrong in [&secret, &cut, &format!("{public},"), "age1x", "/no/such/file", &write("empty", b"")] {
            let error = Packing::new(false, wrong).unwrap_err();
            assert!(!error.contains(&secret[20..50]), "{error}");
        }
    }

    #[test]
    fn packed_files_are_unpacked() {
        let dir = tempfile::tempdir().unwrap();
        let key = Identity::new().unwrap();
        let plain = b"the same again and again, ".repeat(10_000);
        let [to, back] = ["to", "back"].map(|name| LocalFile::clear(dir.path().join(name)));

        let open = |packing| Target::open(dir.path().to_str().unwrap()).unwrap().packed(packing);
        for form in [1, 2, 3].map(|bits| Form { gzip: bits & 1 != 0, age: bits & 2 != 0 }) {
            let recipient = if form.age { key.recipient().to_string() } else { String::new() };
            let writer = open(Packing::new(form.gzip, &recipient).unwrap());
            let (bytes, sum) = writer.pack_file(|out| out.write_all(&plain), &to).unwrap();
            assert_eq!(
                (
                    std::fs::metadata(&to.path).unwrap().len(),
                    Hashed::new(to.open().unwrap()).finish().unwrap()
                ),
                (bytes, sum)
            );
            assert_eq!(bytes < plain.len() as u64 / 10, form.gzip);
            let name = Name::Owner;
            assert_eq!(writer.unpack_file(&name, form, to.open().unwrap(), &back).is_err(), form.age);
            let reader = open(Packing { identities: vec![key.clone()], ..Packing::default() });
            reader.unpack_file(&name, form, to.open().unwrap(), &back).unwrap();
            assert!(std::fs::read(&back.path).unwrap() == plain);
            let packed = std::fs::read(&to.path).unwrap();
            std::fs::write(&to.path, &packed[..packed.len() / 2]).unwrap();
            assert!(matches!(
                reader.unpack_file(&name, form, to.open().unwrap(), &back),
                Err(Error::Object { .. })
            ));
        }
    }
}
