//! Chooses a server's certificate by the host name that the client asks for (SNI).

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use rustls::{
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

use crate::{
    der,
    identity::{IdentityError, identity},
};

/// A certificate for some host names.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct NamedCertificate {
    /// The certificate chain in PEM.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// Host names, which can begin with `*.`. Empty to use the names in the certificate.
    pub names: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct ByName {
    named: BTreeMap<String, Arc<CertifiedKey>>,
    default: Arc<dyn ResolvesServerCert>,
}

impl ByName {
    /// Explicit names take precedence over names in certificates. Otherwise the earlier certificate wins.
    pub(crate) fn new(
        all: &[NamedCertificate],
        default: Arc<dyn ResolvesServerCert>,
    ) -> Result<ByName, IdentityError> {
        let (given, others): (Vec<_>, Vec<_>) = all.iter().partition(|own| !own.names.is_empty());
        let mut named = BTreeMap::new();
        for own in given.into_iter().chain(others) {
            let pair = Arc::new(identity(&own.cert, &own.key)?);
            let inside = pair.cert.first().and_then(|leaf| der::names(leaf)).unwrap_or_default();
            let inside = inside.common_name.into_iter().chain(inside.hosts).collect();
            for name in if own.names.is_empty() { &inside } else { &own.names } {
                named.entry(name.to_ascii_lowercase()).or_insert_with(|| Arc::clone(&pair));
            }
        }
        Ok(ByName { named, default })
    }
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // rustls has already lowercased the name.
        let find = |name: &str| {
            self.named.get(name).or_else(|| self.named.get(&format!("*.{}", name.split_once('.')?.1)))
        };
        hello.server_name().and_then(find).cloned().or_else(|| self.default.resolve(hello))
    }
}
