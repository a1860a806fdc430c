//! What the authority has signed. `issued/NAME` gets each certificate when it is signed, and `earlier/NAME` each one when
//! it is replaced, which includes those that release 1.0 or another tool has signed.

use std::path::{Path, PathBuf};

use config::certs_dir::AUTHORITY;
use tls::revocation::{Entries, revokes};

use super::{authority::Authority, folder::Folder};
use crate::fail::{Done, Failed};

const ISSUED: &str = "issued";
const EARLIER: &str = "earlier";

/// A certificate that the directory knows.
#[derive(Clone)]
pub(super) struct Issued {
    /// The name of its files.
    pub(super) name: String,
    pub(super) der: Vec<u8>,
    /// Whether it is the one in `NAME.crt`.
    pub(super) is_current: bool,
}

pub(super) fn record(folder: &Folder, name: &str, certificate: &[u8]) -> Done {
    folder.below(ISSUED).below(name).keep(certificate).map(drop)
}

pub(super) fn keep_earlier(folder: &Folder, name: &str, certificate: &[u8]) -> Done {
    folder.below(EARLIER).below(name).keep(certificate).map(drop)
}

/// Replaces a certificate by a new one for the same key.
///
/// # Errors
/// Also if it is `revoked`, because the new one would not be.
pub(super) fn sign_again(
    folder: &Folder,
    authority: &Authority,
    name: &str,
    ends: i64,
    revoked: &Entries,
) -> Done<PathBuf> {
    let pair = folder.pair(name)?;
    let old = folder.certificate(&pair.certificate)?;
    if folder.authorities()?.iter().any(|one| revokes(revoked, one, &old)) {
        return Err(Failed::new(format!("{} is revoked", pair.certificate.display()))
            .next("remove it, or create it with a new key, with --overwrite"));
    }
    let again = authority.sign_again(&old, &folder.key_of(&pair)?, ends)?;
    keep_earlier(folder, name, &old)?;
    record(folder, name, again.der())?;
    folder.replace(&pair.certificate, &again.pem()).map(|()| pair.certificate)
}

/// All certificates but the authority's, the current ones first. One may appear several times.
pub(super) fn all(folder: &Folder) -> Done<Vec<Issued>> {
    let mut all = Vec::new();
    for name in folder.names()?.into_iter().filter(|name| name != AUTHORITY) {
        // A stray file must not prevent a revocation.
        let der = folder.certificate(&folder.certificate_of(&name));
        all.extend(der.map(|der| Issued { name, der, is_current: true }));
    }
    for kind in [ISSUED, EARLIER] {
        for dir in folder.below(kind).entries(Path::is_dir)? {
            let name = dir.file_name().unwrap_or_default().to_string_lossy().into_owned();
            for file in Folder::new(dir).files()? {
                all.push(Issued { name: name.clone(), der: folder.certificate(&file)?, is_current: false });
            }
        }
    }
    Ok(all)
}
