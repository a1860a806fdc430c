//! TLS settings from files, which may be replaced while the program runs.

use std::sync::{Arc, Mutex, PoisonError};

use rustls::{ClientConfig, client::Resumption};
use tls::ClientTls;

use crate::Tls;

/// The ALPN name of HTTP/2.
const HTTP2: &[u8] = b"h2";

/// Certificate and key files, which are read for each connection.
#[derive(Debug)]
pub(crate) struct Files {
    tls: Tls,
    /// The last valid configuration. It is used while the files are invalid.
    good: Mutex<Option<Arc<ClientConfig>>>,
}

impl Files {
    pub(crate) fn new(tls: Tls) -> Files {
        Files { tls, good: Mutex::new(None) }
    }

    /// The name that server certificates must have, if it differs from the endpoint's host.
    pub(crate) fn server_name(&self) -> Option<&str> {
        self.tls.server_name.as_deref()
    }

    /// # Errors
    /// Fails only if a file is invalid and there is no earlier valid configuration to fall back on.
    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let read = read(&self.tls, HTTP2).map(Arc::new);
        let mut good = self.good.lock().unwrap_or_else(PoisonError::into_inner);
        match (read, good.as_ref()) {
            (Ok(config), _) => {
                *good = Some(Arc::clone(&config));
                Ok(config)
            }
            (Err(_), Some(config)) => Ok(Arc::clone(config)),
            (Err(error), None) => Err(error),
        }
    }
}

/// Reads the files for connections that use `protocol`.
///
/// # Errors
/// Returns the reason why a file is invalid.
pub(crate) fn read(tls: &Tls, protocol: &[u8]) -> Result<ClientConfig, String> {
    let files = ClientTls {
        ca: tls.ca.clone(),
        identity: tls.identity.clone(),
        skip_verify: tls.skip_verify,
        ..ClientTls::default()
    };
    let mut config = files.config()?;
    // A resumed session would still use the old client certificate.
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(config)
}
