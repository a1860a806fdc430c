//! Checks that the member's peer certificates allow what they are used for. Otherwise only the logs of the others say why it
//! is refused.

use std::path::{Path, PathBuf};

use doctor::{Action, Finding, Kind, Step, Weight};
use serve::{Listen, Traffic};
use tls::der;
use usertext::escape::shell_path;

/// The extended key usages of RFC 5280, 4.2.1.12.
const SERVER: (&str, &[u8]) = ("serverAuth", &[0x2b, 6, 1, 5, 5, 7, 3, 1]);
const CLIENT: (&str, &[u8]) = ("clientAuth", &[0x2b, 6, 1, 5, 5, 7, 3, 2]);
const ANY: &[u8] = &[0x55, 0x1d, 0x25, 0];

/// The files, each with the name and the id of the usage that it needs.
pub(crate) struct PeerUsages(Vec<(PathBuf, (&'static str, &'static [u8]))>);

impl PeerUsages {
    /// `dialing` is the certificate with which the member connects. The others are taken to verify if this member does.
    pub(crate) fn new(listen: &Listen, dialing: Option<PathBuf>) -> PeerUsages {
        let is_secure =
            listen.listeners.iter().any(|listener| listener.secure && listener.traffic == Traffic::Peer);
        let Some(tls) = listen.peer_tls.as_ref().filter(|tls| is_secure && tls.trusted_ca.is_some()) else {
            return PeerUsages(Vec::new());
        };
        PeerUsages(
            [(tls.cert.clone(), SERVER)].into_iter().chain(dialing.map(|file| (file, CLIENT))).collect(),
        )
    }

    pub(super) fn examine(&self) -> impl Iterator<Item = Finding> {
        self.0.iter().filter(|(file, (_, id))| allows(file, id) == Some(false)).map(|(file, (name, _))| {
            Finding {
                kind: Kind::CertificateUsage,
                weight: Weight::Fail,
                what: format!("the peer certificate lacks the extended key usage {name}"),
                at: Vec::new(),
                why: "members are both servers and clients of each other, and refuse new connections with it"
                    .into(),
                next: format!(
                    "issue {} again, with both serverAuth and clientAuth; no restart is needed",
                    shell_path(file)
                ),
                cure: vec![Step::of(Action::FixCertificates)],
            }
        })
    }
}

/// `None` if the certificate restricts nothing, or cannot be read, which is a finding of its own.
fn allows(file: &Path, wanted: &[u8]) -> Option<bool> {
    let chain = tls::certificates(file).ok()?;
    let (_, list, _) = der::element(der::extension(chain.first()?, der::EXTENDED_KEY_USAGE)??)?;
    let mut usages = std::iter::successors(Some(der::element(list)?), |(_, _, rest)| der::element(rest));
    Some(usages.any(|(_, id, _)| id == wanted || id == ANY))
}
