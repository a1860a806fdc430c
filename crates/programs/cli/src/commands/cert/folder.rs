//! The directory with certificates (`NAME.crt`), keys (`NAME.key`), and bundles for browsers (`NAME.p12`). The
//! authority has the name `ca`.

use std::{
    fmt,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
};

use advice::{advice, mainstay};
use config::certs_dir::AUTHORITY;
use pkcs8::{
    AlgorithmIdentifierRef, ObjectIdentifier, PrivateKeyInfoRef,
    der::{Encode, asn1::AnyRef},
};
use rcgen::KeyPair;
use rustls_pki_types::PrivateKeyDer;
use tls::issued::serial;

use super::facts::Facts;
use crate::fail::{Done, Failed};

/// The mode of keys, which only their owner may read.
pub(super) const SECRET: u32 = 0o600;
/// The mode of certificates, which are public.
const PUBLIC: u32 = 0o644;

const RSA_ENCRYPTION: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const EC_PUBLIC_KEY: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");

/// A directory with certificates and keys.
pub(super) struct Folder(PathBuf);

/// A certificate and its key.
pub(super) struct Pair {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> Failed {
    let path = path.display().to_string();
    move |error| Failed::new(format!("{path}: {error}"))
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl Folder {
    pub(super) fn new(path: PathBuf) -> Folder {
        Folder(path)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.0
    }

    /// A folder in this one, which may not exist yet.
    pub(super) fn below(&self, name: &str) -> Folder {
        Folder(self.0.join(name))
    }

    /// The paths of the files with this name.
    ///
    /// # Errors
    /// When the name is not valid as a file name.
    pub(super) fn pair(&self, name: &str) -> Done<Pair> {
        if name.is_empty() || name.starts_with('.') || name.contains(['/', '\0']) {
            return Err(
                Failed::misused(format!("{name:?} cannot be the name of a file")).next("another name")
            );
        }
        Ok(Pair { certificate: self.certificate_of(name), key: self.0.join(format!("{name}.key")) })
    }

    pub(super) fn certificate_of(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.crt"))
    }

    pub(super) fn pkcs12_of(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.p12"))
    }

    /// The sorted names of all certificates in the directory.
    ///
    /// # Errors
    /// When the directory cannot be read, or has no certificates.
    pub(super) fn names(&self) -> Done<Vec<String>> {
        let entries = fs::read_dir(&self.0).map_err(at(&self.0))?;
        let files = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
        let mut names: Vec<String> =
            files.filter_map(|file| Some(file.strip_suffix(".crt")?.to_owned())).collect();
        names.sort_unstable();
        if !names.is_empty() {
            Ok(names)
        } else {
            Err(Failed::new(format!("there are no certificates in {self}"))
                .next(advice!("--dir selects another directory; `{}` creates a CA", mainstay!("cert init"))))
        }
    }

    /// The paths of all certificates; empty if the folder does not exist.
    ///
    /// # Errors
    /// When it cannot be read.
    pub(super) fn files(&self) -> Done<Vec<PathBuf>> {
        self.entries(|path| path.extension().is_some_and(|extension| extension == "crt"))
    }

    /// The same for the entries of any kind.
    pub(super) fn entries(&self, is_wanted: fn(&Path) -> bool) -> Done<Vec<PathBuf>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(at(&self.0))?,
        };
        let paths = entries.map(|entry| entry.map(|entry| entry.path()));
        let mut paths: Vec<PathBuf> = paths.collect::<Result<_, _>>().map_err(at(&self.0))?;
        // Directories copied from a Mac contain files such as `._db1.crt`.
        paths.retain(|path| {
            is_wanted(path) && !path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
        });
        paths.sort();
        Ok(paths)
    }

    /// All certificates in a file.
    ///
    /// # Errors
    /// Describes what the file contains instead.
    pub(super) fn certificates(&self, path: &Path) -> Done<Vec<Vec<u8>>> {
        let all = tls::certificates(path).map_err(|error| Failed::new(error.to_string()))?;
        Ok(all.iter().map(|certificate| certificate.to_vec()).collect())
    }

    /// The first certificate in a file.
    ///
    /// # Errors
    /// As [`Folder::certificates`].
    pub(super) fn certificate(&self, path: &Path) -> Done<Vec<u8>> {
        self.certificates(path)?.into_iter().next().ok_or_else(|| Failed::new("no certificate found"))
    }

    /// Reads the certificate in a file.
    ///
    /// # Errors
    /// As [`Folder::certificate`].
    pub(super) fn facts(&self, path: &Path) -> Done<Facts> {
        Facts::of(&self.certificate(path)?)
            .ok_or_else(|| Failed::new(format!("{}: the certificate cannot be read", path.display())))
    }

