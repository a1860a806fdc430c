//! What members trust and refuse, as they report it and keep it on disk (docs/format/trust.md). Authorities are identified
//! by the ids of their keys, and times are milliseconds since 1970.

mod differences;
mod mark;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};

pub use self::{differences::differences, mark::Mark};

/// What the ports of a member trust. A port that asks for no certificates is `None`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Ports {
    /// The port for clients.
    pub client: Option<PortTrust>,
    /// The port for members.
    pub peer: Option<PortTrust>,
}

impl Ports {
    /// Those that ask for certificates.
    pub fn iter(&self) -> impl Iterator<Item = &PortTrust> {
        self.client.iter().chain(&self.peer)
    }
}

/// What is in force at one port.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PortTrust {
    /// The authorities, each with the time since which its key exists.
    pub authorities: BTreeMap<String, u64>,
    /// The number of entries in their revocation lists.
    pub revoked: usize,
    /// A hash of these entries.
    pub revoked_hash: String,
}

/// The page `/mainstay/trust`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TrustReport {
    /// What the member trusts.
    pub ports: Ports,
    /// The ids of the revocation lists that it applies where their authority is trusted.
    pub lists: BTreeSet<String>,
    /// With `--certs-dir`: the names of removed members, with the time before which their keys are barred.
    pub bars: Option<BTreeMap<String, u64>>,
    /// The certificates that it shows.
    pub certificates: Vec<Der>,
    /// Why its files cannot be used as they are now.
    pub files_error: Option<String>,
    /// Its clients of the last day, without those whose certificate is revoked.
    pub clients: Vec<ClientUse>,
    /// Since when `clients` lacks none.
    pub clients_since: u64,
    /// The hosts that have refused its certificate in the last minutes.
    pub refusing_hosts: Vec<String>,
}

/// The use of one certificate from one host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClientUse {
    /// The common name; empty without one.
    pub name: String,
    /// The client's address.
    pub host: String,
    /// The authority of the client's certificate.
    pub authority: Option<String>,
    /// The authority of the certificate that the client has accepted from the member.
    pub member_authority: Option<String>,
    /// The number of open connections.
    pub open: usize,
    /// The last handshake.
    pub connected: u64,
    /// When it was last seen connected.
    pub seen: u64,
}

/// A member's file with its clients.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct KeptClients {
    /// See [`TrustReport::clients_since`].
    pub since: u64,
    /// Each use with the client's certificate, by a hash of the host and of both sides' certificates.
    pub uses: BTreeMap<String, (ClientUse, Der)>,
}

impl KeptClients {
    /// The path of the file.
    pub fn path(data_dir: &Path) -> PathBuf {
        data_dir.join("member/mainstay/clients.json")
    }
}

/// A member's file with its revocations.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct KeptRevocations {
    /// Each list, and the certificate of its authority.
    pub lists: Vec<(Der, Der)>,
    /// The ids of all lists that these cover.
    pub applied: BTreeSet<String>,
    /// The ids of the lists that were reset.
    pub ignored: BTreeSet<String>,
}

impl KeptRevocations {
    /// The path of the file.
    pub fn path(data_dir: &Path) -> PathBuf {
        data_dir.join("member/mainstay/revocations.json")
    }
}

/// A certificate or a revocation list, which JSON has in base64.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Der(pub Vec<u8>);

impl TryFrom<String> for Der {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Der, Self::Error> {
        STANDARD.decode(text).map(Der)
    }
}

impl From<Der> for String {
    fn from(der: Der) -> String {
        STANDARD.encode(der.0)
    }
}
