//! TLS handshakes of secure listeners. The certificate files may change while the server runs. All listeners
//! use this code, so that none can skip a check.

use std::{
    borrow::Cow,
    fs, io,
    os::unix::fs::MetadataExt,
    sync::{Arc, Mutex, MutexGuard, Weak},
    time::{Duration, Instant},
};

use os::IgnorePoison;
use rustls::ServerConfig;
use tls::{DeferredTls, Extras, ServerTls, TlsError, TlsSide, der};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use tokio_rustls::{LazyConfigAcceptor, TlsAcceptor, server::TlsStream};

mod credential;
pub(crate) mod origin;
mod standing;

pub use credential::Credential;
use origin::OriginError;
pub use standing::RemovedMembers;
pub(crate) use standing::Standing;

use crate::client_certificates::ClientCertificate;

/// Timeout of a handshake.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay before retrying changed files that failed to load. The failure may be transient: file descriptors
/// ran out, or a file was read while it was being written.
const RELOAD_PAUSE: Duration = Duration::from_secs(5);

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("TLS handshake did not finish in {} s", HANDSHAKE_TIMEOUT.as_secs())]
    Timeout,
    #[error("{}", tls::explain(.0))]
    Tls(io::Error),
    #[error("tls: client certificate authentication failed")]
    Name,
    #[error("tls: the certificate is not a member certificate: it lacks the organization {0}")]
    NoMember(&'static str),
    #[error("tls: the member {0:?} was removed; docs/certificates.md says how it can return")]
    Removed(String),
    #[error("tls: the client does not speak HTTP/1.1, and the server is still starting")]
    NotYet,
    #[error("{0}")]
    Origin(#[from] OriginError),
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> HandshakeError {
        if tls::has_wrong_name(&error) { HandshakeError::Name } else { HandshakeError::Tls(error) }
    }
}

/// The client's identity according to the handshake.
#[derive(Default)]
pub(crate) struct Identity {
    /// The common name in the verified certificate, if the server authenticates users by certificate.
    pub(crate) common_name: Option<String>,
    /// The names in the verified certificate.
    pub(crate) certificate: Option<der::Names>,
    /// Its issuer and validity. Boxed, because this is part of the state of every connection.
    pub(crate) validity: Option<Box<ClientCertificate>>,
    /// Whether the verified certificate is marked as a member certificate.
    pub(crate) is_member: bool,
    /// A certificate that has not been verified yet.
    pub(crate) credential: Option<Credential>,
    /// Present if the certificate is checked while the connection is open.
    pub(crate) standing: Option<Box<Standing>>,
}

/// Accepts TLS connections with the current certificate files.
pub(crate) struct Acceptor {
    side: TlsSide,
    tls: ServerTls,
    extras: Extras,
    /// See [`crate::Listen::members`].
    members: Option<&'static str>,
    removed: RemovedMembers,
    created: Instant,
    current: Mutex<Current>,
}

struct Current {
    /// Has verifiers only if certificates are verified after the handshake, or again.
    loaded: DeferredTls,
    /// The error from loading changed files. It is kept until it has been reported.
    error: Option<TlsError>,
    seen: Vec<Option<Stamp>>,
    /// When to load the files again, after they could not be loaded.
    retry: Option<Instant>,
    /// The second in which a request last triggered a check of the files.
    checked: u64,
}

impl Acceptor {
    /// # Errors
    /// Fails if a file or a setting is invalid.
    pub(crate) fn new(
        tls: ServerTls,
        extras: Extras,
        side: TlsSide,
        members: Option<&'static str>,
        removed: RemovedMembers,
    ) -> Result<Acceptor, TlsError> {
        let in_force = with_revocations(&tls, members);
        let seen = stamps(&in_force, &extras);
        let loaded = load(&in_force, &extras, side, members.is_some())?;
        let current = Mutex::new(Current { loaded, error: None, seen, retry: None, checked: 0 });
        Ok(Acceptor { side, tls, extras, members, removed, created: Instant::now(), current })
    }

    /// The configuration for the next handshake, and the error if changed files are invalid.
    fn current(&self) -> (Arc<ServerConfig>, Option<TlsError>) {
        let mut current = self.refreshed();
        (Arc::clone(&current.loaded.config), current.error.take())
    }

    /// Like [`Acceptor::refreshed`], but checks the files at most once per second.
    fn refreshed_in(&self, second: u64) -> MutexGuard<'_, Current> {
        let mut current = self.current.lock().ignore_poison();
        if current.checked != second {
            drop(current);
            current = self.refreshed();
            current.checked = second;
        }
        current
    }

    /// Loads the files again if they have changed.
    fn refreshed(&self) -> MutexGuard<'_, Current> {
        let in_force = with_revocations(&self.tls, self.members);
        let seen = stamps(&in_force, &self.extras);
        let mut current = self.current.lock().ignore_poison();
        let has_changed = current.seen != seen;
        if has_changed || current.retry.is_some_and(|time| time <= Instant::now()) {
            current.seen = seen;
            current.retry = None;
            match load(&in_force, &self.extras, self.side, self.members.is_some()) {
                Ok(loaded) => current.loaded = loaded,
                Err(error) => {
                    current.retry = Some(Instant::now() + RELOAD_PAUSE);
                    // Broken files are reported only once.
                    if has_changed {
                        current.error = Some(error);
                    }
                }
            }
        }
        current
    }

    /// Runs the handshake with `remote` within a timeout. The second value is an error from reloading changed
    /// files, for the log. With `pages_only`, clients of gRPC get no answer.
    pub(crate) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        self: &Arc<Self>,
        stream: S,
        remote: &str,
        time_limit: Duration,
        pages_only: bool,
    ) -> (Result<(TlsStream<S>, Identity), HandshakeError>, Option<TlsError>) {
        let (config, reload_error) = self.current();
        let handshake = async {
            let stream = if pages_only {
                accept_http1(&config, stream).await?
            } else {
                TlsAcceptor::from(config).accept(stream).await?
            };
            self.identify(stream, remote).await
        };
        let result = timeout(time_limit, handshake).await.unwrap_or(Err(HandshakeError::Timeout));
        (result, reload_error)
    }

    async fn identify<S>(
        self: &Arc<Self>,
        stream: TlsStream<S>,
        remote: &str,
    ) -> Result<(TlsStream<S>, Identity), HandshakeError> {
        let mut identity = Identity::default();
        if let Some(chain @ [leaf, ..]) = stream.get_ref().1.peer_certificates() {
            if self.tls.check_origin {
                origin::check(leaf, remote).await?;
            }
            if self.tls.cert_optional {
                identity.credential = Some(Credential::new(chain.to_vec(), Arc::clone(self)));
            } else {
                identity.common_name = self.tls.client_cert_auth.then(|| der::common_name(leaf)).flatten();
                identity.certificate = der::names(leaf);
                identity.validity = ClientCertificate::of(leaf).map(Box::new);
            }
        }
        if let Some(members) = self.members {
            let mut organizations = identity.certificate.iter().flat_map(|names| &names.organizations);
            identity.is_member = organizations.any(|organization| organization == members);
            if self.side == TlsSide::Peer && !identity.is_member {
                return Err(HandshakeError::NoMember(members));
            }
            let name = identity.certificate.as_ref().and_then(|names| names.common_name.clone());
            let mut member = name.filter(|_| identity.is_member);
            if let Some(name) = member.take_if(|name| self.removed.contains(name)) {
                if self.side == TlsSide::Peer {
                    return Err(HandshakeError::Removed(name));
                }
                identity.is_member = false;
            }
            // The first check verifies again, because the files may have changed during the handshake.
            identity.standing = stream.get_ref().1.peer_certificates().map(|chain| {
                let acceptor = Arc::clone(self);
                Box::new(Standing { acceptor, chain: chain.to_vec(), member, verifier: Weak::new() })
            });
        }
        Ok((stream, identity))
    }
}