    /// Reads a key for signing.
    ///
    /// # Errors
    /// When the key is invalid, or has a format that cannot sign.
    pub(super) fn key(&self, path: &Path) -> Done<KeyPair> {
        KeyPair::try_from(self.pkcs8(path)?).map_err(|error| {
            Failed::new(format!("{}: the key cannot sign: {error}", path.display()))
                .next("use a key of RSA with at least 2048 bits, of ECDSA with P-256 or P-384, or of Ed25519")
        })
    }

    /// Reads the key of a certificate, for signing it again.
    ///
    /// # Errors
    /// As [`Folder::key`], and when the key is that of another certificate.
    pub(super) fn key_of(&self, pair: &Pair) -> Done<KeyPair> {
        let key = self.key(&pair.key)?;
        let certificate = self.certificate(&pair.certificate)?;
        let public = key.public_key_raw();
        if certificate.windows(public.len()).any(|part| part == public) {
            return Ok(key);
        }
        let what = format!("{} is not the key of {}", pair.key.display(), pair.certificate.display());
        Err(Failed::new(what).next("put its key there; or create both again, with --overwrite"))
    }

    /// Reads a key as PKCS#8.
    ///
    /// # Errors
    /// When the key is invalid.
    pub(super) fn pkcs8(&self, path: &Path) -> Done<Vec<u8>> {
        let key = tls::key(path).map_err(|error| Failed::new(error.to_string()))?;
        as_pkcs8(&key).ok_or_else(|| Failed::new(format!("{}: the key is invalid", path.display())))
    }

    /// Writes or replaces a PKCS#12 file, and returns its path.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub(super) fn write_pkcs12(&self, name: &str, bytes: &[u8]) -> Done<PathBuf> {
        let path = self.pkcs12_of(name);
        put(&path, bytes, SECRET).map(|()| path)
    }

    /// Writes a new pair. The key is written first, because a certificate without its key would look like a complete
    /// pair.
    ///
    /// # Errors
    /// When a file exists and `overwrite` is not set, or when a file cannot be written.
    pub(super) fn write(&self, pair: &Pair, certificate: &str, key: &str, overwrite: bool) -> Done {
        fs::create_dir_all(&self.0).map_err(at(&self.0))?;
        if !overwrite
            && let Some(path) =
                [&pair.certificate, &pair.key].into_iter().find(|path| path.symlink_metadata().is_ok())
        {
            return Err(Failed::new(format!("{} exists, and was left as it is", path.display())).next(
                advice!(
                    "`{}` extends its validity; --overwrite replaces it with a new key",
                    mainstay!("cert renew")
                ),
            ));
        }
        put(&pair.key, key, SECRET)?;
        put(&pair.certificate, certificate, PUBLIC)
    }

    /// Replaces the first certificate in a file with a new certificate for the same key. The other certificates are
    /// kept: members need all authorities in a bundle, and clients may need the rest of a chain.
    ///
    /// # Errors
    /// When the file cannot be read or written. In that case, it is left unchanged.
    pub(super) fn replace(&self, path: &Path, certificate: &str) -> Done {
        let old = tls::certificates(path).map_err(|error| Failed::new(error.to_string()))?;
        let others: String = old.iter().skip(1).map(|other| pem(other)).collect();
        put(path, format!("{certificate}{others}"), PUBLIC)
    }
}

/// The changes that revocations and rotations make. Each fails with the name of the file.
impl Folder {
    /// Writes a certificate under its serial number, and returns the path.
    pub(super) fn keep(&self, certificate: &[u8]) -> Done<PathBuf> {
        let serial = serial(certificate).ok_or_else(|| Failed::new("a certificate has no serial number"))?;
        let path = self.certificate_of(&golang::hex(serial));
        fs::create_dir_all(&self.0).map_err(at(&self.0))?;
        put(&path, pem(certificate), PUBLIC).map(|()| path)
    }

    /// Writes `ca.crt`. The authority that signs must be the first.
    pub(super) fn write_authorities(&self, certificates: &[Vec<u8>]) -> Done {
        put(
            &self.certificate_of(AUTHORITY),
            certificates.iter().map(|one| pem(one)).collect::<String>(),
            PUBLIC,
        )
    }

    /// The certificates in `ca.crt`.
    pub(super) fn authorities(&self) -> Done<Vec<Vec<u8>>> {
        self.certificates(&self.certificate_of(AUTHORITY))
    }

    /// The path of `ca.crl`.
    pub(super) fn revocations(&self) -> PathBuf {
        self.certificate_of(AUTHORITY).with_extension("crl")
    }

    pub(super) fn write_revocations(&self, list: &[u8]) -> Done {
        put(&self.revocations(), list, PUBLIC)
    }

    /// Renames the list of an authority that is gone, so that it is not copied to members.
    pub(super) fn set_revocations_aside(&self) -> Done {
        let list = self.revocations();
        if list.exists() {
            fs::rename(&list, list.with_added_extension("old")).map_err(at(&list))
        } else {
            Ok(())
        }
    }

    /// Waits for other commands that have called this. Where directories cannot be locked, it does not wait.
    pub(super) fn lock(&self) -> Option<File> {
        File::open(&self.0).ok().filter(|dir| dir.lock().is_ok())
    }

