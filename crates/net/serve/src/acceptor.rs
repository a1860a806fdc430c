//! TLS handshakes of secure listeners. The certificate files may change while the server runs. All listeners
//! use this code, so that none can skip a check.

use std::{io, sync::Arc, time::Duration};

use rustls::{AlertDescription, ServerConfig};
use tls::{
    Loaded, ServerTls, TlsError, TlsSide, der,
    distrust::Distrust,
    watched::{LOOK_TIME_MAX, Watched},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    sync::oneshot,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

mod credential;
pub(crate) mod origin;
mod standing;

pub use credential::Credential;
use origin::OriginError;
pub(crate) use standing::Standing;

use crate::{config::Listen, handshakes::Handshakes, removed_members::RemovedMembers};

/// Timeout of a handshake.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long, and how much, is read from a client whose certificate was refused.
const LINGER: Duration = Duration::from_millis(500);
const LINGER_BYTES: u64 = 64 << 10;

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
    #[error("tls: the member {0:?} was removed; docs/machines.md says how it can return")]
    Removed(String),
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
    /// The connection counts as open in [`Handshakes`] until this is dropped.
    pub(crate) counted: Option<Arc<()>>,
    /// Whether the verified certificate is marked as a member certificate.
    pub(crate) is_member: bool,
    /// A certificate that has not been verified yet.
    pub(crate) credential: Option<Credential>,
    /// Present if the certificate is checked while the connection is open.
    pub(crate) standing: Option<Box<Standing>>,
}

/// Accepts TLS connections with the current certificate files.
pub struct Acceptor {
    /// Whom its listeners serve.
    pub side: TlsSide,
    /// Its settings.
    pub tls: ServerTls,
    /// What the files had when they were last valid.
    pub files: Watched<Loaded>,
    /// The clients that have connected, other than members.
    pub handshakes: Handshakes,
    has_proxies: bool,
    /// See [`Listen::members`].
    members: Option<&'static str>,
    removed: RemovedMembers,
    distrust: Distrust,
    hangs: crate::Hangs,
}

impl Acceptor {
    /// # Errors
    /// Fails if a file or a setting is invalid.
    pub(crate) fn new(tls: &ServerTls, side: TlsSide, listen: &Listen) -> Result<Acceptor, TlsError> {
        Ok(Acceptor {
            side,
            tls: tls.clone(),
            files: watch(tls.clone(), side, listen)?,
            handshakes: Handshakes::default(),
            has_proxies: listen.client_extras.proxy_ca.is_some(),
            members: listen.members,
            removed: listen.removed.clone(),
            distrust: listen.distrust.clone(),
            // Catching up needs the other members.
            hangs: if side == TlsSide::Client { listen.hangs.clone() } else { crate::Hangs::default() },
        })
    }

    /// What the files have now; or, if they hang or are invalid, what they had before.
    pub async fn refreshed(&self) -> Arc<Loaded> {
        let (done, looked) = oneshot::channel::<()>();
        self.files.look(move || drop(done));
        let _ = timeout(LOOK_TIME_MAX, looked).await;
        self.files.current()
    }

