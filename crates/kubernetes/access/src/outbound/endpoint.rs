//! A URL that the operator has configured, directly or in a kubeconfig file.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use http::{Request, Uri, header};
use kube_model::{
    object::{list, text},
    yaml,
};
use rustls::{
    ClientConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use serde_json::Value;
use tokio::time::timeout;

use super::connection::{Trust, connect, exchange};
use crate::files::{self, FileError};

/// Timeout of a call, as in Kubernetes.
const TIME: Duration = Duration::from_secs(30);

pub(crate) struct Endpoint {
    url: Uri,
    tls: Arc<ClientConfig>,
    /// The name in the server's certificate, if it is not the host.
    name: Option<String>,
    token: Option<Token>,
}

enum Token {
    Text(String),
    /// A token file. It is read for each call, because such tokens are rotated.
    File(PathBuf),
}

impl Endpoint {
    pub(crate) fn new(url: &str, tls: Arc<ClientConfig>) -> Result<Endpoint, String> {
        let parsed = url
            .parse()
            .ok()
            .filter(|url: &Uri| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some());
        Ok(Endpoint {
            url: parsed.ok_or_else(|| format!("{url:?} is not a URL such as https://example.com/path"))?,
            tls,
            name: None,
            token: None,
        })
    }

    /// The server and the credentials of the current context.
    pub(crate) fn of_kubeconfig(path: &Path) -> Result<Endpoint, FileError> {
        let config = yaml::read(files::text(path)?.as_bytes());
        config
            .and_then(|config| of_kubeconfig(&config, path.parent().unwrap_or(path)))
            .map_err(|why| FileError::new(path, why))
    }

    /// Sends `question` with POST, or a GET if there is none.
    pub(crate) async fn call(&self, question: Option<&Value>) -> Result<Value, String> {
        let answer = timeout(TIME, self.send(question))
            .await
            .unwrap_or_else(|_| Err("context deadline exceeded".to_owned()));
        let answer = answer.and_then(|bytes| {
            serde_json::from_slice(&bytes).map_err(|error| format!("the response is not JSON: {error}"))
        });
        answer.map_err(|why| format!("{}: {why}", self.url))
    }

    async fn send(&self, question: Option<&Value>) -> Result<bytes::Bytes, String> {
        let host = self.url.host().unwrap_or_default();
        let is_secure = self.url.scheme_str() == Some("https");
        let path = self.url.path_and_query().map_or("/", |path| path.as_str());
        let mut request = if question.is_some() { Request::post(path) } else { Request::get(path) };
        request = request.header(
            header::HOST,
            self.url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
        );
        // As in Kubernetes, a token is never sent in cleartext.
        if let Some(token) = self.token.as_ref().filter(|_| is_secure) {
            let token = match token {
                Token::Text(token) => token.clone(),
                Token::File(path) => files::text(path).map_err(|error| error.to_string())?,
            };
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        let host = host.trim_matches(['[', ']']);
        let port = self.url.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let tls = is_secure.then(|| (Arc::clone(&self.tls), self.name.as_deref().unwrap_or(host)));
        exchange(connect(host, port, tls).await?, request, question).await
    }
}

fn of_kubeconfig(config: &Value, dir: &Path) -> Result<Endpoint, String> {
    let entry = |kind: &str, name: &str| {
        list(config, &format!("{kind}s"))
            .iter()
            .find(|own| text(own, "name") == name)
            .map_or(&Value::Null, |own| &own[kind])
    };
    let context = entry("context", text(config, "current-context"));
    let cluster = entry("cluster", text(context, "cluster"));
    let user = entry("user", text(context, "user"));
    if text(cluster, "server").is_empty() {
        return Err("current-context must name a context whose cluster has a server".to_owned());
    }
    for (holder, field) in
        [(user, "exec"), (user, "auth-provider"), (user, "username"), (user, "as"), (cluster, "proxy-url")]
    {
        if !holder[field].is_null() && holder[field] != "" {
            return Err(format!(
                "{field} is not supported: connect directly, with a client certificate or a token"
            ));
        }
    }
    // The content is either inline or in a separate file.
    let pem =
        |holder: &Value, field: &str| match (text(holder, &format!("{field}-data")), text(holder, field)) {
            ("", "") => Ok(Vec::new()),
            ("", path) => files::text(&dir.join(path))
                .map(|text| (text + "\n").into_bytes())
                .map_err(|error| error.to_string()),
            (data, _) => STANDARD
                .decode(data.split_whitespace().collect::<String>())
                .map_err(|_| format!("{field}-data is not base64")),
        };
    let authorities = pem(cluster, "certificate-authority")?;
    let certificate = pem(user, "client-certificate")?;
    let trust =
        if cluster["insecure-skip-tls-verify"] == true { Trust::Everybody } else { Trust::Pem(&authorities) };
    let tls = match (text(user, "client-certificate"), text(user, "client-key")) {
        _ if certificate.is_empty() => trust.config(None)?,
        ("", _) | (_, "") => {
            let chain = CertificateDer::pem_slice_iter(&certificate).filter_map(Result::ok).collect();
            let key = PrivateKeyDer::from_pem_slice(&pem(user, "client-key")?)
                .map_err(|_| "client-key has no PEM-encoded key")?;
            Arc::new(
                trust
                    .builder()?
                    .with_client_auth_cert(chain, key)
                    .map_err(|error| format!("client-certificate: {error}"))?,
            )
        }
        (certificate, key) => trust.config(Some(&(dir.join(certificate), dir.join(key))))?,
    };
    let given = |holder, field| Some(text(holder, field).to_owned()).filter(|text| !text.is_empty());
    let token = given(user, "tokenFile")
        .map(|path| Token::File(dir.join(path)))
        .or(given(user, "token").map(Token::Text));
    Ok(Endpoint {
        name: given(cluster, "tls-server-name"),
        token,
        ..Endpoint::new(text(cluster, "server"), tls)?
    })
}