    pub(super) fn copy_key(&self, name: &str, to: &Folder, new_name: &str) -> Done {
        let key = self.pair(name)?.key;
        put(&to.pair(new_name)?.key, fs::read(&key).map_err(at(&key))?, SECRET)
    }

    /// The key comes first, as in [`Folder::write`].
    pub(super) fn copy_pair(&self, name: &str, to: &Folder, new_name: &str) -> Done {
        self.copy_key(name, to, new_name)?;
        put(&to.certificate_of(new_name), pem(&self.certificate(&self.certificate_of(name))?), PUBLIC)
    }

    /// Moves a key, if it is here.
    pub(super) fn move_key(&self, name: &str, to: &Folder) -> Done {
        let key = self.pair(name)?.key;
        if key.exists() { fs::rename(&key, to.pair(name)?.key).map_err(at(&key)) } else { Ok(()) }
    }

    /// Removes a file or a folder, if it exists.
    pub(super) fn remove(&self, path: &Path) -> Done {
        match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(at(path)(error)),
            _ => Ok(()),
        }
    }
}

/// Encodes a certificate as text.
fn pem(certificate: &[u8]) -> String {
    let lines = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", certificate), lines)
}

/// Writes a file atomically, because running members may read it at any time. They may read it by another name, and as
/// another user, so a symbolic link is followed, and the owner stays.
pub(super) fn put(path: &Path, content: impl AsRef<[u8]>, mode: u32) -> Done {
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let part = target.with_added_extension("tmp");
    let write = || -> io::Result<()> {
        let _ = fs::remove_file(&part);
        let mut file: File = OpenOptions::new().write(true).create_new(true).mode(mode).open(&part)?;
        // The umask of the process may have removed permissions that members need.
        file.set_permissions(fs::Permissions::from_mode(mode))?;
        if let Ok(old) = fs::metadata(&target) {
            // Only root can give a file away. Other users own what they write, as with any new file.
            let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
        }
        file.write_all(content.as_ref())?;
        file.sync_all()?;
        fs::rename(&part, &target)?;
        File::open(std::path::absolute(&target)?.with_file_name("."))?.sync_all()
    };
    write().map_err(at(path))
}

/// Wraps the older forms, which kubeadm and cfssl write.
fn as_pkcs8(key: &PrivateKeyDer<'_>) -> Option<Vec<u8>> {
    let curve;
    let algorithm = match key {
        PrivateKeyDer::Pkcs1(_) => {
            AlgorithmIdentifierRef { oid: RSA_ENCRYPTION, parameters: Some(AnyRef::NULL) }
        }
        PrivateKeyDer::Sec1(key) => {
            curve = sec1::EcPrivateKey::try_from(key.secret_sec1_der()).ok()?.parameters?.named_curve()?;
            AlgorithmIdentifierRef { oid: EC_PUBLIC_KEY, parameters: Some((&curve).into()) }
        }
        _ => return Some(key.secret_der().to_vec()),
    };
    let wrapped = PrivateKeyInfoRef::new(algorithm, key.secret_der().try_into().ok()?);
    let mut bytes = vec![0; wrapped.encoded_len().ok()?.try_into().ok()?];
    wrapped.encode_to_slice(&mut bytes).ok()?;
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_exist_stay_and_keys_are_secret() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().join("new/certs"));
        let pair = folder.pair("ann").unwrap();
        folder.write(&pair, "c1", "k1", false).unwrap();
        let refused = folder.write(&pair, "c2", "k2", false).unwrap_err().text();
        assert!(refused.contains("ann.crt exists, and was left as it is"), "{refused}");
        let read = |path: &Path| fs::read_to_string(path).unwrap();
        assert_eq!((read(&pair.certificate), read(&pair.key)), ("c1".into(), "k1".into()));
        folder.write(&pair, "c3", "k3", true).unwrap();
        assert_eq!((read(&pair.certificate), read(&pair.key)), ("c3".into(), "k3".into()));
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&pair.key), mode(&pair.certificate)), (0o600, 0o644));
        assert_eq!(folder.names().unwrap(), ["ann"]);
        for name in ["", "../ann", ".x"] {
            assert!(folder.pair(name).is_err(), "{name}");
        }
    }

    #[test]
    fn keys_in_the_forms_of_kubeadm_sign() {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../server/rpc/src/tokens/testdata");
        for (file, algorithm) in
            [("rsa.pkcs1.pem", &rcgen::PKCS_RSA_SHA256), ("ec256.sec1.pem", &rcgen::PKCS_ECDSA_P256_SHA256)]
        {
            let Ok(key) = Folder(files.clone()).key(&files.join(file)) else { panic!("{file} is refused") };
            assert_eq!(key.algorithm(), algorithm);
            rcgen::CertificateParams::default().self_signed(&key).unwrap();
        }
    }
}