/// A client of gRPC takes a completed handshake as a sign that the server works, and would send its calls here.
async fn accept_http1<S: AsyncRead + AsyncWrite + Unpin>(
    config: &ServerConfig,
    stream: S,
) -> Result<TlsStream<S>, HandshakeError> {
    const HTTP1: &[u8] = b"http/1.1";
    let start = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
    if start.client_hello().alpn().is_some_and(|mut offered| !offered.any(|name| name == HTTP1)) {
        tokio::time::sleep(HANDSHAKE_TIMEOUT / 2).await;
        return Err(HandshakeError::NotYet);
    }
    let mut config = config.clone();
    config.alpn_protocols = vec![HTTP1.to_vec()];
    Ok(start.into_stream(Arc::new(config)).await?)
}

/// The settings with the revocation list that belongs to the directory of a member's certificates, if it has one now.
/// `members` is [`crate::Listen::members`].
pub fn with_revocations<'a>(tls: &'a ServerTls, members: Option<&str>) -> Cow<'a, ServerTls> {
    let authority = tls.trusted_ca.as_ref().filter(|_| members.is_some() && tls.crl.is_none());
    // A list that cannot be examined must cause an error, and must not count as absent.
    match authority.map(|path| path.with_extension("crl")).filter(|list| list.try_exists().unwrap_or(true)) {
        Some(list) => Cow::Owned(ServerTls { crl: Some(list), ..tls.clone() }),
        None => Cow::Borrowed(tls),
    }
}

