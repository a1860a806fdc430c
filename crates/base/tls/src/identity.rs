//! This side's certificate and its key.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use rustls::{Error, InconsistentKeys, SignatureScheme, client::ResolvesClientCert, sign::CertifiedKey};

use crate::{
    chain::unusable,
    pem::{self, FileError},
    provider::provider,
    watched::Watched,
};

/// The reason why a certificate is unusable.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The file of the certificate is invalid.
    #[error("{0}")]
    Certificate(#[source] FileError),
    /// The file of the key is invalid.
    #[error("{0}")]
    Key(#[source] FileError),
    /// Both files are valid, but do not belong together.
    #[error("certificate {0}, key {1}: {2}")]
    Pair(PathBuf, PathBuf, String),
}

/// Reads a certificate with its chain, and its key from another file or the same one.
///
/// # Errors
/// Returns the reason if they are unusable.
pub fn identity(certificate: &Path, key: &Path) -> Result<CertifiedKey, IdentityError> {
    let chain = pem::certificates(certificate).map_err(IdentityError::Certificate)?;
    if let Some(what) = unusable(&chain[0]) {
        return Err(IdentityError::Certificate(FileError::Content(certificate.to_owned(), what)));
    }
    let private = pem::key(key).map_err(IdentityError::Key)?;
    CertifiedKey::from_der(chain, private, &provider()).map_err(|error| {
        let what = match error {
            Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                "the key does not belong to the certificate".to_owned()
            }
            other => other.to_string(),
        };
        IdentityError::Pair(certificate.to_owned(), key.to_owned(), what)
    })
}

/// A certificate and its key, which are read for each handshake, because they may be replaced at any time.
#[derive(Debug)]
#[doc(hidden)]
pub struct Shown {
    certificate: PathBuf,
    key: PathBuf,
    /// The last valid pair. It is used while the files are invalid.
    good: Mutex<Arc<CertifiedKey>>,
}

impl Shown {
    /// Reads the files.
    ///
    /// # Errors
    /// Like [`identity`].
    pub fn open(certificate: &Path, key: &Path) -> Result<Shown, IdentityError> {
        let good = Mutex::new(Arc::new(identity(certificate, key)?));
        Ok(Shown { certificate: certificate.to_owned(), key: key.to_owned(), good })
    }
}

impl ResolvesClientCert for Shown {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let mut good = self.good.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(now) = identity(&self.certificate, &self.key) {
            *good = Arc::new(now);
        }
        Some(Arc::clone(&good))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl Watched<CertifiedKey> {
    /// Like [`Shown`], for threads that must not wait for files. A new pair is used within a second.
    ///
    /// # Errors
    /// Like [`identity`].
    pub fn identity(certificate: PathBuf, key: PathBuf) -> Result<Self, IdentityError> {
        Watched::new(vec![certificate.clone(), key.clone()], move || identity(&certificate, &key))
    }
}

impl ResolvesClientCert for Watched<CertifiedKey> {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
