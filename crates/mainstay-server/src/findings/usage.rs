//! Checks that the member's peer certificates allow what they are used for. Otherwise only the logs of the others say why it
//! is refused.

use std::{
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use advice::advice;
use doctor::{Action, Finding, Kind, Step, Weight};
use rustls::{
    CertificateError,
    client::danger::ServerCertVerifier,
    pki_types::{ServerName, UnixTime},
};
use serve::{Listen, Traffic};
use tls::{CertNames, Verifier, der};
use usertext::escape::shell_path;

/// The extended key usages of RFC 5280, 4.2.1.12.
const SERVER: (&str, &[u8]) = ("serverAuth", &[0x2b, 6, 1, 5, 5, 7, 3, 1]);
const CLIENT: (&str, &[u8]) = ("clientAuth", &[0x2b, 6, 1, 5, 5, 7, 3, 2]);
const ANY: &[u8] = &[0x55, 0x1d, 0x25, 0];

/// The files of a peer port that verifies certificates. The others are taken to verify as this member does.
pub(crate) struct PeerUsages {
    /// The certificate of the port, and its authorities.
    serving: Option<(PathBuf, PathBuf)>,
    /// The certificate with which the member connects.
    dialing: Option<PathBuf>,
    /// Whether the member has ever accepted its own certificate. Members may be set up to trust only each other's.
    has_verified: AtomicBool,
}

fn finding(problem: &str, file: &Path, remedy: &str) -> Finding {
    Finding {
        kind: Kind::CertificateUsage,
        weight: Weight::Fail,
        what: format!("the peer certificate {problem}"),
        at: Vec::new(),
        why: "members are both servers and clients of each other, and refuse new connections with it".into(),
        next: advice!("issue {} again, {remedy}; no restart is needed", shell_path(file)),
        cure: vec![Step::of(Action::FixCertificates)],
    }
}

impl PeerUsages {
    pub(crate) fn new(listen: &Listen, dialing: Option<PathBuf>) -> PeerUsages {
        let is_secure =
            listen.listeners.iter().any(|listener| listener.secure && listener.traffic == Traffic::Peer);
        let tls = listen.peer_tls.as_ref().filter(|_| is_secure);
        let serving = tls.and_then(|tls| Some((tls.cert.clone(), tls.trusted_ca.clone()?)));
        PeerUsages { serving, dialing, has_verified: AtomicBool::new(false) }
    }

    /// `urls` are those at which the others connect.
    pub(crate) fn examine(&self, urls: &[String], has_leader: bool) -> Option<Finding> {
        let (serving, authorities) = self.serving.as_ref()?;
        let mut files = [(serving, SERVER)].into_iter().chain(self.dialing.iter().map(|file| (file, CLIENT)));
        if let Some((file, (name, _))) = files.find(|(file, (_, id))| allows(file, id) == Some(false)) {
            return Some(finding(
                &format!("lacks the extended key usage {name}"),
                file,
                "with both serverAuth and clientAuth",
            ));
        }
        let verified =
            urls.iter().filter_map(|url| verify(serving, authorities, url)).max_by_key(Result::is_ok)?;
        let is_evidence = self.has_verified.fetch_or(verified.is_ok(), Relaxed) || !has_leader;
        let rustls::Error::InvalidCertificate(error) = verified.err().filter(|_| is_evidence)? else {
            return None;
        };
        match error {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => Some(finding(
                "is not from an authority that the member trusts",
                serving,
                "from the authority of the other members",
            )),
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Some(finding("is not valid for the member's peer URL", serving, "with the host of that URL"))
            }
            // An expiry is a finding of its own.
            _ => None,
        }
    }
}

/// What a peer would say at this URL; `None` if the files cannot be read.
fn verify(file: &Path, authorities: &Path, url: &str) -> Option<Result<(), rustls::Error>> {
    let host = ServerName::try_from(
        config::Url::parse(url).ok().filter(|_| url.starts_with("https:"))?.host().to_owned(),
    )
    .ok()?;
    let verifier = Verifier::new(tls::certificates(authorities).ok()?, &[], CertNames::default()).ok()?;
    let chain = tls::certificates(file).ok()?;
    let (leaf, others) = chain.split_first()?;
    Some(verifier.verify_server_cert(leaf, others, &host, &[], UnixTime::now()).map(drop))
}

/// `None` if the certificate restricts nothing, or cannot be read, which is a finding of its own.
fn allows(file: &Path, wanted: &[u8]) -> Option<bool> {
    let chain = tls::certificates(file).ok()?;
    let (_, list, _) = der::element(der::extension(chain.first()?, der::EXTENDED_KEY_USAGE)??)?;
    let mut usages = std::iter::successors(Some(der::element(list)?), |(_, _, rest)| der::element(rest));
    Some(usages.any(|(_, id, _)| id == wanted || id == ANY))
}