    /// Runs the handshake with `remote` within a timeout. The second value is an error from reloading changed
    /// files, for the log. With `pages_only`, it offers only HTTP/1.1.
    pub(crate) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        self: &Arc<Self>,
        stream: S,
        remote: &str,
        time_limit: Duration,
        pages_only: bool,
    ) -> (Result<(TlsStream<S>, Identity), HandshakeError>, Option<String>) {
        let loaded = self.refreshed().await;
        let reload_error = self.files.unreported_error();
        let handshake = async {
            let mut config = Arc::clone(&loaded.tls.config);
            if pages_only {
                Arc::make_mut(&mut config).alpn_protocols = vec![b"http/1.1".to_vec()];
            }
            let stream = accept_or_linger(&config, stream).await?;
            self.identify(stream, remote, &loaded).await
        };
        let result = timeout(time_limit, handshake).await.unwrap_or(Err(HandshakeError::Timeout));
        if let Err(HandshakeError::Tls(error)) = &result {
            self.count_refusal(error, remote);
        }
        (result, reload_error)
    }

    /// Only failures over a certificate count, because scanners and load balancers cause the others.
    fn count_refusal(&self, error: &io::Error, remote: &str) {
        use AlertDescription::{BadCertificate, CertificateUnknown, UnknownCA};
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => self.handshakes.refused(),
            Some(rustls::Error::AlertReceived(BadCertificate | CertificateUnknown | UnknownCA)) => {
                self.handshakes.refused_by(remote);
            }
            _ => {}
        }
    }

    async fn identify<S>(
        self: &Arc<Self>,
        stream: TlsStream<S>,
        remote: &str,
        loaded: &Loaded,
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
            }
        }
        let mut member = None;
        if let Some(members) = self.members {
            let mut organizations = identity.certificate.iter().flat_map(|names| &names.organizations);
            identity.is_member = organizations.any(|organization| organization == members);
            if self.side == TlsSide::Peer && !identity.is_member {
                return Err(HandshakeError::NoMember(members));
            }
            let name = identity.certificate.as_ref().and_then(|names| names.common_name.clone());
            member = name.filter(|_| identity.is_member);
            if let Some(name) = member.take_if(|name| self.removed.contains(name)) {
                if self.side == TlsSide::Peer {
                    return Err(HandshakeError::Removed(name));
                }
                identity.is_member = false;
            }
        }
        if let Some(chain) = stream.get_ref().1.peer_certificates().filter(|_| !self.tls.cert_optional) {
            identity.standing = Some(Box::new(Standing::new(Arc::clone(self), chain.to_vec(), member)));
            if self.side == TlsSide::Client && !identity.is_member {
                identity.counted =
                    self.handshakes.accepted(chain, &loaded.chain, loaded.tls.users.as_ref(), remote);
            }
        }
        Ok((stream, identity))
    }
}

/// In TLS 1.3, a client sends its request before its certificate is judged. Closing with that unread would reset the
/// connection, and the client could lose the alert with the reason.
async fn accept_or_linger<S: AsyncRead + AsyncWrite + Unpin>(
    config: &Arc<ServerConfig>,
    stream: S,
) -> io::Result<TlsStream<S>> {
    let (error, mut stream) = match TlsAcceptor::from(Arc::clone(config)).accept(stream).into_fallible().await
    {
        Ok(stream) => return Ok(stream),
        Err(failed) => failed,
    };
    let cause = error.get_ref().and_then(|inner| inner.downcast_ref());
    if matches!(cause, Some(rustls::Error::InvalidCertificate(_))) && stream.shutdown().await.is_ok() {
        let _ =
            timeout(LINGER, tokio::io::copy(&mut stream.take(LINGER_BYTES), &mut tokio::io::sink())).await;
    }
    Err(error)
}

fn watch(tls: ServerTls, side: TlsSide, listen: &Listen) -> Result<Watched<Loaded>, TlsError> {
    let extras = listen.client_extras.clone();
    let distrust = listen.distrust.clone();
    let authority = tls.trusted_ca.as_ref().filter(|_| listen.members.is_some() && tls.crl.is_none());
    let own_list = authority.map(|path| path.with_extension("crl"));
    let optional = [&tls.trusted_ca, &tls.crl, &own_list, &extras.proxy_ca].into_iter().flatten();
    let named = extras.named.iter().flat_map(|own| [&own.cert, &own.key]);
    let files = [&tls.cert, &tls.key].into_iter().chain(optional).chain(named).cloned().collect();
    Watched::new(files, move || {
        // A list that cannot be examined must cause an error, and must not count as absent.
        let present = own_list.clone().filter(|list| list.try_exists().unwrap_or(true));
        let in_force = ServerTls { crl: present.or_else(|| tls.crl.clone()), ..tls.clone() };
        in_force.load(side, &extras, &distrust, own_list.is_some())
    })
}