/// Where a certificate is one of several ways to authenticate, a bad certificate must not fail the handshake. It is
/// kept as a [`Credential`] and verified later.
fn load(
    tls: &ServerTls,
    extras: &Extras,
    side: TlsSide,
    verifies_again: bool,
) -> Result<DeferredTls, TlsError> {
    if tls.cert_optional {
        return tls.deferred(side, extras);
    }
    let config = tls.config(side)?;
    let users = if verifies_again { tls.deferred(side, extras)?.users } else { None };
    Ok(DeferredTls { config, users, proxies: None })
}

/// Identifies a version of a file. The modification time and the length are not enough: keys of the same type
/// have the same length, and a copy can keep the modification time. The inode number or the change time
/// differs even then.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stamp {
    number: u64,
    len: u64,
    changed: (i64, i64),
    modified: (i64, i64),
}

fn stamps(tls: &ServerTls, extras: &Extras) -> Vec<Option<Stamp>> {
    let stamp = |meta: fs::Metadata| Stamp {
        number: meta.ino(),
        len: meta.len(),
        changed: (meta.ctime(), meta.ctime_nsec()),
        modified: (meta.mtime(), meta.mtime_nsec()),
    };
    [Some(&tls.cert), Some(&tls.key), tls.trusted_ca.as_ref(), tls.crl.as_ref(), extras.proxy_ca.as_ref()]
        .into_iter()
        .flatten()
        .chain(extras.named.iter().flat_map(|own| [&own.cert, &own.key]))
        .map(|path| fs::metadata(path).map(stamp).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    #[test]
    fn files_that_could_not_be_loaded_are_tried_again() {
        let dir = tempfile::tempdir().unwrap();
        let tls =
            ServerTls { cert: dir.path().join("cert"), key: dir.path().join("key"), ..ServerTls::default() };
        let key = KeyPair::generate().unwrap();
        let cert = CertificateParams::new(["localhost".to_owned()]).unwrap().self_signed(&key).unwrap();
        fs::write(&tls.cert, cert.pem()).unwrap();
        fs::write(&tls.key, key.serialize_pem()).unwrap();
        let acceptor =
            Acceptor::new(tls.clone(), Extras::default(), TlsSide::Client, None, RemovedMembers::default())
                .unwrap();
        let (first, _) = acceptor.current();

        fs::write(&tls.key, "half").unwrap();
        assert!(acceptor.current().1.is_some());
        assert!(acceptor.current().1.is_none(), "reported twice");
        fs::write(&tls.key, key.serialize_pem()).unwrap();
        // Pretend that these files were read while they were being written, and that the retry delay has passed.
        let mut current = acceptor.current.lock().unwrap();
        (current.seen, current.retry) = (stamps(&tls, &Extras::default()), Some(Instant::now()));
        drop(current);
        let (second, error) = acceptor.current();
        assert!(error.is_none() && !Arc::ptr_eq(&first, &second));
        assert!(Arc::ptr_eq(&second, &acceptor.current().0), "loaded without a reason");
    }
}
