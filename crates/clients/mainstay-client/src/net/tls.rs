//! TLS settings from files, which may be replaced while the program runs.

use std::{
    sync::{Arc, Mutex, PoisonError},
    thread,
};

use rustls::ClientConfig;
use tls::{ClientTls, distrust::Distrust, watched::LOOK_TIME_MAX};
use tokio::{sync::oneshot, time::timeout};

use crate::Tls;

/// The ALPN name of HTTP/2.
const HTTP2: &[u8] = b"h2";

/// Certificate and key files, which are read for each connection.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    tls: Tls,
    /// The last valid configuration. It is used while the files are invalid.
    good: Arc<Mutex<Option<Arc<ClientConfig>>>>,
    /// Held by the thread that reads the files, so that files which hang occupy only one.
    reading: Arc<tokio::sync::Mutex<()>>,
}

impl Files {
    pub(crate) fn new(tls: Tls) -> Files {
        Files { tls, good: Arc::default(), reading: Arc::default() }
    }

    /// The name that server certificates must have, if it differs from the endpoint's host.
    pub(crate) fn server_name(&self) -> Option<&str> {
        self.tls.server_name.as_deref()
    }

    /// Reads the files on this thread.
    ///
    /// # Errors
    /// Returns the reason why a file is invalid.
    pub(crate) fn load(&self) -> Result<Arc<ClientConfig>, String> {
        let config = Arc::new(read(&self.tls, HTTP2)?);
        *self.good.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&config));
        Ok(config)
    }

    /// Reads the files on another thread, because the caller's may serve requests. It is not one of the runtime, whose
    /// shutdown would wait for a file that hangs.
    ///
    /// # Errors
    /// Fails only if a file is invalid and there is no earlier valid configuration to fall back on.
    pub(crate) async fn config(&self) -> Result<Arc<ClientConfig>, String> {
        if let Ok(reading) = Arc::clone(&self.reading).try_lock_owned() {
            let files = self.clone();
            let (done, loaded) = oneshot::channel::<()>();
            // After any failure, the earlier configuration is used.
            let _ = thread::Builder::new()
                .name("tls-files".into())
                .spawn(move || drop((files.load(), reading, done)));
            let _ = timeout(LOOK_TIME_MAX, loaded).await;
        }
        let good = self.good.lock().unwrap_or_else(PoisonError::into_inner).clone();
        good.map_or_else(|| self.load(), Ok)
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
    let mut config = files.load(&Distrust::default())?;
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(config)
}
