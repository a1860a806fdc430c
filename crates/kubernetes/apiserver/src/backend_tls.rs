//! TLS for the servers that requests are forwarded to.

use std::sync::Arc;

use kube_access::{files, outbound::Trust};
use rustls::ClientConfig;

use crate::settings::Settings;

#[derive(Debug)]
pub(crate) struct BackendTls {
    /// As in Kubernetes, kubelet certificates are verified only with `--kubelet-certificate-authority`.
    pub(crate) kubelets: Arc<ClientConfig>,
    pub(crate) unchecked_kubelets: Arc<ClientConfig>,
    pub(crate) pods: Arc<ClientConfig>,
}

impl BackendTls {
    /// # Errors
    /// Names the flag whose file cannot be used.
    pub(crate) fn read(settings: &Settings) -> Result<BackendTls, String> {
        let flagged = |flag: &'static str| move |why: String| format!("--{flag}: {why}");
        let identity = settings.kubelets.identity.as_ref();
        let unchecked_kubelets =
            Trust::Everybody.config(identity).map_err(flagged("kubelet-client-certificate"))?;
        let kubelets = settings.kubelets.ca.as_ref().map_or(Ok(Arc::clone(&unchecked_kubelets)), |path| {
            // The appended newline keeps an empty file from being interpreted as "use the system's CAs".
            Trust::Pem((files::text(path).map_err(|error| error.to_string())? + "\n").as_bytes())
                .config(identity)
        });
        Trust::Everybody
            .config(settings.proxy_identity.as_ref())
            .map_err(flagged("proxy-client-cert-file"))?;
        let kubelets = kubelets.map_err(flagged("kubelet-certificate-authority"))?;
        Ok(BackendTls { kubelets, unchecked_kubelets, pods: Trust::Everybody.config(None)? })
    }
}
