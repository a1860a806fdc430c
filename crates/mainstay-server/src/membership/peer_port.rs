//! Who may connect to the peer port, according to the member's settings.

mod guard;
mod waiting;

use std::{
    convert::Infallible,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use config::certs_dir::MEMBERS;
use doctor::PeerPort;
use http::{HeaderValue, Method, Response, StatusCode, header::CONTENT_TYPE};
use routes::{Mount, Route};
use serve::{Address, Answer, Listen, Routes, Traffic};
use telemetry::log;
use tls::{
    der,
    issued::{has_signed, key_id},
    watched::Watched,
};

pub(crate) use self::{
    guard::Guard,
    waiting::{answer_donors, answer_founders},
};

/// What the certificates of the peer port say about a caller.
#[derive(Debug)]
struct Trust {
    /// Whom the TLS settings admit.
    admits: PeerPort,
    /// The certificate that this member shows to the others.
    own: Option<der::Names>,
    /// Whether this member's certificate is from `mainstay cert member`, whose authority marks members.
    marks_members: bool,
}

/// The TLS settings of a member's ports.
pub(crate) struct Exposure {
    listen: Listen,
    trust: Watched<Trust>,
    /// Set when the member starts to serve other members.
    server: OnceLock<peer::Server>,
    has_warned: AtomicBool,
}

impl Exposure {
    /// `own_certificate` is the one that this member shows to the others.
    pub(crate) fn new(listen: &Listen, own_certificate: Option<PathBuf>) -> Arc<Exposure> {
        let authorities = [&listen.peer_tls, &listen.client_tls].map(|tls| tls.as_ref()?.trusted_ca.clone());
        let files = authorities.into_iter().flatten().chain(own_certificate.clone()).collect();
        let settings = listen.clone();
        let Ok(trust) = Watched::new(files, move || {
            let own =
                own_certificate.as_deref().and_then(|file| tls::certificates(file).ok()).unwrap_or_default();
            let own = own.first().and_then(|leaf| der::names(leaf));
            let marks_members = own.as_ref().is_some_and(is_marked);
            Ok::<_, Infallible>(Trust { admits: admitted(&settings), own, marks_members })
        });
        Arc::new(Exposure {
            listen: listen.clone(),
            trust,
            server: OnceLock::new(),
            has_warned: AtomicBool::new(false),
        })
    }

    /// The guard of the peer port.
    pub(crate) fn guard(
        self: &Arc<Self>,
        server: peer::Server,
        summary: Arc<node::Summary>,
        is_trial: bool,
    ) -> Guard {
        self.server.get_or_init(|| server.clone());
        Guard { exposure: Arc::clone(self), summary, server, is_trial }
    }

    /// Whom the peer port admits while authentication is enabled.
    pub(crate) fn admits(&self) -> PeerPort {
        let trust = self.trust.current();
        let refuses_users = |server: &peer::Server| server.recogniser(trust.own.as_ref()).recognises_all();
        match trust.admits {
            PeerPort::ClientCertificates if self.server.get().is_some_and(refuses_users) => PeerPort::Members,
            admits => admits,
        }
    }

    fn clients_need_certificates(&self) -> bool {
        self.listen.client_tls.as_ref().is_some_and(|tls| tls.trusted_ca.is_some())
    }

    /// Warns once, as soon as clients have to identify themselves while the peer port asks for no certificate.
    pub(crate) fn warn(&self, auth_enabled: bool) {
        let is_due = auth_enabled || self.clients_need_certificates();
        if !is_due || self.has_warned.swap(true, Ordering::Relaxed) {
            return;
        }
        let admits = self.trust.current().admits;
        if admits > PeerPort::ClientCertificates
            && let Some((what, advice)) = admits.problem()
        {
            let advice = advice.encode();
            log!(Warn, &format!("{what}, and cannot tell users from members"), "risk" => PeerPort::RISK, "advice" => advice);
        }
    }

    /// Adds the page from which `mainstay doctor` learns whom the peer port admits.
    pub(crate) fn mount(self: &Arc<Self>, routes: Routes) -> Routes {
        let exposure = Arc::clone(self);
        routes.mount(Route::PeerPort, move |_, request| {
            let answer = if request.method() == Method::GET {
                let json = serde_json::json!(exposure.admits()).to_string();
                let mut response = Response::new(bytes::Bytes::from(json));
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
                response.into()
            } else {
                Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed")
            };
            async move { answer }
        })
    }
}

fn is_marked(names: &der::Names) -> bool {
    names.organizations.iter().any(|organization| organization == MEMBERS)
}

fn admitted(listen: &Listen) -> PeerPort {
    let listeners = || listen.listeners.iter().filter(|listener| listener.traffic == Traffic::Peer);
    if listeners().next().is_none() {
        return PeerPort::Members;
    }
    let tls = listen.peer_tls.as_ref().filter(|_| listeners().all(|listener| listener.secure));
    let Some((tls, of_members)) = tls.and_then(|tls| Some((tls, tls.trusted_ca.as_ref()?))) else {
        let is_local = listeners().all(|listener| is_local(&listener.address));
        return if is_local { PeerPort::ThisMachine } else { PeerPort::Anyone };
    };
    if listen.members.is_some() || !tls.allowed_common_names.is_empty() || !tls.allowed_hostnames.is_empty() {
        return PeerPort::Members;
    }
    match listen.client_tls.as_ref().and_then(|tls| tls.trusted_ca.as_ref()) {
        Some(of_clients) if !are_separate(of_members, of_clients) => PeerPort::ClientCertificates,
        Some(_) | None => PeerPort::Members,
    }
}

fn is_local(address: &Address) -> bool {
    match address {
        Address::Tcp(text) => {
            text.starts_with("localhost:")
                || text.parse().is_ok_and(|socket: SocketAddr| socket.ip().is_loopback())
        }
        Address::Unix(_) => true,
    }
}

/// Whether no authority in one file is the same as one in the other, or has signed it. `false` if a file is unreadable.
fn are_separate(one: &Path, other: &Path) -> bool {
    let (Ok(ones), Ok(others)) = (tls::certificates(one), tls::certificates(other)) else { return false };
    ones.iter().all(|one| others.iter().all(|other| are_related(one, other) == Some(false)))
}

/// `None` if a certificate cannot be parsed. Names alone do not decide: `mainstay cert init` gives all authorities the
/// same one.
fn are_related(one: &[u8], other: &[u8]) -> Option<bool> {
    Some(key_id(one)? == key_id(other)? || has_signed(one, other) || has_signed(other, one))
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    use serve::{Listener, Tls};

    use super::*;

    fn authority(name: &str) -> (CertificateParams, KeyPair) {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        (params, KeyPair::generate().unwrap())
    }

    #[test]
    fn only_a_port_that_keeps_users_out_counts_as_one_for_members() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, pem: String| {
            std::fs::write(dir.path().join(name), pem).unwrap();
            Some(Tls { trusted_ca: Some(dir.path().join(name)), ..Tls::default() })
        };
        let (params, key) = authority("root");
        let root_pem = params.self_signed(&key).unwrap().pem();
        let root = file("root", root_pem.clone());
        let renewed = file("renewed", params.self_signed(&key).unwrap().pem());
        let (below, below_key) = authority("below");
        let below = file("below", below.signed_by(&below_key, &Issuer::new(params, key)).unwrap().pem());
        let (params, key) = authority("root");
        let other_pem = params.self_signed(&key).unwrap().pem();
        let other = file("other", other_pem.clone());
        let both = file("both", other_pem + &root_pem);
        let broken = file("broken", "nothing".into());

        let listen = |urls: &[&str], peer_tls: &Option<Tls>, client_tls: &Option<Tls>| Listen {
            listeners: urls.iter().map(|url| Listener::parse(url, Traffic::Peer).unwrap()).collect(),
            peer_tls: peer_tls.clone(),
            client_tls: client_tls.clone(),
            ..Listen::default()
        };
        let secure = ["https://127.0.0.1:1"];
        for clients in [&root, &renewed, &below, &both, &broken] {
            assert_eq!(
                admitted(&listen(&secure, &root, clients)),
                PeerPort::ClientCertificates,
                "{clients:?}"
            );
        }
        assert_eq!(admitted(&listen(&secure, &root, &other)), PeerPort::Members);
        assert_eq!(admitted(&listen(&secure, &root, &None)), PeerPort::Members);
        let named = root.clone().map(|tls| Tls { allowed_common_names: vec!["m1".into()], ..tls });
        assert_eq!(admitted(&listen(&secure, &named, &root)), PeerPort::Members);
        assert_eq!(
            admitted(&Listen { members: Some(MEMBERS), ..listen(&secure, &root, &root) }),
            PeerPort::Members
        );

        assert_eq!(admitted(&listen(&secure, &Some(Tls::default()), &root)), PeerPort::ThisMachine);
        assert_eq!(admitted(&listen(&[secure[0], "http://0.0.0.0:2"], &named, &other)), PeerPort::Anyone);
    }
}
